//! Checks every interleaving of the parts of a group that other threads reach: its wake-up, its share of the reserve,
//! and its statistics.
#![allow(clippy::expect_used, reason = "these are tests")]

use super::inbox::Inbox;
use super::memory::{Account, Loan, Memory, Offer};
use super::{Group, QueueId, QueueOptions};
use crate::cursor::{Fetch, Message, Store};
use crate::memory::{Heap, Shared};
use crate::sync::{AtomicBool, Ordering::Relaxed};
use crate::usage::{Options, Usage};
use loom::thread::{self, JoinHandle};
use std::sync::Arc;
use std::task::{Context, Waker};

const LIMIT: u64 = 1000;
const HALF_OF_RESERVE: u64 = 50;

/// The stacks of loom's threads are too small for a whole group.
fn spawn<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    thread::Builder::new().stack_size(1 << 17).spawn(work).expect("a thread")
}

fn model(test: fn()) {
    let mut model = loom::model::Builder::new();
    model.max_branches = 20_000;
    model.preemption_bound.get_or_insert(3);
    model.check(move || spawn(test).join().expect("no panic"));
}

fn tracker(used: u64) -> Shared<Usage> {
    let usage = Usage::new(Options { limit: LIMIT, ..Options::default() }, &Heap::default()).expect("memory");
    usage.increase(used).expect("a valid amount");
    usage
}

/// Has messages of 50 bytes, or fails.
struct Journal(bool);

impl Store for Journal {
    fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> Result<usize, i32> {
        page[0] = Message { sequence: fetch.first, size_bytes: 50, ..Message::default() };
        if self.0 { Ok(1) } else { Err(1) }
    }
}

struct EventLoop {
    group: Group<Journal>,
    queue: QueueId,
    is_woken: Arc<AtomicBool>,
}

impl EventLoop {
    fn new(broker: &Shared<Usage>, options: QueueOptions) -> EventLoop {
        let mut group = Group::new(broker.clone(), &Heap::default()).expect("memory");
        let is_woken = Arc::new(AtomicBool::new(false));
        let flag = is_woken.clone();
        group.on_signal(move || flag.store(true, Relaxed)).expect("memory");
        EventLoop { queue: group.add_queue(Journal(true), options).expect("memory"), group, is_woken }
    }

    /// Pulls from a backlog until the queue lacks memory.
    fn starve(&mut self) {
        self.group.open(self.queue, 1, 100).expect("memory");
        while self.group.pull(self.queue, 1, drop) == Ok(1) {}
        assert_eq!(self.group.waits_for_memory(self.queue), Ok(true));
    }

    /// Calls `next_ready` while the other thread runs, and again afterwards only if a wake-up has asked for that.
    fn next_ready_or_sleep<T>(&mut self, other: JoinHandle<T>) -> Option<QueueId> {
        let ready = self.group.next_ready();
        let _kept_until_the_end = other.join().expect("no panic");
        ready.or_else(|| if self.is_woken.load(Relaxed) { self.group.next_ready() } else { None })
    }
}

#[test]
fn the_loop_does_not_sleep_through_a_refused_reservation() {
    model(|| {
        let broker = tracker(0);
        let mut event_loop = EventLoop::new(&broker, QueueOptions::default());
        let message = Message { sequence: 1, size_bytes: 600, ..Message::default() };
        assert_eq!(event_loop.group.push(event_loop.queue, message, false), Ok(true));
        event_loop.next_ready_or_sleep(spawn(move || broker.try_reserve(500).expect_err("no room")));
        assert_eq!(event_loop.group.stats().evicted, 1);
    });
}

#[test]
fn a_future_does_not_stay_pending_through_a_refused_reservation() {
    model(|| {
        let broker = tracker(600);
        let mut group = Group::<Journal>::new(broker.clone(), &Heap::default()).expect("memory");
        let producer = spawn(move || broker.try_reserve(500).expect_err("no room"));
        let future = std::pin::pin!(group.ready());
        producer.join().expect("no panic");
        assert!(future.poll(&mut Context::from_waker(Waker::noop())).is_ready());
    });
}

