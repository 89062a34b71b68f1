//! What one cursor counts in the trackers.
//!
//! Before a read, the cursor claims room for the page: free memory of the parents, or a loan from their budgets. The
//! queue's own tracker counts the page only when it has arrived, so a read never makes the queue look full.
//!
//! Each message is paid with reserved room, so no parent exceeds its limit or its budget. The exception is the one message
//! that a cursor without a hard limit may load *unpaid*. Messages that leave settle that first, then loans, then free memory.

use super::policy::{Demand, END_MARK, Parent, START_MARK, mark_for, queue_room, room};
use super::store::Message;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::Ordering::Relaxed;
use crate::usage::Source::{FirstHalf, Free, Loan};
use crate::usage::{Claim, Goal, Lender, Source, Usage};
use std::mem::take;

/// What a queue waits for at each [`Source`]. Any one of them is worth another try.
pub(super) type Goals = [Option<Goal>; 3];

pub(super) struct Account {
    /// The queue's tracker.
    pub usage: Shared<Usage>,
    /// Its parent.
    pub lender: Option<Lender>,
    /// The messages in memory, which `usage` counts.
    pub charged: u64,
    /// The part of them that is not in the parents' free memory, and the loans that it was paid with.
    borrowed: u64,
    loans: Claim,
    /// Room for the page that is being read, or the part of it that a waiting pull has.
    pub claim: Claim,
}

impl Account {
    pub fn new(usage: Shared<Usage>) -> Result<Account> {
        let lender = usage.parent().map(Lender::new).transpose()?;
        usage.path().skip(1).for_each(|parent| _ = parent.cursors.number.fetch_add(1, Relaxed));
        usage.add_dependent();
        Ok(Account {
            usage,
            lender,
            charged: 0,
            borrowed: 0,
            loans: Claim::default(),
            claim: Claim::default(),
        })
    }

    /// The trackers above the queue that have a limit, each with its rules.
    #[inline]
    pub fn parents(&self) -> impl Iterator<Item = (&Shared<Usage>, Parent)> {
        self.usage.path().skip(1).filter(|parent| parent.limit() > 0).map(|parent| (parent, rules(parent)))
    }

    pub fn strictest(&self) -> Option<Parent> {
        self.parents().map(|(_, parent)| parent).reduce(Parent::stricter)
    }

    /// The lowest answer of all parents. `ask` gets the rules of one, what it has lent, and how much of that from the first half.
    fn lowest(&self, ask: impl Fn(Parent, u64, u64) -> u64) -> u64 {
        let Some(lender) = &self.lender else { return u64::MAX };
        let [parents, loans, halves] = Source::ALL.map(|source| lender.tracker(source).path());
        let answers = parents.zip(loans).zip(halves);
        answers
            .map(|((parent, loans), half)| ask(rules(parent), loans.used(), half.used()))
            .fold(u64::MAX, u64::min)
    }

    /// Messages have left memory.
    #[inline(always)]
    pub fn release(&mut self, bytes: u64) {
        if self.borrowed > 0 {
            let room = self.uncharge(bytes);
            return self.give_back(room);
        }
        self.charged -= bytes;
        self.usage.change(-(bytes as i64));
    }

    /// Messages have left memory during a pull. Their room becomes a claim.
    pub fn release_to_claim(&mut self, bytes: u64) {
        let room = self.uncharge(bytes);
        self.claim.add(room);
    }

    /// Returns the room that messages had at the parents, which is still reserved.
    #[inline(never)]
    fn uncharge(&mut self, bytes: u64) -> Claim {
        let (returned, unpaid) = (bytes.min(self.borrowed), self.borrowed - self.loans[Loan]);
        let mut room = self.loans.take(Claim::loan(returned.saturating_sub(unpaid)));
        room[Free] = bytes - returned;
        self.charged -= bytes;
        self.borrowed -= returned;
        self.lender.iter().for_each(|lender| lender.count_borrowed(-(returned as i64)));
        self.usage.change_here(-(bytes as i64));
        room
    }

