//! Checks that no wake-up is lost, and that a callback never runs on two threads at once or after its removal.
#![allow(clippy::expect_used, reason = "these are tests")]

use super::*;
use crate::sync::Ordering::SeqCst;
use loom::sync::Arc;
use loom::sync::atomic::{AtomicBool, AtomicUsize};
use loom::thread;
use std::task::Context;

#[derive(Default)]
struct Broker {
    is_running: AtomicBool,
    /// The number of the current wait. `called` is the number that the callback has last seen.
    wait: AtomicUsize,
    called: AtomicUsize,
    is_removed: AtomicBool,
}

fn waiting() -> (Shared<WakeUp>, Arc<Broker>) {
    let (wake_up, broker) =
        (Shared::new(WakeUp::default(), &Heap::default()).expect("memory"), Arc::new(Broker::default()));
    let seen = broker.clone();
    let on_ready = move || {
        assert!(!seen.is_running.swap(true, SeqCst), "two calls at once");
        assert!(!seen.is_removed.load(SeqCst), "a call after the end");
        seen.called.store(seen.wait.load(SeqCst), SeqCst);
        seen.is_running.store(false, SeqCst);
    };
    wake_up.set_callback(Some(callback(on_ready, &Heap::default()).expect("memory")));
    wake_up.set_waiting(true);
    (wake_up, broker)
}

#[test]
fn each_wait_is_followed_by_a_call() {
    loom::model(|| {
        let (wake_up, broker) = waiting();
        let other = wake_up.clone();
        let thread = thread::spawn(move || other.notify());
        // The next pull also returns nothing, and its wait ends too.
        broker.wait.store(1, SeqCst);
        wake_up.set_waiting(true);
        wake_up.notify();
        thread.join().expect("no panic");
        assert_eq!(broker.called.load(SeqCst), 1);
    });
}

impl std::task::Wake for Broker {
    fn wake(self: std::sync::Arc<Self>) {
        self.called.store(1, SeqCst);
    }
}

#[test]
fn a_future_sees_the_end_of_the_wait_or_is_woken() {
    loom::model(|| {
        let (wake_up, task) = (waiting().0, std::sync::Arc::new(Broker::default()));
        let (future, waker) = (std::pin::pin!(wake_up.future()), std::task::Waker::from(task.clone()));
        let thread = thread::spawn(move || wake_up.notify());
        let poll = future.poll(&mut std::task::Context::from_waker(&waker));
        thread.join().expect("no panic");
        assert!(poll.is_ready() || task.called.load(SeqCst) == 1);
    });
}

#[test]
fn a_future_that_is_dropped_leaves_no_waker_and_takes_no_wake_up() {
    loom::model(|| {
        let wake_up = waiting().0;
        wake_up.set_callback(None);
        let [(leaving, gone), (_staying, task)] = [(); 2].map(|()| {
            let (mut future, task) =
                (std::boxed::Box::pin(wake_up.future()), std::sync::Arc::new(Broker::default()));
            assert!(future.as_mut().poll(&mut Context::from_waker(&task.clone().into())).is_pending());
            (future, task)
        });
        let thread = thread::spawn(move || drop(leaving));
        wake_up.notify();
        thread.join().expect("no panic");
        assert_eq!(std::sync::Arc::strong_count(&gone), 1);
        assert_eq!(task.called.load(SeqCst), 1);
    });
}

#[test]
fn a_call_that_two_threads_defer_is_made() {
    loom::model(|| {
        let (wake_up, broker) = waiting();
        let defer = |wake_up: Shared<WakeUp>| {
            let _later = DeferReady::begin();
            wake_up.notify();
        };
        let other = wake_up.clone();
        let thread = thread::spawn(move || defer(other));
        broker.wait.store(1, SeqCst);
        wake_up.set_waiting(true);
        defer(wake_up);
        thread.join().expect("no panic");
        assert_eq!(broker.called.load(SeqCst), 1);
    });
}

#[test]
fn there_is_no_call_after_the_callback_was_removed() {
    loom::model(|| {
        let (wake_up, broker) = waiting();
        let other = wake_up.clone();
        let thread = thread::spawn(move || other.notify());
        wake_up.set_callback(None);
        broker.is_removed.store(true, SeqCst);
        thread.join().expect("no panic");
    });
}
