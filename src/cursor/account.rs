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

use super::policy::{Demand, Parent, queue_room};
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
        Ok(Account { usage, budget, charged: 0, borrowed: 0, claim: Claim::default() })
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

    /// Lets the budgets follow the limits, which the host may change at any time.
    pub fn update_budgets(&self) {
        let budgets = self.budget.iter().flat_map(|budget| budget.path());
        for (parent, budget) in self.usage.path().skip(1).zip(budgets) {
            let limit = if parent.limit() == 0 { 0 } else { rules(parent).budget().max(1) };
            if budget.limit() != limit {
                // A part of a valid limit is valid.
                _ = budget.set_limit(limit);
            }
        }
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
        if self.borrowed > 0 {
            let repaid = bytes.min(self.borrowed);
            self.borrowed -= repaid;
            give_back(self.budget.as_ref(), repaid);
        }
    }

    /// Raises the claim as far as the rules allow. Returns the bytes that may be read. With `is_urgent`, free memory that a
    /// tracker holds back for a waiting request is borrowed instead.
    pub fn claim_page(&mut self, demand: &Demand, is_urgent: bool) -> u64 {
        let own = self.claim.free;
        let free = |(usage, parent): (&Shared<Usage>, Parent)| {
            parent.read_from_free(used(usage).saturating_sub(own), demand)
        };
        let Some(free) = self.parents().map(free).min() else { return demand.page_bytes };
        self.claim.free += reserve_up_to(self.usage.parent(), free.saturating_sub(self.claim.bytes()));
        let loan =
            self.strictest(|parent| parent.read_from_budget(demand)).max(if is_urgent { free } else { 0 });
        self.claim.loan += reserve_up_to(self.budget.as_ref(), loan.saturating_sub(self.claim.bytes()));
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

    /// Claims the queue's own room for the first messages of a page that has arrived, one at least. Producers may have
    /// used some of it during the read. Returns the number of messages and their size.
    pub fn claim_at_queue(&mut self, page: &[Message], held_bytes: u64) -> (usize, u64) {
        loop {
            let (used, limit) = (used(&self.usage), self.usage.limit());
            let (room, mut count, mut bytes) = (queue_room(used, limit, held_bytes), 0, 0);
            for size in page.iter().map(|message| u64::from(message.size_bytes)) {
                if count > 0 && bytes + size > room {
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

/// Reserves the bytes, or at least half of what is there. Returns their number.
fn reserve_up_to(usage: Option<&Shared<Usage>>, mut bytes: u64) -> u64 {
    let Some(usage) = usage else { return 0 };
    while bytes > 0 && usage.try_reserve(bytes).is_err() {
        bytes = if usage.is_full() { 0 } else { bytes / 2 };
    }
    bytes
}

fn give_back(usage: Option<&Shared<Usage>>, bytes: u64) {
    if let Some(usage) = usage.filter(|_| bytes > 0) {
        usage.count(-(bytes as i64));
    }
}
