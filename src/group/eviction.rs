//! How a group takes memory back: when a parent reaches the threshold of rule 2, when a reserve pool runs out, and when a reservation
//! does not fit.
//!
//! The last can be far below the threshold: a reservation of 40 % does not fit beside a cache of 70 %. Rule 2 then frees the bytes that
//! it lacks. If it still lacks some after two ticks, the pages of *stalled* queues go too: those that have neither pulled nor read for as
//! long. They would otherwise keep the producer waiting for ever. The other pages are being used up, and stay.

use super::Group;
use super::caches::Rank;
use super::lists::Slot;
use super::rules::{self, EVICTION_PERCENT, MOST_VISITS, Pause, SHARED_PAGES_PERCENT};
use crate::cursor::Store;
use crate::memory::Shared;
use crate::usage::{Shortage, Usage, Watch};

/// The tracker of the group, or one above it.
pub struct Parent {
    pub watch: Watch,
    /// A reservation has lacked bytes here at the last tick.
    was_short: bool,
    pause: Pause,
    pub patience: rules::Patience,
    pub quotas_until: u64,
}

impl Parent {
    pub fn new(watch: Watch) -> Parent {
        Parent {
            watch,
            was_short: false,
            pause: Pause::default(),
            patience: rules::Patience::default(),
            quotas_until: 0,
        }
    }

    #[inline]
    pub fn usage(&self) -> &Shared<Usage> {
        self.watch.usage()
    }

    /// The fair page for a read. `None`: no quotas apply here now.
    fn fair_page_in_force(&self, now: u64) -> Option<u64> {
        let is_after_notice = now < self.quotas_until && self.usage().limit() > 0;
        (!self.usage().is_below(SHARED_PAGES_PERCENT) || is_after_notice).then(|| self.fair_page())
    }

    pub fn fair_page(&self) -> u64 {
        rules::fair_page(self.usage().limit(), self.usage().readers())
    }
}

/// Which caches are evicted for a reservation, after those without consumers.
#[derive(Clone, Copy, PartialEq)]
pub enum Reach {
    BeyondPages,
    StalledPagesToo,
}

/// How an attempt to make reservations fit has ended.
#[derive(PartialEq)]
enum Attempt {
    AllFit,
    /// Nothing more is within reach.
    Exhausted,
    /// It has to go on later: there is a pause, or the call has done enough.
    Postponed,
}

/// Rule 1.
impl<S: Store> Group<S> {
    /// That of the strictest parent; `u64::MAX`: all are below the threshold.
    pub(super) fn fair_page(&self) -> u64 {
        self.parents
            .iter()
            .filter_map(|parent| parent.fair_page_in_force(self.timer.now()))
            .min()
            .unwrap_or(u64::MAX)
    }
}

/// Rule 2.
impl<S: Store> Group<S> {
    /// Evicts until each parent is below the threshold, or nothing exceeds a page.
    #[inline(always)]
    pub(super) fn evict_above_threshold(&mut self) {
        if self.ledger.caches().has_any_beyond_window()
            && self.parents.iter().any(|parent| !parent.usage().is_below(EVICTION_PERCENT))
        {
            self.evict_for_all_parents();
        }
    }

    #[inline(never)]
    fn evict_for_all_parents(&mut self) {
        for _ in 0..MOST_VISITS {
            let above = self.parents.iter().find(|parent| !parent.usage().is_below(EVICTION_PERCENT));
            let Some(limit) = above.map(|parent| parent.usage().limit()) else {
                return self.parents.iter().for_each(|parent| parent.usage().announce_threshold(false));
            };
            if !self.evict_beyond_page(self.fair_page(), rules::eviction_step(limit)) {
                return;
            }
        }
    }

    /// This group has evicted what it could. Tells the others to do the same.
    pub(super) fn ask_other_groups(&self) {
        for parent in &self.parents {
            parent.usage().announce_threshold(!parent.usage().is_below(EVICTION_PERCENT));
        }
    }

