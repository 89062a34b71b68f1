//! Accounts for the bytes that one cursor holds in the memory trackers. `Account` only does the bookkeeping, while
//! `borrowing.rs` decides whether to reserve bytes and how many.
//!
//! If a page were counted only when it arrives, concurrent reads could exceed any limit. Bytes therefore go through two
//! stages:
//! 1. *Reserved* for a read. The parents count them, below their limits or in their pools. The queue's own tracker does
//!    not, so a read never makes the queue look full.
//! 2. *Charged*, once the messages have arrived. The queue's tracker counts them too.
//!
//! A newly pushed message that fits into free bytes is charged directly. All other charged bytes replace reserved ones,
//! so no parent exceeds its limit or its reserve pool, except by the queue's overdraft.
//!
//! Messages use free bytes before they borrow. When a message leaves memory, its bytes first repay the overdraft, then
//! the debt in the FIFO half, then the other debt, and the remainder becomes free. Because that order is fixed, the
//! account need not record where each message's bytes came from. `policy/window_shrinking.rs` has the one exception.

use super::lent_shares::LentShares;
use super::window_shrinking::Window;
use crate::cursor::policy::Parent;
use crate::cursor::policy::borrowing::PoolUsage;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::Ordering::Relaxed;
use crate::usage::{Goal, PoolOwner, ReservedBytes, Source, Usage};
use std::mem::{replace, take};

/// How a queue counts when a reserve pool is divided into fair shares.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Membership {
    /// The queue has no group that could reclaim its bytes, so it neither lends its fair share nor uses lent shares.
    Bare,
    KeepsShare,
    /// The queue lends its fair share to the queues of all groups.
    LendsShare,
}

pub(crate) struct Account {
    membership: Membership,
    pub lent_shares: LentShares,
    pub window: Window,
    /// The queue's own tracker.
    usage: Shared<Usage>,
    /// The queue's direct parent and its reserve pool, or `None` if the queue has no parent.
    owner: Option<PoolOwner>,
    /// The total size of the cached and in-flight messages.
    charged_bytes: u64,
    /// The part of `charged_bytes` that is not within the parents' limits: the debt plus the overdraft.
    borrowed_bytes: u64,
    /// The bytes of charged messages that are borrowed from the reserve pool. `debt.free` is always 0.
    debt: ReservedBytes,
    /// The bytes reserved for the read in progress, or collected so far for the next read.
    reserved: ReservedBytes,
}

impl Account {
    pub fn new(usage: Shared<Usage>) -> Result<Account> {
        let owner = usage.parent().map(PoolOwner::new).transpose()?;
        for parent in usage.path().skip(1) {
            parent.cursors.number.fetch_add(1, Relaxed);
            parent.cursors.keeping_share.fetch_add(1, Relaxed);
        }
        usage.add_dependent();
        Ok(Account {
            membership: Membership::Bare,
            lent_shares: LentShares::new(),
            window: Window::Normal,
            usage,
            owner,
            charged_bytes: 0,
            borrowed_bytes: 0,
            debt: ReservedBytes::default(),
            reserved: ReservedBytes::default(),
        })
    }

    #[inline]
    pub fn is_in_group(&self) -> bool {
        self.membership != Membership::Bare
    }

    pub fn lends_share(&self) -> bool {
        self.membership == Membership::LendsShare
    }

    pub fn set_membership(&mut self, membership: Membership) {
        let was_lending = replace(&mut self.membership, membership) == Membership::LendsShare;
        if was_lending == (membership == Membership::LendsShare) {
            return;
        }
        for parent in self.usage.path().skip(1) {
            if was_lending {
                parent.cursors.keeping_share.fetch_add(1, Relaxed);
            } else {
                parent.cursors.keeping_share.fetch_sub(1, Relaxed);
            }
        }
    }

    #[inline]
    pub fn usage(&self) -> &Shared<Usage> {
        &self.usage
    }

