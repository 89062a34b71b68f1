//! Reads a counter's bytes in use, and tells whether they have reached its limit.

use super::single_thread::may_be_parked;
use super::{Counter, SHARDED};
use crate::sync::{self, Ordering::*};

impl Counter {
    /// Returns the usage, or `None` if the counter was in sharded mode or lost an owner during the call. Both imply
    /// that the usage was below `reservable`, apart from increases that have not returned yet. This takes the counter's
    /// lock only to wait for a change of the owner.
    #[inline(always)]
    pub(in crate::usage) fn exact(&self) -> Option<i64> {
        self.total_without_precharge()
            .map(|total| if may_be_parked(total) { self.owned_usage() } else { total })
    }

    /// Returns `total`, which may be parked, or `None` if `epoch` shows that it may include precharge.
    #[inline(always)]
    fn total_without_precharge(&self) -> Option<i64> {
        let epoch = self.epoch.load(Acquire);
        if epoch as i32 & SHARDED != 0 {
            return None;
        }
        let total = self.total.load(Acquire);
        // If another thread has entered sharded mode meanwhile, `total` may include precharge. That thread increments
        // `epoch` before any refill, and the acquiring load of `total` makes the increment visible here.
        (self.epoch.load(Relaxed) == epoch).then_some(total)
    }

    #[inline]
    fn owned_usage(&self) -> i64 {
        self.read_owned().unwrap_or_else(|| self.usage_under_lock())
    }

    /// Returns the usage, which may miss changes that other threads make during the call. In sharded mode, this takes
    /// the counter's lock, so that no refill or drain moves bytes while it sums the shards.
    pub(in crate::usage) fn usage(&self) -> i64 {
        self.exact().unwrap_or_else(|| self.usage_under_lock())
    }

    #[cold]
    #[inline(never)]
    fn usage_under_lock(&self) -> i64 {
        let state = sync::lock(&self.state);
        self.total_with_owner(&state) - self.shards.iter().map(|shard| shard.load(Acquire)).sum::<i64>()
    }

    #[inline]
    pub(in crate::usage) fn is_full(&self) -> bool {
        if self.is_clearly_below_limit() {
            return false;
        }
        std::hint::cold_path();
        self.exact().is_some_and(|usage| usage >= self.limit())
    }

    /// Whether the usage is below the limit. A false result is inconclusive, because `total` may have included
    /// precharge.
    #[inline(always)]
    pub(in crate::usage) fn is_clearly_below_limit(&self) -> bool {
        // With shards or an owner, the usage is below the limit, apart from increases that have not returned yet.
        // Reading the count would contend with other CPUs.
        self.unit.load(Relaxed) != 0 || self.total.load(Acquire) < self.limit()
    }

    /// Whether the usage has reached the limit. A false result is inconclusive.
    #[inline(always)]
    pub(in crate::usage) fn is_clearly_full(&self) -> bool {
        self.total_without_precharge().is_some_and(|total| total >= self.limit() && !may_be_parked(total))
    }
}
