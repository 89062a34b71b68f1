//! What one cursor counts in the trackers.
//!
//! Before a read, the cursor claims room for the page: free memory of the parents, or a loan from their budgets. The
//! queue's own tracker counts the page only when it has arrived, so a read never makes the queue look full.
//!
//! For each parent, `usage - borrowed <= limit` and `borrowed <= budget`:
//! - A page is paid with bytes that were reserved below the limit, or below the budget.
//! - A loan is repaid only with bytes that have left the usage.
//!
//! The exceptions are the host's `increase`, and the one message that a cursor without a hard limit may load unpaid.

use super::policy::{Demand, FREE_MARK, PAGE_MARK, Parent, mark_for, queue_room, room};
use super::store::Message;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::Ordering::Relaxed;
use crate::usage::Usage;

pub(super) struct Account {
    /// The queue's tracker.
    pub usage: Shared<Usage>,
    /// The budget of its parent.
    pub budget: Option<Shared<Usage>>,
    /// The messages in memory, which `usage` counts.
    pub charged: u64,
    /// The part of them that `budget` counts too.
    pub borrowed: u64,
    /// The part for which nothing was reserved. It leaves first, and repays no loan.
    unpaid: u64,
    /// Room for the page that is being read, or that a pull has left for the next call to give back.
    pub claim: Claim,
}

/// Bytes that are reserved at a queue's parent, and at the budget of that.
#[derive(Clone, Copy, Default)]
pub(super) struct Claim {
    pub free: u64,
    pub loan: u64,
}

impl Claim {
    pub fn bytes(self) -> u64 {
        self.free + self.loan
    }
}

/// The percentages below which the parent and its budget have yet to fall, before a queue may borrow.
pub(super) struct Obstacle {
    pub parent: Option<u32>,
    pub budget: Option<u32>,
}

impl Account {
    pub fn new(usage: Shared<Usage>) -> Result<Account> {
        let budget = usage.parent().map(Shared::budget).transpose()?;
        usage.path().skip(1).for_each(|parent| _ = parent.cursors.count.fetch_add(1, Relaxed));
        usage.add_dependent();
        Ok(Account { usage, budget, charged: 0, borrowed: 0, unpaid: 0, claim: Claim::default() })
    }

    /// The trackers above the queue that have a limit, each with its rules.
    #[inline]
    pub fn parents(&self) -> impl Iterator<Item = (&Shared<Usage>, Parent)> {
        self.usage.path().skip(1).filter(|parent| parent.limit() > 0).map(|parent| (parent, rules(parent)))
    }

    pub fn strictest(&self) -> Option<Parent> {
        self.parents().map(|(_, parent)| parent).reduce(Parent::stricter)
    }

    /// What keeps the queue from borrowing now, if anything.
    pub fn obstacle(&self, demand: &Demand) -> Option<Obstacle> {
        let (parent, rules) = (self.usage.parent()?, self.strictest().filter(|_| demand.held_bytes > 0)?);
        let (budget_mark, parent_mark) = rules.marks_to_borrow(demand);
        let is_full = || parent.refuses(rules.least_read(demand).max(demand.message_bytes));
        let parent = parent_mark.filter(|mark| is_full() || !is_below(Some(parent), *mark));
        let budget = (!is_below(self.budget.as_ref(), budget_mark)).then_some(budget_mark);
        parent.or(budget).map(|_| Obstacle { parent, budget })
    }

    /// Whether all parents let a new message stay in memory.
    #[inline(always)]
    pub fn may_cache(&self, demand: &Demand) -> bool {
        self.parents().all(|(usage, parent)| usage.is_below(parent.cache_mark(demand)))
    }

    /// Messages have left memory.
    #[inline(always)]
    pub fn release(&mut self, bytes: u64) {
        self.charged -= bytes;
        self.usage.count(-(bytes as i64));
        if self.borrowed + self.unpaid > 0 {
            self.repay(bytes);
        }
    }

    fn repay(&mut self, bytes: u64) {
        let repaid = bytes.saturating_sub(self.unpaid).min(self.borrowed);
        self.unpaid = self.unpaid.saturating_sub(bytes);
        self.borrowed -= repaid;
        give_back(self.budget.as_ref(), repaid);
    }

    /// Messages have left memory to make room for a read. The parents go on counting their bytes, as a claim.
    pub fn release_to_claim(&mut self, bytes: u64) {
        self.charged -= bytes;
        self.usage.count_here(-(bytes as i64));
        self.claim.free += bytes;
    }