    #[inline(never)]
    pub fn give_back(&self, room: Claim) {
        self.lender.iter().for_each(|lender| lender.give_back(room));
    }

    /// The consumers have left. The queue's loan leaves the first half, and the result is what it has to evict.
    pub fn retire_loan(&mut self) -> u64 {
        let excess = if self.borrowed > 0 { self.borrowed.saturating_sub(self.idle_loan()) } else { 0 };
        self.claim[FirstHalf] += take(&mut self.loans[FirstHalf]);
        excess
    }

    fn idle_loan(&self) -> u64 {
        let own = self.loans[Loan] - self.loans[FirstHalf];
        self.lowest(|rules, lent, first_half| rules.idle_loan(lent.saturating_sub(first_half + own)))
    }

    /// Raises the claim to so many bytes, or returns what that waits for.
    pub fn claim_least(&mut self, rules: Parent, demand: &Demand, bytes: u64) -> Option<Goals> {
        let missing = bytes.checked_sub(self.claim.bytes()).filter(|missing| *missing > 0)?;
        let worth = missing.max(rules.least_read(demand)) as i64;
        let free =
            if rules.is_too_large_to_borrow(bytes) { Goal::Reserve(missing as i64) } else { page(worth) };
        if self.try_claim(Free, free) {
            return None;
        }
        if missing > rules.budget() {
            return Some([Some(free), None, None]);
        }
        let [loan, first_half] = self.borrow(rules, demand, missing, worth)?;
        Some([Some(free), loan, first_half])
    }

    /// Raises the claim to so many bytes, if that needs only free memory.
    pub fn claim_free(&mut self, bytes: u64) -> bool {
        bytes <= self.claim.bytes() || self.try_claim(Free, page((bytes - self.claim.bytes()) as i64))
    }

    /// Adds a loan to the claim, or returns what that waits for at the budget and at its first half.
    fn borrow(
        &mut self,
        rules: Parent,
        demand: &Demand,
        least: u64,
        worth: i64,
    ) -> Option<[Option<Goal>; 2]> {
        let turn = Goal::Admit(worth);
        let has_turn = self.claim[FirstHalf] > 0 || self.try_claim(FirstHalf, turn);
        let start = mark_for(rules.rest_to_borrow(demand), rules.budget()).unwrap_or(0);
        let (loan, turn) = match has_turn || demand.held_bytes == 0 {
            true => (Goal::Reserve(least as i64), None),
            false => (Goal::Page { bytes: worth, start, end: 100 }, Some(turn)),
        };
        (!self.try_claim(Loan, loan)).then_some([Some(loan), turn])
    }

    fn try_claim(&mut self, source: Source, goal: Goal) -> bool {
        let is_reached = self.lender.as_ref().is_none_or(|lender| lender.tracker(source).try_goal(goal));
        self.claim[source] += if is_reached { goal.bytes() as u64 } else { 0 };
        is_reached
    }