    /// Returns the tracker at which to submit a request for bytes from `source`. A request for a parent's free bytes
    /// goes to the queue's own tracker, so that calling `stop` on that tracker fails the request.
    pub fn tracker_to_ask(&self, source: Source) -> &Shared<Usage> {
        match &self.owner {
            Some(owner) if source != Source::Free => owner.tracker(source),
            _ => &self.usage,
        }
    }

    #[inline]
    pub fn charged_bytes(&self) -> u64 {
        self.charged_bytes
    }

    #[inline]
    pub fn borrowed_bytes(&self) -> u64 {
        self.borrowed_bytes
    }

    /// Returns the bytes that the queue's messages have borrowed from the reserve pool, which excludes the overdraft.
    #[inline]
    pub fn debt(&self) -> u64 {
        self.debt.pool
    }

    pub fn debt_out_of_turn(&self) -> u64 {
        self.debt.pool - self.debt.turn
    }

    #[inline]
    pub fn reserved(&self) -> ReservedBytes {
        self.reserved
    }

    /// Returns each parent that has a limit, with the limit and queue count that determine the fair share there. Lent
    /// shares count only for a queue that keeps its own share. A lending queue continues to lend while it uses free
    /// bytes, so any number of lending queues could otherwise use the same lent share.
    #[inline]
    pub fn parents(&self) -> impl Iterator<Item = (&Shared<Usage>, Parent)> {
        let keeps_share = self.membership == Membership::KeepsShare;
        self.ancestors().filter_map(move |usage| {
            let limit = usage.limit();
            let queues = if keeps_share { &usage.cursors.keeping_share } else { &usage.cursors.number };
            (limit > 0).then(|| (usage, Parent::new(limit, queues.load(Relaxed).into())))
        })
    }

    #[inline]
    fn limited_parents(&self) -> impl Iterator<Item = &Shared<Usage>> {
        self.ancestors().filter(|usage| usage.limit() > 0)
    }

    #[inline]
    pub fn ancestors(&self) -> impl Iterator<Item = &Shared<Usage>> {
        std::iter::successors(self.usage.parent(), |usage| usage.parent())
    }

    /// Like `strictest_parent`, but the fair share includes lent shares if the queue is in a group.
    pub fn strictest_with_lent_shares(&self) -> Option<Parent> {
        self.limited_parents().map(|usage| self.among_sharers(usage)).reduce(Parent::stricter)
    }

    /// Reports that a borrowed page was `bytes` smaller than its pull asked for. If a parent's FIFO half lacks those
    /// bytes, the groups below that parent will reclaim lent shares.
    pub fn note_short_page(&self, bytes: u64) {
        self.limited_parents().for_each(|parent| parent.note_short_page(bytes));
    }

    #[inline]
    fn among_sharers(&self, parent: &Usage) -> Parent {
        if self.is_in_group() { among_share_keepers(parent) } else { among_all(parent) }
    }

    /// Combines all parents into one that has the lowest limit and the smallest fair share, ignoring lent shares.
    /// Returns `None` if no parent has a limit.
    pub fn strictest_parent(&self) -> Option<Parent> {
        self.limited_parents().map(|usage| among_all(usage)).reduce(Parent::stricter)
    }

    /// Evaluates `rule` for the reserve pool of every parent, and returns the lowest result.
    pub fn lowest_of_pools(&self, rule: impl Fn(PoolUsage) -> u64) -> u64 {
        let Some(owner) = &self.owner else { return u64::MAX };
        let pools = owner.tracker(Source::Pool).path().zip(owner.tracker(Source::Turn).path());
        let mut lowest = u64::MAX;
        for (usage, (pool, turns)) in owner.tracker(Source::Free).path().zip(pools) {
            lowest = lowest.min(rule(PoolUsage {
                parent: among_all(usage),
                share_with_lent: self.among_sharers(usage).fair_share(),
                pool_used: pool.used(),
                fifo_half_used: turns.used(),
            }));
        }
        lowest
    }