    /// Evicts about so many bytes at the first queue in the order of rule 2. Returns false if no cache exceeds its page.
    pub(super) fn evict_beyond_page(&mut self, fair_page: u64, bytes: u64) -> bool {
        let caches = self.ledger.caches();
        if caches.highest_rank() <= Rank::beyond_window(fair_page) {
            return false;
        }
        let Some(queue) = caches.first().and_then(|slot| self.queues.at(slot)) else { return false };
        let evicted = queue.evict_beyond_page(fair_page, bytes);
        self.ledger.count_eviction(queue, evicted);
        true
    }
}

/// Queues that wait for a reserve pool.
impl<S: Store> Group<S> {
    /// While a pool is short, queues without consumers repay it: they might keep its bytes for ever. Rule 2 is not enough. It leaves
    /// a message that consumers are owed, and a full tenant needs the broker's pool even while the broker is nearly empty.
    pub(super) fn repay_short_pools(&mut self) {
        for _ in 0..MOST_VISITS {
            let debtor = self.ledger.first_idle_debtor().and_then(|slot| self.queues.at(slot));
            let Some(queue) = debtor.filter(|queue| queue.cursor.is_any_pool_short()) else { return };
            let evicted = queue.yield_to_others(queue.cursor.borrowed_bytes());
            self.ledger.count_eviction(queue, evicted);
            // Any debt that is left is for uncommitted writes. The end of each lists the queue again.
            self.ledger.pass_over_idle_debtor(queue);
        }
    }

    /// While any queue waits for a pool, the debtors give back what resting queues have lent them.
    pub(super) fn recall_lent_shares(&mut self) {
        let short_pages = self.ledger.parent().short_pages();
        let had_short_page = std::mem::replace(&mut self.short_pages, short_pages) != short_pages;
        if self.ledger.first_debtor().is_none()
            || !(had_short_page || self.ledger.parent().is_any_pool_awaited())
        {
            return;
        }
        for _ in 0..MOST_VISITS {
            let Some(queue) = self.ledger.first_debtor().and_then(|slot| self.queues.at(slot)) else {
                return;
            };
            let is_stalled = self.timer.is_two_ticks_ago(queue.used_at);
            if !is_stalled {
                self.timer.remind(queue.id.slot());
            }
            let evicted = queue.return_lent_shares(is_stalled);
            self.ledger.count_eviction(queue, evicted);
            self.ledger.pass_over_debtor(queue);
        }
    }
}

/// Reservations that wait, or were refused.
impl<S: Store> Group<S> {
    /// Whether rule 2 could evict anything for any parent.
    pub(super) fn has_cache_beyond_page(&self) -> bool {
        let highest_rank = self.ledger.caches().highest_rank();
        let exceeds_page = |parent: &Parent| highest_rank > Rank::beyond_window(parent.fair_page());
        self.parents.iter().filter(|parent| parent.usage().limit() > 0).any(exceeds_page)
    }

    /// Evicts what they lack at each parent, as far as that exceeds pages.
    pub(super) fn evict_for_reservations(&mut self) {
        self.may_have_shortage = false;
        for level in 0..self.parents.len() {
            self.may_have_shortage |= self.evict_at_parent(level, Reach::BeyondPages) != Attempt::AllFit;
        }
    }

    /// The same in a tick.
    pub(super) fn evict_for_reservations_in_tick(&mut self) {
        self.may_have_shortage = false;
        for level in 0..self.parents.len() {
            let reach =
                if self.parents[level].was_short { Reach::StalledPagesToo } else { Reach::BeyondPages };
            let attempt = self.evict_at_parent(level, reach);
            let parent = &mut self.parents[level];
            if reach == Reach::StalledPagesToo && attempt == Attempt::Exhausted {
                parent.watch.forget_refusals();
            }
            parent.was_short = attempt != Attempt::AllFit && parent.watch.shortage().is_some();
            self.may_have_shortage |= parent.was_short;
        }
    }

