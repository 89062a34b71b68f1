//! A group that has only a memory limit: its default read limit, and the waits that must end without any tuning.

use crate::broker::{Host, KIB, MAX_WAIT_TICKS, MIB, Producer, filled, tracker};
use crate::reclaim::{released, send};
use queuecore::Heap;
use queuecore::cursor::{Fetch, Message, Store};
use queuecore::group::{Group, QueueId, QueueOptions};

const LIMIT: u64 = 8 * MIB;

/// Adds backlogs with an asynchronous store, and pulls once at each.
fn start_reads(host: &mut Host, queues: usize) -> Vec<QueueId> {
    let start = |_| {
        let queue = host.add_backlog(8 * KIB);
        host.journal(queue).is_asynchronous = true;
        assert_eq!(host.pull(queue, 1), []);
        queue
    };
    (0..queues).map(start).collect()
}

fn reading(host: &Host) -> usize {
    host.group.queues().filter(|queue| host.group.queue_stats(*queue).unwrap().pending_read.is_some()).count()
}

/// Adds a queue whose hung consumer has been sent this many messages of 1 KiB.
fn add_hung(host: &mut Host, options: QueueOptions, messages: u64) -> QueueId {
    let queue = host.add_with(KIB, options);
    host.push(queue, messages);
    send(host, queue, messages);
    assert_eq!(released(host, queue), 0);
    queue
}

#[test]
fn a_batch_consumer_fills_its_batch_beside_hung_consumers() {
    let mut host = Host::new(&tracker(LIMIT, None));
    for _ in 0..20 {
        let hung = host.add_backlog(8 * KIB);
        (0..100).for_each(|_| send(&mut host, hung, 1));
        host.tick(100);
    }
    let healthy = host.add_backlog(8 * KIB);
    (0..100).for_each(|_| send(&mut host, healthy, 1));
    assert_eq!(host.group.queue_stats(healthy).unwrap().held, 100);
}

#[test]
fn the_reclaim_percentage_can_be_changed_while_queues_exist() {
    let mut host = Host::new(&tracker(LIMIT, None));
    let queue = add_hung(&mut host, QueueOptions::default(), 1000);
    host.group.set_reclaim_percent(10).unwrap();
    host.tick(MAX_WAIT_TICKS);
    assert!(host.group.usage(queue).unwrap().parent().unwrap().is_below(10));
}

#[test]
fn no_read_waits_in_line_while_memory_is_plentiful() {
    let mut host = Host::new(&tracker(1024 * MIB, None));
    start_reads(&mut host, 100);
    assert_eq!(reading(&host), 100);
}

#[test]
fn the_reads_after_a_restart_do_not_fill_the_broker() {
    let broker = filled(64 * MIB, 70);
    let mut host = Host::new(&broker);
    let queues = start_reads(&mut host, 200);
    assert!(reading(&host) <= 50, "{} reads have started", reading(&host));
    assert!(!broker.is_full());
    let mut waiting = queues.clone();
    assert!(host.eventually(|host| {
        queues.iter().for_each(|queue| host.finish_read(*queue));
        waiting.retain(|queue| host.pull(*queue, 1).is_empty());
        waiting.is_empty()
    }));
}

#[test]
fn reads_that_never_end_do_not_block_the_others() {
    let mut host = Host::new(&filled(64 * MIB, 70));
    start_reads(&mut host, 30);
    assert!(host.eventually(|host| reading(host) == 30));
}

#[test]
fn rule_reads_wait_in_line_only_once_memory_is_short() {
    for (percent, reads) in [(0, 100), (70, 16)] {
        let broker = filled(1024 * MIB, percent);
        let (mut host, others) = (Host::new(&broker), [(); 15].map(|()| Host::new(&broker)));
        start_reads(&mut host, 100);
        assert_eq!(reading(&host), reads, "at {percent} %, as one of {} groups", others.len() + 1);
    }
}

#[test]
fn rule_a_large_prefetch_does_not_enlarge_a_reads_share() {
    let broker = filled(LIMIT, 70);
    let (mut host, others) = (Host::new(&broker), [(); 3].map(|()| Host::new(&broker)));
    let budget = LIMIT / 4 / (others.len() as u64 + 1);
    start_reads(&mut host, 3);
    let queue = host.add_backlog(8 * KIB);
    (0..10).for_each(|_| host.consume(queue, 100));
    let page_bytes = host.last_page(queue) as u64 * 8 * KIB;
    assert_eq!(page_bytes, budget / 4, "four reads share the group's budget");
}

#[test]
fn a_limit_of_0_turns_the_default_off() {
    let mut host = Host::new(&filled(64 * MIB, 70));
    host.group.set_max_reads(0).unwrap();
    start_reads(&mut host, 30);
    assert_eq!(reading(&host), 30);
}

#[test]
fn a_broker_that_never_calls_next_ready_still_gets_its_pages() {
    let mut host = Host::new(&filled(64 * MIB, 70));
    let queues = start_reads(&mut host, 30);
    assert_ne!(host.group.stats().queued_reads, 0);
    for _ in 0..3 {
        for queue in &queues {
            host.finish_read(*queue);
            host.consume(*queue, 1);
        }
    }
    assert!(queues.iter().all(|queue| host.group.queue_stats(*queue).unwrap().loaded > 0));
}

