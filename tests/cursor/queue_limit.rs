//! A queue's own limit and its watermarks.

use crate::broker::{GIB, KIB, MIB, Queue, broker, holding};
use crate::{bytes, tracker};
use queuecore::cursor::{Options, Wait};

#[test]
fn a_page_stays_within_the_limit_of_its_queue() {
    for used in [0, 950 * MIB, GIB] {
        let mut queue = Queue::new(&broker(used), 1_000, 5 * KIB);
        queue.usage.set_limit(100 * KIB).unwrap();
        queue.pull_all();
        assert!((70 * KIB..=100 * KIB).contains(&bytes(&queue.usage)), "{} bytes", bytes(&queue.usage));
    }
}

#[test]
fn later_messages_make_room_for_the_batch_before_them() {
    let mut queue = Queue::new(&broker(0), 0, MIB);
    queue.cursor.configure(Options { bypass_cache: true, ..Options::default() }).unwrap();
    for sequence in 1..=60 {
        queue.cursor.push(queue.disk.message(sequence), sequence == 1).unwrap();
        if sequence == 10 {
            queue.cursor.configure(Options::default()).unwrap();
        }
    }
    queue.cursor.committed(1).unwrap();
    queue.pull_all();
    assert!(queue.in_flight.len() >= 44, "only {} fit below the high-water mark", queue.in_flight.len());
}

#[test]
fn a_large_message_waits_for_room_in_its_queue() {
    let ways: [fn(&mut Queue); 2] = [Queue::ack_all, |queue| queue.usage.set_limit(130 * KIB).unwrap()];
    for make_room in ways {
        let mut queue = Queue::new(&broker(0), 9, 60 * KIB);
        queue.usage.set_limit(100 * KIB).unwrap();
        assert_eq!(
            [queue.pull(9), queue.pull(9), queue.pull(9)],
            [Ok(1), Err(Wait::Memory), Err(Wait::Memory)]
        );
        assert_eq!(bytes(&queue.usage), 60 * KIB);
        assert!(queue.fetches() <= 2, "each pull reads the message again");
        make_room(&mut queue);
        assert!(queue.is_ready());
        assert_eq!(queue.pull(9), Ok(1));
    }
}

#[test]
fn a_queue_stops_at_its_high_water_mark_and_resumes_below_seven_eighths_of_it() {
    let mut queue = Queue::new(&broker(0), 0, 4 * KIB);
    queue.usage.set_limit(10 * MIB).unwrap();
    queue.push(3_000);
    assert_eq!(bytes(&queue.usage), 7 * MIB);

    queue.pull_all();
    assert_eq!(queue.pull(1), Err(Wait::Memory));
    while queue.usage.percent() >= 61 {
        queue.ack(1);
    }
    assert_eq!((queue.is_ready(), queue.pull(1)), (true, Ok(1)));
}

#[test]
fn a_mark_at_the_limit_causes_neither_an_excess_nor_short_pages() {
    let mut queue = Queue::new(&broker(0), 10_000, 1_000);
    queue.usage.set_limit(MIB).unwrap();
    queue.cursor.configure(Options { high_percent: 100, ..Options::default() }).unwrap();
    for _ in 0..10_000 {
        queue.pull_all();
        assert!(bytes(&queue.usage) <= MIB);
        queue.ack(1);
    }
    assert!(queue.fetches() < 500, "{}", queue.fetches());
}

#[test]
fn a_queue_that_producers_fill_gets_a_message_while_its_consumers_hold_none() {
    let mut queue = Queue::new(&broker(0), 10, KIB);
    queue.usage.increase(64 * MIB).unwrap();
    assert_eq!(queue.pull(1), Ok(1));
}

#[test]
fn an_evicted_message_does_not_wait_for_the_size_of_a_later_one() {
    let mut queue = holding(Queue::new(&tracker(MIB, None), 2, KIB), 1).with_hard_limit().with_async_store();
    queue.disk.message_bytes.set(2 * MIB);
    assert_eq!(queue.pull(1), Err(Wait::Commit));
    queue.cursor.requeue(1).unwrap();
    queue.cursor.evict(1);
    queue.finish_read();
    queue.disk.message_bytes.set(KIB);
    queue.disk.is_async.set(false);
    assert_eq!(queue.pull(1), Ok(1));
}
