//! Submits the requests that do not block, such as those of `admit_async` and `reserve_async`, and cancels them.

use super::request_state::{Outcome, Request, Requester};
use super::submit_and_grant::EndResult;
use super::tracker_pin::OwnRequest;
use super::wait_conditions::Goal;
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::usage::Submitted;
use crate::usage::counter::Wakeups;
use crate::usage::tracker_fields::Usage;
use allocator_api2::boxed::Box;
use allocator_api2::unsize_box;

/// Tells the caller of an asynchronous method whether the outcome is known now or will be delivered later.
pub(super) enum Answer {
    /// The request was granted or has failed during the call, so its callback will not run.
    Now(Outcome),
    Later,
}

impl Shared<Usage> {
    /// Makes a request with a callback, which never runs if the request is granted immediately. `store_ticket` receives
    /// the ticket before any thread can run the callback.
    pub(crate) fn call_back(
        &self,
        goal: Goal,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
        store_ticket: impl FnOnce(u64),
    ) -> Result<Submitted> {
        let request =
            self.with_callback(goal, Requester::Broker, move |outcome| callback(outcome.result()))?;
        match self.submit_async(request, store_ticket)? {
            (request, Answer::Later) => Ok(Submitted::Waiting(request.ticket)),
            (_, Answer::Now(outcome)) => outcome.result().map(|()| Submitted::Done),
        }
    }

    pub(super) fn with_callback(
        &self,
        goal: Goal,
        requester: Requester,
        callback: impl Fn(Outcome) + Send + Sync + 'static,
    ) -> Result<Request> {
        let callback = Box::try_new_in(callback, self.heap().clone()).map_err(|_| Error::NoMemory)?;
        Ok(Request::new(self, goal, requester, Some(unsize_box!(callback))))
    }

    /// Submits a request whose outcome goes to a callback or a waker, and returns without blocking.
    pub(super) fn submit_async(
        &self,
        request: Request,
        store_ticket: impl FnOnce(u64),
    ) -> Result<(OwnRequest, Answer)> {
        let request = self.submit(request)?;
        let Some(outcome) = request.publish(store_ticket) else { return Ok((request, Answer::Later)) };
        self.run_wakeups(request.access().unregister());
        Ok((request, Answer::Now(outcome)))
    }

    /// Implements [`cancel`](Self::cancel). If another thread has already ended the request, this waits until the
    /// request's callback has returned, so that the broker can then free whatever the callback uses.
    pub(in crate::usage) fn cancel_request(&self, ticket: u64) -> Result<()> {
        let locked = self.lock();
        let (ending, wakeups) =
            match locked.waiters.get(ticket).filter(|it| it.requester == Requester::Broker).cloned() {
                Some(request) => {
                    self.with_origin_pinned(locked, request, |request| request.end(Outcome::Cancelled))
                }
                None => {
                    drop(locked);
                    (EndResult::NotEnded, Wakeups::Needed)
                }
            };
        self.run_wakeups(wakeups);
        if ending != EndResult::NotEnded {
            return Ok(());
        }
        self.wait_while(|waiters| {
            waiters.get(ticket).is_some_and(|request| request.is_ending_on_another_thread())
        });
        Err(Error::NotFound { argument: "ticket", value: ticket })
    }
}
