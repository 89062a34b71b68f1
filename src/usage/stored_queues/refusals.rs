//! Remembers the sizes of refused reservations, so that groups can evict for producers that do not wait. `shortage.rs`
//! explains why two sizes are kept.

use crate::sync::{AtomicI64, Ordering::*};

/// The smallest and the largest size among the reservations that were refused since the last `clear`.
pub struct RefusedSizes {
    smallest: AtomicI64,
    largest: AtomicI64,
}

impl RefusedSizes {
    const NO_SMALLEST: i64 = i64::MAX;
    const NO_LARGEST: i64 = 0;

    pub fn new() -> RefusedSizes {
        RefusedSizes {
            smallest: AtomicI64::new(RefusedSizes::NO_SMALLEST),
            largest: AtomicI64::new(RefusedSizes::NO_LARGEST),
        }
    }

    pub fn sizes(&self) -> impl Iterator<Item = i64> {
        let sizes = [self.smallest.load(Relaxed), self.largest.load(Relaxed)];
        sizes
            .into_iter()
            .filter(|bytes| ![RefusedSizes::NO_SMALLEST, RefusedSizes::NO_LARGEST].contains(bytes))
    }

    /// Records a refused size, and returns whether it is a new minimum or maximum. Each field is read before it is
    /// written, so that producers that repeat a known size do not contend.
    pub fn add(&self, bytes: i64) -> bool {
        let is_smallest =
            bytes < self.smallest.load(Relaxed) && bytes < self.smallest.fetch_min(bytes, AcqRel);
        let is_largest = bytes > self.largest.load(Relaxed) && bytes > self.largest.fetch_max(bytes, AcqRel);
        is_smallest || is_largest
    }

    pub fn remove(&self, bytes: i64) {
        _ = self.smallest.compare_exchange(bytes, RefusedSizes::NO_SMALLEST, Relaxed, Relaxed);
        _ = self.largest.compare_exchange(bytes, RefusedSizes::NO_LARGEST, Relaxed, Relaxed);
    }

    /// Forgets both sizes. A group's thread clears its watcher's sizes first, and then the tracker's `known_refusals`.
    /// Release ordering ensures that if a producer's `add` finds `known_refusals` cleared, the producer also finds the
    /// watcher's sizes cleared. Otherwise, the watcher could lose that producer's size, while the tracker would
    /// consider the size known and never report it again.
    pub fn clear(&self) {
        self.smallest.store(RefusedSizes::NO_SMALLEST, Release);
        self.largest.store(RefusedSizes::NO_LARGEST, Release);
    }
}
