//! Evictions that return borrowed bytes to the reserve pool.
//!
//! Borrowed bytes normally return with acknowledgements, but a cache that nobody consumes would keep them indefinitely,
//! and block the queues that need the pool. Each tick therefore reclaims them if a pool is short. This does not depend
//! on the usage, because a full tenant needs the broker's pool even while the broker is nearly empty.

use crate::cursor::Store;
use crate::group::Group;
use crate::group::rules::MAX_STEPS_PER_CALL;
use crate::group::timer::Reminder;
use std::mem::replace;

impl<S: Store> Group<S> {
    /// While a pool is exhausted, queues without consumers evict what they have borrowed, in FIFO order.
    pub(in crate::group) fn repay_short_pools(&mut self) {
        for _ in 0..MAX_STEPS_PER_CALL {
            let borrower =
                self.index.first_borrower_without_consumers().and_then(|slot| self.queues.at(slot));
            let Some(queue) = borrower.filter(|queue| queue.cursor.is_any_pool_short()) else { return };
            let evicted = queue.evict_for_others(queue.cursor.borrowed_bytes());
            self.index.count_eviction(queue, evicted);
            // Any remaining debt is for uncommitted writes. The completion of each one lists the queue again.
            self.index.unlist_borrower(queue);
        }
    }

    /// If any queue waits for a pool, evicts what was borrowed with lent shares, including what queues have kept after
    /// their consumers left. `rules::kept_after_reclaim` says what stays. A queue with nothing in flight gets a short
    /// page instead of waiting, so short pages trigger this too.
    pub(in crate::group) fn reclaim_lent_shares(&mut self) {
        let (parent, now) = (self.index.parent(), self.timer.now());
        let short_pages = parent.short_pages();
        let had_short_page = replace(&mut self.short_pages, short_pages) != short_pages;
        if self.index.first_with_lent_shares().is_none() || !(had_short_page || parent.is_any_pool_awaited())
        {
            return;
        }
        for _ in 0..MAX_STEPS_PER_CALL {
            let Some(queue) = self.index.first_with_lent_shares().and_then(|slot| self.queues.at(slot))
            else {
                return;
            };
            let evicted = queue.evict_lent_shares(now);
            self.index.count_eviction(queue, evicted);
            self.index.unlist_lent_shares(queue);
            if !queue.is_inactive(now) {
                self.timer.remind(Reminder::Relist, queue.id.slot());
            }
        }
    }
}
