//! A request that belongs to a value.

use super::lifecycle::end;
use super::request::{Asker, Goal, Outcome, Request};
use super::tracker::Usage;
use crate::error::Result;
use crate::memory::Shared;

/// Dropping it cancels the request, or gives back what was granted. That never waits for the callback, which may be waiting
/// for a lock of the caller.
pub(crate) struct Pending {
    request: Shared<Request>,
    bytes: u64,
}

impl Pending {
    /// `notify` is called when there is an outcome, unless there is one at once.
    pub fn new(
        usage: &Shared<Usage>,
        goal: Goal,
        asker: Asker,
        notify: impl Fn() + Send + Sync + 'static,
    ) -> Result<Pending> {
        let (request, _) = usage.ask(goal, asker, move |_| notify(), drop)?;
        Ok(Pending { bytes: request.bytes() as u64, request })
    }

    /// The request of a future. The waker is woken when there is an outcome, unless there is one at once.
    #[cfg(feature = "async")]
    pub(super) fn with_waker(usage: &Shared<Usage>, goal: Goal, waker: std::task::Waker) -> Result<Pending> {
        let request = Request::new(usage, goal, Asker::Future, None).with_waker(waker);
        let (request, _) = usage.submit_and_publish(request, drop)?;
        Ok(Pending { bytes: request.bytes() as u64, request })
    }

    #[cfg(feature = "async")]
    pub(super) fn request(&self) -> &Request {
        &self.request
    }

    pub fn goal(&self) -> Goal {
        self.request.goal
    }

    pub fn outcome(&self) -> Option<Outcome> {
        self.request.outcome()
    }

    pub fn is_granted(&self) -> bool {
        self.outcome() == Some(Outcome::Granted)
    }

    /// Ends the request. Returns the bytes that were granted, which are the caller's now.
    pub fn take(&mut self) -> u64 {
        end(&self.request, Outcome::Cancelled);
        if self.is_granted() { std::mem::take(&mut self.bytes) } else { 0 }
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        if let bytes @ 1.. = self.take() {
            self.request.payer().add(-(bytes as i64));
        }
        self.request.origin.serve();
    }
}
