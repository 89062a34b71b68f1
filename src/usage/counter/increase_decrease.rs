//! Counts an increase or a decrease at one tracker, regardless of its limit.
//!
//! The fast path is an owner's plain store, or one atomic read-modify-write on the current CPU's shard or on `total`.
//! It returns any remaining work as a [`SlowPath`] instead of calling a function, so that the inlined code stays small.
//! The caller must pass that value to `finish`, or a change or a wake-up would be lost. The numbered invariants are in
//! `counter/mod.rs`.

use super::single_thread::may_be_parked;
use super::{CAPACITY, Counter, LARGEST_CHANGE, OwnSlot, Wakeups};
use crate::sync::{self, Ordering::*};

/// The work that remains when the fast path could not complete a change.
#[derive(Clone, Copy, PartialEq)]
#[repr(u8)] // It is an argument of an `extern "C"` function.
pub(crate) enum SlowPath {
    /// The change has not been counted, because it did not fit or a compare-and-swap lost to another thread.
    NotCounted,
    /// A decrease went into a shard after another thread had drained it, so the shards must be drained again.
    Drain,
    /// The change is counted in `total`, but `total` is out of bounds or a rebalance is due.
    Check,
    /// The owner has stored the change in its slot, but has left its range, or its generation has ended. In the second
    /// case, the store may have come too late to be counted.
    StepDown,
}

/// Where the current thread counts a change.
pub(in crate::usage) enum Route {
    /// The thread is the counter's owner.
    Slot(OwnSlot),
    /// The counter is in sharded mode with this `unit`, and the change is small enough for a shard.
    Shard(i64),
    Total,
}

/// Whether `unit` is that of sharded mode, and the change is small enough for a shard.
#[inline(always)]
pub(in crate::usage) fn suits_shard(change: i64, unit: i64) -> bool {
    change.abs() / LARGEST_CHANGE < unit
}

impl Counter {
    /// Adds `change` bytes, which may be negative. Wake-ups are needed if `total` has left the bounds. They are also
    /// needed if contention was detected, because they allocate the shards.
    #[inline(always)]
    pub(in crate::usage) fn add(&self, change: i64, cpu: usize) -> Wakeups {
        let slow_path = match self.route(change) {
            Route::Slot(slot) => self.add_as_owner(slot, change),
            Route::Shard(unit) => self.add_sharded(change, unit, cpu),
            Route::Total => self.add_to_total(change),
        };
        slow_path.map_or(Wakeups::NotNeeded, |slow_path| self.finish(change, slow_path))
    }

    #[inline(always)]
    pub(in crate::usage) fn route(&self, change: i64) -> Route {
        let unit = self.unit.load(Relaxed);
        if suits_shard(change, unit) {
            Route::Shard(unit)
        } else if let Some(slot) = OwnSlot::from_unit(unit, sync::thread_pointer()) {
            Route::Slot(slot)
        } else {
            Route::Total
        }
    }

    /// The fast path for a change that bypasses the shards. Returns `None` if nothing remains to be done.
    #[inline(always)]
    pub(in crate::usage) fn add_to_total(&self, change: i64) -> Option<SlowPath> {
        let total = self.total.fetch_add(change, AcqRel).wrapping_add(change);
        (!self.is_in_bounds(total) || self.count_down()).then_some(SlowPath::Check)
    }

    /// The fast path for a change on `Route::Shard`. Returns `None` if nothing remains to be done.
    #[inline(always)]
    pub(in crate::usage) fn add_sharded(&self, change: i64, unit: i64, cpu: usize) -> Option<SlowPath> {
        match self.add_to_shard(change, unit, cpu) {
            None => Some(SlowPath::NotCounted),
            // Another thread may have drained the shards since the current thread read `unit`. The released bytes would
            // then stay in the shard, `total` would stay too high, and a waiting request could miss them. Our
            // compare-and-swap has synchronized with that thread's swap, so this load sees the new `unit`.
            Some(precharge) => {
                (change < 0 && precharge > self.unit.load(Acquire) * CAPACITY).then_some(SlowPath::Drain)
            }
        }
    }

