//! How a group takes memory back. Each file serves one kind of need from this table. This one has the steps that
//! they share, and the evictions from 85 % on. `group/mod.rs` defines the words.
//!
//! | who needs memory | when | who yields, in this order | what stays |
//! |---|---|---|---|
//! | the next reads, from 85 % on | before a read; `next_ready`, `tick`, `consumers_left` | queues without consumers; then the largest caches | quotas |
//! | a producer that waits or was refused at a parent | `next_ready`, `tick` | queues without consumers; the largest caches beyond their quotas; from the second tick on, inactive queues | the quotas of the others. During a backoff, all caches for consumers |
//! | a producer at a queue's own limit | `next_ready`, then every second tick | that queue, if its cache is enough | its quota, until it is inactive |
//! | `notify_below` at a parent | `next_ready`, `tick` | if that can reach the mark: queues without consumers; then the largest caches, once the usage is at 70 % or has stopped falling | windows; and a quarter of the limit in all, unless the caches of quiet queues cover what is missing |
//! | `notify_below` at a queue's own limit | `next_ready`, then every second tick | that queue, if that can reach the mark, and it has no consumers or is quiet | its quota |
//! | a queue for which the reserve pool is used up | `tick` | queues without consumers that have borrowed, in FIFO order | what is not borrowed |
//! | a queue that waits for the pool, or got a short page from it | `tick` | all queues that have used lent shares, or whose consumers have left | their own shares; their windows, until they are inactive |
//!
//! Messages in flight and uncommitted writes always stay. With several levels of parents, the strictest counts.
//! Consumers that have come back within 1,000 ticks *poll*, and their queue has consumers between their polls too.

mod low_watermarks;
mod own_limit;
mod pool;
mod producers;

use super::Group;
use super::parent::Parent;
use super::rules::{self, MAX_STEPS_PER_CALL, NO_QUOTA};
use crate::cursor::{Evicted, Store};

impl<S: Store> Group<S> {
    /// The smallest base quota among the parents that limit pages now. `NO_QUOTA` if there is none.
    pub(super) fn base_quota(&self) -> u64 {
        let limiting = self.parents.iter().filter(|parent| parent.limits_pages(self.timer.now()));
        limiting.map(|parent| parent.base_quota(self.policy)).min().unwrap_or(NO_QUOTA)
    }

    /// Evicts until each parent is below the threshold, or no cache exceeds its quota.
    #[inline(always)]
    pub(super) fn evict_above_threshold(&mut self) {
        if self.index.caches().has_any_beyond_window()
            && self.parents.iter().any(Parent::is_above_eviction_threshold)
        {
            self.evict_down_to_threshold();
        }
    }

    #[inline(never)]
    fn evict_down_to_threshold(&mut self) {
        for _ in 0..MAX_STEPS_PER_CALL {
            let Some(parent) = self.parents.iter().find(|parent| parent.is_above_eviction_threshold()) else {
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
            parent.usage().announce_threshold(parent.is_above_eviction_threshold());
        }
    }

    /// Evicts about `bytes` at the queue with the highest rank. `None`: no cache exceeds its quota.
    fn evict_beyond_quota(&mut self, base_quota: u64, bytes: u64) -> Option<Evicted> {
        if !rules::exceeds_quota(self.index.caches().highest_rank(), base_quota) {
            return None;
        }
        let queue = self.queues.at(self.index.caches().first()?)?;
        let evicted = queue.evict_beyond_quota(queue.weight.quota(base_quota), bytes);
        self.index.count_eviction(queue, evicted);
        debug_assert!(
            evicted.messages > 0 || !rules::exceeds_quota(queue.entry.rank, base_quota),
            "invariant 3"
        );
        Some(evicted)
    }

    /// Evicts about `bytes` at a queue without consumers. `None`: none of them has anything to evict.
    fn evict_without_consumers(&mut self, bytes: u64) -> Option<Evicted> {
        self.evict_beyond_quota(NO_QUOTA, bytes)
    }
}
