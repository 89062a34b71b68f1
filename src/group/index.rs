//! Totals and lists over all queues of a group: the eviction order, the claims, the borrowers and the statistics.
//!
//! A group can have millions of queues, so no call may scan them. Instead, a call that can change a queue's entry ends
//! with `update`, which compares the queue with its `IndexEntry` and applies the difference.
//!
//! An eviction that may take nothing more from a listed queue *unlists* it until its next update, because it would
//! otherwise pick the same queue forever.

use super::eviction::order::{Caches, Rank};
use super::lists::{Lists, Slot};
use super::queue::{IndexEntry, Queue, Roles, Surplus};
use super::quotas::Weight;
use super::stats::{Counters, Stats};
use crate::cursor::{Evicted, Store};
use crate::error::Result;
use crate::memory::{Heap, Shared};
use crate::usage::{Claims, EvictionOffer, Usage};
use std::mem::replace;

pub struct QueueIndex {
    caches: Caches,
    with_lent_shares: Lists<1>,
    borrowers_without_consumers: Lists<1>,
    /// The idle queues that have changed since the group last freed their unused buffers.
    untrimmed: Lists<1>,
    counters: Shared<Counters>,
    /// The sum of the queues' surpluses, which only low-watermark notifications use.
    offer: EvictionOffer,
    /// The queues that claim a part of the quotas, and their weights.
    claims: Claims,
    /// The group's tracker. It and its ancestors count the claims of all groups below them.
    parent: Shared<Usage>,
}

impl QueueIndex {
    pub fn new(parent: Shared<Usage>, heap: &Heap) -> Result<QueueIndex> {
        Ok(QueueIndex {
            caches: Caches::new(heap),
            with_lent_shares: Lists::new(heap),
            borrowers_without_consumers: Lists::new(heap),
            untrimmed: Lists::new(heap),
            counters: Shared::new(Counters::default(), heap)?,
            offer: EvictionOffer::default(),
            claims: Claims::default(),
            parent,
        })
    }

    #[inline]
    pub fn parent(&self) -> &Shared<Usage> {
        &self.parent
    }

    #[inline]
    pub fn caches(&self) -> &Caches {
        &self.caches
    }

    pub fn offer(&self) -> EvictionOffer {
        self.offer
    }

    pub fn first_with_lent_shares(&self) -> Option<Slot> {
        self.with_lent_shares.first(0)
    }

    pub fn first_borrower_without_consumers(&self) -> Option<Slot> {
        self.borrowers_without_consumers.first(0)
    }

    pub fn untrimmed_count(&self) -> usize {
        self.untrimmed.listed()
    }

    pub fn take_untrimmed(&mut self) -> Option<Slot> {
        self.untrimmed.pop(0)
    }

    #[inline]
    pub fn counters(&self) -> &Shared<Counters> {
        &self.counters
    }

    pub fn grow(&mut self, slots: usize) -> Result<()> {
        self.caches.grow(slots)?;
        self.with_lent_shares.grow(slots)?;
        self.untrimmed.grow(slots)?;
        self.borrowers_without_consumers.grow(slots)
    }

    pub fn add(&mut self) {
        self.counters.queues.add(1);
    }

