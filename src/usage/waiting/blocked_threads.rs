//! How a thread blocks in `admit`, `reserve` or `wait_for_space`: its sleep, its timeout, and when it wakes by itself.

use super::large_reservations::SHORTEST_STALL;
use super::request_state::{Outcome, Request, Requester, Stage};
use super::wait_conditions::Goal;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::{self, Instant};
use crate::usage::counter::Wakeups;
use crate::usage::tracker_fields::Usage;
use std::time::Duration;

/// A context switch costs more than handling a message. So during its first 10 ms of sleep, a thread is woken only once
/// 1/64 of the limit is free, which lets the thread publish many messages before it blocks again.
pub(super) const COALESCING_DIVISOR: i64 = 64;

impl Shared<Usage> {
    /// Makes a request, and blocks the calling thread until the request ends or times out.
    pub(crate) fn wait(&self, goal: Goal, timeout: Option<Duration>) -> Result<()> {
        let request = self.submit(Request::new(self, goal, Requester::Broker, None))?;
        let deadline = timeout.and_then(|timeout| request.since.checked_add(timeout));
        loop {
            if let Some(outcome) = request.sleep(deadline) {
                self.run_wakeups(request.access().unregister());
                return outcome.result();
            }
            // `sleep` has returned without an outcome. It does so at the deadline, 10 ms after the request was made,
            // and within 10 ms of `Waiters::set_alarm`. Queue the request again without `COALESCING`, so that it no
            // longer waits for 1/64 of the limit to be free. Then force the wake-ups, which grant the request if it
            // fits, and check whether the first reservation in line has stalled.
            let mut wakeups = Wakeups::NotNeeded;
            for level in self.path() {
                let child_usage = self.child_usage(level, goal);
                if let Some(waiters) = level.lock().waiters.get_mut()
                    && waiters.is_queued(request.ticket)
                {
                    waiters.queue(&request, level.counter.limit(), false, child_usage);
                    wakeups |= level.counter.require_wakeups();
                }
            }
            self.run_wakeups(wakeups);
            if deadline.is_some_and(|deadline| sync::now() >= deadline) {
                let (_, wakeups) = request.access().end(Outcome::TimedOut);
                self.run_wakeups(wakeups);
            }
        }
    }
}

impl Request {
    /// Blocks until the request has an outcome, its alarm is due or the deadline has passed.
    pub fn sleep(&self, deadline: Option<Instant>) -> Option<Outcome> {
        let mut state = sync::lock(&self.state);
        state.stage = Stage::Sleeping;
        while state.outcome.is_none()
            && let until = state.alarm.into_iter().chain(deadline).min()
            && until.is_none_or(|until| sync::now() < until)
        {
            state = sync::wait(&self.changed, state, until);
        }
        (state.stage, state.alarm) = (Stage::Running, None);
        state.outcome
    }

    pub fn set_alarm(&self) {
        if let alarm @ None = &mut sync::lock(&self.state).alarm {
            *alarm = Some(sync::now() + SHORTEST_STALL);
            self.changed.notify_all();
        }
    }
}
