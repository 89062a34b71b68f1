//! The public calls that apply backpressure. There are two admission rules, each in three forms:
//!
//! | Rule | Fails immediately | Blocks | Calls back |
//! |---|---|---|---|
//! | All bytes must fit | `try_reserve` | `reserve` | `reserve_async` |
//! | One byte must be free, as in Kafka and Pulsar | `try_admit` | `admit` | `admit_async` |
//!
//! They share the fast path in `hierarchy.rs`, and allocate a request (`waiting/`) only if they have to wait. A call
//! that fails leaves no bytes counted.

use super::amount;
use super::tracker_fields::Usage;
use super::waiting::Goal;
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::sync::Ordering::Relaxed;
use crate::sync::tsan;
use std::time::Duration;

/// An admission rule, given as the constructor of its goal: `Goal::Reserve` or `Goal::Admit`.
pub(crate) type Rule = fn(i64) -> Goal;

/// Tells whether [`admit_async`](Shared::admit_async), [`reserve_async`](Shared::reserve_async) or
/// [`notify_below`](Shared::notify_below) has completed immediately, or will run its callback.
///
/// A caller that relies on the callback alone would leave its producer paused, and leak any bytes that were counted.
/// The compiler therefore warns if you ignore this value, even after `?` or `unwrap`:
///
/// ```compile_fail
/// #![deny(unused_must_use)]
/// # use queuecore::{Heap, usage::{Options, Usage}};
/// # let tracker = Usage::new(Options::default(), &Heap::default())?;
/// tracker.admit_async(1000, |_| { /* resume the producer */ })?;
/// # queuecore::Result::Ok(())
/// ```
#[must_use = "the callback never runs if this is `Done`, so continue here and take over any counted bytes"]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Submitted {
    /// The request has succeeded immediately, and its callback never runs.
    Done,
    /// The request had to wait, and its callback receives the outcome, possibly before you see this value. The field is
    /// the ticket for [`cancel`](Shared::cancel).
    Waiting(u64),
}

impl Submitted {
    /// Returns the ticket for [`cancel`](Shared::cancel), or `None` if the request has succeeded immediately.
    #[must_use = "the callback never runs if this is `None`"]
    #[inline]
    pub fn ticket(self) -> Option<u64> {
        match self {
            Submitted::Done => None,
            Submitted::Waiting(ticket) => Some(ticket),
        }
    }
}

impl Shared<Usage> {
    /// Like [`admit`](Self::admit), but fails instead of waiting, so a callback may call it too.
    ///
    /// ```
    /// # use queuecore::{Heap, usage::{Options, Usage}};
    /// let usage = Usage::new(Options { limit: 100, ..Options::default() }, &Heap::default())?;
    /// usage.try_admit(99)?;
    /// usage.try_admit(500)?;
    /// assert!(usage.try_admit(1).is_err());
    /// usage.decrease(99 + 500)?; // once the messages have left memory
    /// # queuecore::Result::Ok(())
    /// ```
    ///
    /// # Errors
    /// [`Error::Full`] if this tracker or a parent has reached its limit, or [`Error::Invalid`] if `bytes` exceeds
    /// 2^56. `Full` can be spurious, because a child briefly counts another thread's request that a parent then
    /// refuses.
    #[inline]
    pub fn try_admit(&self, bytes: u64) -> Result<()> {
        self.try_count(Goal::Admit, bytes)
    }

