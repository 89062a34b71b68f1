//! The counter's bounds, which let a thread find out without a lock whether its change concerns a waiting request or a
//! listener.
//!
//! A semaphore such as tokio's takes its wait list's lock on every release. Here, the tracker instead works out in
//! advance how far the usage can move before anybody has to be woken, and publishes that range in `low` and `high`. A
//! thread compares the new `total` with these bounds, and takes the tracker's lock only if `total` is outside them.
//! Invariants 3 to 5 in `counter/mod.rs` state what the bounds guarantee.

use super::percent::{EVERY_STEP, NEVER, lowest_usage_at};
use super::{Counter, NO_PERCENT, State};
use crate::sync::{self, AtomicI64, Ordering::*, tsan};
use std::ops::{BitOr, BitOrAssign, Range};

/// The value of `high` while the bounds are invalid. No total is below it, so every change finds itself out of bounds.
const INVALID_HIGH: i64 = i64::MIN;

/// Whether the calling thread has to run the wake-ups, usually because its change took a counter out of its bounds.
///
/// A listener may then have to be called or a request granted, and no other thread knows that. The thread must
/// therefore pass this value to `run_wakeups` as soon as it holds no lock.
#[must_use = "a wake-up is lost unless this reaches `run_wakeups`"]
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Wakeups {
    NotNeeded,
    Needed,
}

impl Wakeups {
    #[inline(always)]
    pub fn needed_if(is_needed: bool) -> Wakeups {
        if is_needed { Wakeups::Needed } else { Wakeups::NotNeeded }
    }
}

impl BitOr for Wakeups {
    type Output = Wakeups;

    #[inline(always)]
    fn bitor(self, other: Wakeups) -> Wakeups {
        Wakeups::needed_if((self == Wakeups::Needed) | (other == Wakeups::Needed))
    }
}

impl BitOrAssign for Wakeups {
    #[inline(always)]
    fn bitor_assign(&mut self, other: Wakeups) {
        *self = *self | other;
    }
}

/// The requirements of a tracker's waiting requests and listener, from which the counter derives its bounds.
pub(in crate::usage) struct Interest {
    /// The wake-ups must run as soon as the usage falls below this many bytes.
    pub lower_bound: i64,
    /// The size of the first reservation in line, or 0. The counter subtracts it from the limit to get `reservable`.
    pub first_bytes: i64,
    /// Whether the wake-ups must also run whenever the percentage changes, because the tracker has a listener.
    pub tracks_percent: bool,
}

impl Counter {
    #[inline(always)]
    pub(super) fn is_in_bounds(&self, total: i64) -> bool {
        // A thread in `set_bounds` stores `high` last, with release ordering. Acquiring `high` first therefore keeps
        // this thread from combining a new `high` with an old `low`, which could hide a wake-up.
        total < self.high.load(Acquire) && total >= self.low.load(Acquire)
    }

    /// An owned counter needs no wake-ups, because a thread that takes it out of bounds disowns it first.
    #[inline]
    pub(in crate::usage) fn needs_wakeups(&self) -> bool {
        !self.is_in_bounds(self.total.load(Acquire)) && !self.has_owner()
    }

    /// Runs `change`, which stores a new limit or percentage step, under the counter's lock. The precharge and the
    /// bounds were computed from the old settings, so this first drains the shards and invalidates the bounds.
    pub(in crate::usage) fn configure(&self, change: impl FnOnce(&Counter)) -> Wakeups {
        let mut state = sync::lock(&self.state);
        self.make_exact(&state);
        self.invalidate_bounds(&mut state);
        change(self);
        Wakeups::Needed
    }

    /// Puts every total out of bounds until the next `set_bounds`. The empty range in `state` keeps a rebalance on
    /// another thread from publishing the old bounds again.
    pub(super) fn invalidate_bounds(&self, state: &mut State) {
        state.usage_range = 0..0;
        self.high.store(INVALID_HIGH, Release);
    }

    /// Invalidates the bounds, so that the next `run_wakeups` examines this tracker although its usage has not changed.
    pub(in crate::usage) fn require_wakeups(&self) -> Wakeups {
        self.configure(|_| {})
    }

    /// Invalidates the bounds if they were set while the usage was negative, and so let it go below 0 unnoticed
    /// (invariant 8). Other counters keep their shards. The counter's lock orders this check against `set_bounds`.
    pub(in crate::usage) fn restore_zero_bound(&self) -> Wakeups {
        let state = sync::lock(&self.state);
        let is_dropped = self.low.load(Relaxed) < 0;
        drop(state);
        if is_dropped { self.require_wakeups() } else { Wakeups::NotNeeded }
    }

    /// Switches to exact mode, calls `interest` with the exact usage, and publishes the bounds that the returned
    /// `Interest` requires. Returns the exact usage. The caller holds the tracker's lock, and `interest` runs under the
    /// counter's lock as well.
    pub(in crate::usage) fn set_bounds(&self, interest: impl FnOnce(i64) -> Interest) -> i64 {
        let mut state = sync::lock(&self.state);
        self.high.store(INVALID_HIGH, Release);
        self.make_exact(&state);
        // Adding 0, unlike a load, orders this thread against every concurrent change of `total` (invariant 5). If
        // another thread's change is missing from `usage`, that thread is sure to see either the invalid `high` stored
        // above, or the new bounds.
        let (usage, limit) = (self.total.fetch_add(0, AcqRel), self.limit());
        tsan::acquire(self);
        let interest = interest(usage);
        debug_assert!(
            interest.lower_bound <= usage && interest.first_bytes >= 0,
            "the bounds must contain the usage"
        );
        store_if_changed(&self.reservable, limit - interest.first_bytes);
        self.postpone_rebalance();

        let (mut bounds, mut percent) = (interest.lower_bound.max(-NEVER)..NEVER, NO_PERCENT);
        let is_watched = self.is_watched.load(Relaxed);
        // If the broker has read the percentage, a counter without shards caches it until the bounds are set again.
        // That saves each reader a division.
        let was_read = !self.shards.exist() && self.thresholds.contains(EVERY_STEP);
        if was_read {
            self.thresholds.clear();
        }
        if interest.tracks_percent || is_watched || was_read {
            let step = self.step_at(usage);
            bounds = bounds.start.max(lowest_usage_at(step.start, limit))..lowest_usage_at(step.end, limit);
            percent = (step.start as i32) << 1;
        }
        state.caches_percent = percent != NO_PERCENT;
        if self.percent.load(Relaxed) != percent {
            self.percent.store(percent, Release);
            self.has_changed.store(is_watched, Release);
        }
        // Keep every total out of bounds until a binding has reported the new percentage (invariant 7).
        if self.has_changed.load(Relaxed) {
            bounds = Range { start: NEVER, end: INVALID_HIGH };
        }
        debug_assert!(!self.has_owner(), "an owner's range starts at `low`");
        store_if_changed(&self.low, if usage < 0 { bounds.start } else { bounds.start.max(0) });
        self.high.store(bounds.end, Release);
        state.usage_range = bounds;
        usage
    }
}

/// Skips a store that would change nothing, because even such a store invalidates the cache line on every CPU that
/// reads the line. The caller holds the counter's lock, so no other thread writes between the load and the store.
fn store_if_changed(number: &AtomicI64, value: i64) {
    if number.load(Relaxed) != value {
        number.store(value, Release);
    }
}