    /// Subtracts `change` from the precharge in this CPU's shard, and returns the remaining precharge. Returns `None`
    /// and changes nothing if the CPU has no shard, if the result would be negative or above the shard's capacity, or
    /// if another thread has changed the shard meanwhile.
    #[inline(always)]
    pub(super) fn add_to_shard(&self, change: i64, unit: i64, cpu: usize) -> Option<i64> {
        let shard = self.shards.get(cpu)?;
        let old = shard.load(Relaxed);
        let new = old - change;
        // The cast turns a negative value into a huge one, so one comparison checks both ends of the range.
        (new as u64 <= (unit * CAPACITY) as u64 && shard.compare_exchange(old, new, AcqRel, Relaxed).is_ok())
            .then_some(new)
    }

    /// Turns `StepDown` into `Check` if the owner's store was counted, and into `NotCounted` otherwise.
    #[inline]
    pub(in crate::usage) fn resolve_step_down(&self, slow_path: SlowPath) -> SlowPath {
        match slow_path {
            SlowPath::StepDown if self.release_slot() => SlowPath::Check,
            SlowPath::StepDown => SlowPath::NotCounted,
            other => other,
        }
    }

    /// Completes a change for which the fast path has returned `slow_path`.
    #[cold]
    pub(in crate::usage) fn finish(&self, change: i64, slow_path: SlowPath) -> Wakeups {
        match self.resolve_step_down(slow_path) {
            SlowPath::NotCounted => _ = self.total.fetch_add(change, AcqRel),
            SlowPath::Drain => _ = self.drain_and_read(),
            SlowPath::Check | SlowPath::StepDown => {}
        }
        // A change that has hit the parked `total` must not stay there (invariant 4 in `single_thread.rs`).
        let total = self.total.load(Acquire);
        self.after_change(if may_be_parked(total) { self.disown_and_read() } else { total }, change)
    }

    /// The slow path after a change of `total`. It always checks the new value against the bounds. If a reservation is
    /// in line, it also records the time for stall detection (`consumer_pauses.rs`). Otherwise, it rebalances the
    /// counter or refills this CPU's shard when that is due.
    #[inline]
    pub(in crate::usage) fn after_change(&self, total: i64, change: i64) -> Wakeups {
        if self.has_reservation_in_line() {
            // If the clock has not advanced since the last change, this is a burst, and the next 30 changes can skip
            // reading it.
            self.countdown.store(if self.pauses.record(change < 0) { 0 } else { 30 }, Relaxed);
            return Wakeups::needed_if(!self.is_in_bounds(total));
        }
        if !self.is_in_bounds(total) {
            return Wakeups::Needed;
        }
        let is_due = self.count_down();
        if !is_due && change.abs() >= self.unit.load(Relaxed) * LARGEST_CHANGE {
            return Wakeups::NotNeeded;
        }
        // Do not wait if any thread, including the current one, holds the counter's lock. The change is already
        // counted, and a later change can do the rebalance or refill.
        let Some(mut state) = sync::try_lock(&self.state) else { return Wakeups::NotNeeded };
        if is_due {
            self.rebalance(&mut state, change)
        } else {
            self.refill(change)
        }
        Wakeups::needed_if(self.is_contended.load(Relaxed) || self.needs_wakeups())
    }

    /// Decrements `countdown`, or returns true if it has already reached 0. A separate load and store are cheaper than
    /// an atomic decrement, and an update that is lost to another thread only shifts the time of the rebalance.
    #[inline(always)]
    pub(super) fn count_down(&self) -> bool {
        let left = self.countdown.load(Relaxed);
        if left > 0 {
            self.countdown.store(left - 1, Relaxed);
        }
        left <= 0
    }
}