    pub fn check_invariants(&self) {
        assert!(self.borrowed_bytes <= self.charged_bytes, "borrowed bytes must not exceed charged bytes");
        assert!(self.debt.pool <= self.borrowed_bytes, "the debt must not exceed the borrowed bytes");
        assert!(
            self.debt.turn <= self.debt.pool && self.debt.free == 0,
            "all debt, including that in the FIFO half, must count in the reserve pool"
        );
    }
}

/// Methods that reserve bytes at the parents before a read, and release the unused ones.
impl Account {
    /// Tries to reserve all bytes of `goal` without waiting. A queue without a parent always succeeds.
    #[inline(always)]
    pub fn try_reserve(&mut self, source: Source, goal: Goal) -> bool {
        if let Some(owner) = &self.owner
            && !owner.tracker(source).try_goal(goal)
        {
            return false;
        }
        self.reserved[source] += goal.bytes() as u64;
        true
    }

    /// Whether the usage of `source` has reached `goal.start_percent()`, so that `try_reserve` is certain to fail.
    #[inline(always)]
    pub fn is_out_of_reach(&self, source: Source, goal: Goal) -> bool {
        self.owner.as_ref().is_some_and(|owner| owner.tracker(source).is_out_of_reach(goal))
    }

    /// Reserves up to `bytes` more from `source`, halving the amount until it fits within `percent` of the limit.
    pub fn reserve_up_to(&mut self, source: Source, bytes: u64, percent: u32) {
        if let Some(owner) = &self.owner {
            self.reserved[source] += owner.tracker(source).reserve_up_to(bytes, percent);
        }
    }

    /// Takes ownership of bytes that are already reserved at the parents, such as those from `take_reserved`.
    #[inline]
    pub fn add_reserved(&mut self, more: ReservedBytes) {
        self.reserved.add(more);
    }

    /// Takes ownership of the bytes that `source` has granted to one of the queue's requests.
    #[inline]
    pub fn add_granted(&mut self, source: Source, bytes: u64) {
        self.reserved[source] += bytes;
    }

    /// Transfers the reserved bytes to the caller.
    pub fn take_reserved(&mut self) -> ReservedBytes {
        take(&mut self.reserved)
    }

    /// If the queue has a turn, counts all of its reserved pool bytes in the FIFO half, even if the turn was granted
    /// for fewer bytes.
    pub fn extend_turn(&mut self) {
        let ReservedBytes { pool, turn, .. } = self.reserved;
        if let Some(owner) = &self.owner
            && turn > 0
            && turn < pool
        {
            owner.tracker(Source::Turn).change((pool - turn) as i64);
            self.reserved.turn = pool;
        }
    }

    /// Releases all reserved bytes, which runs the callbacks of the requests that get them.
    pub fn release_reserved(&mut self) {
        let reserved = self.take_reserved();
        self.release_at_parents(reserved);
    }

    /// Like `release_reserved`, but releases no more than `most` at each source.
    pub fn release_reserved_up_to(&mut self, most: ReservedBytes) {
        let part = self.reserved.take(most);
        self.release_at_parents(part);
    }

    /// Gives up all reserved bytes during a pull. Bytes that other requests are waiting for are abandoned instead of
    /// released, so that their callbacks run later (`usage/paging/abandoned_bytes.rs`).
    pub fn abandon_reserved(&mut self) {
        let reserved = self.take_reserved();
        if let Some(owner) = &self.owner
            && !reserved.is_empty()
        {
            owner.abandon(reserved);
        }
    }

    /// Adds the bytes that cursors with the same parent have abandoned to this queue's reserved bytes.
    pub fn adopt_abandoned(&mut self) {
        if let Some(owner) = &self.owner {
            self.reserved.add(owner.take_abandoned());
        }
    }

    /// Releases the bytes that cursors with the same parent have abandoned.
    #[inline(always)]
    pub fn release_abandoned(&self) {
        if let Some(owner) = &self.owner {
            owner.release_abandoned();
        }
    }

