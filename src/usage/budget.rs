//! What the cursors below a tracker share.

use super::percent::NEVER;
use super::tracker::Usage;
use crate::cursor::policy::Parent;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::lock;

impl Shared<Usage> {
    /// The tracker that counts what cursors have borrowed beyond this one's limit. Its parent is the parent's budget.
    pub(crate) fn budget(&self) -> Result<Shared<Usage>> {
        if let Some(budget) = self.existing_budget() {
            return Ok(budget);
        }
        // The allocator is the host's, so the new tracker is created, and perhaps dropped, without the lock.
        let parent = self.parent().map(Self::budget).transpose()?;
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
            let limit = self.limit();
            // A part of a valid limit is valid.
            _ = budget.set_limit(if limit == 0 { 0 } else { Parent::new(limit, 1).budget().max(1) });
            if self.limit() == limit {
                return;
            }
        }
    }

    /// Reserves the bytes, or at least half of what is there. Returns their number. It makes no attempt that is sure to
    /// fail: the oldest request would take many refusals for a stall.
    pub(crate) fn reserve_up_to(&self, mut bytes: u64) -> u64 {
        while bytes > 0
            && (self.counts().any(|count| count.refuses(bytes as i64)) || self.try_reserve(bytes).is_err())
        {
            bytes /= 2;
        }
        bytes
    }
}
