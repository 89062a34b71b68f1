//! Checks that no wake-up is lost, and that a callback never runs on two threads at once or after its removal.
#![allow(clippy::expect_used, reason = "these are tests")]

use super::*;
use loom::sync::Arc;
use loom::sync::atomic::{AtomicBool, AtomicUsize};
use loom::thread;

#[derive(Default)]
struct Host {
    is_running: AtomicBool,
    /// The number of the current wait. `called` is the number that the callback has last seen.
    wait: AtomicUsize,
    called: AtomicUsize,
    is_removed: AtomicBool,
}

fn waiting() -> (Shared<WakeUp>, Arc<Host>) {
    let (notifier, host) =
        (Shared::new(WakeUp::default(), &Heap::default()).expect("memory"), Arc::new(Host::default()));
    let seen = host.clone();
    let on_ready = move || {
        assert!(!seen.is_running.swap(true, SeqCst), "two calls at once");
        assert!(!seen.is_removed.load(SeqCst), "a call after the end");
        seen.called.store(seen.wait.load(SeqCst), SeqCst);
        seen.is_running.store(false, SeqCst);
    };
    notifier.set_callback(Some(callback(on_ready, &Heap::default()).expect("memory")));
    notifier.set_waiting(true);
    (notifier, host)
}

#[test]
fn each_wait_is_followed_by_a_call() {
    loom::model(|| {
        let (notifier, host) = waiting();
        let other = notifier.clone();
        let thread = thread::spawn(move || other.notify());
        // The next pull also returns nothing, and its wait ends too.
        host.wait.store(1, SeqCst);
        notifier.set_waiting(true);
        notifier.notify();
        thread.join().expect("no panic");
        assert_eq!(host.called.load(SeqCst), 1);
    });
}

impl std::task::Wake for Host {
    fn wake(self: std::sync::Arc<Self>) {
        self.called.store(1, SeqCst);
    }
}

#[test]
fn a_future_sees_the_end_of_the_wait_or_is_woken() {
    loom::model(|| {
        let (notifier, task) = (waiting().0, std::sync::Arc::new(Host::default()));
        let (future, waker) = (std::pin::pin!(notifier.future()), std::task::Waker::from(task.clone()));
        let thread = thread::spawn(move || notifier.notify());
        let poll = future.poll(&mut std::task::Context::from_waker(&waker));
        thread.join().expect("no panic");
        assert!(poll.is_ready() || task.called.load(SeqCst) == 1);
    });
}

#[test]
fn a_future_that_is_dropped_leaves_no_waker_and_takes_no_wake_up() {
    loom::model(|| {
        let notifier = waiting().0;
        notifier.set_callback(None);
        let [(leaving, gone), (_staying, task)] = [(); 2].map(|()| {
            let (mut future, task) =
                (std::boxed::Box::pin(notifier.future()), std::sync::Arc::new(Host::default()));
            assert!(future.as_mut().poll(&mut Context::from_waker(&task.clone().into())).is_pending());
            (future, task)
        });
        let thread = thread::spawn(move || drop(leaving));
        notifier.notify();
        thread.join().expect("no panic");
        assert_eq!(std::sync::Arc::strong_count(&gone), 1);
        assert_eq!(task.called.load(SeqCst), 1);
    });
}

#[test]
fn a_call_that_two_threads_defer_is_made() {
    loom::model(|| {
        let (notifier, host) = waiting();
        let defer = |notifier: Shared<WakeUp>| {
            let _later = DeferReady::begin();
            notifier.notify();
        };
        let other = notifier.clone();
        let thread = thread::spawn(move || defer(other));
        host.wait.store(1, SeqCst);
        notifier.set_waiting(true);
        defer(notifier);
        thread.join().expect("no panic");
        assert_eq!(host.called.load(SeqCst), 1);
    });
}

#[test]
fn there_is_no_call_after_the_callback_was_removed() {
    loom::model(|| {
        let (notifier, host) = waiting();
        let other = notifier.clone();
        let thread = thread::spawn(move || other.notify());
        notifier.set_callback(None);
        host.is_removed.store(true, SeqCst);
        thread.join().expect("no panic");
    });
}
