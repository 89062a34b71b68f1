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

use super::policy::{Demand, Parent, mark_for, queue_room};
use super::store::Message;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::Ordering::Relaxed;
use crate::usage::Usage;
use std::mem::take;

pub(super) struct Account {
    /// The queue's tracker.
    pub usage: Shared<Usage>,
    /// The budget of its parent.
    pub budget: Option<Shared<Usage>>,
    /// The messages in memory, which `usage` counts.
    charged: u64,
    /// The part of them that `budget` counts too.
    borrowed: u64,
    /// The part for which nothing was reserved. It leaves first, and repays no loan.
    unpaid: u64,
    /// Room for the page that is being read.
    pub claim: Claim,
}

/// Bytes that are reserved at a queue's parent, at the budget of that, and at the queue alone.
#[derive(Clone, Copy, Default)]
pub(super) struct Claim {
    pub free: u64,
    pub loan: u64,
    pub queue: u64,
}

impl Claim {
    pub fn bytes(self) -> u64 {
        self.free + self.loan
    }
}

impl Account {
    pub fn new(usage: Shared<Usage>) -> Result<Account> {
        let budget = usage.parent().map(Shared::budget).transpose()?;
        usage.path().skip(1).for_each(|parent| _ = parent.cursors.count.fetch_add(1, Relaxed));
        usage.add_dependent();
        Ok(Account { usage, budget, charged: 0, borrowed: 0, unpaid: 0, claim: Claim::default() })
    }

    #[inline]
    pub fn charged(&self) -> u64 {
        self.charged
    }

    /// The trackers above the queue that have a limit, each with its rules.
    #[inline]
    pub fn parents(&self) -> impl Iterator<Item = (&Shared<Usage>, Parent)> {
        self.usage.path().skip(1).filter(|parent| parent.limit() > 0).map(|parent| (parent, rules(parent)))
    }

    /// The lowest answer of all parents; `u64::MAX` without any.
    pub fn strictest(&self, rule: impl Fn(Parent) -> u64) -> u64 {
        self.parents().map(|(_, parent)| rule(parent)).fold(u64::MAX, u64::min)
    }

    /// Whether all parents let a new message stay in memory.
    #[inline(always)]
    pub fn may_cache(&self, demand: &Demand) -> bool {
        self.parents().all(|(usage, parent)| usage.is_below(parent.cache_mark(demand)))
    }

    /// Takes over bytes that are reserved at the queue's tracker.
    #[inline]
    pub fn adopt(&mut self, bytes: u64) {
        self.charged += bytes;
    }

    /// Messages have left memory.
    #[inline(always)]
    pub fn release(&mut self, bytes: u64) {
        self.charged -= bytes;
        self.usage.count(-(bytes as i64));
        if self.borrowed + self.unpaid > 0 {
            let repaid = bytes.saturating_sub(self.unpaid).min(self.borrowed);
            self.unpaid = self.unpaid.saturating_sub(bytes);
            self.borrowed -= repaid;
            give_back(self.budget.as_ref(), repaid);
        }
    }

    /// Raises the claim as far as the rules allow. Returns the bytes that may be read. A queue that fills a batch borrows what
    /// it asks for, or a share, if that is free but held back for a waiting request.
    pub fn claim_page(&mut self, demand: &Demand, is_filling_batch: bool) -> u64 {
        let own = self.claim.free;
        let free = |(usage, parent): (&Shared<Usage>, Parent)| {
            parent.read_from_free(used(usage).saturating_sub(own), demand)
        };
        let Some(free) = self.parents().map(free).min() else { return demand.page_bytes };
        let missing = free.saturating_sub(self.claim.bytes());
        self.claim.free += self.usage.parent().map_or(0, |parent| parent.reserve_up_to(missing));
        let mut loan = self.strictest(|parent| parent.read_from_budget(demand));
        if is_filling_batch {
            let wanted = demand.wanted_bytes.unwrap_or(0).max(self.strictest(Parent::share));
            loan = loan.max(wanted.min(free));
        }
        let missing = loan.saturating_sub(self.claim.bytes());
        self.claim.loan += self.budget.as_ref().map_or(0, |budget| budget.reserve_up_to(missing));
        self.claim.bytes().min(demand.page_bytes)
    }

    /// Raises the claim to so many bytes, if they are to be had at once.
    pub fn claim_exactly(&mut self, bytes: u64, may_borrow: bool) -> bool {
        let missing = bytes.saturating_sub(self.claim.bytes());
        let (Some(parent), Some(budget)) = (self.usage.parent(), &self.budget) else { return true };
        if missing == 0 || parent.try_reserve(missing).is_ok() {
            self.claim.free += missing;
        } else if may_borrow && budget.try_reserve(missing).is_ok() {
            self.claim.loan += missing;
        } else {
            return false;
        }
        true
    }

    /// Claims the queue's own room for the first messages of a page that has arrived; for one at least, unless it can
    /// wait for room. Producers may have used some during the read. Returns the number of messages and their size.
    pub fn claim_at_queue(&mut self, page: &[Message], can_make_room: bool) -> (usize, u64) {
        loop {
            let (used, limit) = (used(&self.usage), self.usage.limit());
            let (room, mut count, mut bytes) = (queue_room(used, limit, can_make_room), 0, 0);
            for message in page {
                let size = u64::from(message.size_bytes);
                let can_wait = count > 0 || (can_make_room && mark_for(message.size_bytes, limit).is_some());
                if can_wait && bytes + size > room {
                    break;
                }
                (count, bytes) = (count + 1, bytes + size);
            }
            // There is no limit, or the rules permit this page to exceed it.
            if bytes == 0 || used + bytes > limit {
                return (count, bytes);
            }
            if self.usage.reserve_here(bytes as i64) {
                self.claim.queue = bytes;
                return (count, bytes);
            }
        }
    }

    /// Counts a page that has arrived, and gives back the rest of the claim.
    pub fn settle(&mut self, bytes: u64) {
        let Claim { free, loan, queue } = take(&mut self.claim);
        let borrowed = bytes.saturating_sub(free).min(loan);
        self.charged += bytes;
        self.borrowed += borrowed;
        self.unpaid += bytes.saturating_sub(free + loan);
        self.usage.count_here(bytes as i64 - queue as i64);
        self.usage.parent().inspect(|parent| parent.count(bytes as i64 - free as i64));
        give_back(self.budget.as_ref(), loan - borrowed);
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.usage.path().skip(1).for_each(|parent| _ = parent.cursors.count.fetch_sub(1, Relaxed));
        self.settle(0);
        self.release(self.charged);
        self.usage.remove_dependent();
    }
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
