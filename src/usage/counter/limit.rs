//! How bytes are counted only if they fit.
//!
//! The owner may *keep* a part of the limit: `reservable` is the rest. Reservations that reach into that part use up the
//! `allowance`. Once that is gone the part is *set aside*, and only entitled reservations get it.

use super::{Counter, LARGEST_CHANGE, SlowPath, Wakeups};
use crate::sync::{Ordering::*, tsan};

/// The result of a reservation in `total`.
#[must_use]
#[derive(Clone, Copy, PartialEq)]
pub(in crate::usage) enum Attempt {
    Counted(Wakeups),
    /// The bytes do not fit, or credit hides that they do.
    Refused,
}

impl Counter {
    /// Whether a reservation would succeed, as far as `total` tells. One that `may_take_set_aside` may take what is kept.
    #[inline]
    pub(in crate::usage) fn fits(&self, total: i64, bytes: i64, may_take_set_aside: bool) -> bool {
        // A negative usage does not make room for more than the limit.
        let end = total.max(0).saturating_add(bytes);
        end <= self.reservable.load(Relaxed)
            || end <= self.limit() && (may_take_set_aside || !self.is_setting_aside())
    }

    /// Whether the allowance is gone. That matters only while room is kept.
    #[inline]
    pub(in crate::usage) fn is_setting_aside(&self) -> bool {
        self.allowance.load(Relaxed) <= 0
    }

    #[inline]
    pub(in crate::usage) fn has_reservation_in_line(&self) -> bool {
        self.reservable.load(Relaxed) < self.limit()
    }

    /// Whether a reservation is sure to fail.
    pub(in crate::usage) fn refuses(&self, bytes: i64) -> bool {
        self.exact().is_some_and(|usage| !self.fits(usage, bytes, false))
    }

    /// Adds bytes that must fit below `reservable`, by one atomic operation.
    #[inline(always)]
    pub(in crate::usage) fn reserve_quickly(&self, bytes: i64, processor: usize) -> Option<SlowPath> {
        let unit = self.unit.load(Relaxed);
        if bytes < unit * LARGEST_CHANGE {
            return self.add_to_shard(bytes, unit, processor).is_none().then_some(SlowPath::NotCounted);
        }
        let total = self.total.load(Relaxed);
        let fits = total.max(0) <= self.reservable.load(Relaxed) - bytes;
        if !fits || self.total.compare_exchange(total, total + bytes, AcqRel, Relaxed).is_err() {
            return Some(SlowPath::NotCounted);
        }
        (!self.is_in_bounds(total + bytes) || self.is_rebalance_due()).then_some(SlowPath::Check)
    }

    /// Adds bytes to `total` if there is room for `need`.
    pub(in crate::usage) fn reserve_in_total(
        &self,
        bytes: i64,
        need: i64,
        may_take_set_aside: bool,
    ) -> Attempt {
        let add = |total| self.fits(total, need, may_take_set_aside).then(|| total + bytes);
        let Ok(before) = self.total.fetch_update(AcqRel, Relaxed, add) else { return Attempt::Refused };
        let total = before + bytes;
        tsan::acquire(self);
        let wakeups = self.after_change(total, bytes);
        if total > self.reservable.load(Relaxed) {
            self.allowance.fetch_sub(bytes, Relaxed);
            // The next change may end a pause.
            self.countdown.store(0, Relaxed);
        }
        Attempt::Counted(wakeups)
    }

    /// Adds any number of bytes, unless the usage has reached the limit.
    pub(in crate::usage) fn admit(&self, bytes: i64) -> Attempt {
        let limit = self.limit();
        let add = |end| {
            self.total.fetch_update(AcqRel, Relaxed, |total| (total < end).then(|| total + bytes)).is_ok()
        };
        // Credit can hide room. It must also be gone before this thread crosses the limit, or another thread could reserve
        // it from its shard afterwards.
        let is_added = add(limit - bytes) || self.while_exact(|| add(limit));
        tsan::acquire(self);
        if is_added { Attempt::Counted(Wakeups::Needed) } else { Attempt::Refused }
    }
}