    /// Raises the claim to so many bytes, as far as the rules allow. Returns the bytes that may be read.
    pub fn claim_page(&mut self, demand: &Demand, bytes: u64, has_left: bool, has_hard_limit: bool) -> u64 {
        let (Some(lender), Some(rules)) = (self.lender.clone(), self.strictest()) else { return bytes };
        let free =
            self.parents().map(|(usage, it)| room(usage.used(), it.limit, END_MARK)).fold(bytes, u64::min);
        let missing = bytes.saturating_sub(self.claim.bytes());
        self.claim[Free] += lender.tracker(Free).reserve_up_to(missing.min(free), END_MARK);
        if self.claim[Free] >= bytes || self.claim[Loan] == 0 && self.borrow(rules, demand, 1, 1).is_some() {
            return self.claim[Free].min(bytes);
        }
        let (claimed, turn) = (self.claim[Loan], self.claim[FirstHalf]);
        let loan =
            self.lowest(|rules, lent, first_half| rules.loan(lent, first_half.saturating_sub(turn), demand));
        // A claim may be read whole, but that of a hard limit only guards against a large message. Such claims can fill the
        // budget, which makes each loan tiny: an eighth of the claim keeps the pages long then.
        let loan = loan.max(if has_hard_limit { rules.share().min(claimed / 8) } else { self.claim.bytes() });
        // Consumers that have left once will leave again, and more would be evicted then.
        let loan =
            if has_left { loan.min(self.idle_loan().max(demand.wanted_bytes.unwrap_or(0))) } else { loan };
        let bytes = bytes.min(loan.max(self.claim[Free]));
        self.claim[Loan] += lender.tracker(Loan).reserve_up_to(bytes.saturating_sub(self.claim.bytes()), 100);
        self.extend_turn();
        self.claim.bytes().min(bytes)
    }

    /// A loan that a queue gets on its turn counts in the first half as a whole.
    fn extend_turn(&mut self) {
        if let Some(lender) = &self.lender
            && (1..self.claim[Loan]).contains(&self.claim[FirstHalf])
        {
            lender.tracker(FirstHalf).change((self.claim[Loan] - self.claim[FirstHalf]) as i64);
            self.claim[FirstHalf] = self.claim[Loan];
        }
    }

    /// Counts a new message with a loan, if the rules and the queue's own limit allow that.
    #[inline(never)]
    pub fn borrow_for_push(&mut self, demand: &Demand) -> bool {
        let Some(rules) = self.strictest().filter(|rules| rules.lends_to_cache(demand)) else { return false };
        let (bytes, for_read) = (demand.message_bytes, take(&mut self.claim));
        let has_room = self.borrow(rules, demand, bytes, bytes as i64).is_none()
            && self.usage.reserve_here(bytes as i64);
        if has_room {
            self.pay(bytes);
        }
        let unused = std::mem::replace(&mut self.claim, for_read);
        self.give_back(unused);
        has_room
    }

    /// Counts the first messages of a page that has arrived, as far as the queue has room; one at least, unless it can wait
    /// for room. Producers may have used some during the read. Returns the number of messages and their size.
    pub fn charge_page(&mut self, page: &[Message], can_make_room: bool) -> (usize, u64) {
        loop {
            let (used, limit) = (self.usage.used(), self.usage.limit());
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
                self.usage.change_here(bytes as i64);
            } else if !self.usage.reserve_here(bytes as i64) {
                continue;
            }
            self.pay(bytes);
            return (count, bytes);
        }
    }

    /// Pays for messages from the claim. One that exceeds the claim takes no loan.
    fn pay(&mut self, bytes: u64) {
        self.charged += bytes;
        self.extend_turn();
        let Some(lender) = &self.lender else { return };
        let borrowed = bytes.saturating_sub(self.claim[Free]);
        let loan = Claim::loan(if bytes <= self.claim.bytes() { borrowed } else { 0 });
        self.claim[Free] -= bytes - borrowed;
        self.loans.add(self.claim.take(loan));
        self.borrowed += borrowed;
        if borrowed > 0 {
            lender.count_borrowed(borrowed as i64);
        }
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.usage.path().skip(1).for_each(|parent| _ = parent.cursors.number.fetch_sub(1, Relaxed));
        self.lender.iter().for_each(Lender::return_abandoned_for_good);
        self.give_back(self.claim);
        self.release(self.charged);
        self.usage.remove_dependent();
    }
}

/// The goal of rule 1 in `policy.rs`.
fn page(bytes: i64) -> Goal {
    Goal::Page { bytes, start: START_MARK, end: END_MARK }
}

#[inline]
fn rules(parent: &Usage) -> Parent {
    Parent::new(parent.limit(), parent.cursors.number.load(Relaxed).into())
}
