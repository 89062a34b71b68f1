//! What the cursors below a tracker share.

use super::{Options, Usage};
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::{AtomicU32, Mutex, lock};

pub(crate) struct Budget {
    /// How many cursors use trackers below this one.
    pub(crate) count: AtomicU32,
    /// Set once.
    tracker: Mutex<Option<Shared<Usage>>>,
}

impl Default for Budget {
    fn default() -> Budget {
        Budget { count: AtomicU32::new(0), tracker: Mutex::new(None) }
    }
}

impl Shared<Usage> {
    /// The tracker that counts what cursors have borrowed beyond this one's limit. Its parent is the parent's budget.
    pub(crate) fn budget(&self) -> Result<Shared<Usage>> {
        if let Some(budget) = &*lock(&self.cursors.tracker) {
            return Ok(budget.clone());
        }
        // The allocator is the host's, so the new tracker is created, and perhaps dropped, without the lock.
        let parent = self.parent().map(Self::budget).transpose()?;
        let new = Usage::new(Options { parent, ..Options::default() }, self.heap())?;
        Ok(lock(&self.cursors.tracker).get_or_insert_with(|| new.clone()).clone())
    }
}
