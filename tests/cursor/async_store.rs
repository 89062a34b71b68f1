//! Stores that answer later. The random test has the calls during a read.

use crate::broker::{GIB, KIB, MIB, Queue, broker};
use crate::{bytes, tracker};
use queuecore::Heap;
use queuecore::cursor::{Cursor, FETCH_STARTED, Fetch, Message, Options, Pull, Store, Wait};

#[test]
fn a_backlog_takes_as_many_reads_as_with_a_store_that_blocks() {
    let mut queue = Queue::new(&broker(0), 10_000, KIB).with_async_store();
    for _ in 0..50 {
        assert_eq!([queue.pull(1), queue.pull(1)], [Err(Wait::Commit); 2]);
        assert!(!queue.is_ready() && queue.finish_read() && queue.is_ready());
        assert_eq!(queue.pull(1_000), Ok(200));
    }
    assert_eq!(queue.pull(1), Err(Wait::Messages));
    assert_eq!((queue.fetches(), queue.cursor.stats().failed_fetches), (50, 0));
}

#[test]
fn reads_leave_room_for_producers() {
    for count in [1, 100] {
        let broker = tracker(MIB, None);
        let mut queues: Vec<_> = (0..count).map(|_| Queue::new(&broker, 1, 100).with_async_store()).collect();
        for queue in &mut queues {
            queue.usage.set_limit(MIB).unwrap();
            assert_eq!(queue.pull(1), Err(Wait::Commit));
            queue.usage.try_reserve(100).unwrap();
        }
        drop(queues);
        assert_eq!(bytes(&broker), 0);
    }
}

#[test]
fn a_page_is_cut_if_producers_have_taken_its_room() {
    let mut queue = Queue::new(&broker(0), 100, KIB).with_async_store();
    queue.pull_all();
    queue.usage.set_limit(100 * KIB).unwrap();
    queue.usage.try_reserve(60 * KIB).unwrap();
    queue.finish_read();
    assert!(matches!(queue.pull(100), Ok(1..=40)));
    assert!(bytes(&queue.usage) <= 100 * KIB);
}

#[test]
fn a_hard_limit_covers_the_reads_in_progress() {
    let broker = broker(0);
    let new = |_| Queue::new(&broker, 9, MIB).with_async_store().with_hard_limit();
    let mut queues: Vec<_> = (0..2_000).map(new).collect();
    queues.iter_mut().for_each(Queue::pull_all);
    let reads: u64 = queues.iter().map(Queue::fetches).sum();
    assert!((GIB / 2..=GIB + GIB / 10).contains(&(reads * MIB)), "{reads} reads");
}

#[test]
fn a_queue_returns_to_memory_although_messages_arrive_during_each_read() {
    let mut queue = Queue::new(&broker(0), 1_000, KIB).with_async_store();
    for _ in 0..1_000 {
        queue.pull_all();
        queue.ack_all();
        queue.push(5);
        queue.finish_read();
    }
    assert!(queue.fetches() < 10, "{}", queue.fetches());
}

#[test]
fn many_slow_reads_leave_room_for_a_large_producer() {
    for (count, backlog, has_hard_limit) in [(1_200, 1, false), (1_200, 1, true), (10_000, 999, false)] {
        let broker = broker(0);
        let mut queues: Vec<_> =
            (0..count).map(|_| Queue::new(&broker, backlog, 100).with_async_store()).collect();
        queues.iter_mut().for_each(|queue| queue.cursor.set_hard_limit(has_hard_limit));
        queues.iter_mut().for_each(Queue::pull_all);
        assert_eq!(broker.try_reserve(16 * MIB), Ok(()));
    }
}

#[test]
fn a_hard_limit_expects_a_page_after_a_small_message() {
    let broker = broker(0);
    let mut queues: Vec<_> = (0..5_000).map(|_| Queue::new(&broker, 1, KIB).with_hard_limit()).collect();
    for queue in &mut queues {
        queue.pull_all();
        queue.ack(1);
        queue.cursor.open(2, 2).unwrap();
        queue.disk.message_bytes.set(MIB);
        queue.disk.is_async.set(true);
    }
    queues.iter_mut().for_each(Queue::pull_all);
    let reads = queues.iter().filter(|queue| queue.disk.started.borrow().is_some()).count();
    assert!((GIB / 2..=GIB + GIB / 10).contains(&(reads as u64 * MIB)), "{reads} reads");
}

#[test]
fn a_limit_that_is_set_during_the_reads_holds() {
    let broker = tracker(0, None);
    let new = |_| Queue::new(&broker, 1_000, 4 * KIB).with_async_store().with_hard_limit();
    let mut queues: Vec<_> = (0..100).map(new).collect();
    queues.iter_mut().for_each(Queue::pull_all);
    broker.set_limit(MIB).unwrap();
    assert!(queues.iter_mut().all(Queue::finish_read));
    assert!(bytes(&broker) <= MIB + MIB / 10);
}

/// The heap maps the large blocks that it counts.
#[test]
fn rule_the_buffer_of_a_read_is_not_mapped() {
    struct Watcher(Heap);
    impl Store for Watcher {
        fn fetch(&mut self, _: &Fetch, page: &mut [Message]) -> Result<usize, i32> {
            assert!(self.0.bytes() < size_of_val(page) as u64);
            Ok(FETCH_STARTED)
        }
    }
    let (heap, options) = (Heap::system().unwrap(), Options { page_messages: 500, ..Options::default() });
    let mut cursor = Cursor::new(broker(0), Watcher(heap.clone()), options, &heap).unwrap();
    cursor.open(1, 500).unwrap();
    assert_eq!(cursor.pull(1, drop), Ok(Pull::Nothing(Wait::Commit)));
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn hard_limits_that_claim_the_whole_budget_still_read_many_messages() {
    let broker = broker(GIB);
    let new = |_| Queue::new(&broker, 999, KIB).with_async_store().with_hard_limit();
    let mut queues: Vec<_> = (0..200).map(new).collect();
    for _ in 0..50 {
        for queue in &mut queues {
            queue.finish_read();
            queue.pull_all();
            queue.ack_all();
        }
    }
    let reads: u64 = queues.iter().map(Queue::fetches).sum();
    let loaded: u64 = queues.iter().map(|queue| queue.cursor.stats().loaded).sum();
    assert!(loaded > 25 * reads, "{loaded} messages in {reads} reads");
}

#[test]
fn a_read_that_nobody_waits_for_gives_back_the_room_that_it_has_not_used() {
    let broker = broker(0);
    let mut queue = Queue::new(&broker, 1, KIB).with_async_store();
    queue.pull_all();
    queue.leave();
    queue.finish_read();
    assert_eq!(bytes(&broker), KIB);
}
