//! The rule of Kafka and Pulsar: a request of any size is admitted while at least one byte is free.

use super::tracker::Usage;
use super::{Goal, amount};
use crate::error::{Error, Result};
use crate::memory::Shared;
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
        match self.try_admit(bytes) {
            Err(Error::Full { .. }) => self.call_back(Goal::Admit(bytes as i64), callback, drop),
            result => result.map(|()| None),
        }
    }
}
