//! Adding and removing queues, and removing messages.

use crate::broker::{Host, Journal, KIB, MIB, Producer, tracker};
use queuecore::Error;
use queuecore::cursor::Options;
use queuecore::group::{QueueId, QueueOptions};

#[test]
fn a_removed_queue_and_a_foreign_one_are_misuse() {
    let broker = tracker(MIB, None);
    let (mut host, mut other) = (Host::new(&broker), Host::new(&broker));
    let (removed, foreign) = (host.add_cached(1), other.add_cached(1));
    host.group.remove_queue(removed).unwrap();
    // It has the slot of both.
    let present = host.add_cached(1);

    for queue in [removed, foreign, QueueId::from_bits(1).unwrap(), QueueId::from_bits(u64::MAX).unwrap()] {
        let group = &mut host.group;
        let errors = [
            group.pull(queue, 0, |_| {}).err(),
            group.pull(queue, 1, |_| {}).err(),
            group.ack(queue, 1).err(),
            group.clear(queue).err(),
            group.consumers_left(queue).err(),
            group.usage(queue).err(),
            group.remove_queue(queue).err(),
        ];
        assert!(errors.iter().all(|error| matches!(error, Some(Error::Misuse("queue", _)))), "{errors:?}");
        assert!(!group.contains(queue));
    }
    assert_eq!((host.pull(present, 5), host.group.stats().queues), (vec![1], 1));
}

#[test]
fn a_queue_that_is_removed_or_left_is_not_ready_any_more() {
    let mut host = Host::new(&tracker(MIB, None));
    let queues = [(); 3].map(|()| host.add_cached(2));
    queues.iter().for_each(|queue| _ = host.pull(*queue, 1));
    host.group.remove_queue(queues[0]).unwrap();
    host.group.consumers_left(queues[1]).unwrap();
    assert_eq!(host.ready(), [queues[2]]);
    host.pull(queues[1], 1);
    assert_eq!(host.ready(), [queues[1]]);
}

#[test]
fn producers_that_wait_are_stopped_and_get_no_bytes() {
    let broker = tracker(100 * KIB, None);
    let mut host = Host::new(&broker);
    let queues = [(); 3].map(|()| host.add_cached(20));
    // The first one would fit after one removal, and the second after two.
    let producers =
        [0, 1, 2].map(|i| Producer::waits(host.group.usage(queues[i]).unwrap(), [50, 70, 70][i] * KIB));
    host.group.remove_queue(queues[0]).unwrap();
    assert_eq!(producers.each_ref().map(Producer::result), [Some(Err(Error::Stopped)), None, None]);
    drop(host);
    assert_eq!(producers.each_ref().map(Producer::result), [Some(Err(Error::Stopped)); 3]);
    assert_eq!(broker.bytes(), 0);
}

#[test]
fn bad_options_add_no_queue() {
    let mut host = Host::new(&tracker(MIB, None));
    let no_page = Options { page_messages: 0, ..Options::default() };
    for options in
        [QueueOptions::default().with_limit(u64::MAX), QueueOptions::default().with_cursor_options(no_page)]
    {
        assert!(matches!(host.group.add_queue(Journal::default(), options), Err(Error::Invalid { .. })));
    }
    let queue = host.add_cached(1);
    assert_eq!((host.pull(queue, 1), host.group.stats().queues), (vec![1], 1));
}

#[test]
fn a_read_in_progress_does_not_bring_removed_messages_back() {
    for removed in [vec![200, 1, 77], Vec::from_iter(1..=200)] {
        let mut host = Host::new(&tracker(100 * MIB, None));
        let queue = host.add(KIB);
        host.group.open_counted(queue, 1, 300, 300).unwrap();
        host.journal(queue).is_asynchronous = true;
        assert_eq!(host.pull(queue, 1), []);
        assert_eq!(host.journal(queue).pages, [200], "the query has loaded the rows before their removal");

        removed.iter().for_each(|sequence| _ = host.group.remove_message(queue, *sequence).unwrap());
        host.finish_read(queue);
        host.journal(queue).is_asynchronous = false;
        let remaining = (1..=300).filter(|sequence| !removed.contains(sequence));
        let mut delivered = Vec::new();
        for _ in 0..10 {
            delivered.extend(host.hold(queue, 1_000));
            host.tick(1);
        }
        assert_eq!(delivered, Vec::from_iter(remaining));
        assert_eq!(host.group.missing_messages(), 0);
    }
}
