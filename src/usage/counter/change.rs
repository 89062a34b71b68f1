//! How one change is counted: by one atomic operation, and now and then a slow path.

use super::{CAPACITY, Counter, LARGEST_CHANGE, Wakeups};
use crate::sync::{self, Ordering::*};

/// What is left to do after the one atomic operation that most calls need.
#[derive(Clone, Copy, PartialEq)]
#[repr(u8)] // It is an argument of an `extern "C"` function.
pub(crate) enum SlowPath {
    /// The shard is empty or full, or another thread came first.
    NotCounted,
    /// The change is in a shard that had been emptied.
    Drain,
    /// The change is in `total`, which is out of the bounds or due for a review.
    Check,
}

impl Counter {
    /// Counts a change. Service is needed by invariant 4, and also if `is_contended` has been set.
    #[inline(always)]
    pub(in crate::usage) fn add(&self, change: i64, processor: usize) -> Wakeups {
        let slow_path = match self.unit_for(change) {
            Some(unit) => self.add_sharded(change, unit, processor),
            None => self.add_to_total(change),
        };
        slow_path.map_or(Wakeups::NotNeeded, |slow_path| self.finish(change, slow_path))
    }

    /// The unit of the shards, if they take a change of this size.
    #[inline(always)]
    pub(in crate::usage) fn unit_for(&self, change: i64) -> Option<i64> {
        Some(self.unit.load(Relaxed)).filter(|unit| change.abs() / LARGEST_CHANGE < *unit)
    }

    #[inline(always)]
    pub(in crate::usage) fn add_to_total(&self, change: i64) -> Option<SlowPath> {
        let total = self.total.fetch_add(change, AcqRel).wrapping_add(change);
        (!self.is_in_bounds(total) || self.is_rebalance_due()).then_some(SlowPath::Check)
    }

    #[inline(always)]
    pub(in crate::usage) fn add_sharded(&self, change: i64, unit: i64, processor: usize) -> Option<SlowPath> {
        match self.add_to_shard(change, unit, processor) {
            None => Some(SlowPath::NotCounted),
            // Another thread may have emptied the shards since this one read `unit`. Then this decrease would stay in its shard,
            // and `total` would be too high for ever.
            Some(precharge) => {
                (change < 0 && precharge > self.unit.load(Acquire) * CAPACITY).then_some(SlowPath::Drain)
            }
        }
    }

    /// Returns the credit that is left, if the shard has taken the change.
    #[inline(always)]
    pub(super) fn add_to_shard(&self, change: i64, unit: i64, processor: usize) -> Option<i64> {
        let shard = self.shards.get(processor)?;
        let old = shard.load(Relaxed);
        let new = old - change;
        // As an unsigned number, a negative one is above any capacity.
        (new as u64 <= (unit * CAPACITY) as u64 && shard.compare_exchange(old, new, AcqRel, Relaxed).is_ok())
            .then_some(new)
    }

    #[cold]
    pub(in crate::usage) fn finish(&self, change: i64, slow_path: SlowPath) -> Wakeups {
        match slow_path {
            SlowPath::NotCounted => _ = self.total.fetch_add(change, AcqRel),
            SlowPath::Drain => _ = self.drain_and_read(),
            SlowPath::Check => {}
        }
        self.after_change(self.total.load(Acquire), change)
    }

    /// Must follow a change of `total`.
    #[inline]
    pub(in crate::usage) fn after_change(&self, total: i64, change: i64) -> Wakeups {
        if self.has_reservation_in_line() {
            // In a burst, not each change has to read the clock.
            self.countdown.store(if self.pauses.record(change < 0) { 0 } else { 30 }, Relaxed);
            return Wakeups::needed_if(!self.is_in_bounds(total));
        }
        if !self.is_in_bounds(total) {
            return Wakeups::Needed;
        }
        let is_due = self.is_rebalance_due();
        if !is_due && change.abs() >= self.unit.load(Relaxed) * LARGEST_CHANGE {
            return Wakeups::NotNeeded;
        }
        // If the lock is taken this can wait, since the change has been counted.
        let Some(mut state) = sync::try_lock(&self.state) else { return Wakeups::NotNeeded };
        if is_due {
            self.rebalance(&mut state, change)
        } else {
            self.refill(change)
        }
        Wakeups::needed_if(self.is_contended.load(Relaxed) || self.needs_wakeups())
    }

    #[inline(always)]
    pub(super) fn is_rebalance_due(&self) -> bool {
        let left = self.countdown.load(Relaxed);
        if left > 0 {
            self.countdown.store(left - 1, Relaxed);
        }
        left <= 0
    }
}
