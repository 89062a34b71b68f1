//! The rule of Kafka and Pulsar: a request of any size is admitted while at least one byte is free.

use super::tracker::{Usage, full};
use super::{Goal, amount};
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::sync::Ordering::Relaxed;
use std::time::Duration;

impl Shared<Usage> {
    /// Counts bytes unless a level is full, in one atomic step; otherwise returns `Error::Full`. So a limit is exceeded by
    /// one request at most, no size starves, and no clock is needed. Memory that is held for `reserve` counts as free.
    /// A request for 0 bytes always succeeds.
    ///
    /// ```
    /// # use queuecore::{Heap, usage::{Options, Usage}};
    /// let usage = Usage::new(Options { limit: 100, ..Options::default() }, &Heap::default())?;
    /// usage.try_admit(99)?;
    /// usage.try_admit(500)?;
    /// assert!(usage.try_admit(1).is_err());
    /// # queuecore::Result::Ok(())
    /// ```
    #[inline]
    pub fn try_admit(&self, bytes: u64) -> Result<()> {
        let bytes = amount(bytes)?;
        self.finish_reservation(Goal::Admit(bytes), self.reserve_quickly(bytes))
    }

    /// Like `try_admit`, but passes no request that waits. A producer that does not block may have an earlier one.
    pub(super) fn try_admit_in_turn(&self, bytes: u64) -> Result<()> {
        if self.must_queue(Goal::Admit(amount(bytes)?)) {
            Err(full(self.count.limit()))
        } else {
            self.try_admit(bytes)
        }
    }

    /// Like `try_admit`, but waits until a byte is free; `None`: forever.
    pub fn admit(&self, bytes: u64, timeout: Option<Duration>) -> Result<()> {
        match self.try_admit(bytes) {
            Err(Error::Full { .. }) => self.wait(Goal::Admit(bytes as i64), timeout),
            result => result,
        }
    }

    /// Like `admit`, with a callback as for [`reserve_async`](Self::reserve_async).
    pub fn admit_async(
        &self,
        bytes: u64,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
    ) -> Result<Option<u64>> {
        match self.try_admit_in_turn(bytes) {
            Err(Error::Full { .. }) => self.call_back(Goal::Admit(bytes as i64), callback, drop),
            result => result.map(|()| None),
        }
    }
}

impl Usage {
    /// Whether an asynchronous request has to go behind others, although there may be room.
    #[inline]
    pub(crate) fn must_queue(&self, goal: Goal) -> bool {
        matches!(goal, Goal::Admit(1..)) && self.levels().any(|level| level.has_admits.load(Relaxed))
    }
}
