//! Evictions for a host that waits in `notify_below` at a parent. It has paused its producers, and caches would keep the usage above
//! its mark. Each group enters at that parent what it could evict, and evicts once all of these *offers* are enough together.

use crate::cursor::{Evicted, Store};
use crate::group::Group;
use crate::group::rules::{self, MAX_VISITS, NOTICE_QUOTA_TICKS};
use crate::usage::{Notice, Offer};

impl<S: Store> Group<S> {
    pub(in crate::group) fn evict_for_notices(&mut self) {
        for level in 0..self.parents.len() {
            for _ in 0..MAX_VISITS {
                if self.evict_step_for_notice(level).is_none() {
                    break;
                }
            }
        }
    }

    /// Chooses who yields next, and evicts there. `None`: this group has nothing to do for the notices at that parent.
    fn evict_step_for_notice(&mut self, level: usize) -> Option<Evicted> {
        let (notice, all) = self.update_offer(level)?;
        let limit = self.parents[level].limit();
        if notice.missing_bytes == 0 || !rules::can_meet(notice, limit, all) {
            return None;
        }
        let bytes = notice.missing_bytes.min(rules::eviction_step(limit));
        if let Some(evicted) = self.evict_without_consumers(bytes) {
            return Some(evicted);
        }
        // The queues without consumers of other groups come first.
        if all.idle_bytes >= notice.missing_bytes || self.ledger.offer().busy_bytes == 0 {
            return None;
        }
        let queue = self.queues.at(self.ledger.caches().first()?)?;
        let evicted = queue.yield_to_notice(bytes);
        self.ledger.count_eviction(queue, evicted);
        self.parents[level].quotas_until = self.timer.now() + NOTICE_QUOTA_TICKS;
        Some(evicted)
    }

    /// Returns the notice that waits at a parent, and the sum of all groups' offers.
    fn update_offer(&mut self, level: usize) -> Option<(Notice, Offer)> {
        let (parent, now) = (&mut self.parents[level], self.timer.now());
        let Some(notice) = parent.usage().notice() else {
            parent.offer.withdraw();
            return None;
        };
        parent.patience = parent.patience.after_look(notice, parent.is_calm(), now);
        let own = Offer { urgent_groups: parent.patience.is_over(now).into(), ..self.ledger.offer() };
        Some((notice, parent.offer.replace(own)))
    }
}