    fn evict_at_parent(&mut self, level: usize, reach: Reach) -> Attempt {
        // The reservation for which a queue with consumers has evicted last.
        let mut paid_for: Option<Shortage> = None;
        // The reservation for which any queue has.
        let mut served: Option<Shortage> = None;
        // A reservation that has lacked bytes for two ticks gets a whole attempt. In steps, it might never come to the stalled queues:
        // the caches of thousands of busy ones grow again between two ticks.
        let most_visits = if reach == Reach::StalledPagesToo { usize::MAX } else { MOST_VISITS };
        for _ in 0..most_visits {
            let (parent, now) = (&mut self.parents[level], self.timer.now());
            let shortage = parent.watch.shortage();
            if let Some(met) = paid_for.take_if(|paid| shortage.is_none_or(|next| next.ticket != paid.ticket))
            {
                parent.pause = parent.pause.after_success(met.bytes);
            }
            if let Some(met) = served.take_if(|last| shortage.is_none_or(|next| next.ticket != last.ticket)) {
                parent.watch.share_success(met.bytes);
            }
            let Some(shortage) = shortage else { return Attempt::AllFit };
            served = Some(shortage);
            if let Some(bytes) = parent.watch.take_success_of_others() {
                parent.pause = parent.pause.after_success(bytes);
            }
            let step = rules::eviction_step(parent.usage().limit());
            let bytes = shortage.missing_bytes.min(step);
            let stalled_bytes = rules::stalled_bytes(parent.usage().limit(), shortage).min(step);
            let (fair_page, is_paused) = (parent.fair_page(), parent.pause.applies(shortage.bytes, now));
            if self.evict_without_consumers(bytes) {
                continue;
            }
            if is_paused {
                return Attempt::Postponed;
            }

            let evicted_before = self.ledger.stats().evicted;
            let has_found_cache = self.evict_beyond_page(fair_page, bytes)
                || reach == Reach::StalledPagesToo && self.evict_stalled_pages(stalled_bytes);
            if !has_found_cache {
                if paid_for.is_some() {
                    self.parents[level].pause = self.parents[level].pause.after_failure(shortage.bytes, now);
                }
                return Attempt::Exhausted;
            }
            if self.ledger.stats().evicted > evicted_before {
                paid_for = Some(shortage);
            }
        }
        Attempt::Postponed
    }

    pub(super) fn evict_without_consumers(&mut self, bytes: u64) -> bool {
        self.evict_beyond_page(u64::MAX, bytes)
    }

    /// Frees a whole `step` of the parents' bytes at stalled queues, or each later message would wait two ticks again. Returns false
    /// if none had anything to give.
    ///
    /// It passes over any number of others, or busy queues could hide the stalled ones for ever. Each of them has had a call or a
    /// reminder since it was last passed over, so this adds only a constant to the cost of those.
    fn evict_stalled_pages(&mut self, step: u64) -> bool {
        let mut freed = 0;
        while freed < step
            && let Some(queue) = self.ledger.caches().first().and_then(|slot| self.queues.at(slot))
        {
            // Borrowed bytes would go to the reserve pool, where no producer gets them.
            let borrowed = queue.cursor.borrowed_bytes();
            if self.timer.is_two_ticks_ago(queue.used_at) && queue.cursor.evictable_bytes() > borrowed {
                let evicted = queue.yield_to_others(borrowed + step - freed);
                self.ledger.count_eviction(queue, evicted);
                // It may free nothing while the cursor's count of evictable bytes is too low.
                let freed_here = evicted.bytes + queue.cursor.borrowed_bytes() - borrowed;
                if freed_here > 0 {
                    freed += freed_here;
                    continue;
                }
            }
            self.ledger.pass_over(queue);
            self.timer.remind(queue.id.slot());
        }
        freed > 0
    }

    /// The same for the limit of one queue. Only that queue can help, so it evicts only for those that its cache is enough for.
    pub(super) fn evict_for_reservations_at(&mut self, slot: Slot, reach: Reach) {
        let Some(queue) = self.queues.at(slot) else { return };
        while let Some(shortage @ Shortage { missing_bytes, .. }) =
            queue.watch().shortage_within(queue.cursor.evictable_bytes())
        {
            let evicted = if reach == Reach::StalledPagesToo && self.timer.is_two_ticks_ago(queue.used_at) {
                queue.evict_page(rules::stalled_bytes(queue.cursor.usage().limit(), shortage))
            } else {
                queue.evict_beyond_page(rules::fair_page(queue.cursor.usage().limit(), 1), missing_bytes)
            };
            self.ledger.count_eviction(queue, evicted);
            if evicted.bytes < missing_bytes {
                break;
            }
        }
        if reach == Reach::StalledPagesToo {
            queue.watch().forget_refusals();
        }
    }
}
