//! Evicts while a parent is at the eviction threshold or above, which is the usual rule that `mod.rs` describes.

use crate::cursor::{Evicted, Store};
use crate::group::Group;
use crate::group::call::MAX_STEPS_PER_CALL;
use crate::group::eviction::order::exceeds_quota;
use crate::group::parent::Parent;
use crate::group::quotas::NO_QUOTA;

/// From this percentage, the group evicts without being asked. That leaves a tenth of the limit for reads, before
/// queues have to borrow at 95 % and their pages shrink.
pub const EVICTION_PERCENT: u32 = 85;

/// How much one queue evicts before the group chooses again. A hundredth of the limit makes room for many reads, and is
/// little to read again. The cap is one default page, so that a large broker does not pause.
pub fn eviction_step(limit: u64) -> u64 {
    (limit / 100).clamp(1, 1 << 20)
}

impl<S: Store> Group<S> {
    /// Returns the smallest base quota among the parents that limit pages now, or `NO_QUOTA` if none does.
    pub(in crate::group) fn base_quota(&self) -> u64 {
        let limiting = self.parents.iter().filter(|parent| parent.limits_pages(self.timer.now()));
        limiting.map(|parent| parent.base_quota()).min().unwrap_or(NO_QUOTA)
    }

    /// Evicts until every parent is below `EVICTION_PERCENT`, or no cache exceeds its quota.
    #[inline(always)]
    pub(in crate::group) fn evict_above_threshold(&mut self) {
        if self.index.caches().has_any_beyond_window()
            && self.parents.iter().any(Parent::is_above_eviction_threshold)
        {
            self.evict_down_to_threshold();
        }
    }

    #[inline(never)]
    pub(super) fn evict_down_to_threshold(&mut self) {
        for _ in 0..MAX_STEPS_PER_CALL {
            let Some(parent) = self.parents.iter().find(|parent| parent.is_above_eviction_threshold()) else {
                return self.parents.iter().for_each(|parent| parent.usage().announce_threshold(false));
            };
            if self.evict_beyond_quota(self.base_quota(), eviction_step(parent.limit())).is_none() {
                return;
            }
        }
    }

    /// Asks the other groups to evict, at each parent that this group's evictions have left above the threshold.
    pub(in crate::group) fn ask_other_groups(&self) {
        for parent in &self.parents {
            parent.usage().announce_threshold(parent.is_above_eviction_threshold());
        }
    }

    /// Evicts about `bytes` from the queue with the highest rank. Returns `None` if no cache exceeds its quota.
    pub(super) fn evict_beyond_quota(&mut self, base_quota: u64, bytes: u64) -> Option<Evicted> {
        if !exceeds_quota(self.index.caches().highest_rank(), base_quota) {
            return None;
        }
        let queue = self.queues.at(self.index.caches().first()?)?;
        let evicted = queue.evict_beyond_quota(queue.weight.quota(base_quota), bytes);
        self.index.count_eviction(queue, evicted);
        debug_assert!(
            evicted.messages > 0 || !exceeds_quota(queue.entry.rank, base_quota),
            "each step must evict a message or leave the queue within its quota, so that evictions terminate"
        );
        Some(evicted)
    }

    /// Evicts about `bytes` from a queue without consumers. Returns `None` if none has anything to evict.
    pub(super) fn evict_without_consumers(&mut self, bytes: u64) -> Option<Evicted> {
        self.evict_beyond_quota(NO_QUOTA, bytes)
    }
}
