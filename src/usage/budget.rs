//! What the cursors below a tracker share.

use super::percent::NEVER;
use super::tracker::Usage;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::{Ordering::Relaxed, lock};

/// Cursors may borrow 1/10 of the limit.
pub(crate) const BUDGETS: u64 = 10;

impl Shared<Usage> {
    /// Counts a borrowed page. It passes the first request in line as a reservation does, or loans could starve that request.
    /// Without a clock it does not, since nothing would end the hold.
    pub(crate) fn count_loan(&self, bytes: i64) {
        for level in self.path().filter(|level| level.count.has_line() && level.lock().waiters.has_clock()) {
            level.count.allowance.fetch_sub(bytes, Relaxed);
        }
        self.count(bytes);
    }

    /// The tracker that counts what cursors have borrowed beyond this one's limit. Its parent is the parent's budget.
    pub(crate) fn budget(&self) -> Result<Shared<Usage>> {
        if let Some(budget) = self.existing_budget() {
            return Ok(budget);
        }
        // The allocator is the host's, so the new tracker is created, and perhaps dropped, without the lock.
        let parent = self.parent.as_ref().map(Self::budget).transpose()?;
        let new = Shared::new(Usage::with(NEVER, 1, parent, self.heap()), self.heap())?;
        self.update_budget(&new);
        let budget = lock(&self.cursors.budget).get_or_insert_with(|| new.clone()).clone();
        // Again: until now, `set_limit` has not seen it.
        self.update_budget(&budget);
        Ok(budget)
    }

    pub(super) fn existing_budget(&self) -> Option<Shared<Usage>> {
        lock(&self.cursors.budget).clone()
    }

    /// Lets the budget follow the limit, also if other threads change that meanwhile.
    pub(super) fn update_budget(&self, budget: &Shared<Usage>) {
        loop {
            let limit = self.count.limit();
            budget.change_limit(if limit == NEVER { NEVER } else { (limit / BUDGETS as i64).max(1) });
            if self.count.limit() == limit {
                return;
            }
        }
    }
}