    /// Raises the claim to so many bytes, as far as the rules allow. Returns the bytes that may be read.
    pub fn claim_page(&mut self, demand: &Demand, bytes: u64) -> u64 {
        let (Some(parent), Some(budget)) = (self.usage.parent(), &self.budget) else { return bytes };
        let may_borrow = self.claim.loan > 0 || self.obstacle(demand).is_none();
        let mark = 1 + if may_borrow { FREE_MARK } else { PAGE_MARK };
        let free = self.parents().map(|(usage, parent)| room(used(usage), parent.limit, mark)).min();
        let Some(free) = free else { return bytes };
        self.claim.free += parent.reserve_up_to(bytes.saturating_sub(self.claim.bytes()).min(free));
        if self.claim.free >= bytes || !may_borrow {
            return self.claim.free.min(bytes);
        }
        let loans = parent.path().zip(budget.path()).map(|(level, budget)| {
            // What is held for a producer is not free.
            let usage = if level.refuses(1) { u64::MAX } else { used(level) };
            rules(level).loan(usage, used(budget), self.claim.loan, demand)
        });
        let bytes = loans.fold(bytes, u64::min).max(self.claim.free);
        self.claim.loan += budget.reserve_up_to(bytes.saturating_sub(self.claim.bytes()));
        self.claim.bytes().min(bytes)
    }

    /// Raises the claim to so many bytes, if they are to be had at once. The last resort is free memory below a `mark`.
    pub fn claim_exactly(&mut self, bytes: u64, may_borrow: bool, mark: u32) -> bool {
        let missing = bytes.saturating_sub(self.claim.bytes());
        let (Some(parent), Some(budget)) = (self.usage.parent(), &self.budget) else { return true };
        let has_free_memory = is_below(Some(parent), FREE_MARK);
        if missing == 0 || has_free_memory && parent.try_reserve(missing).is_ok() {
            self.claim.free += missing;
        } else if may_borrow && budget.try_reserve(missing).is_ok() {
            self.claim.loan += missing;
        } else if !has_free_memory && is_below(Some(parent), mark) && parent.try_reserve(missing).is_ok() {
            self.claim.free += missing;
        } else {
            return false;
        }
        true
    }

    /// Counts the first messages of a page that has arrived, as far as the queue has room; one at least, unless it can wait
    /// for room. Producers may have used some during the read. Returns the number of messages and their size.
    pub fn charge_page(&mut self, page: &[Message], can_make_room: bool) -> (usize, u64) {
        loop {
            let (used, limit) = (used(&self.usage), self.usage.limit());
            let (room, mut count, mut bytes) = (queue_room(used, limit, can_make_room), 0, 0);
            for message in page {
                let size = u64::from(message.size_bytes);
                let can_wait = count > 0 || (can_make_room && mark_for(size, limit).is_some());
                if can_wait && bytes + size > room {
                    break;
                }
                (count, bytes) = (count + 1, bytes + size);
            }
            // There is no limit, or the rules permit this page to exceed it.
            if bytes == 0 || used + bytes > limit {
                self.usage.count_here(bytes as i64);
            } else if !self.usage.reserve_here(bytes as i64) {
                continue;
            }
            self.pay(bytes);
            return (count, bytes);
        }
    }

    /// Counts a page at the parents, and pays for it from the claim. A message beyond the claim takes no loan.
    fn pay(&mut self, bytes: u64) {
        let free = bytes.min(self.claim.free);
        let loan = if bytes <= self.claim.bytes() { bytes - free } else { 0 };
        self.claim.free -= free;
        self.claim.loan -= loan;
        self.charged += bytes;
        self.borrowed += loan;
        self.unpaid += bytes - free - loan;
        self.usage.parent().inspect(|parent| parent.count_loan((bytes - free) as i64));
    }

    /// Gives back what the claim has beyond another one, and the loans for messages that `release_to_claim` took.
    pub fn reduce_claim(&mut self, most: Claim) {
        give_back(self.usage.parent(), self.claim.free.saturating_sub(most.free));
        give_back(self.budget.as_ref(), self.claim.loan.saturating_sub(most.loan));
        self.claim = Claim { free: self.claim.free.min(most.free), loan: self.claim.loan.min(most.loan) };
        self.repay((self.borrowed + self.unpaid).saturating_sub(self.charged + self.claim.free));
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.usage.path().skip(1).for_each(|parent| _ = parent.cursors.count.fetch_sub(1, Relaxed));
        self.reduce_claim(Claim::default());
        self.release(self.charged);
        self.usage.remove_dependent();
    }
}

/// Whether a tracker and all above it are below a percentage.
pub(super) fn is_below(usage: Option<&Shared<Usage>>, percent: u32) -> bool {
    usage.into_iter().flat_map(Shared::path).all(|level| level.is_below(percent))
}

/// The bytes in use. This may take the tracker's lock.
pub(super) fn used(usage: &Usage) -> u64 {
    usage.bytes().max(0) as u64
}

#[inline]
fn rules(parent: &Usage) -> Parent {
    Parent::new(parent.limit(), parent.cursors.count.load(Relaxed).into())
}

fn give_back(usage: Option<&Shared<Usage>>, bytes: u64) {
    if let Some(usage) = usage.filter(|_| bytes > 0) {
        usage.count(-(bytes as i64));
    }
}
