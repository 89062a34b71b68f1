//! Evictions for a host that waits in `notify_below`. It has paused its producers, and caches would keep the usage above its mark.

use super::Group;
use super::lists::Slot;
use super::rules::{self, MOST_VISITS, NOTICE_QUOTA_TICKS};
use super::timer::Deadline;
use crate::cursor::Store;
use crate::usage::Offer;

impl<S: Store> Group<S> {
    /// Evicts what exceeds quotas until no notice waits at any parent.
    pub(super) fn evict_for_notices(&mut self) {
        for level in 0..self.parents.len() {
            for _ in 0..MOST_VISITS {
                if !self.evict_step_for_notice(level) {
                    break;
                }
            }
        }
    }

    /// Returns false if no notice lacks bytes at this parent, or no cache can yield.
    fn evict_step_for_notice(&mut self, level: usize) -> bool {
        let (parent, now) = (&mut self.parents[level], self.timer.now());
        let Some(notice) = parent.usage().notice() else {
            parent.watch.withdraw_offer();
            return false;
        };
        let limit = parent.usage().limit();
        parent.patience =
            parent.patience.after_look(notice, parent.usage().is_below(rules::SHARED_PAGES_PERCENT), now);
        let all = parent
            .watch
            .offer(Offer { urgent_groups: parent.patience.is_over(now).into(), ..self.ledger.offer });
        if notice.missing_bytes == 0 || !rules::can_meet(notice, limit, all) {
            return false;
        }
        let bytes = notice.missing_bytes.min(rules::eviction_step(limit));
        if self.evict_without_consumers(bytes) {
            return true;
        }
        if all.idle_bytes >= notice.missing_bytes || self.ledger.offer.busy_bytes == 0 {
            return false;
        }
        let Some(queue) = self.ledger.caches().first().and_then(|slot| self.queues.at(slot)) else {
            return false;
        };
        let evicted = queue.yield_to_notice(bytes);
        self.ledger.count_eviction(queue, evicted);
        self.parents[level].quotas_until = now + NOTICE_QUOTA_TICKS;
        true
    }

    /// Evicts for the notices at a queue's own tracker, and looks again later while any waits.
    pub(super) fn evict_for_notices_at(&mut self, slot: Slot) {
        let Some(queue) = self.queues.at(slot) else { return };
        while let Some(notice) = queue.cursor.usage().notice() {
            let fair_page =
                if queue.is_quiet { rules::fair_page(queue.cursor.usage().limit(), 1) } else { u64::MAX };
            if queue.cursor.evictable_bytes().saturating_sub(queue.quota(fair_page)) < notice.missing_bytes {
                return self.timer.start(Deadline::Notice, slot);
            }
            let evicted = queue.evict_beyond_page(fair_page, notice.missing_bytes);
            queue.forget_overhang();
            self.ledger.count_eviction(queue, evicted);
            if evicted.messages == 0 {
                return self.timer.start(Deadline::Notice, slot);
            }
        }
    }
}
