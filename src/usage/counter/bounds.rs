//! The bounds, outside of which the counter needs service, and how the owner sets them anew.

use super::percent::{EVERY_STEP, NEVER, lowest_usage_at};
use super::{Counter, NO_PERCENT, State};
use crate::sync::{self, AtomicI64, Ordering::*, tsan};
use std::ops::{BitOr, BitOrAssign, Range};

/// The value of `high` while the bounds change. Every total is above it.
const INVALID_HIGH: i64 = i64::MIN;

/// Whether a change has left a counter out of its bounds. Then a listener may have to be called or a request granted, and no
/// other thread knows it: so the one that has made the change passes this value to `run_wakeups`, as soon as it holds no lock.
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

/// When the owner wants the next service.
pub(in crate::usage) struct Interest {
    /// When the usage is below this.
    pub lower_bound: i64,
    /// And the part of the limit to keep from reservations.
    pub first_bytes: i64,
    /// When the percentage changes.
    pub tracks_percent: bool,
}

impl Counter {
    #[inline(always)]
    pub(super) fn is_in_bounds(&self, total: i64) -> bool {
        // `high` first: a thread in `set_bounds` stores it last, so this one cannot pair a new `high` with an old `low`.
        total < self.high.load(Acquire) && total >= self.low.load(Acquire)
    }

    pub(in crate::usage) fn needs_wakeups(&self) -> bool {
        !self.is_in_bounds(self.total.load(Acquire))
    }

    /// Changes the limit or the step.
    pub(in crate::usage) fn configure(&self, change: impl FnOnce(&Counter)) -> Wakeups {
        let mut state = sync::lock(&self.state);
        self.make_exact(&state);
        self.invalidate_bounds(&mut state);
        change(self);
        Wakeups::Needed
    }

    pub(super) fn invalidate_bounds(&self, state: &mut State) {
        state.bounds = 0..0;
        self.high.store(INVALID_HIGH, Release);
    }

    /// Leaves the counter out of bounds until the next `set_bounds`.
    pub(in crate::usage) fn force_wakeups(&self) -> Wakeups {
        self.configure(|_| {})
    }

    /// Makes the counter exact, and sets the bounds that `interest` asks for at this usage. Returns the usage.
    pub(in crate::usage) fn set_bounds(&self, interest: impl FnOnce(i64) -> Interest) -> i64 {
        let mut state = sync::lock(&self.state);
        self.high.store(INVALID_HIGH, Release);
        self.make_exact(&state);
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
        // A counter without shards keeps a percentage that was read, until it changes. That spares readers a division.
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
        if self.has_changed.load(Relaxed) {
            bounds = Range { start: NEVER, end: INVALID_HIGH };
        }
        store_if_changed(&self.low, bounds.start);
        self.high.store(bounds.end, Release);
        state.bounds = bounds;
        usage
    }
}

/// Spares the readers of a cache line a transfer. Under the lock.
fn store_if_changed(number: &AtomicI64, value: i64) {
    if number.load(Relaxed) != value {
        number.store(value, Release);
    }
}