    pub fn remove<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.unlist_cache(queue);
        self.record_roles(queue, Roles::default());
        self.untrimmed.remove(queue.id.slot());
        self.counters.queues.subtract(1);
    }

    /// Updates a queue's entry, and the parents' counts of claims and of lent shares.
    #[inline(always)]
    pub fn update<S: Store>(&mut self, queue: &mut Queue<S>) {
        if queue.is_idle {
            self.update_idle(queue);
        }
        let rank = queue.rank();
        if rank > Rank::WITHIN_WINDOW || queue.entry.rank > Rank::WITHIN_WINDOW {
            let surplus = queue.surplus();
            self.record_surplus(&mut queue.entry, surplus);
        }
        if rank != queue.entry.rank {
            self.caches.change(queue.id.slot(), replace(&mut queue.entry.rank, rank), rank);
        }
        if queue.roles() != queue.entry.roles {
            self.update_roles(queue);
        }
    }

    #[cold]
    #[inline(never)]
    fn update_idle<S: Store>(&mut self, queue: &mut Queue<S>) {
        queue.review_share_lending();
        self.untrimmed.push(0, queue.id.slot());
    }

    #[cold]
    #[inline(never)]
    fn update_roles<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.record_roles(queue, queue.roles());
    }

    /// Changes a queue's weight, and the parents' sums with it. An `update` must follow, because the rank depends on
    /// it.
    pub fn set_weight<S: Store>(&mut self, queue: &mut Queue<S>, weight: Weight) {
        let roles = queue.entry.roles;
        self.replace_claims(roles.claims(replace(&mut queue.weight, weight)), roles.claims(weight));
    }

    /// Adds an eviction to the statistics, and updates the queue's entry.
    pub fn count_eviction<S: Store>(&mut self, queue: &mut Queue<S>, evicted: Evicted) {
        self.counters.count_eviction(evicted);
        if evicted.messages > 0 {
            queue.pause_if_read_ahead_was_wasted();
        }
        self.update(queue);
    }

    /// Takes a queue out of the order of evictions, until its next `update`.
    pub fn unlist_cache<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.record_surplus(&mut queue.entry, Surplus::None);
        self.caches.change(queue.id.slot(), replace(&mut queue.entry.rank, Rank::UNLISTED), Rank::UNLISTED);
    }

    /// Takes a queue off the list of borrowers without consumers, until its next `update`.
    pub fn unlist_borrower<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.record_roles(queue, Roles { borrows_without_consumers: false, ..queue.entry.roles });
    }

    /// Takes a queue off the list of those with lent shares, until its next `update`.
    pub fn unlist_lent_shares<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.record_roles(queue, Roles { uses_lent_shares: false, ..queue.entry.roles });
    }

    #[inline(always)]
    fn record_surplus(&mut self, entry: &mut IndexEntry, surplus: Surplus) {
        subtract(&mut self.offer, replace(&mut entry.surplus, surplus));
        add(&mut self.offer, surplus);
    }

    fn record_roles<S: Store>(&mut self, queue: &mut Queue<S>, new: Roles) {
        let old = replace(&mut queue.entry.roles, new);
        self.replace_claims(old.claims(queue.weight), new.claims(queue.weight));
        self.counters.reading.count_role(old.is_draining_backlog(), new.is_draining_backlog());
        self.counters.waiting.count_role(old.is_waiting, new.is_waiting);
        let slot = queue.id.slot();
        for (list, is_listed) in [
            (&mut self.borrowers_without_consumers, new.borrows_without_consumers),
            (&mut self.with_lent_shares, new.uses_lent_shares),
        ] {
            if is_listed { list.push(0, slot) } else { list.remove(slot) }
        }
    }

    fn replace_claims(&mut self, old: Claims, new: Claims) {
        if old != new {
            self.parent.replace_quota_claims(old, new);
            self.claims = self.claims + new - old;
        }
    }

    /// Checks that the sums and lists agree with the entries of all queues.
    pub fn check_invariants<'a, S: Store + 'a>(&self, queues: impl Iterator<Item = &'a Queue<S>>) {
        let mut stats = Stats { queues: 0, reading: 0, waiting: 0, ..self.counters.stats() };
        let (mut offer, mut claims) = (EvictionOffer::default(), Claims::default());
        for queue in queues {
            let (slot, entry) = (queue.id.slot(), &queue.entry);
            stats.queues += 1;
            claims = claims + entry.roles.claims(queue.weight);
            stats.reading += u64::from(entry.roles.is_draining_backlog());
            stats.waiting += u64::from(entry.roles.is_waiting);
            add(&mut offer, entry.surplus);
            assert!(entry.rank <= self.caches.highest_rank(), "a cache is missing from the order");
            assert_eq!(
                self.borrowers_without_consumers.contains(slot),
                entry.roles.borrows_without_consumers
            );
            assert_eq!(self.with_lent_shares.contains(slot), entry.roles.uses_lent_shares);
        }
        assert_eq!(self.counters.stats(), stats);
        assert_eq!(self.offer, offer);
        assert_eq!(self.claims, claims);
    }
}

#[inline(always)]
fn add(offer: &mut EvictionOffer, surplus: Surplus) {
    match surplus {
        Surplus::None => {}
        Surplus::WithoutConsumers { bytes } => offer.bytes_without_consumers += bytes,
        Surplus::WithConsumers { bytes, window_bytes, is_idle } => {
            offer.bytes_with_consumers += bytes;
            offer.idle_bytes += if is_idle { bytes } else { 0 };
            offer.window_bytes += window_bytes;
        }
    }
}

#[inline(always)]
fn subtract(offer: &mut EvictionOffer, surplus: Surplus) {
    match surplus {
        Surplus::None => {}
        Surplus::WithoutConsumers { bytes } => offer.bytes_without_consumers -= bytes,
        Surplus::WithConsumers { bytes, window_bytes, is_idle } => {
            offer.bytes_with_consumers -= bytes;
            offer.idle_bytes -= if is_idle { bytes } else { 0 };
            offer.window_bytes -= window_bytes;
        }
    }
}

impl Drop for QueueIndex {
    fn drop(&mut self) {
        self.parent.replace_quota_claims(self.claims, Claims::default());
        self.counters.forget_queues();
    }
}
