//! Loom models in which a cursor continues or begins a wait while another thread completes one of its requests.
#![allow(clippy::unwrap_used, reason = "these are tests")]

use crate::cursor::accounting::window_shrinking::Window;
use crate::cursor::{Cursor, Fetch, Message, Options, Pull, Store, Wait};
use crate::memory::{Heap, Shared};
use crate::sync::Ordering::{Acquire, Release};
use crate::usage::{self, Goal, PoolOwner, Source, Usage};
use loom::sync::Arc;
use loom::sync::atomic::AtomicUsize;
use loom::thread;

const LIMIT: u64 = 1000;
const FIFO_HALF: i64 = 50;
const WAITING: Pull = Pull::Nothing(Wait::Parent);

/// The ways in which another thread can end a cursor's wait: by granting a turn, freeing bytes or changing the limit.
const ANSWERS: [fn(&PoolOwner); 3] = [
    |broker| broker.tracker(Source::Turn).change(-FIFO_HALF),
    |broker| broker.tracker(Source::Free).change(-500),
    |broker| broker.tracker(Source::Free).set_limit(2 * LIMIT).unwrap(),
];

struct Journal;

impl Store for Journal {
    fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> Result<usize, i32> {
        page[0] = Message { sequence: fetch.first, size_bytes: 1, ..Message::default() };
        Ok(1)
    }
}

fn tracker(limit: u64, parent: Option<Shared<Usage>>) -> Shared<Usage> {
    Usage::new(usage::Options { limit, parent, percent_step: 0 }, &Heap::default()).unwrap()
}

fn pull(cursor: &mut Cursor<Journal>) -> Pull {
    cursor.pull(2, |_| {}).unwrap()
}

/// Returns a cursor with messages 1 and 2 in flight, at a broker whose limit and FIFO half are full.
fn waiting_cursor() -> (Cursor<Journal>, PoolOwner) {
    let broker = tracker(LIMIT, None);
    let mut cursor =
        Cursor::new(tracker(0, Some(broker.clone())), Journal, Options::default(), &Heap::default()).unwrap();
    for (sequence, size_bytes) in [(1, 1), (2, 299)] {
        assert!(cursor.push(Message { sequence, size_bytes, ..Message::default() }, false).unwrap());
    }
    assert_eq!(pull(&mut cursor), Pull::Messages(2));
    cursor.open(3, 10).unwrap();
    broker.change(700);
    let owner = PoolOwner::new(&broker).unwrap();
    owner.tracker(Source::Turn).change(FIFO_HALF);
    assert_eq!(pull(&mut cursor), WAITING);
    assert!(cursor.unchanged_wait().is_some(), "the model must reach the fast path");
    (cursor, owner)
}

fn count_wake_ups(cursor: &mut Cursor<Journal>) -> Arc<AtomicUsize> {
    let wake_ups = Arc::new(AtomicUsize::new(0));
    let counter = wake_ups.clone();
    cursor.on_ready(move || _ = counter.fetch_add(1, Release)).unwrap();
    wake_ups
}

/// Runs `body` once per entry of `ANSWERS`, passing a waiting cursor and a function that ends its wait.
fn model(body: fn(Cursor<Journal>, Box<dyn FnOnce()>)) {
    for answer in ANSWERS {
        let mut builder = loom::model::Builder::new();
        builder.preemption_bound = builder.preemption_bound.or(Some(1));
        builder.max_branches = 100_000;
        builder.check(move || {
            let (cursor, broker) = waiting_cursor();
            body(cursor, Box::new(move || answer(&broker)));
        });
    }
}

#[test]
fn a_repeated_empty_pull_does_not_lose_a_wake_up() {
    model(|mut cursor, answer| {
        let wake_ups = count_wake_ups(&mut cursor);
        let other = thread::spawn(answer);
        let before = wake_ups.load(Acquire);
        let pulled = pull(&mut cursor);
        other.join().unwrap();
        assert!(pulled != WAITING || wake_ups.load(Acquire) > before);
    });
}

/// A spurious wake-up has ended the previous wait, so the pull skips the fast path and reaches `Waiter::try_begin`.
#[test]
fn a_pull_that_begins_a_wait_does_not_miss_a_concurrent_grant() {
    model(|mut cursor, answer| {
        let wake_ups = count_wake_ups(&mut cursor);
        cursor.waiter.notify();
        assert!(cursor.unchanged_wait().is_none(), "the model must bypass the fast path");
        let before = wake_ups.load(Acquire);
        let other = thread::spawn(answer);
        let pulled = pull(&mut cursor);
        other.join().unwrap();
        assert!(pulled != WAITING || wake_ups.load(Acquire) > before);
    });
}

#[test]
fn an_acknowledgement_does_not_swallow_a_wake_up() {
    model(|mut cursor, answer| {
        let wake_ups = count_wake_ups(&mut cursor);
        let other = thread::spawn(answer);
        cursor.ack(1).unwrap();
        other.join().unwrap();
        assert_eq!(wake_ups.load(Acquire), 1);
    });
}

/// A request's callback can run after the cursor has collected its outcome, and then ends a newer wait spuriously.
#[test]
fn a_spurious_wake_up_does_not_suppress_the_next_real_one() {
    model(|mut cursor, answer| {
        let wake_ups = count_wake_ups(&mut cursor);
        cursor.waiter.notify();
        assert_eq!(pull(&mut cursor), WAITING);
        answer();
        assert_eq!(wake_ups.load(Acquire), 2);
    });
}

/// Without a callback or future, a completed request leaves `is_waiting` set, so the pull must check for the outcome.
#[test]
fn a_consumer_without_a_callback_does_not_stall_after_a_grant() {
    model(|mut cursor, answer| {
        let other = thread::spawn(answer);
        let pulled = pull(&mut cursor);
        other.join().unwrap();
        assert!(pulled != WAITING || pull(&mut cursor) != WAITING);
    });
}

#[test]
fn a_window_that_shrinks_with_too_much_debt_does_not_keep_its_request_for_a_turn() {
    model(|mut cursor, _| {
        assert!(cursor.account.try_reserve(Source::Pool, Goal::Reserve(FIFO_HALF)));
        cursor.account.charge_reserved(FIFO_HALF as u64);
        assert!(cursor.unchanged_wait().is_some());
        cursor.account.window = Window::Shrunk;
        assert!(cursor.unchanged_wait().is_none());
    });
}
