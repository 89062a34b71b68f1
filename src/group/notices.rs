//! Evictions for a host that waits in `notify_below`. It has paused its producers, and caches would keep the usage above its mark.

use super::Group;
use super::lists::Slot;
use super::rules::{self, MOST_VISITS, NOTICE_QUOTA_TICKS};
use super::timer::Deadline;
use crate::cursor::Store;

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
        let notice = parent.usage().notice();
        parent.notice_mark.update(notice.map(|notice| notice.percent), now);
        let Some(notice) = notice.filter(|notice| notice.missing_bytes > 0) else { return false };
        let bytes = notice.missing_bytes.min(rules::eviction_step(parent.usage().limit()));
        let fair_page = rules::fair_page_for_notice(parent.fair_page(), notice.percent);
        if self.evict_without_consumers(bytes) {
            return true;
        }
        let has_found_cache = self.evict_beyond_page(fair_page, bytes);
        if has_found_cache {
            self.parents[level].notice_mark.kept_until = now + NOTICE_QUOTA_TICKS;
        }
        has_found_cache
    }

    /// Evicts for the notices at a queue's own tracker, and looks again later while any waits.
    pub(super) fn evict_for_notices_at(&mut self, slot: Slot) {
        let Some(queue) = self.queues.at(slot) else { return };
        while let Some(notice) = queue.cursor.usage().notice() {
            // Consumers that work keep a whole page. They will use it up, and so end the wait without a second read.
            let whole_page = if queue.is_quiet { 0 } else { queue.cursor.page_bytes() };
            let fair_page = rules::fair_page(queue.cursor.usage().limit(), 1);
            let fair_page = rules::fair_page_for_notice(fair_page, notice.percent).max(whole_page);
            let evicted = queue.evict_beyond_page(fair_page, notice.missing_bytes);
            queue.forget_overhang();
            self.ledger.count_eviction(queue, evicted);
            if evicted.messages == 0 {
                return self.timer.start(Deadline::Notice, slot);
            }
        }
    }
}
