//! The inbox, the watchers and the statistics, in every order of their threads.
#![allow(clippy::expect_used, reason = "these are tests")]

use super::caches::Rank;
use super::inbox::{Inbox, Post};
use super::stats::Counters;
use crate::cursor::{self, ReadTotals};
use crate::memory::{Heap, Shared};
use crate::sync::Ordering::SeqCst;
use crate::usage::{self, Cause, Usage, Watch};
use loom::sync::atomic::AtomicUsize;
use loom::sync::{Arc, Mutex};
use loom::thread;
use std::task::{Context, Wake, Waker};

fn inbox_with_signal(signal: impl Fn() + Send + Sync + 'static) -> Shared<Inbox> {
    let inbox = Inbox::new(&Heap::default()).expect("memory");
    inbox.grow(2, &Heap::default()).expect("memory");
    inbox.set_signal(Some(cursor::callback(signal, &Heap::default()).expect("memory")));
    inbox
}

fn counted_inbox() -> (Shared<Inbox>, Arc<AtomicUsize>) {
    let signals = Arc::new(AtomicUsize::new(0));
    let counter = signals.clone();
    (inbox_with_signal(move || _ = counter.fetch_add(1, SeqCst)), signals)
}

/// For a group with a cache that it can evict.
fn next_post(inbox: &Inbox) -> Option<Post> {
    inbox.take_or_arm(Rank::without_consumers(70), false)
}

fn post_on_another_thread(inbox: &Shared<Inbox>, post: Post) -> thread::JoinHandle<()> {
    let inbox = inbox.clone();
    thread::spawn(move || inbox.post(post))
}

#[test]
fn a_thread_that_falls_asleep_finds_a_post_or_gets_one_signal() {
    loom::model(|| {
        let (inbox, signals) = counted_inbox();
        let threads = [Post::Ready(0), Post::Request(1)].map(|post| post_on_another_thread(&inbox, post));
        let taken = std::iter::from_fn(|| next_post(&inbox)).count();
        threads.into_iter().for_each(|thread| thread.join().expect("no panic"));
        assert!(signals.load(SeqCst) == 1 || taken == 2);
        assert!(signals.load(SeqCst) <= 1);
    });
}

#[test]
fn no_post_is_lost_while_the_inbox_grows() {
    loom::model(|| {
        let (inbox, _) = counted_inbox();
        let thread = post_on_another_thread(&inbox, Post::Ready(1));
        inbox.grow(5, &Heap::default()).expect("memory");
        thread.join().expect("no panic");
        assert_eq!(next_post(&inbox), Some(Post::Ready(1)));
    });
}

#[test]
fn a_future_sees_a_post_or_is_woken() {
    struct Task(AtomicUsize);

    impl Wake for Task {
        fn wake(self: std::sync::Arc<Self>) {
            self.0.fetch_add(1, SeqCst);
        }
    }

    loom::model(|| {
        let inbox = Inbox::new(&Heap::default()).expect("memory");
        let thread = post_on_another_thread(&inbox, Post::Shortage);
        let task = std::sync::Arc::new(Task(AtomicUsize::new(0)));
        let mut future = std::pin::pin!(inbox.future(Rank::UNLISTED));
        let poll = future.as_mut().poll(&mut Context::from_waker(&Waker::from(task.clone())));
        thread.join().expect("no panic");
        assert!(poll.is_ready() || task.0.load(SeqCst) == 1);
    });
}

/// Each signal takes the lock that its own thread holds during calls. Loom reports a deadlock.
#[test]
fn two_groups_that_signal_each_other_under_their_locks_do_not_deadlock() {
    loom::model(|| {
        let [first, second] = [(); 2].map(|()| {
            let lock = Arc::new(Mutex::new(()));
            let for_signal = lock.clone();
            let inbox = inbox_with_signal(move || drop(for_signal.lock()));
            assert_eq!(next_post(&inbox), None);
            (lock, inbox)
        });
        let call = |(lock, own): (Arc<Mutex<()>>, Shared<Inbox>), other: Shared<Inbox>| {
            let _held = lock.lock();
            own.disarm();
            own.post(Post::Ready(0));
            other.post(Post::Shortage);
        };
        let (first_inbox, second_inbox) = (first.1.clone(), second.1.clone());
        let thread = thread::spawn(move || call(second, first_inbox));
        call(first, second_inbox);
        thread.join().expect("no panic");
    });
}

