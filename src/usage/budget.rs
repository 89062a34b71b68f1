//! What the cursors below a tracker share.

use super::percent::NEVER;
use super::tracker::Usage;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::lock;

impl Shared<Usage> {
    /// The tracker that counts what cursors have borrowed beyond this one's limit. Its parent is the parent's budget.
    pub(crate) fn budget(&self) -> Result<Shared<Usage>> {
        if let Some(budget) = &*lock(&self.cursors.budget) {
            return Ok(budget.clone());
        }
        // The allocator is the host's, so the new tracker is created, and perhaps dropped, without the lock.
        let parent = self.parent().map(Self::budget).transpose()?;
        let new = Shared::new(Usage::with(NEVER, 1, parent, self.heap()), self.heap())?;
        Ok(lock(&self.cursors.budget).get_or_insert_with(|| new.clone()).clone())
    }
}
