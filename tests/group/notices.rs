//! Caches yield to a host that waits in `notify_below`.

use crate::broker::{Host, KIB, Producer, filled, tracker};
use queuecore::group::QueueOptions;

const LIMIT: u64 = 1000 * KIB;

#[test]
fn an_unread_queue_yields_until_the_usage_is_below_each_mark() {
    for (broker_limit, queue_limit) in [(LIMIT, 0), (0, LIMIT)] {
        let broker = tracker(broker_limit, None);
        let mut host = Host::new(&broker);
        let queue = host.add_with(KIB, QueueOptions::default().with_limit(queue_limit));
        let limited = if queue_limit > 0 { host.group.usage(queue).unwrap().clone() } else { broker };
        host.push(queue, 700);
        host.ready();
        assert_eq!(limited.notify_below(71, |_| {}), Ok(None));
        assert_eq!(host.signals(), 0);

        let producers = [50, 60].map(|percent| Producer::pauses_until_below(&limited, percent));
        assert_eq!(host.signals(), 1);
        host.ready();
        assert_eq!(producers.map(|producer| producer.result()), [Some(Ok(())); 2]);
        assert_eq!(host.cached(queue), 499);
    }
}

#[test]
fn at_its_own_limit_a_queue_keeps_a_whole_page_until_it_is_quiet() {
    let mut host = Host::new(&tracker(0, None));
    let queue = host.add_with(KIB, QueueOptions::default().with_limit(LIMIT));
    host.push(queue, 700);
    host.pull(queue, 1);
    let producer = Producer::pauses_until_below(host.group.usage(queue).unwrap(), 60);
    host.tick(99);
    assert_eq!(producer.result(), None);
    host.tick(3);
    assert_eq!(producer.result(), Some(Ok(())));
}

/// Three consumers take 2,000 messages each. Whole pages take 60 % of the limit, and others 5 %. Returns the size of each read.
fn pages_beside_notice(percent: i32, is_renewed: bool) -> Vec<usize> {
    let broker = filled(LIMIT, 5);
    let mut host = Host::new(&broker);
    let queues = [(); 3].map(|()| host.add_backlog(KIB));
    for round in 0..200 {
        queues.iter().for_each(|queue| host.consume(*queue, 10));
        if is_renewed || round == 0 {
            broker.notify_below(percent, |_| {}).unwrap();
        }
        host.tick(1);
    }
    let evicted = host.group.stats().evicted;
    assert!(evicted < 600, "{evicted} messages are more than the first pages");
    queues.iter().flat_map(|queue| host.journal(*queue).pages.clone()).collect()
}

#[test]
fn a_standing_notice_at_a_low_mark_costs_readers_nothing() {
    assert_eq!(pages_beside_notice(1, false), [200; 30]);
}

#[test]
fn a_notice_that_is_renewed_shortens_pages_to_the_quota_and_has_none_read_twice() {
    assert_eq!(pages_beside_notice(40, true).last(), Some(&83));
}

#[test]
fn pages_are_whole_again_1000_ticks_after_the_last_eviction_for_a_notice() {
    for (ticks, page) in [(999, 62), (1000, 200)] {
        let broker = tracker(LIMIT, None);
        let mut host = Host::new(&broker);
        let queues = [(); 4].map(|()| host.add_backlog(KIB));
        queues[1..].iter().for_each(|queue| host.consume(*queue, 1));
        let producer = Producer::pauses_until_below(&broker, 40);
        host.ready();
        assert_eq!(producer.result(), Some(Ok(())));
        host.tick(ticks);
        host.pull(queues[0], 1);
        assert_eq!(host.last_page(queues[0]), page);
    }
}
