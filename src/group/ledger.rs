//! What a group knows of all its queues together. Each call brings it up to date for the queue that it has changed, so that no call
//! has to look at the others.

use super::caches::{Caches, Rank};
use super::lists::{Lists, Slot};
use super::queue::Queue;
use crate::cursor::{Evicted, Store};
use crate::error::Result;
use crate::memory::{Heap, Shared};
use crate::usage::{Offer, Usage};
use std::mem::replace;

/// What a group has now, and what it has done since it was created.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Stats {
    /// All its queues.
    pub queues: u64,
    /// Those that have a backlog in the store, and consumers that are present or expected again.
    pub reading: u64,
    /// Those whose last pull waits for memory, of their own or of a parent.
    pub waiting: u64,
    /// Messages that the group has evicted.
    pub evicted: u64,
    /// Their size.
    pub evicted_bytes: u64,
}

/// The entry of one queue.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Standing {
    pub rank: Rank,
    /// What evictions beyond its window would free at the parents.
    pub surplus_bytes: u64,
    pub window_bytes: u64,
    pub is_reader: bool,
    pub is_waiting: bool,
    /// It has bytes of the reserve pool. An `ack` may have repaid them since.
    pub is_debtor: bool,
    /// It expects no consumers, and has bytes of the reserve pool.
    pub is_idle_debtor: bool,
}

pub struct Ledger {
    caches: Caches,
    debtors: Lists<1>,
    idle_debtors: Lists<1>,
    stats: Stats,
    pub offer: Offer,
    /// It counts the readers of all groups below it, and so do its parents.
    parent: Shared<Usage>,
}

impl Ledger {
    pub fn new(parent: Shared<Usage>, heap: &Heap) -> Ledger {
        Ledger {
            caches: Caches::new(heap),
            debtors: Lists::new(heap),
            idle_debtors: Lists::new(heap),
            stats: Stats::default(),
            offer: Offer::default(),
            parent,
        }
    }

    #[inline]
    pub fn parent(&self) -> &Shared<Usage> {
        &self.parent
    }

    #[inline]
    pub fn caches(&self) -> &Caches {
        &self.caches
    }

    pub fn first_debtor(&self) -> Option<Slot> {
        self.debtors.first(0)
    }

    /// The one that has been listed for longest.
    pub fn first_idle_debtor(&self) -> Option<Slot> {
        self.idle_debtors.first(0)
    }

    #[inline]
    pub fn stats(&self) -> Stats {
        self.stats
    }

    pub fn grow(&mut self, slots: usize) -> Result<()> {
        self.caches.grow(slots)?;
        self.debtors.grow(slots)?;
        self.idle_debtors.grow(slots)
    }

    pub fn add(&mut self) {
        self.stats.queues += 1;
    }

    pub fn remove<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.enter(queue.id.slot(), &mut queue.standing, Standing::default());
        self.stats.queues -= 1;
    }

    #[inline(always)]
    pub fn update<S: Store>(&mut self, queue: &mut Queue<S>) {
        queue.review_rest();
        let actual = queue.actual_standing();
        self.enter(queue.id.slot(), &mut queue.standing, actual);
    }

    /// The same after an eviction.
    pub fn count_eviction<S: Store>(&mut self, queue: &mut Queue<S>, evicted: Evicted) {
        self.stats.evicted += evicted.messages;
        self.stats.evicted_bytes += evicted.bytes;
        self.update(queue);
    }

    /// Takes a queue out of the order of evictions, until its next `update`.
    pub fn pass_over<S: Store>(&mut self, queue: &mut Queue<S>) {
        let new = Standing { rank: Rank::NO_CACHE, surplus_bytes: 0, ..queue.standing };
        self.enter(queue.id.slot(), &mut queue.standing, new);
    }

    /// Takes a queue off the list of idle debtors, until its next `update`.
    pub fn pass_over_idle_debtor<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.list_as_idle_debtor(queue.id.slot(), &mut queue.standing, false);
    }

    /// Takes a queue off the list of debtors, until its next `update`.
    pub fn pass_over_debtor<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.list_as_debtor(queue.id.slot(), &mut queue.standing, false);
    }

    #[cold]
    fn list_as_debtor(&mut self, slot: Slot, standing: &mut Standing, is_debtor: bool) {
        standing.is_debtor = is_debtor;
        if is_debtor { self.debtors.push(0, slot) } else { self.debtors.remove(slot) }
    }

    #[inline(always)]
    fn enter(&mut self, slot: Slot, old: &mut Standing, new: Standing) {
        if old.surplus_bytes > 0 {
            if old.rank.has_consumers() {
                self.offer.busy_bytes -= old.surplus_bytes;
                self.offer.window_bytes -= old.window_bytes;
            } else {
                self.offer.idle_bytes -= old.surplus_bytes;
            }
        }
        if new.surplus_bytes > 0 {
            if new.rank.has_consumers() {
                self.offer.busy_bytes += new.surplus_bytes;
                self.offer.window_bytes += new.window_bytes;
            } else {
                self.offer.idle_bytes += new.surplus_bytes;
            }
        }
        old.surplus_bytes = new.surplus_bytes;
        old.window_bytes = new.window_bytes;
        if old.rank != new.rank {
            self.caches.change(slot, replace(&mut old.rank, new.rank), new.rank);
        }
        if old.is_reader != new.is_reader || old.is_waiting != new.is_waiting {
            self.count(old, new.is_reader, new.is_waiting);
        }
        if old.is_debtor != new.is_debtor {
            self.list_as_debtor(slot, old, new.is_debtor);
        }
        if old.is_idle_debtor != new.is_idle_debtor {
            self.list_as_idle_debtor(slot, old, new.is_idle_debtor);
        }
    }

    #[cold]
    fn list_as_idle_debtor(&mut self, slot: Slot, standing: &mut Standing, is_idle_debtor: bool) {
        standing.is_idle_debtor = is_idle_debtor;
        if is_idle_debtor { self.idle_debtors.push(0, slot) } else { self.idle_debtors.remove(slot) }
    }

    #[cold]
    fn count(&mut self, standing: &mut Standing, is_reader: bool, is_waiting: bool) {
        let was_reader = replace(&mut standing.is_reader, is_reader);
        let was_waiting = replace(&mut standing.is_waiting, is_waiting);
        if was_reader != is_reader {
            self.parent.count_reader(is_reader);
        }
        self.stats.reading = self.stats.reading + u64::from(is_reader) - u64::from(was_reader);
        self.stats.waiting = self.stats.waiting + u64::from(is_waiting) - u64::from(was_waiting);
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        for _ in 0..self.stats.reading {
            self.parent.count_reader(false);
        }
    }
}
