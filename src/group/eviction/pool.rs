//! Evictions for queues that need a reserve pool. They do not depend on the usage: a full tenant needs the broker's pool even while the
//! broker is nearly empty.

use crate::cursor::Store;
use crate::group::Group;
use crate::group::rules::MAX_VISITS;
use crate::group::timer::Reminder;
use std::mem::replace;

impl<S: Store> Group<S> {
    /// While a pool is used up, queues without consumers repay it: they might keep its bytes for ever.
    pub(in crate::group) fn repay_short_pools(&mut self) {
        for _ in 0..MAX_VISITS {
            let debtor = self.ledger.first_idle_debtor().and_then(|slot| self.queues.at(slot));
            let Some(queue) = debtor.filter(|queue| queue.cursor.is_any_pool_short()) else { return };
            let evicted = queue.yield_to_others(queue.cursor.borrowed_bytes());
            self.ledger.count_eviction(queue, evicted);
            // Any debt that is left is for uncommitted writes. The end of each lists the queue again.
            self.ledger.pass_over_idle_debtor(queue);
        }
    }

    /// Takes lent shares back if any queue waits for a pool. One with nothing in flight never waits, so its short page counts too.
    pub(in crate::group) fn recall_lent_shares(&mut self) {
        let (parent, now) = (self.ledger.parent(), self.timer.now());
        let short_pages = parent.short_pages();
        let had_short_page = replace(&mut self.short_pages, short_pages) != short_pages;
        if self.ledger.first_with_lent_shares().is_none() || !(had_short_page || parent.is_any_pool_awaited())
        {
            return;
        }
        for _ in 0..MAX_VISITS {
            let Some(queue) = self.ledger.first_with_lent_shares().and_then(|slot| self.queues.at(slot))
            else {
                return;
            };
            let evicted = queue.return_lent_shares(now);
            self.ledger.count_eviction(queue, evicted);
            self.ledger.pass_over_lent_shares(queue);
            if !queue.is_inactive(now) {
                self.timer.remind(Reminder::PassedOver, queue.id.slot());
            }
        }
    }
}
