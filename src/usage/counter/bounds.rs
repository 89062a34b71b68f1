//! The bounds, outside of which the counter needs service, and how the owner sets them anew.

use super::percent::{EVERY_STEP, NEVER, first_of};
use super::{Counter, NO_PERCENT, State};
use crate::sync::{self, AtomicI64, Ordering::*, tsan};
use std::ops::{BitOr, BitOrAssign, Range};

/// The value of `high` while the bounds change. Every total is above it.
const SHUT: i64 = i64::MIN;

/// Whether a change has left a counter out of its bounds. Then a listener may have to be called or a request granted, and no
/// other thread knows it: so the one that has made the change passes this value to `serve`, as soon as it holds no lock.
#[must_use = "a wake-up is lost unless this reaches `serve`"]
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Service {
    NotNeeded,
    Needed,
}

impl Service {
    #[inline(always)]
    pub fn needed_if(is_needed: bool) -> Service {
        if is_needed { Service::Needed } else { Service::NotNeeded }
    }
}

impl BitOr for Service {
    type Output = Service;

    #[inline(always)]
    fn bitor(self, other: Service) -> Service {
        Service::needed_if((self == Service::Needed) | (other == Service::Needed))
    }
}

impl BitOrAssign for Service {
    #[inline(always)]
    fn bitor_assign(&mut self, other: Service) {
        *self = *self | other;
    }
}

/// When the owner wants the next service.
pub(in crate::usage) struct Interest {
    /// When the usage is below this.
    pub floor: i64,
    /// And the part of the limit to keep from reservations.
    pub kept: i64,
    /// When the percentage changes.
    pub in_percent: bool,
}

impl Counter {
    #[inline(always)]
    pub(super) fn contains(&self, total: i64) -> bool {
        // `high` first: a thread in `settle` stores it last, so this one cannot pair a new `high` with an old `low`.
        total < self.high.load(Acquire) && total >= self.low.load(Acquire)
    }

    pub(in crate::usage) fn needs_service(&self) -> bool {
        !self.contains(self.total.load(Acquire))
    }

    /// Changes the limit or the step.
    pub(in crate::usage) fn configure(&self, change: impl FnOnce(&Counter)) -> Service {
        let mut state = sync::lock(&self.state);
        self.make_exact(&state);
        self.shut(&mut state);
        change(self);
        Service::Needed
    }

    pub(super) fn shut(&self, state: &mut State) {
        state.bounds = 0..0;
        self.high.store(SHUT, Release);
    }

    /// Leaves the counter out of bounds until the next `settle`.
    pub(in crate::usage) fn request_service(&self) -> Service {
        self.configure(|_| {})
    }

    /// Makes the counter exact, and sets the bounds that `interest` asks for at this usage. Returns the usage.
    pub(in crate::usage) fn settle(&self, interest: impl FnOnce(i64) -> Interest) -> i64 {
        let mut state = sync::lock(&self.state);
        self.high.store(SHUT, Release);
        self.make_exact(&state);
        let (usage, limit) = (self.total.fetch_add(0, AcqRel), self.limit());
        tsan::acquire(self);
        let interest = interest(usage);
        debug_assert!(interest.floor <= usage && interest.kept >= 0, "the bounds must contain the usage");
        store_if_changed(&self.reservable, limit - interest.kept);
        self.postpone_review();

        let (mut bounds, mut percent) = (interest.floor.max(-NEVER)..NEVER, NO_PERCENT);
        let is_watched = self.is_watched.load(Relaxed);
        // A counter without shards keeps a percentage that was read, until it changes. That spares readers a division.
        let was_read = !self.shards.exist() && self.marks.contains(EVERY_STEP);
        if was_read {
            self.marks.clear();
        }
        if interest.in_percent || is_watched || was_read {
            let step = self.step_at(usage);
            bounds = bounds.start.max(first_of(step.start, limit))..first_of(step.end, limit);
            percent = (step.start as i32) << 1;
        }
        state.keeps_percent = percent != NO_PERCENT;
        if self.percent.load(Relaxed) != percent {
            self.percent.store(percent, Release);
            self.has_changed.store(is_watched, Release);
        }
        if self.has_changed.load(Relaxed) {
            bounds = Range { start: NEVER, end: SHUT };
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
