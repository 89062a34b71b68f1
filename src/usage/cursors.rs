//! All that only cursors use. Those below a tracker share a *budget* of a tenth of its limit, which they may borrow when memory
//! is short.
//!
//! A borrowed byte counts at the cursor's own tracker and in the budget of each parent, but not against a parent's limit.
//!
//! # Invariants
//! 1. `loans` is at least what cursors have borrowed, apart from the one message that a cursor may load without room.
//! 2. Each byte of a [`Claim`] has one owner, a cursor or `Budget::abandoned`. Only the owner gives it back.

use super::abandoned::Abandoned;
use super::charge::Charge;
use super::counter::percent::NEVER;
use super::tracker::Usage;
use super::waiting::Goal;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::{self, AtomicI64, AtomicU32, OnceLock, Ordering::*};
use std::ops::{Index, IndexMut};

/// Cursors may borrow 1/10 of the limit.
pub(crate) const BUDGETS: u64 = 10;

/// What a tracker knows of the cursors below it.
#[derive(Default)]
pub(crate) struct Cursors {
    pub number: AtomicU32,
    limit_changes: AtomicU32,
    budget: OnceLock<Shared<Budget>>,
}

impl Cursors {
    pub(super) fn note_new_limit(&self) {
        self.limit_changes.fetch_add(1, Release);
    }

    pub(super) fn budget_trackers(&self) -> impl Iterator<Item = &Shared<Usage>> {
        self.budget.get().into_iter().flat_map(|budget| [&budget.loans, &budget.first_half])
    }
}

struct Budget {
    /// Its limit is the budget, and its parent the same tracker of the parent's budget.
    loans: Shared<Usage>,
    /// The same for half of the budget. Cursors that borrow little may use the rest, and are not counted here then: their
    /// traffic would keep the budget more than half full for ever, and starve a batch that waits for its turn.
    first_half: Shared<Usage>,
    /// The borrowed messages in memory.
    borrowed: AtomicI64,
    abandoned: Abandoned,
}

/// Where a cursor reserves room.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Source {
    /// The free memory of the parent.
    Free,
    /// The budget.
    Loan,
    /// A turn. It is no room by itself: it lets the cursor take a `Loan`, however much its consumers hold.
    FirstHalf,
}

impl Source {
    pub const ALL: [Source; 3] = [Source::Free, Source::Loan, Source::FirstHalf];
}

/// Bytes that are reserved at each source.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) struct Claim([u64; 3]);

impl Claim {
    /// A loan, all of which counts in the first half.
    pub fn loan(bytes: u64) -> Claim {
        Claim([0, bytes, bytes])
    }

    /// The room that it has for messages.
    pub fn bytes(self) -> u64 {
        self[Source::Free] + self[Source::Loan]
    }

    #[inline]
    pub fn is_empty(self) -> bool {
        self.0[0] | self.0[1] | self.0[2] == 0
    }

    pub fn add(&mut self, other: Claim) {
        Source::ALL.into_iter().for_each(|source| self[source] += other[source]);
    }

    /// Takes out so many bytes of each source, or all that there are.
    pub fn take(&mut self, most: Claim) -> Claim {
        let taken = Claim(Source::ALL.map(|source| self[source].min(most[source])));
        Source::ALL.into_iter().for_each(|source| self[source] -= taken[source]);
        taken
    }
}

impl From<[u64; 3]> for Claim {
    #[inline]
    fn from(bytes: [u64; 3]) -> Claim {
        Claim(bytes)
    }
}

impl Index<Source> for Claim {
    type Output = u64;

    fn index(&self, source: Source) -> &u64 {
        &self.0[source as usize]
    }
}

impl IndexMut<Source> for Claim {
    fn index_mut(&mut self, source: Source) -> &mut u64 {
        &mut self.0[source as usize]
    }
}

/// A tracker with its budget, as the cursors of its children see it.
#[derive(Clone)]
pub(crate) struct Lender {
    parent: Shared<Usage>,
    budget: Shared<Budget>,
}

impl Lender {
    /// Creates the budgets of this tracker and its parents, unless they exist.
    pub fn new(parent: &Shared<Usage>) -> Result<Lender> {
        // From the root down, since each budget needs the one above it.
        while parent.budget().is_none() {
            parent.path().take_while(|level| level.budget().is_none()).last().map_or(Ok(()), add_budget)?;
        }
        Lender::of(parent).ok_or(crate::Error::Internal)
    }

    /// `None`: there has never been a cursor below this tracker.
    pub(super) fn of(parent: &Shared<Usage>) -> Option<Lender> {
        Some(Lender { parent: parent.clone(), budget: parent.budget()?.clone() })
    }

    pub fn tracker(&self, source: Source) -> &Shared<Usage> {
        match source {
            Source::Free => &self.parent,
            Source::Loan => &self.budget.loans,
            Source::FirstHalf => &self.budget.first_half,
        }
    }