#[test]
fn the_loop_does_not_sleep_through_a_release_at_a_parent() {
    model(|| {
        let broker = tracker(LIMIT);
        let mut event_loop = EventLoop::new(&broker, QueueOptions::default());
        event_loop.starve();
        let releaser = spawn(move || broker.decrease(LIMIT));
        assert_eq!(event_loop.next_ready_or_sleep(releaser), Some(event_loop.queue));
    });
}

#[test]
fn the_loop_does_not_sleep_through_a_release_at_a_queues_own_limit() {
    model(|| {
        let mut event_loop = EventLoop::new(&tracker(0), QueueOptions::default().with_limit(200));
        let own = event_loop.group.usage(event_loop.queue).expect("a queue").clone();
        own.increase(100).expect("a valid amount");
        let releaser = spawn(move || own.decrease(100));
        let EventLoop { group, queue, .. } = &mut event_loop;
        group.open(*queue, 1, 100).expect("memory");
        assert_eq!(group.pull(*queue, 1, drop), Ok(1));
        let has_second = group.pull(*queue, 1, drop) == Ok(1);
        assert!(event_loop.next_ready_or_sleep(releaser).is_some() || has_second);
    });
}

/// One group's part of the reserve, without its queues.
struct Borrower {
    memory: Memory,
    account: Account,
    inbox: Shared<Inbox>,
}

impl Borrower {
    fn new(broker: &Shared<Usage>) -> Borrower {
        let inbox = Inbox::new().expect("memory");
        let memory = Memory::new(broker.clone(), &inbox, &Heap::default()).expect("memory");
        Borrower { memory, account: Account::new(broker.clone(), false), inbox }
    }

    fn borrow(&mut self, loan: Loan, bytes: u64) -> u64 {
        self.memory.reserve(&mut self.account, bytes, Offer { free: 0, loan, loan_bytes: bytes as i64 })
    }
}

#[test]
fn two_groups_do_not_borrow_the_same_bytes() {
    fn borrow_at_once(loan: Loan, bytes: u64) {
        let broker = tracker(LIMIT);
        let (mut first, mut second) = (Borrower::new(&broker), Borrower::new(&broker));
        let other = spawn(move || (second.borrow(loan, bytes), second));
        assert_eq!(first.borrow(loan, bytes) + other.join().expect("no panic").0, bytes);
    }
    model(|| borrow_at_once(Loan::InTurn, HALF_OF_RESERVE));
    model(|| borrow_at_once(Loan::OutOfTurn, HALF_OF_RESERVE));
}

#[test]
fn a_group_that_claims_a_turn_finds_a_repayment_or_is_woken() {
    model(|| {
        let broker = tracker(LIMIT);
        let (mut waiting, mut owing) = (Borrower::new(&broker), Borrower::new(&broker));
        assert_eq!(owing.borrow(Loan::InTurn, HALF_OF_RESERVE), HALF_OF_RESERVE);
        let other = spawn(move || {
            owing.memory.release_reserved(&mut owing.account, HALF_OF_RESERVE);
            owing
        });
        waiting.memory.claim_turn(1, 10);
        let has_room = waiting.memory.room().first_half > 0;
        let _owing = other.join().expect("no panic");
        assert!(has_room || waiting.inbox.has_events());
    });
}

#[test]
fn a_claim_survives_an_older_one_or_its_group_is_woken() {
    model(|| {
        let broker = tracker(LIMIT);
        let (mut younger, mut older) = (Borrower::new(&broker), Borrower::new(&broker));
        younger.borrow(Loan::InTurn, HALF_OF_RESERVE);
        let other = spawn(move || {
            older.memory.claim_turn(1, 10);
            older.memory.give_up_turn(1);
            older
        });
        younger.memory.claim_turn(2, 10);
        let older = other.join().expect("no panic");
        assert!(older.memory.has_older_claim(3) || younger.inbox.has_events());
    });
}

#[test]
fn a_monitor_sees_a_read_before_its_failure() {
    model(|| {
        let mut group = Group::new(tracker(0), &Heap::default()).expect("memory");
        let queue = group.add_queue(Journal(false), QueueOptions::default()).expect("memory");
        group.open(queue, 1, 1).expect("memory");
        let monitor = group.monitor();
        let scraper = spawn(move || monitor.stats());
        group.pull(queue, 1, drop).expect_err("the store fails");
        let stats = scraper.join().expect("no panic");
        assert!(stats.failed_fetches <= stats.fetches);
    });
}
