//! A read that races with its timeout and with `stop`, in every order of the worker, the timer and the caller.
//!
//! Loom cannot run the operating system threads of a `ReadPool`, so the model starts and joins its own around the real
//! `Workers`. `tests/owning/read_pool.rs` covers how the pool starts and stops its threads.
#![allow(clippy::expect_used, reason = "these are tests")]

use super::schedule_and_backoff::{ReaderId, Request};
use super::type_erasure::{Answer, Read, Reply};
use super::workers_and_timeouts::Workers;
use crate::error::Error;
use crate::sync::{AtomicBool, Ordering::SeqCst, TICK, now};
use loom::sync::mpsc::{Sender, channel};
use loom::thread;
use std::sync::Arc;
use std::time::Duration;

impl Reply for Sender<Result<(), Error>> {
    fn complete(self: Box<Self>, _: Answer) {
        self.send(Ok(())).expect("a receiver");
    }

    fn fail(self: Box<Self>, error: Error) {
        self.send(Err(error)).expect("a receiver");
    }
}

/// A lost wake-up or a lost reply shows as a deadlock, because loom's waits never time out.
fn race(timeout: Duration, stops_early: bool) {
    let mut model = loom::model::Builder::new();
    model.preemption_bound.get_or_insert(2);
    model.check(move || {
        TICK.set(Duration::from_millis(1));
        let workers = Arc::new(Workers::new(1, timeout));
        let is_closed = Arc::new(AtomicBool::new(false));
        let worker = thread::spawn({
            let (workers, is_closed) = (workers.clone(), is_closed.clone());
            move || {
                workers.run_worker(0, &mut ());
                is_closed.store(true, SeqCst);
            }
        });
        let timer = thread::spawn({
            let workers = workers.clone();
            move || {
                let mut has_cancelled = false;
                workers.run_timer(|_| {
                    assert!(!is_closed.load(SeqCst), "the hook ran on a closed connection");
                    has_cancelled = true;
                });
                has_cancelled
            }
        });
        let (reply, replies) = channel();
        let query = Box::new(|(): &mut ()| Answer { has_succeeded: true, rows: Box::new(()) });
        workers.submit(Request { reader: ReaderId(1), queue: 1 }, Read { query, reply: Box::new(reply) });
        if stops_early {
            workers.stop();
        }
        let result = replies.recv().expect("a reply");
        if !stops_early {
            workers.stop();
        }
        worker.join().expect("no panic");
        let has_cancelled = timer.join().expect("no panic");
        assert!(!has_cancelled || result.is_err(), "the rows of a cancelled query reached the group");
        assert_eq!(workers.stats().timeouts, u64::from(result == Err(Error::Timeout)));
    });
}

#[test]
fn a_read_that_races_with_its_timeout_gets_one_reply() {
    race(Duration::from_millis(1), false);
}

#[test]
fn a_read_that_races_with_stop_gets_one_reply() {
    race(Duration::MAX, true);
}

/// One worker hangs, a second fails quickly, and the third succeeds, which clears the second's strike. Two reads then
/// have to run at the same time on the last two workers, although the first may be woken for them.
///
/// The two failures and the shutdown run in only one order. Each of their orders would multiply the number of
/// interleavings, which then take too long to check.
#[test]
fn reads_that_a_worker_refuses_after_a_hang_reach_the_others() {
    let mut model = loom::model::Builder::new();
    model.preemption_bound.get_or_insert(1);
    model.check(|| {
        loom::stop_exploring();
        TICK.set(Duration::from_micros(1));
        let workers = Arc::new(Workers::new(3, Duration::MAX));
        let threads = [0, 1, 2].map(|worker| {
            let workers = workers.clone();
            thread::spawn(move || workers.run_worker(worker, &mut false))
        });
        let submit = |queue, run: Box<dyn FnOnce(&mut bool) -> bool + Send>| {
            let (reply, replies) = channel();
            let query = Box::new(move |has_hung: &mut bool| {
                assert!(!*has_hung, "the worker that had hung took another read");
                Answer { has_succeeded: run(has_hung), rows: Box::new(()) }
            });
            workers
                .submit(Request { reader: ReaderId(queue), queue }, Read { query, reply: Box::new(reply) });
            replies
        };
        let take = |time| {
            let tick = TICK.replace(time);
            now();
            TICK.set(tick);
        };
        let hang = move |has_hung: &mut bool| {
            take(Duration::from_secs(1));
            std::mem::replace(has_hung, true)
        };
        let succeed = move |_: &mut bool| {
            take(Duration::from_millis(5)); // outlasts the suspicion of the quick failure
            true
        };
        _ = submit(1, Box::new(hang)).recv();
        _ = submit(2, Box::new(|_| false)).recv();
        loom::explore();
        _ = submit(3, Box::new(succeed)).recv();
        let (open, gate) = channel();
        let blocked = submit(4, Box::new(move |_| gate.recv().is_ok()));
        _ = submit(5, Box::new(move |_| open.send(()).is_ok())).recv();
        _ = blocked.recv();
        loom::stop_exploring();
        workers.stop();
        threads.into_iter().for_each(|thread| thread.join().expect("no panic"));
    });
}
