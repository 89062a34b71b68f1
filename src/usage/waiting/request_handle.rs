//! An RAII handle for the request of a cursor or a future.
//!
//! A cursor or a future can be dropped at any time, even while another thread grants its request. To keep the granted
//! bytes from leaking, they belong to the handle until `take` transfers them, and dropping the handle releases them.

use super::request_state::{Outcome, Request, Requester};
use super::tracker_pin::OwnRequest;
use super::wait_conditions::Goal;
use crate::error::Result;
use crate::memory::Shared;
use crate::usage::counter::Wakeups;
use crate::usage::tracker_fields::Usage;

/// A handle that cancels its request on drop. If the request was granted and `take` has not been called, dropping the
/// handle releases the bytes.
///
/// Dropping the handle never waits for a callback on another thread, which may be blocked on a lock that the caller
/// holds. The cursor or future must keep its own pointer to the tracker for longer than this handle, because the handle
/// uses the tracker without pinning it (`OwnRequest` in `tracker_pin.rs`).
pub(crate) struct Pending {
    request: OwnRequest,
    /// Whether `take` has transferred the granted bytes to its caller.
    is_taken: bool,
    /// Whether the wake-ups must run because `take` has cancelled the request, which can unblock the requests behind
    /// it. They run when the handle is dropped.
    wakeups: Wakeups,
}

impl Pending {
    /// Submits a request. The thread that later grants or fails the request calls `notify`. There is no such call if
    /// the request is cancelled, or gets its outcome while it is being submitted.
    pub fn new(
        usage: &Shared<Usage>,
        goal: Goal,
        requester: Requester,
        notify: impl Fn() + Send + Sync + 'static,
    ) -> Result<Pending> {
        Pending::submit(usage, usage.with_callback(goal, requester, move |_| notify())?)
    }

    fn submit(usage: &Shared<Usage>, request: Request) -> Result<Pending> {
        let (request, _) = usage.submit_async(request, drop)?;
        Ok(Pending { request, is_taken: false, wakeups: Wakeups::NotNeeded })
    }

    pub fn goal(&self) -> Goal {
        self.request.goal
    }

    /// Whether the request has been granted, has failed or was cancelled. This takes no lock.
    #[inline]
    pub fn has_outcome(&self) -> bool {
        self.request.has_outcome()
    }

    #[cfg_attr(not(feature = "async"), allow(dead_code, reason = "only futures ask why they failed"))]
    pub fn outcome(&self) -> Option<Outcome> {
        self.request.outcome()
    }

    pub fn is_granted(&self) -> bool {
        self.request.is_granted()
    }

    /// Cancels the request if it still waits. Returns the granted bytes, which the caller now has to release, or 0 if
    /// there are none.
    pub fn take(&mut self) -> u64 {
        if !self.has_outcome() {
            self.wakeups |= self.request.access().end(Outcome::Cancelled).1;
        }
        if self.is_granted() && !std::mem::replace(&mut self.is_taken, true) {
            self.request.bytes() as u64
        } else {
            0
        }
    }
}

#[cfg(any(feature = "async", all(test, loom)))]
impl Pending {
    /// Submits a future's request. The thread that later grants or fails the request wakes `waker`, unless the request
    /// is cancelled, or gets its outcome while it is being submitted.
    pub(in crate::usage) fn with_waker(
        usage: &Shared<Usage>,
        goal: Goal,
        waker: std::task::Waker,
    ) -> Result<Pending> {
        Pending::submit(usage, Request::with_waker(usage, goal, waker))
    }

    /// Returns the outcome, or stores `waker` to be woken when there is one. If the request still waits, this also
    /// checks at each of its levels whether the first reservation in line has stalled. The timer thread
    /// (`timer_thread.rs`) does not make that check itself, but wakes a waiting task so that its poll does.
    pub(in crate::usage) fn poll(&self, waker: &std::task::Waker) -> Option<Outcome> {
        if let Some(outcome) = self.outcome().or_else(|| self.request.listen(waker)) {
            return Some(outcome);
        }
        super::timer_thread::on_poll(&self.request.origin);
        self.outcome()
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        if let bytes @ 1.. = self.take() {
            self.wakeups |= self.request.payer().add(-(bytes as i64)).wakeups();
        }
        self.request.origin.run_wakeups(self.wakeups);
    }
}
