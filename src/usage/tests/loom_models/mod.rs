//! What no order of the threads' steps may break. Loom reports a thread that sleeps forever as a deadlock.

mod bindings;
mod counting;
mod cursors;
mod futures;
mod steps;
mod waiting;

use super::*;
use crate::sync::{PROCESSOR, TICK};
use loom::thread::{self, JoinHandle};

/// A tracker with this limit has credit for amounts up to 5.
const BIG: i64 = 90;

/// Tries all orders with so many preemptions, or as many as `LOOM_MAX_PREEMPTIONS` says.
fn model(preemptions: usize, body: impl Fn() + Send + Sync + 'static) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = builder.preemption_bound.or(Some(preemptions));
    builder.max_branches = 100_000;
    builder.check(body);
}

/// A tracker of `BIG` with credit for both processors, and a usage of 2.
fn sharded_tracker() -> Shared<Usage> {
    let usage = tracker(BIG, None);
    usage.counter.shards.allocate();
    usage.counter.countdown.store(0, Relaxed);
    on(0, || (0..3).for_each(|_| usage.change(1)));
    on(1, || (0..3).for_each(|_| usage.change(1)));
    usage.change(-4);
    assert!(usage.counter.exact().is_none());
    usage
}

/// Runs a part of a model as if on this processor.
fn on<T>(number: usize, part: impl FnOnce() -> T) -> T {
    let before = PROCESSOR.with(|processor| processor.replace(number));
    let result = part();
    PROCESSOR.with(|processor| processor.set(before));
    result
}

fn spawn(
    number: usize,
    usage: &Shared<Usage>,
    part: impl FnOnce(&Shared<Usage>) + 'static,
) -> JoinHandle<()> {
    let usage = usage.clone();
    thread::spawn(move || on(number, || part(&usage)))
}

/// Requests are old as soon as they exist.
fn let_time_run() {
    TICK.set(Duration::from_secs(1));
}