#[test]
fn a_pull_cannot_jump_a_line_that_next_ready_serves() {
    let mut host = Host::new(&filled(64 * MIB, 70));
    let queues = start_reads(&mut host, 30);
    host.finish_read(queues[0]);
    host.ready();
    host.finish_read(queues[1]);
    host.pull(queues[29], 1);
    assert_eq!(host.group.queue_stats(queues[29]).unwrap().fetches, 0);
}

#[test]
fn a_waiting_reservation_gets_the_memory_of_sent_bodies() {
    for (broker_limit, queue_limit) in [(LIMIT, 0), (0, LIMIT)] {
        let broker = tracker(broker_limit, None);
        let mut host = Host::new(&broker);
        let queue = add_hung(&mut host, QueueOptions::default().with_limit(queue_limit), 3200);
        let limited = if queue_limit > 0 { host.group.usage(queue).unwrap().clone() } else { broker };
        let producer = Producer::waits(&limited, LIMIT * 7 / 10);
        assert!(host.resumes(&producer), "with a queue limit of {queue_limit}");
    }
}

#[test]
fn a_notification_does_not_wait_forever_for_sent_bodies() {
    for (broker_limit, queue_limit) in [(LIMIT, 0), (0, LIMIT)] {
        let broker = tracker(broker_limit, None);
        let mut host = Host::new(&broker);
        let queue = add_hung(&mut host, QueueOptions::default().with_limit(queue_limit), 3200);
        let limited = if queue_limit > 0 { host.group.usage(queue).unwrap().clone() } else { broker };
        let producer = Producer::pauses_until_below(&limited, 10);
        assert!(host.resumes(&producer), "with a queue limit of {queue_limit}");
    }
}

#[test]
fn a_notification_still_waits_for_memory_that_paging_does_not_hold() {
    let broker = filled(1000, 10);
    let mut host = Host::new(&broker);
    let queue = host.add(100);
    host.push(queue, 2);
    send(&mut host, queue, 2);
    let producer = Producer::pauses_until_below(&broker, 10);
    host.tick(1000);
    assert_eq!(producer.result(), None);
    broker.decrease(1).unwrap();
    assert!(host.resumes(&producer));
}

#[test]
fn a_notification_still_waits_for_unsent_bodies() {
    let broker = tracker(LIMIT, None);
    let mut host = Host::new(&broker);
    let queue = add_hung(&mut host, QueueOptions::default(), 1);
    host.push(queue, 3000);
    host.hold(queue, 3000);
    let producer = Producer::pauses_until_below(&broker, 10);
    host.tick(1000);
    assert_eq!(producer.result(), None);
}

#[test]
fn a_notification_adds_up_the_paging_memory_of_all_groups_and_queues() {
    let broker = tracker(LIMIT, None);
    let mut hosts = [(); 2].map(|()| Host::new(&broker));
    for host in &mut hosts {
        (0..1500).for_each(|_| _ = add_hung(host, QueueOptions::default(), 1));
    }
    let producer = Producer::pauses_until_below(&broker, 1);
    let [first, second] = &mut hosts;
    assert!(first.eventually(|_| {
        second.tick(1);
        producer.has_resumed()
    }));
}

/// Has messages of 1 KiB, except for one.
struct WithLarge(Message);

impl Store for WithLarge {
    fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> Result<usize, i32> {
        let small = Message { sequence: fetch.first, size_bytes: KIB as u32, ..Message::default() };
        page[0] = if fetch.first == self.0.sequence { self.0 } else { small };
        Ok(1)
    }
}

#[test]
fn a_large_message_does_not_wait_behind_a_hung_consumer() {
    for (size, queue_limit) in [(LIMIT - 100, 0), (2 * LIMIT, 0), (16_200, 16 * KIB)] {
        let mut group = Group::new(tracker(LIMIT, None), &Heap::default()).unwrap();
        let large = Message { sequence: 11, size_bytes: size as u32, ..Message::default() };
        let queue =
            group.add_queue(WithLarge(large), QueueOptions::default().with_limit(queue_limit)).unwrap();
        group.open_counted(queue, 1, 11, 11).unwrap();
        let mut last = 0;
        for _ in 0..2 * MAX_WAIT_TICKS {
            if group.pull(queue, 1, |message| last = message.sequence).unwrap() > 0 {
                group.sent(queue, last).unwrap();
            }
            group.tick();
            while group.next_ready().is_some() {}
        }
        assert_eq!(last, 11, "a message of {size} bytes");
    }
}

#[test]
fn a_requeue_does_not_leave_two_messages_above_a_queues_limit() {
    let mut host = Host::new(&tracker(LIMIT, None));
    let queue = host.add_backlog_with(32 * KIB, QueueOptions::default().with_limit(16 * KIB));
    host.journal(queue).is_asynchronous = true;
    let load_next = |host: &mut Host| {
        let delivered = host.pull(queue, 1);
        host.finish_read(queue);
        delivered
    };
    load_next(&mut host);
    send(&mut host, queue, 1);
    assert_eq!(load_next(&mut host), []);
    host.group.requeue(queue, 1).unwrap();
    assert_eq!(load_next(&mut host), []);
    let bytes = host.group.queue_stats(queue).unwrap().bytes;
    assert!(bytes <= 16 * KIB + 32 * KIB, "{bytes} bytes");
}
