//! Messages leave memory, and come back as they were.

use crate::broker::{GIB, KIB, Queue, borrowed, broker};
use crate::bytes;

#[test]
fn the_newest_go_first_and_come_back_in_whole_pages() {
    let mut queue = Queue::new(&broker(0), 0, KIB);
    queue.push(1_100);
    (0..500).for_each(|_| assert_eq!(queue.cursor.evict(KIB + 1), 2 * KIB));
    assert_eq!((queue.pull(100), queue.fetches()), (Ok(100), 0));
    assert_eq!(queue.cursor.evict(u64::MAX), 0);
    queue.pull_all();
    assert!(queue.in_flight.iter().map(|message| message.sequence).eq(1..=1_100));
    assert_eq!(queue.fetches(), 5);
}

#[test]
fn redelivery_counts_stay_and_acknowledged_messages_do_not_return() {
    let mut queue = Queue::new(&broker(0), 0, KIB);
    queue.push(6);
    queue.pull(5).unwrap();
    queue.in_flight.clear();
    queue.cursor.ack(2).unwrap();
    [1, 3, 5].into_iter().for_each(|sequence| queue.cursor.requeue(sequence).unwrap());
    assert_eq!((queue.cursor.evict(u64::MAX), bytes(&queue.usage)), (4 * KIB, KIB));
    queue.pull_all();
    let pulled: Vec<_> =
        queue.in_flight.iter().map(|message| (message.sequence, message.redeliveries)).collect();
    assert_eq!(pulled, [(1, 1), (3, 1), (5, 1), (6, 0)]);
}

#[test]
fn the_entries_are_freed_too() {
    let mut queue = Queue::new(&broker(0), 0, 100);
    queue.push(100_000);
    assert_eq!(queue.cursor.evict(u64::MAX), 10_000_000);
    assert!(queue.heap.bytes() < 9 * KIB, "{}", queue.heap.bytes());
}

#[test]
fn evicted_bytes_repay_the_reserve_pool_before_a_reservation_gets_any() {
    let broker = broker(GIB);
    let mut queue = Queue::new(&broker, 1_000, KIB);
    queue.fill_batch(10, 10);
    (2..=10).for_each(|sequence| queue.cursor.requeue(sequence).unwrap());
    let debt = borrowed(&broker);
    assert_eq!((queue.cursor.evict(u64::MAX), borrowed(&broker)), (debt - KIB, KIB));
    assert!(broker.try_reserve(1).is_err());
}