    /// Blocks until neither this tracker nor any parent is full, and counts `bytes` at all of them, even if the bytes
    /// exceed a limit. Release them with [`decrease`](Self::decrease). A request for 0 bytes succeeds immediately. A
    /// `timeout` of `None` waits indefinitely. Any thread may call this method outside a callback, and it can [run
    /// callbacks](Usage#threads-and-callbacks).
    ///
    /// Each tracker checks and counts in one atomic step, so at most one request exceeds that tracker's limit. A
    /// request's size does not matter, so large requests cannot starve, and no `tick` is needed. Bytes that are set
    /// aside for a waiting reservation count as free.
    ///
    /// # Errors
    /// No bytes are counted after an error.
    /// - [`Error::Timeout`] if the timeout expires.
    /// - [`Error::Stopped`] if the call has to wait and this tracker or a parent is stopped, or if this tracker is
    ///   closed during the wait.
    /// - [`Error::Misuse`] if the call would deadlock by waiting in a callback that this tracker or a parent is
    ///   running.
    /// - [`Error::Invalid`] if `bytes` exceeds 2^56, or [`Error::NoMemory`] if the request cannot be allocated.
    pub fn admit(&self, bytes: u64, timeout: Option<Duration>) -> Result<()> {
        self.count_or_wait(Goal::Admit, bytes, timeout)
    }

    /// Counts `bytes` like [`admit`](Self::admit), but calls back instead of blocking. Waiting requests are granted in
    /// FIFO order, except that a request at a full child does not hold up those of other children. You do not need to
    /// call `tick`.
    ///
    /// Returns [`Submitted::Done`] if the bytes were counted immediately, in which case `callback` never runs.
    /// Otherwise, it returns [`Submitted::Waiting`] with a ticket for [`cancel`](Self::cancel). Unless you cancel the
    /// request, `callback` then runs once: with `Ok` when the bytes are counted, or with [`Error::Stopped`] on
    /// shutdown.
    ///
    /// Any thread may call this method. The callback can run [on any thread](Usage#threads-and-callbacks), even before
    /// this call returns, and should not block.
    ///
    /// ```
    /// # use queuecore::{Heap, usage::{Options, Submitted, Usage}};
    /// # let tracker = Usage::new(Options { limit: 100, ..Options::default() }, &Heap::default())?;
    /// let (event_loop, events) = std::sync::mpsc::channel();
    /// let post = move |result| _ = event_loop.send(result);
    /// match tracker.admit_async(1000, post.clone())? {
    ///     Submitted::Done => post(Ok(())), // the tracker does not run the callback
    ///     Submitted::Waiting(ticket) => { /* keep the ticket, to cancel if the producer disconnects */ }
    /// }
    ///
    /// // Later, in the event loop:
    /// if let Ok(result) = events.try_recv() {
    ///     let memory = result.and_then(|()| tracker.adopt(1000));
    ///     // Enqueue the message with its memory, or reject it after an error. Resume the producer in both cases.
    /// #   assert_eq!(tracker.bytes(), 1000);
    /// }
    /// # assert_eq!(tracker.bytes(), 0);
    /// # queuecore::Result::Ok(())
    /// ```
    ///
    /// # Errors
    /// After an error, no bytes are counted and `callback` never runs.
    /// - [`Error::Stopped`] if the request would have to wait and this tracker or a parent is stopped.
    /// - [`Error::Invalid`] if `bytes` exceeds 2^56, or [`Error::NoMemory`] if the request cannot be allocated.
    pub fn admit_async(
        &self,
        bytes: u64,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
    ) -> Result<Submitted> {
        self.count_or_call_back(Goal::Admit, bytes, callback)
    }

    /// Like [`reserve`](Self::reserve), but fails instead of waiting, so a callback may call it too. Prefer
    /// [`try_admit`](Self::try_admit) unless the limit must never be exceeded.
    ///
    /// # Errors
    /// - [`Error::Full`] if the bytes do not fit, or the free bytes are set aside for a waiting reservation. The error
    ///   can also be spurious, because a child briefly counts another thread's request that a parent then refuses.
    /// - [`Error::Invalid`] if `bytes` exceeds 2^56.
    #[inline(always)]
    pub fn try_reserve(&self, bytes: u64) -> Result<()> {
        self.try_count(Goal::Reserve, bytes)
    }

