//! How a group takes memory back. Each file serves one kind of need from the table in `group/mod.rs`. This one has the steps that they
//! share, and the evictions from 85 % on.

mod notices;
mod own_limit;
mod pool;
mod producers;

use super::Group;
use super::parent::Parent;
use super::rules::{self, MAX_VISITS, NO_QUOTA};
use crate::cursor::{Evicted, Store};

impl<S: Store> Group<S> {
    /// The smallest base quota among the parents that limit pages now. `NO_QUOTA` if there is none.
    pub(super) fn base_quota(&self) -> u64 {
        let limiting = self.parents.iter().filter(|parent| parent.limits_pages(self.timer.now()));
        limiting.map(Parent::base_quota).min().unwrap_or(NO_QUOTA)
    }

    /// Evicts until each parent is below the threshold, or no cache exceeds its quota.
    #[inline(always)]
    pub(super) fn evict_above_threshold(&mut self) {
        if self.ledger.caches().has_any_beyond_window() && self.parents.iter().any(Parent::is_above_threshold)
        {
            self.evict_down_to_threshold();
        }
    }

    #[inline(never)]
    fn evict_down_to_threshold(&mut self) {
        for _ in 0..MAX_VISITS {
            let Some(parent) = self.parents.iter().find(|parent| parent.is_above_threshold()) else {
                return self.parents.iter().for_each(|parent| parent.usage().announce_threshold(false));
            };
            if self.evict_beyond_quota(self.base_quota(), rules::eviction_step(parent.limit())).is_none() {
                return;
            }
        }
    }

    /// Tells the other groups of each parent that is still above the threshold after this one's evictions.
    pub(super) fn ask_other_groups(&self) {
        for parent in &self.parents {
            parent.usage().announce_threshold(parent.is_above_threshold());
        }
    }

    /// Evicts about `bytes` at the queue with the highest rank. `None`: no cache exceeds its quota.
    fn evict_beyond_quota(&mut self, base_quota: u64, bytes: u64) -> Option<Evicted> {
        if !rules::exceeds_quota(self.ledger.caches().highest_rank(), base_quota) {
            return None;
        }
        let queue = self.queues.at(self.ledger.caches().first()?)?;
        let evicted = queue.evict_beyond_quota(base_quota, bytes);
        self.ledger.count_eviction(queue, evicted);
        debug_assert!(
            evicted.messages > 0 || !rules::exceeds_quota(queue.standing.rank, base_quota),
            "invariant 3"
        );
        Some(evicted)
    }

    /// Evicts about `bytes` at a queue without consumers. `None`: none of them has anything to evict.
    fn evict_without_consumers(&mut self, bytes: u64) -> Option<Evicted> {
        self.evict_beyond_quota(NO_QUOTA, bytes)
    }
}
