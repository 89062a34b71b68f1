//! Counting only what a limit allows: by two rules, each in three forms.
//!
//! | rule | at once | the thread waits | a callback |
//! |---|---|---|---|
//! | the bytes must fit | `try_reserve` | `reserve` | `reserve_async` |
//! | one byte must be free, as in Kafka and Pulsar | `try_admit` | `admit` | `admit_async` |

use super::amount;
use super::tracker::Usage;
use super::waiting::Goal;
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::sync::Ordering::Relaxed;
use std::time::Duration;

/// `Goal::Reserve` or `Goal::Admit`.
pub(crate) type Rule = fn(i64) -> Goal;

impl Shared<Usage> {
    /// Counts bytes if they fit below the limits of all levels, and are not set aside for a request that waits; otherwise
    /// returns `Error::Full`.
    #[inline(always)]
    pub fn try_reserve(&self, bytes: u64) -> Result<()> {
        self.try_count(Goal::Reserve, bytes)
    }

    /// Like `try_reserve`, but waits for space; `None`: forever. Fails at once if the bytes exceed the limit of a level.
    #[inline]
    pub fn reserve(&self, bytes: u64, timeout: Option<Duration>) -> Result<()> {
        self.count_or_wait(Goal::Reserve, bytes, timeout)
    }

    /// Like `reserve`, for threads that must not block. `None`: the bytes are reserved. Otherwise any thread calls back
    /// once, when they are or when the request has failed; `cancel` takes the returned number. For a future, use
    /// `acquire_owned`.
    pub fn reserve_async(
        &self,
        bytes: u64,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
    ) -> Result<Option<u64>> {
        self.count_or_call_back(Goal::Reserve, bytes, callback)
    }

    /// Counts bytes unless a level is full, in one atomic step; otherwise returns `Error::Full`. So a limit is exceeded by
    /// one request at most, no size starves, and no clock is needed. Bytes that are set aside for `reserve` count as free.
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
        self.try_count(Goal::Admit, bytes)
    }

    /// Like `try_admit`, but waits until a byte is free; `None`: forever.
    pub fn admit(&self, bytes: u64, timeout: Option<Duration>) -> Result<()> {
        self.count_or_wait(Goal::Admit, bytes, timeout)
    }

    /// Like `admit`, with a callback as for [`reserve_async`](Self::reserve_async). Requests that wait are granted in the
    /// order of asking, among those that their own levels allow.
    pub fn admit_async(
        &self,
        bytes: u64,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
    ) -> Result<Option<u64>> {
        self.count_or_call_back(Goal::Admit, bytes, callback)
    }

    #[inline(always)]
    fn try_count(&self, rule: Rule, bytes: u64) -> Result<()> {
        let bytes = amount(bytes)?;
        self.finish_reservation(rule(bytes), self.reserve_quickly(bytes))
    }

    #[inline(always)]
    fn count_or_wait(&self, rule: Rule, bytes: u64, timeout: Option<Duration>) -> Result<()> {
        match self.try_count(rule, bytes) {
            Err(Error::Full { .. }) => self.wait(rule(bytes as i64), timeout),
            result => result,
        }
    }

    #[inline(always)]
    fn count_or_call_back(
        &self,
        rule: Rule,
        bytes: u64,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
    ) -> Result<Option<u64>> {
        match self.count_or_goal(rule, bytes)? {
            None => Ok(None),
            Some(goal) => self.call_back(goal, callback, drop),
        }
    }

    /// The first step of an asynchronous call. Returns the goal of the request that it has to make, unless the bytes are counted.
    #[inline(always)]
    pub(super) fn count_or_goal(&self, rule: Rule, bytes: u64) -> Result<Option<Goal>> {
        let goal = rule(amount(bytes)?);
        let is_counted = !self.must_queue(goal) && self.try_count(rule, bytes).is_ok();
        Ok((!is_counted).then_some(goal))
    }
}

impl Usage {
    /// Whether an asynchronous call has to go behind others, although there may be room. Its producer may have asked before.
    #[inline]
    pub(crate) fn must_queue(&self, goal: Goal) -> bool {
        matches!(goal, Goal::Admit(1..)) && self.levels().any(|level| level.has_admits.load(Relaxed))
    }
}
