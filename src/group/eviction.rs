//! How a group takes memory back: when a parent reaches the threshold of rule 2, and when a reservation waits.
//!
//! A reservation can wait far below that threshold: one of 40 % does not fit beside a cache of 70 %. Rule 2 then frees the bytes
//! that it lacks. If it still waits after a whole tick, the pages go too. Consumers that have stopped pulling would otherwise keep
//! them, and the producer would wait for ever.
//!
//! A reservation that is refused may never come again. So only queues without consumers evict for it, which costs no read now.

use super::Group;
use super::caches::Rank;
use super::lists::Slot;
use super::rules::{self, EVICTION_PERCENT, MOST_VISITS, SHARED_PAGES_PERCENT};
use crate::cursor::Store;
use crate::memory::Shared;
use crate::usage::{Shortage, Usage, Watch};

/// The tracker of the group, or one above it.
pub struct Parent {
    watch: Watch,
    /// The last reservation here that evictions could not make fit.
    unmet: Option<Unmet>,
    /// It had refused a reservation at the last tick.
    had_refusal: bool,
}

#[derive(Clone, Copy)]
struct Unmet {
    ticket: u64,
    first_tick: u64,
    /// Until then, only queues without consumers evict for it.
    next_tick: u64,
}

impl Parent {
    pub fn new(watch: Watch) -> Parent {
        Parent { watch, unmet: None, had_refusal: false }
    }

    /// A refusal is forgotten only after a whole tick, so that the other groups have time to see it.
    pub fn tick(&mut self) {
        if self.had_refusal {
            self.usage().forget_refusals();
        }
        self.had_refusal = self.usage().has_refusal();
    }

    #[inline]
    fn usage(&self) -> &Shared<Usage> {
        self.watch.usage()
    }

    fn fair_page(&self) -> u64 {
        rules::fair_page(self.usage().limit(), self.usage().readers())
    }
}

/// Rule 1.
impl<S: Store> Group<S> {
    /// That of the strictest parent; `u64::MAX`: all are below the threshold.
    pub(super) fn fair_page(&self) -> u64 {
        let parents = self.parents.iter().filter(|parent| !parent.usage().is_below(SHARED_PAGES_PERCENT));
        parents.map(Parent::fair_page).min().unwrap_or(u64::MAX)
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
            let Some(limit) = above.map(|parent| parent.usage().limit()) else { return };
            if !self.evict_beyond_page(self.fair_page(), rules::eviction_step(limit)) {
                return;
            }
        }
    }

    /// A queue has to read, and this group has evicted what it could. Tells the others to do the same.
    pub(super) fn ask_other_groups(&self) {
        for parent in &self.parents {
            if !parent.usage().is_below(EVICTION_PERCENT) {
                parent.usage().call_watchers();
            }
        }
    }

    /// Evicts about so many bytes at the first queue in the order of rule 2. Returns false if no cache exceeds its page.
    fn evict_beyond_page(&mut self, fair_page: u64, bytes: u64) -> bool {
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

/// Reservations that wait.
impl<S: Store> Group<S> {
    /// Whether rule 2 could evict anything for any parent.
    pub(super) fn has_cache_beyond_page(&self) -> bool {
        let highest_rank = self.ledger.caches().highest_rank();
        let exceeds_page = |parent: &Parent| highest_rank > Rank::beyond_window(parent.fair_page());
        self.parents.iter().filter(|parent| parent.usage().limit() > 0).any(exceeds_page)
    }

    /// Evicts what they lack at each parent.
    pub(super) fn evict_for_requests(&mut self) {
        self.may_have_shortage = false;
        for level in 0..self.parents.len() {
            let mut visits = 0;
            while let Some(shortage) = self.parents[level].usage().shortage() {
                visits += 1;
                if visits > MOST_VISITS || !self.evict_for_request(level, shortage) {
                    self.may_have_shortage = true;
                    break;
                }
            }
        }
    }

    /// Visits one queue. Returns false if there is none that could help now.
    fn evict_for_request(&mut self, level: usize, shortage: Shortage) -> bool {
        let (parent, now) = (&self.parents[level], self.timer.now());
        let bytes = shortage.missing_bytes.min(rules::eviction_step(parent.usage().limit()));
        let Some(ticket) = shortage.ticket else { return self.evict_without_consumers(bytes) };
        let unmet = parent.unmet.filter(|unmet| unmet.ticket == ticket);
        if unmet.is_some_and(|unmet| now < unmet.next_tick) {
            return self.evict_without_consumers(bytes);
        }

        if self.evict_beyond_page(parent.fair_page(), bytes)
            || self.timer.has_waited_a_tick(ticket) && self.evict_page(bytes)
        {
            return true;
        }
        let first_tick = unmet.map_or(now, |unmet| unmet.first_tick);
        let next_tick = now + rules::ticks_until_next_attempt(now - first_tick);
        self.parents[level].unmet = Some(Unmet { ticket, first_tick, next_tick });
        false
    }

    fn evict_without_consumers(&mut self, bytes: u64) -> bool {
        self.evict_beyond_page(u64::MAX, bytes)
    }

    /// Frees so many bytes of the parents at the first queue that has a cache. Returns false if none has.
    fn evict_page(&mut self, bytes: u64) -> bool {
        let Some(queue) = self.ledger.caches().first().and_then(|slot| self.queues.at(slot)) else {
            return false;
        };
        let borrowed = queue.cursor.borrowed_bytes();
        if queue.cursor.evictable_bytes() <= borrowed {
            // Its bytes would go to the reserve pool, where no producer gets them.
            self.ledger.pass_over(queue);
        } else {
            let evicted = queue.evict_page(borrowed + bytes);
            self.ledger.count_eviction(queue, evicted);
        }
        true
    }

    /// The same for the limit of one queue. Only that queue can help, so it evicts only if that makes the reservation fit.
    pub(super) fn evict_for_requests_at(&mut self, slot: Slot) {
        let Some(queue) = self.queues.at(slot) else { return };
        while let Some(shortage) = queue.cursor.usage().shortage()
            && shortage.missing_bytes <= queue.cursor.evictable_bytes()
        {
            let fair_page = rules::fair_page(queue.cursor.usage().limit(), 1);
            let evicted = match shortage.ticket {
                Some(ticket) if self.timer.has_waited_a_tick(ticket) => {
                    queue.evict_page(shortage.missing_bytes)
                }
                None if queue.expects_consumers() => return,
                _ => queue.evict_beyond_page(fair_page, shortage.missing_bytes),
            };
            self.ledger.count_eviction(queue, evicted);
            if evicted.bytes < shortage.missing_bytes {
                return;
            }
        }
    }
}
