//! A request that belongs to a value: a cursor or a future.

use super::goal::Goal;
use super::pin::OwnRequest;
use super::request::{Asker, Outcome, Request};
use crate::error::Result;
use crate::memory::Shared;
use crate::usage::counter::Wakeups;
use crate::usage::tracker::Usage;

/// Dropping it cancels the request, or gives back what was granted. That never waits for the callback, which may be waiting
/// for a lock of the caller. The owner keeps a pointer to the tracker for longer than this.
pub(crate) struct Pending {
    request: OwnRequest,
    /// `take` has handed on the granted bytes.
    is_taken: bool,
    wakeups: Wakeups,
}

impl Pending {
    /// `notify` is called when there is an outcome, unless there is one at once.
    pub fn new(
        usage: &Shared<Usage>,
        goal: Goal,
        asker: Asker,
        notify: impl Fn() + Send + Sync + 'static,
    ) -> Result<Pending> {
        Pending::submit(usage, usage.with_callback(goal, asker, move |_| notify())?)
    }

    fn submit(usage: &Shared<Usage>, request: Request) -> Result<Pending> {
        let (request, _) = usage.submit_async(request, drop)?;
        Ok(Pending { request, is_taken: false, wakeups: Wakeups::NotNeeded })
    }

    pub fn goal(&self) -> Goal {
        self.request.goal
    }

    /// Whether the request has ended. This takes no lock.
    #[inline]
    pub fn has_outcome(&self) -> bool {
        self.request.has_outcome()
    }

    pub fn outcome(&self) -> Option<Outcome> {
        self.request.outcome()
    }

    pub fn is_granted(&self) -> bool {
        self.outcome() == Some(Outcome::Granted)
    }

    /// Ends the request. Returns the bytes that were granted, which are the caller's now.
    pub fn take(&mut self) -> u64 {
        self.wakeups |= self.request.access().end(Outcome::Cancelled).1;
        if self.is_granted() && !std::mem::replace(&mut self.is_taken, true) {
            self.request.bytes() as u64
        } else {
            0
        }
    }
}

#[cfg(any(feature = "async", all(test, loom)))]
impl Pending {
    /// The request of a future. The waker is woken when there is an outcome, unless there is one at once.
    pub(in crate::usage) fn with_waker(
        usage: &Shared<Usage>,
        goal: Goal,
        waker: std::task::Waker,
    ) -> Result<Pending> {
        Pending::submit(usage, Request::new(usage, goal, Asker::Future, None).with_waker(waker))
    }

    /// Returns the outcome, or lets it wake this task. A future that still waits lets its levels look at the clock first.
    pub(in crate::usage) fn poll(&self, waker: &std::task::Waker) -> Option<Outcome> {
        if let Some(outcome) = self.request.listen(waker) {
            return Some(outcome);
        }
        super::timer::on_poll(&self.request.origin);
        self.outcome()
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        if let bytes @ 1.. = self.take() {
            self.wakeups |= self.request.payer().add(-(bytes as i64));
        }
        self.request.origin.run_wakeups(self.wakeups);
    }
}
