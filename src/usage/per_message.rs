//! The tracker's `add`, `is_full` and `percent`, split into short steps for the C interface.
//!
//! A Rust caller inlines the tracker, but a C caller pays for every saved register and every jump on each call. Each
//! step here has no loop, calls no function and uses few registers, so it needs little or no stack frame. It returns
//! the step that must follow, which `ffi/per_message` turns into a tail call. `benches/compare.sh tracker` checks the
//! resulting instruction count.
//!
//! # Invariant
//! Together, the steps make the same writes in the same order as `add`, `is_full` and `percent`, and base the writes on
//! the same reads. The counter's invariants therefore apply unchanged, and threads may mix both forms on one tracker.

use super::counter::increase_decrease::suits_shard;
use super::counter::{Counter, OwnSlot, SlowPath};
use super::tracker_fields::Usage;
use crate::sync::{self, Ordering::Relaxed, tsan};

/// How many levels one step handles. The compiler unrolls these loops, so a queue under a broker is handled without a
/// jump. That case is measurably slower with three levels per step, or with a loop over all levels.
const LEVELS: usize = 2;

/// The next step of a change. All levels below the given one have counted the change, and have no waiter or listener to
/// notify.
#[must_use = "the remaining levels have not counted the change"]
pub(crate) enum Next<'a> {
    /// All levels have counted the change.
    Done,
    /// Call [`add_to_slots`](Usage::add_to_slots).
    Slots(&'a Usage),
    /// Call [`add_to_totals`](Usage::add_to_totals).
    Totals(&'a Usage),
    /// The level is in sharded mode. Call [`add_to_shard`](Usage::add_to_shard) with this value of `Counter::unit`.
    Shard(&'a Usage, i64),
    /// Call [`finish_adding`](Usage::finish_adding), which completes this level and those above it.
    Finish(&'a Usage, SlowPath),
    /// ThreadSanitizer is active, or the CPU number is not available without a call. Call
    /// [`add_with_calls`](Usage::add_with_calls), which completes this level and those above it.
    WithCalls(&'a Usage),
}

impl Usage {
    /// The first step of a change. Counts it at up to `LEVELS` levels that the current thread owns.
    #[inline(always)]
    pub(crate) fn add_to_slots(&self, change: i64) -> Next<'_> {
        let (mut level, thread) = (self, sync::thread_pointer());
        for _ in 0..LEVELS {
            let unit = level.counter.unit.load(Relaxed);
            if unit > 0 {
                // This branch is not rare. It is marked cold only so that an owner's code needs no jumps.
                std::hint::cold_path();
                return Next::Shard(level, unit);
            }
            let Some(slot) = OwnSlot::from_unit(unit, thread) else { return Next::Totals(level) };
            if let Some(slow_path) = level.counter.add_as_owner(slot, change) {
                return Next::Finish(level, slow_path);
            }
            let Some(parent) = &level.parent else { return Next::Done };
            level = parent;
        }
        Next::Slots(level)
    }

    /// Adds a change to `total` at this level, and at its parent if that is in exact mode.
    #[inline(always)]
    pub(crate) fn add_to_totals(&self, change: i64) -> Next<'_> {
        // Only `add_with_calls` annotates the change for ThreadSanitizer, under which all counters stay in exact mode.
        if tsan::is_active() {
            return Next::WithCalls(self);
        }
        let mut level = self;
        for _ in 0..LEVELS {
            if let Some(slow_path) = level.counter.add_to_total(change) {
                return Next::Finish(level, slow_path);
            }
            let Some(parent) = &level.parent else { return Next::Done };
            level = parent;
            if level.counter.unit.load(Relaxed) != 0 {
                return Next::Slots(level);
            }
        }
        Next::Totals(level)
    }

    /// Counts a change in this level's shard for the current CPU, unless it is too large for that.
    #[inline(always)]
    pub(crate) fn add_to_shard(&self, change: i64, unit: i64) -> Next<'_> {
        if !suits_shard(change, unit) {
            return Next::Totals(self);
        }
        let Some(cpu) = sync::known_cpu() else { return Next::WithCalls(self) };
        match self.counter.add_sharded(change, unit, cpu) {
            Some(slow_path) => Next::Finish(self, slow_path),
            None => self.parent.as_deref().map_or(Next::Done, Next::Slots),
        }
    }

    /// Returns the cached percentage, or `None` if it has to be computed.
    #[cfg(not(loom))]
    #[inline(always)]
    pub(crate) fn known_percent(&self) -> Option<i32> {
        self.counter.known_percent()
    }

    /// Returns the percentage, after `known_percent` has failed.
    #[cfg(not(loom))]
    #[inline(always)]
    pub(crate) fn compute_percent(&self) -> i32 {
        self.counter.compute_percent()
    }

    /// The first step of `is_full`. Skips up to `LEVELS` levels that have an owner or shards, and are therefore below
    /// their limits. Returns the level at which to continue with `first_possibly_full`, or `None` if no level is full.
    #[inline(always)]
    pub(crate) fn first_in_exact_mode(&self) -> Option<&Usage> {
        self.skip_levels(|counter| counter.unit.load(Relaxed) != 0)
    }

    /// Skips up to `LEVELS` levels that are clearly below their limits. Returns the level whose
    /// [`is_full`](Usage::is_full) the caller still has to check, or `None` if no level is full.
    #[inline(always)]
    pub(crate) fn first_possibly_full(&self) -> Option<&Usage> {
        self.skip_levels(Counter::is_clearly_below_limit)
    }

    /// Whether this level has clearly reached its limit. A false result is inconclusive.
    #[inline(always)]
    pub(crate) fn is_clearly_full(&self) -> bool {
        self.counter.is_clearly_full()
    }

    #[inline(always)]
    fn skip_levels(&self, is_skipped: impl Fn(&Counter) -> bool) -> Option<&Usage> {
        let mut level = self;
        for _ in 0..LEVELS {
            if !is_skipped(&level.counter) {
                break;
            }
            level = level.parent.as_deref()?;
        }
        Some(level)
    }
}
