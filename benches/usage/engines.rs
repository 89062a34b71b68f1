//! The memory tracker and its baseline.

use crossbeam_utils::CachePadded;
use queuecore::usage::{Options, Usage};
use queuecore::{Heap, Shared};
use std::sync::atomic::{AtomicI64, Ordering::*};
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

/// A counter with a limit. Clones share the same counter.
pub trait Engine: Clone + Send + Sync {
    fn new(limit: i64) -> Self;
    fn increase(&self, bytes: i64);
    fn decrease(&self, bytes: i64);
    fn bytes(&self) -> i64;
    /// Waits while the limit is reached.
    fn wait_for_space(&self, timeout: Duration);
}

#[derive(Clone)]
pub struct Tracker(pub Shared<Usage>);

impl Engine for Tracker {
    fn new(limit: i64) -> Self {
        let options = Options { limit: limit as u64, ..Options::default() };
        Tracker(Usage::new(options, &Heap::default()).expect("memory"))
    }
    #[inline]
    fn increase(&self, bytes: i64) {
        self.0.increase(bytes as u64).expect("a valid amount");
    }
    #[inline]
    fn decrease(&self, bytes: i64) {
        self.0.decrease(bytes as u64).expect("a valid amount");
    }
    fn bytes(&self) -> i64 {
        self.0.bytes()
    }
    fn wait_for_space(&self, timeout: Duration) {
        self.0.wait_for_space(Some(timeout)).expect("space");
    }
}

/// One atomic counter and a published percentage, as proposed for ActiveMQ in its pull request 2671.
pub struct Atomic {
    limit: i64,
    bytes: CachePadded<AtomicI64>,
    percent: CachePadded<AtomicI64>,
    lock: Mutex<()>,
    has_space: Condvar,
}

impl Atomic {
    #[cold]
    fn publish(&self) {
        let _guard = self.lock.lock().expect("no panics");
        loop {
            let new = self.bytes.load(SeqCst) * 100 / self.limit;
            if self.percent.swap(new, SeqCst) >= 100 && new < 100 {
                self.has_space.notify_all();
            }
            if self.bytes.load(SeqCst) * 100 / self.limit == new {
                return;
            }
        }
    }
}

impl Atomic {
    #[inline]
    fn add(&self, change: i64) {
        let bytes = self.bytes.fetch_add(change, SeqCst) + change;
        if bytes * 100 / self.limit != self.percent.load(SeqCst) {
            self.publish();
        }
    }
}

impl Engine for Arc<Atomic> {
    fn new(limit: i64) -> Self {
        Arc::new(Atomic {
            limit,
            bytes: CachePadded::default(),
            percent: CachePadded::default(),
            lock: Mutex::default(),
            has_space: Condvar::default(),
        })
    }
    #[inline]
    fn increase(&self, bytes: i64) {
        self.add(bytes);
    }
    #[inline]
    fn decrease(&self, bytes: i64) {
        self.add(-bytes);
    }
    fn bytes(&self) -> i64 {
        self.bytes.load(SeqCst)
    }
    fn wait_for_space(&self, timeout: Duration) {
        let end = Instant::now() + timeout;
        if self.percent.load(SeqCst) < 100 {
            return;
        }
        let mut guard = self.lock.lock().expect("no panics");
        while self.percent.load(SeqCst) >= 100 {
            let left = end.checked_duration_since(Instant::now()).expect("space in time");
            guard = self.has_space.wait_timeout(guard, left).expect("no panics").0;
        }
    }
}