    /// Borrowed messages have entered or left memory.
    pub fn count_borrowed(&self, change: i64) {
        for budget in self.parent.path().filter_map(|level| level.budget()) {
            budget.borrowed.fetch_add(change, Relaxed);
        }
    }

    #[inline(never)]
    pub fn give_back(&self, claim: Claim) {
        for source in Source::ALL.into_iter().filter(|source| claim[*source] > 0) {
            self.tracker(source).change(-(claim[source] as i64));
        }
    }

    #[inline]
    pub(super) fn abandoned(&self) -> &Abandoned {
        &self.budget.abandoned
    }
}

fn add_budget(level: &Shared<Usage>) -> Result<()> {
    let (above, heap) = (level.parent.as_ref().and_then(|parent| parent.budget()), level.heap());
    let tracker =
        |parent: Option<&Shared<Usage>>| Shared::new(Usage::with(NEVER, 1, parent.cloned(), heap), heap);
    let budget = Budget {
        loans: tracker(above.map(|above| &above.loans))?,
        first_half: tracker(above.map(|above| &above.first_half))?,
        borrowed: AtomicI64::new(0),
        abandoned: Abandoned::default(),
    };
    // Before another thread's cursor can find it, and borrow without a limit.
    budget.follow(level);
    _ = level.cursors.budget.set(Shared::new(budget, heap)?);
    // Again: a `set_limit` on another thread may not have seen it.
    level.update_budget();
    Ok(())
}

impl Budget {
    /// Takes its limits and its stall timeout from its owner, also if other threads change those meanwhile.
    fn follow(&self, owner: &Usage) {
        loop {
            let (limit, timeout) = (owner.counter.limit(), owner.lock().waiters.fairness.stall_timeout);
            self.loans.lock().waiters.fairness.stall_timeout = timeout;
            let part = |parts: u64| if limit == NEVER { NEVER } else { (limit / parts as i64).max(1) };
            self.loans.change_limit(part(BUDGETS));
            self.first_half.change_limit(part(2 * BUDGETS));
            if owner.counter.limit() == limit && owner.lock().waiters.fairness.stall_timeout == timeout {
                return;
            }
        }
    }
}

impl Usage {
    fn budget(&self) -> Option<&Shared<Budget>> {
        self.cursors.budget.get()
    }

    /// The limit or the stall timeout has changed.
    pub(super) fn update_budget(&self) {
        if let Some(budget) = self.budget() {
            budget.follow(self);
        }
    }

    /// Differs after each change of a limit, here or above.
    pub(crate) fn limit_changes(&self) -> u64 {
        self.levels().map(|level| u64::from(level.cursors.limit_changes.load(Acquire))).sum()
    }

    /// What the cursors of children have borrowed.
    pub(super) fn borrowed(&self) -> i64 {
        self.budget().map_or(0, |budget| budget.borrowed.load(Relaxed))
    }

    /// The bytes that count against the limit. This may take the lock of the counter.
    pub(crate) fn used(&self) -> u64 {
        self.counter.usage().max(0) as u64
    }
}

impl Shared<Usage> {
    /// Counts a change at this level alone.
    pub(crate) fn change_here(&self, bytes: i64) {
        self.serve(self.counter.add(bytes, sync::processor()));
    }

    /// Counts bytes at this level alone if they fit below its limit, even those that are held for a request.
    pub(crate) fn reserve_here(&self, bytes: i64) -> bool {
        let (charge, service) = self.charge_here(bytes);
        self.serve(service);
        matches!(charge, Charge::Counted)
    }

    /// The part of `tick` for the budgets of this tracker and its parents, and for all abandoned room below their root.
    pub(super) fn tick_budgets(&self) {
        if let Some(root) = self.path().last().and_then(Lender::of) {
            root.return_abandoned_below();
        }
        for lender in self.path().filter_map(Lender::of) {
            lender.return_abandoned();
            // The next round serves the parent.
            _ = lender.tracker(Source::Loan).tick_level();
        }
    }

    /// Reaches a goal at once, or changes nothing. Makes no attempt at a tracker that is above the goal's mark.
    pub(crate) fn try_goal(&self, goal: Goal) -> bool {
        self.counters().all(|counter| counter.is_below(goal.start_mark()))
            && self.reserve_exactly(goal).is_ok()
    }

    /// Reserves the bytes, or at least half of what is there below a mark. Returns their number. It makes no attempt that is
    /// sure to fail, since that could begin a hold.
    pub(crate) fn reserve_up_to(&self, mut bytes: u64, mark: u32) -> u64 {
        while bytes > 0 {
            let goal = Goal::Page { bytes: bytes as i64, start: mark, end: mark };
            let is_hopeless = self.counters().any(|counter| counter.refuses(goal.need(counter.limit())));
            if !is_hopeless && self.reserve_exactly(goal).is_ok() {
                break;
            }
            bytes /= 2;
        }
        bytes
    }
}
