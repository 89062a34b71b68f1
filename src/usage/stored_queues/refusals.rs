//! Remembers the sizes of refused reservations, so that groups can evict for producers that do not wait. `shortage.rs`
//! explains why it keeps two.

use crate::sync::{AtomicI64, Ordering::*};

/// The smallest and the largest size of some refused reservations.
pub struct Refusals {
    smallest: AtomicI64,
    largest: AtomicI64,
}

impl Refusals {
    const NO_SMALLEST: i64 = i64::MAX;
    const NO_LARGEST: i64 = 0;

    pub fn new() -> Refusals {
        Refusals {
            smallest: AtomicI64::new(Refusals::NO_SMALLEST),
            largest: AtomicI64::new(Refusals::NO_LARGEST),
        }
    }

    pub fn sizes(&self) -> impl Iterator<Item = i64> {
        let sizes = [self.smallest.load(Relaxed), self.largest.load(Relaxed)];
        sizes.into_iter().filter(|bytes| ![Refusals::NO_SMALLEST, Refusals::NO_LARGEST].contains(bytes))
    }

    /// Returns whether `bytes` is smaller or larger than all before.
    pub fn add(&self, bytes: i64) -> bool {
        let is_smallest =
            bytes < self.smallest.load(Relaxed) && bytes < self.smallest.fetch_min(bytes, AcqRel);
        let is_largest = bytes > self.largest.load(Relaxed) && bytes > self.largest.fetch_max(bytes, AcqRel);
        is_smallest || is_largest
    }

    pub fn remove(&self, bytes: i64) {
        _ = self.smallest.compare_exchange(bytes, Refusals::NO_SMALLEST, Relaxed, Relaxed);
        _ = self.largest.compare_exchange(bytes, Refusals::NO_LARGEST, Relaxed, Relaxed);
    }

    /// A group clears its watcher's sizes first, and then the tracker's. A producer's `add` that sees the second must
    /// see the first too, or its size would be lost, and no similar one would be passed on again.
    pub fn clear(&self) {
        self.smallest.store(Refusals::NO_SMALLEST, Release);
        self.largest.store(Refusals::NO_LARGEST, Release);
    }
}