    /// Like [`admit`](Self::admit), but blocks until all of `bytes` fit within the limits of this tracker and all
    /// parents. Smaller reservations can overtake this one for a while, after which the tracker sets released bytes
    /// aside for it. Prefer `admit` unless the limit must never be exceeded.
    ///
    /// # Errors
    /// Those of [`admit`](Self::admit), and [`Error::Full`] as soon as `bytes` exceeds one of the limits, even one that
    /// is lowered during the wait.
    #[inline]
    pub fn reserve(&self, bytes: u64, timeout: Option<Duration>) -> Result<()> {
        self.count_or_wait(Goal::Reserve, bytes, timeout)
    }

    /// Like [`admit_async`](Self::admit_async), but waits until all of `bytes` fit, as [`reserve`](Self::reserve) does,
    /// so smaller requests can overtake this one for a while. Call [`tick`](Self::tick) regularly if you use this
    /// method. Prefer `admit_async` unless the limit must never be exceeded. For a future, use `acquire_owned`.
    ///
    /// # Errors
    /// Those of [`admit_async`](Self::admit_async), and [`Error::Full`] if `bytes` exceeds the limit of this tracker or
    /// a parent. If a limit is lowered below `bytes` during the wait, `callback` receives that error.
    pub fn reserve_async(
        &self,
        bytes: u64,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
    ) -> Result<Submitted> {
        self.count_or_call_back(Goal::Reserve, bytes, callback)
    }

    /// Waits until no level is full, without reserving anything. Prefer [`admit`](Self::admit), which counts the bytes
    /// in the same step.
    pub fn wait_for_space(&self, timeout: Option<Duration>) -> Result<()> {
        let result = if self.is_full() { self.wait(Goal::Admit(0), timeout) } else { Ok(()) };
        self.counters().for_each(tsan::acquire);
        result
    }

    /// Checks whether the first reservation in line has stalled, at this tracker and all parents. Requests with a
    /// callback depend on this call, because the library has no timer thread for them.
    ///
    /// Call it every 10 to 100 ms, and keep doing so once you have begun. The tracker then sets bytes aside for a
    /// request of any size, and offers them to other requests if consumers stop releasing memory. A tick also releases
    /// the reserved bytes that pulls no longer need, anywhere below the same root.
    pub fn tick(&self) {
        // `tick_level` returns whether the parents' wake-ups have to run. This loop runs them next anyway.
        self.path().for_each(|level| _ = level.tick_level());
        self.tick_pools();
    }

    /// Cancels a waiting request, so that its callback never runs. If the callback has already started, this returns
    /// [`Error::NotFound`], after waiting for the callback to return unless it is called from inside that callback.
    pub fn cancel(&self, ticket: u64) -> Result<()> {
        self.cancel_request(ticket)
    }

    #[inline(always)]
    fn try_count(&self, rule: Rule, bytes: u64) -> Result<()> {
        let bytes = amount(bytes)?;
        self.finish_reservation(rule(bytes), self.reserve_quickly(rule(bytes)))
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
    ) -> Result<Submitted> {
        match self.count_or_goal(rule, bytes)? {
            None => Ok(Submitted::Done),
            Some(goal) => self.call_back(goal, callback, drop),
        }
    }

    /// The fast path of an asynchronous call. Returns `None` if it has counted the bytes, or else the goal of the
    /// request that the caller has to submit.
    #[inline(always)]
    pub(super) fn count_or_goal(&self, rule: Rule, bytes: u64) -> Result<Option<Goal>> {
        let goal = rule(amount(bytes)?);
        let is_counted = !self.must_queue(goal) && self.try_count(rule, bytes).is_ok();
        Ok((!is_counted).then_some(goal))
    }
}

impl Usage {
    /// Whether an asynchronous `admit` request has to queue behind earlier `admit` requests, even if no level is full.
    /// An earlier request may be from the same producer, whose messages would otherwise be reordered.
    #[inline]
    pub(crate) fn must_queue(&self, goal: Goal) -> bool {
        matches!(goal, Goal::Admit(1..)) && self.levels().any(|level| level.has_admits.load(Relaxed))
    }
}
