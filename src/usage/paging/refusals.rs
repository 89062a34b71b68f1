//! Remembers the sizes of refused reservations, so that groups can evict for producers that do not wait, such as
//! callers of `try_reserve`. `shortage.rs` explains why both the smallest and the largest size are kept.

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

    /// Whether `add` would change nothing.
    pub fn covers(&self, bytes: i64) -> bool {
        (self.smallest.load(Relaxed)..=self.largest.load(Relaxed)).contains(&bytes)
    }

    pub fn remove(&self, bytes: i64) {
        _ = self.smallest.compare_exchange(bytes, RefusedSizes::NO_SMALLEST, Relaxed, Relaxed);
        _ = self.largest.compare_exchange(bytes, RefusedSizes::NO_LARGEST, Relaxed, Relaxed);
    }

    /// Forgets both sizes.
    ///
    /// The release ordering is for `shortage.rs`, which keeps one `RefusedSizes` per group, and one per tracker
    /// (`known_refusals`) to filter out sizes that the groups already know. `Watch::forget_refusals` clears the group's
    /// first, and then the filter. If a producer's `add` finds the filter cleared, it must also find the group's sizes
    /// cleared. Otherwise, the group could lose the producer's size, and the filter would keep that size from ever
    /// being reported again.
    pub fn clear(&self) {
        self.smallest.store(RefusedSizes::NO_SMALLEST, Release);
        self.largest.store(RefusedSizes::NO_LARGEST, Release);
    }
}