    #[inline]
    fn release_at_parents(&self, reserved: ReservedBytes) {
        if let Some(owner) = &self.owner
            && !reserved.is_empty()
        {
            owner.release(reserved);
        }
    }
}

/// Methods that charge messages to the trackers when they enter memory, and release their bytes when they leave.
impl Account {
    /// Charges a new message to the queue's tracker and all parents. Returns false if any of them lacks the free bytes.
    #[inline(always)]
    pub fn try_charge_free(&mut self, bytes: u64) -> bool {
        if !self.usage.reserve_for_cache(bytes as i64) {
            return false;
        }
        self.charged_bytes += bytes;
        true
    }

    /// Takes over the bytes that a producer has reserved at the queue's tracker.
    #[inline]
    pub fn take_over(&mut self, bytes: u64) {
        self.charged_bytes += bytes;
    }

    /// Converts reserved bytes into charged bytes, or returns false if `bytes` do not fit within the queue's own limit.
    pub fn try_charge_reserved(&mut self, bytes: u64) -> bool {
        if !self.usage.reserve_here(bytes as i64) {
            return false;
        }
        self.pay(bytes);
        true
    }

    /// Converts reserved bytes into charged bytes, even if that exceeds the queue's own limit.
    pub fn charge_reserved(&mut self, bytes: u64) {
        self.usage.change_here(bytes as i64);
        self.pay(bytes);
    }

    /// Deducts newly charged `bytes` from the reserved bytes, using free bytes before pool bytes. If both together are
    /// too few, no pool bytes are used, and everything beyond the free bytes becomes an overdraft.
    fn pay(&mut self, bytes: u64) {
        self.charged_bytes += bytes;
        self.extend_turn();
        let Some(owner) = &self.owner else { return };
        let is_overdraft = bytes > self.reserved.bytes();
        let free = bytes.min(self.reserved.free);
        self.reserved.free -= free;
        let borrowed = bytes - free;
        if borrowed == 0 {
            return;
        }
        if !is_overdraft {
            self.debt.add(self.reserved.take_borrowed(borrowed));
        }
        self.borrowed_bytes += borrowed;
        owner.count_borrowed(borrowed as i64);
    }

    /// Releases the bytes of messages that have left memory, which runs the callbacks of the requests that get them.
    #[inline(always)]
    pub fn release(&mut self, bytes: u64) {
        if self.borrowed_bytes > 0 {
            return self.release_with_debt(bytes);
        }
        self.charged_bytes -= bytes;
        self.usage.change(-(bytes as i64));
    }

    /// Releases up to `max_bytes` of the unborrowed charged bytes without repaying any debt, and returns the amount.
    pub fn release_unborrowed(&mut self, max_bytes: u64) -> u64 {
        let bytes = max_bytes.min(self.charged_bytes - self.borrowed_bytes);
        self.charged_bytes -= bytes;
        self.usage.change(-(bytes as i64));
        bytes
    }

    #[inline(never)]
    fn release_with_debt(&mut self, bytes: u64) {
        let unused = self.uncharge(bytes);
        self.release_at_parents(unused);
    }

    /// Converts the charged bytes of evicted or dropped messages back into reserved bytes, so the parents still count
    /// them. The cursor must then use them for a read, release them or abandon them.
    pub fn uncharge_to_reserved(&mut self, bytes: u64) {
        let unused = self.uncharge(bytes);
        self.reserved.add(unused);
    }

    /// Reclassifies all debt as borrowed out of turn. The FIFO half regains the room when `reserved` is next released.
    pub fn uncharge_turn_to_reserved(&mut self) {
        self.reserved.turn += take(&mut self.debt.turn);
    }

    /// Reclassifies up to `bytes` of debt as borrowed out of turn, and runs the callbacks of queues that get a turn.
    pub fn move_debt_out_of_turn(&mut self, bytes: u64) {
        let turn = self.debt.take(ReservedBytes { free: 0, pool: 0, turn: bytes });
        self.release_at_parents(turn);
    }

