//! The requests that a cursor makes for a pull. These tests do not depend on how much memory a cursor may take.

use super::allocator::{interrupt_after, interrupting_heap, was_interrupted};
use super::{EndlessStore, join, tracker_in};
use queuecore::cursor::{Cursor, Options, Pull};
use queuecore::usage::Usage;
use queuecore::{Heap, Shared};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;

const LIMIT: u64 = 10_000;

/// A consumer that holds messages, and whose last pull waits for memory.
struct Consumer {
    cursor: Cursor<EndlessStore>,
    is_ready: Arc<AtomicBool>,
    /// The queue or its parent: the only tracker with a limit.
    limited: Shared<Usage>,
}

impl Consumer {
    fn new(waits_for_parent: bool, used_by_others: u64, store: EndlessStore) -> Consumer {
        let heap = interrupting_heap();
        let limited = tracker_in(&heap, LIMIT, None);
        limited.increase(used_by_others).unwrap();
        let queue = if waits_for_parent { tracker_in(&heap, 0, Some(&limited)) } else { limited.clone() };
        let mut cursor = Cursor::new(queue, store, Options::default(), &Heap::default()).unwrap();
        let is_ready = Arc::new(AtomicBool::new(false));
        let flag = is_ready.clone();
        cursor.on_ready(move || flag.store(true, SeqCst)).unwrap();
        cursor.open(1, 1_000_000).unwrap();
        let mut consumer = Consumer { cursor, is_ready, limited };
        consumer.pull_until_it_waits();
        consumer
    }

    fn pull(&mut self) -> bool {
        self.is_ready.store(false, SeqCst);
        !matches!(self.cursor.pull(1, drop).unwrap(), Pull::Nothing(_))
    }

    fn pull_until_it_waits(&mut self) {
        assert!((0..1000).any(|_| !self.pull() && !self.is_ready.load(SeqCst)));
    }

    /// Pulls as often as `on_ready` asks for it.
    fn gets_a_message(&mut self) -> bool {
        (0..1000).any(|_| self.is_ready.load(SeqCst) && self.pull())
    }
}

#[test]
fn a_cursor_asks_again_after_its_request_has_ended_without_a_grant() {
    let endings: [fn(&Shared<Usage>); 4] = [
        |usage| usage.stop(),
        |usage| usage.close(),
        |usage| usage.set_limit(LIMIT + 1).unwrap(),
        |usage| usage.set_limit(LIMIT - 1).unwrap(),
    ];
    for waits_for_parent in [false, true] {
        for end_request in endings {
            join(thread::spawn(move || {
                let mut consumer = Consumer::new(waits_for_parent, 2 * LIMIT, EndlessStore(|_| 100));
                end_request(&consumer.limited);
                consumer.limited.start();
                if consumer.is_ready.load(SeqCst) {
                    consumer.pull_until_it_waits();
                }
                consumer.limited.decrease(2 * LIMIT).unwrap();
                assert!(consumer.gets_a_message());
            }));
        }
    }
}

#[test]
fn a_dropped_cursor_withdraws_its_request_or_gives_back_the_grant() {
    for freed in [0, LIMIT] {
        let Consumer { cursor, limited, .. } = Consumer::new(true, LIMIT, EndlessStore(|_| 100));
        limited.decrease(freed).unwrap();
        drop(cursor);
        assert_eq!((limited.bytes() as u64, limited.stats().waiting), (LIMIT - freed, 0));
    }
}

/// Changes the limit at each use of the allocator in a pull. The pull must not fail, and `on_ready` must not get lost.
/// Returns the number of pulls that were interrupted.
fn change_limit_during_pull(new_consumer: impl Fn() -> Consumer) -> u64 {
    let mut interrupted_pulls = 0;
    for limit in [LIMIT - 1, LIMIT + 1, 100 * LIMIT] {
        for calls in 0.. {
            let mut consumer = new_consumer();
            consumer.cursor.pull(0, drop).unwrap();
            let limited = consumer.limited.clone();
            interrupt_after(calls, move || join(thread::spawn(move || limited.set_limit(limit).unwrap())));
            let has_message = consumer.pull();
            let is_interrupted = was_interrupted();
            consumer.limited.set_limit(100 * LIMIT).unwrap();
            assert!(has_message || consumer.gets_a_message(), "{limit} after {calls} calls");
            if !is_interrupted {
                break;
            }
            interrupted_pulls += 1;
        }
    }
    interrupted_pulls
}

/// Otherwise, the next three tests would only change the limit after the pull.
#[test]
fn rule_a_pull_that_begins_to_wait_uses_the_allocator_of_its_tracker() {
    for waits_for_parent in [false, true] {
        assert_ne!(
            change_limit_during_pull(|| Consumer::new(waits_for_parent, LIMIT, EndlessStore(|_| 100))),
            0
        );
    }
}

#[test]
fn a_limit_changes_while_a_pull_begins_to_wait() {
    for waits_for_parent in [false, true] {
        change_limit_during_pull(|| Consumer::new(waits_for_parent, LIMIT, EndlessStore(|_| 100)));
    }
}

#[test]
fn a_limit_changes_while_a_pull_begins_to_wait_for_more_than_the_limit() {
    let size = |sequence| if sequence == 1 { 10 } else { 2 * LIMIT as u32 };
    change_limit_during_pull(|| Consumer::new(true, 0, EndlessStore(size)));
}

/// Only a loan can serve this pull, and by the old limit it has asked for none.
#[test]
fn a_limit_changes_while_a_pull_begins_to_wait_for_more_than_the_budget() {
    let size = |sequence| if sequence == 1 { 10 } else { 2 * LIMIT as u32 };
    change_limit_during_pull(|| Consumer::new(true, 100 * LIMIT, EndlessStore(size)));
}

/// With a parent, the request of a full queue is listed twice, and a new limit can come in between.
#[test]
fn rule_a_new_limit_of_the_queue_does_not_fail_a_pull() {
    let heap = interrupting_heap();
    let queue = tracker_in(&heap, LIMIT, Some(&tracker_in(&heap, 0, None)));
    let mut cursor = Cursor::new(queue.clone(), EndlessStore(|_| 100), Options::default(), &heap).unwrap();
    cursor.open(1, 1_000_000).unwrap();
    while !matches!(cursor.pull(1, drop).unwrap(), Pull::Nothing(_)) {}
    let interrupted_pulls = (0..).take_while(|&calls| {
        cursor.pull(0, drop).unwrap();
        let queue = queue.clone();
        interrupt_after(calls, move || {
            join(thread::spawn(move || queue.set_limit(queue.limit() - 1).unwrap()))
        });
        assert_eq!(cursor.pull(1, drop).err(), None);
        was_interrupted()
    });
    assert!(interrupted_pulls.count() > 0);
}