/// The steps of `SharedGroup` in `include/queuecore/shared_group.hpp`, with one turn for each call. The loop polls,
/// while another thread calls the group and a third one posts.
#[test]
fn a_shared_group_leaves_no_work_without_a_poll_to_come() {
    let mut model = loom::model::Builder::new();
    model.preemption_bound.get_or_insert(3);
    model.check(|| {
        let is_poll_due = Arc::new(loom::sync::atomic::AtomicBool::new(true));
        let for_signal = is_poll_due.clone();
        let inbox = inbox_with_signal(move || _ = for_signal.swap(true, SeqCst));
        let (group, for_calls) = (Arc::new(Mutex::new(inbox.clone())), is_poll_due.clone());
        let with = move |work: &dyn Fn(&Inbox)| {
            let inbox = group.lock().expect("no panic");
            work(&inbox);
            inbox.disarm();
            let may_have_more = next_post(&inbox).is_some();
            drop(inbox);
            if may_have_more {
                for_calls.swap(true, SeqCst);
            }
        };
        let of_caller = with.clone();
        let caller = thread::spawn(move || of_caller(&Inbox::disarm));
        let poster = post_on_another_thread(&inbox, Post::Ready(0));
        with(&|_| _ = is_poll_due.swap(false, SeqCst));
        caller.join().expect("no panic");
        poster.join().expect("no panic");
        assert!(is_poll_due.load(SeqCst) || inbox.is_armed() && !inbox.has_ready(0));
    });
}

#[test]
fn a_reservation_that_waits_reaches_a_group_while_another_one_leaves() {
    loom::model(|| {
        let options = usage::Options { limit: 100, ..usage::Options::default() };
        let broker = Usage::new(options, &Heap::default()).expect("memory");
        broker.increase(70).expect("a valid amount");
        let leaving = Watch::new(&broker, |_, _| {}).expect("memory");
        let (inbox, signals) = counted_inbox();
        let for_watcher = inbox.clone();
        let _staying =
            Watch::new(&broker, move |level, cause| for_watcher.check_parent(level, cause)).expect("memory");
        assert_eq!(next_post(&inbox), None);

        let thread = thread::spawn(move || drop(leaving));
        let ticket = broker.reserve_async(40, |_| {}).expect("memory");
        thread.join().expect("no panic");
        assert!(ticket.is_some());
        assert_eq!((signals.load(SeqCst), next_post(&inbox)), (1, Some(Post::Shortage)));
    });
}

#[test]
fn a_group_whose_cache_has_just_grown_learns_of_a_reservation_that_waits() {
    loom::model(|| {
        let options = usage::Options { limit: 100, ..usage::Options::default() };
        let broker = Usage::new(options, &Heap::default()).expect("memory");
        broker.increase(90).expect("a valid amount");
        let (inbox, signals) = counted_inbox();
        assert_eq!(inbox.take_or_arm(Rank::UNLISTED, false), None);

        let for_watcher = inbox.clone();
        let thread = thread::spawn(move || for_watcher.check_parent(&broker, Cause::Request));
        inbox.disarm();
        let post = next_post(&inbox);
        thread.join().expect("no panic");
        assert!(post == Some(Post::Shortage) || signals.load(SeqCst) == 1);
    });
}

/// One thread makes a request at a full tenant, while another frees the tenant. The signal takes the locks of both trackers.
#[test]
fn a_request_that_moves_to_the_broker_signals_its_group_under_no_lock() {
    let mut model = loom::model::Builder::new();
    model.preemption_bound.get_or_insert(1);
    model.max_branches = 10_000;
    model.check(|| {
        let tracker = |limit, parent| {
            Usage::new(usage::Options { limit, parent, percent_step: 0 }, &Heap::default()).expect("memory")
        };
        let broker = tracker(100, None);
        let tenant = tracker(45, Some(broker.clone()));
        broker.increase(70).expect("a valid amount");
        tenant.increase(10).expect("a valid amount");
        let requests = Arc::new(AtomicUsize::new(0));
        let (counter, for_watcher) = (requests.clone(), tenant.clone());
        let _watch = Watch::new(&broker, move |broker, cause| {
            if cause == Cause::Request {
                assert!(broker.shortage_of_oldest().is_some() && for_watcher.shortage_of_oldest().is_none());
                counter.fetch_add(1, SeqCst);
            }
        })
        .expect("memory");

        let for_thread = tenant.clone();
        let thread = thread::spawn(move || for_thread.decrease(10));
        tenant.reserve_async(40, |_| {}).expect("memory");
        thread.join().expect("no panic").expect("a valid amount");
        assert_eq!(requests.load(SeqCst), 1);
        tenant.stop();
    });
}

#[test]
fn a_scraper_sees_no_result_without_its_read() {
    loom::model(|| {
        let counters = Arc::new(Counters::default());
        let of_scraper = counters.clone();
        let scraper = thread::spawn(move || of_scraper.detailed_stats());
        counters.count_reads(
            ReadTotals::default(),
            ReadTotals { fetches: 2, failed_fetches: 1, loaded: 200, has_caught_up: false },
        );
        let seen = scraper.join().expect("no panic");
        if seen.fetches == 0 {
            assert_eq!((seen.failed_fetches, seen.loaded), (0, 0));
        }
    });
}

#[test]
fn a_scraper_sees_no_acknowledgement_without_its_delivery() {
    loom::model(|| {
        let counters = Arc::new(Counters::default());
        let of_dispatcher = counters.clone();
        let dispatcher = thread::spawn(move || {
            of_dispatcher.delivered.add(1);
            of_dispatcher.acknowledged.add(1);
        });
        let seen = counters.detailed_stats().deliveries;
        dispatcher.join().expect("no panic");
        assert!(seen.acknowledged <= seen.delivered);
    });
}