    /// Counts everything that the queue's messages have borrowed from the pool in the FIFO half, even if that is full.
    pub fn move_debt_into_turn(&mut self) {
        let Some(owner) = &self.owner else { return };
        let bytes = self.debt_out_of_turn();
        self.debt.turn += bytes;
        owner.tracker(Source::Turn).change(bytes as i64);
    }

    /// Converts charged bytes into overdraft until the overdraft is `bytes`, starting with the debt. The converted
    /// bytes are released at the parents, which runs the callbacks of the requests that get them.
    pub fn raise_overdraft_to(&mut self, bytes: u64) {
        let Some(owner) = &self.owner else { return };
        let mut unused = self.debt.take_borrowed(bytes.saturating_sub(self.overdraft()));
        unused.free = bytes.saturating_sub(self.borrowed_bytes);
        self.borrowed_bytes += unused.free;
        owner.count_borrowed(unused.free as i64);
        self.release_at_parents(unused);
    }

    pub fn overdraft(&self) -> u64 {
        self.borrowed_bytes - self.debt.pool
    }

    /// Releases `bytes` at the queue's own tracker only. Returns how many of them the parents still count, per source.
    fn uncharge(&mut self, bytes: u64) -> ReservedBytes {
        let borrowed = bytes.min(self.borrowed_bytes);
        let mut unused = self.debt.take_borrowed(borrowed.saturating_sub(self.overdraft()));
        unused.free = bytes - borrowed;
        self.charged_bytes -= bytes;
        self.borrowed_bytes -= borrowed;
        if let Some(owner) = &self.owner {
            owner.count_borrowed(-(borrowed as i64));
        }
        self.usage.change_here(-(bytes as i64));
        unused
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        // Lending the share removes the queue from the parents' `keeping_share` counts.
        self.set_membership(Membership::LendsShare);
        for parent in self.usage.path().skip(1) {
            parent.cursors.number.fetch_sub(1, Relaxed);
        }
        if let Some(owner) = &self.owner {
            owner.release_abandoned_before_drop();
        }
        self.release_reserved();
        self.release(self.charged_bytes);
        self.usage.remove_dependent();
    }
}

#[inline]
fn among_all(usage: &Usage) -> Parent {
    Parent::new(usage.limit(), usage.cursors.number.load(Relaxed).into())
}

#[inline]
fn among_share_keepers(usage: &Usage) -> Parent {
    Parent::new(usage.limit(), usage.cursors.keeping_share.load(Relaxed).into())
}

#[cfg(all(test, loom))]
#[allow(clippy::unwrap_used, reason = "these are tests")]
mod loom_models {
    use super::*;
    use crate::memory::Heap;
    use crate::usage::Options;
    use loom::thread;

    fn tracker(limit: u64, parent: Option<&Shared<Usage>>) -> Shared<Usage> {
        Usage::new(Options { limit, parent: parent.cloned(), percent_step: 0 }, &Heap::default()).unwrap()
    }

    /// A tenant's last queue abandons its reserved bytes and is dropped, and the broker destroys the tenant, while
    /// another thread ticks at the root.
    #[test]
    fn destroying_a_tenant_during_a_tick_does_not_leak_its_abandoned_bytes() {
        let mut model = loom::model::Builder::new();
        model.preemption_bound.get_or_insert(1);
        model.max_branches = 100_000;
        model.check(|| {
            let root = tracker(10, None);
            let tenant = tracker(0, Some(&root));
            let mut account = Account::new(tracker(0, Some(&tenant))).unwrap();
            tenant.change(6);
            assert!(account.try_reserve(Source::Free, Goal::Reserve(4)));
            root.reserve_async(4, |_| {}).unwrap().ticket().unwrap();

            let for_tick = root.clone();
            let other = thread::spawn(move || for_tick.tick());
            account.abandon_reserved();
            drop(account);
            tenant.close();
            drop(tenant);
            assert!(root.bytes() <= 4, "the tenant must not outlive the broker's last reference");
            other.join().unwrap();
            root.check(4);
        });
    }
}
