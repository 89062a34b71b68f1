//! Low-watermark notifications, which tell the broker when a tracker's usage has fallen below a percentage.

use super::backpressure::Submitted;
use super::tracker_fields::Usage;
use super::waiting::Goal;
use super::waiting::request_state::{Outcome, Request, Requester};
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::sync;

impl Shared<Usage> {
    /// Requests a low-watermark notification: `callback` runs once, when this tracker's usage is below a percentage of
    /// its own limit, regardless of its parents. Returns [`Submitted::Waiting`] with a ticket for `cancel`, or
    /// [`Submitted::Done`] if the usage is already below that percentage, in which case the callback never runs.
    ///
    /// A group's caches, sent bodies and reads cannot keep it waiting: about every 300 ticks, the group completes the
    /// request if the usage would be below the percentage without them. The callback can therefore run above the
    /// percentage, so resume your producers without checking the usage again.
    pub fn notify_below(
        &self,
        percent: i32,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
    ) -> Result<Submitted> {
        self.call_back(below(percent)?, callback, drop)
    }

    /// Completes the broker's low-watermark notifications at this tracker whose watermarks are exceeded by at most
    /// `paging_bytes`. New notifications that their callbacks request have to wait for the next call.
    pub(crate) fn waive_low_watermarks(&self, paging_bytes: u64) {
        let (mut next, end) = (0, sync::next_number());
        let is_waived = |request: &Request| {
            let Goal::Below(percent) = request.goal else { return false };
            request.requester == Requester::Broker
                && request.origin.is_same(self)
                && self.bytes_above(percent as u32) <= paging_bytes
        };
        loop {
            let locked = self.lock();
            let older = locked.waiters.registered_from(next).take_while(|it| it.ticket < end);
            let Some(request) = { older }.find(|it| is_waived(it)).cloned() else { return };
            next = request.ticket + 1;
            let (_, wakeups) = self.with_origin_pinned(locked, request, |it| it.end(Outcome::Granted));
            self.run_wakeups(wakeups);
        }
    }
}

/// Validates the percentage of `notify_below`, and returns the goal of its request.
pub(crate) fn below(percent: i32) -> Result<Goal> {
    match percent {
        1.. => Ok(Goal::Below(percent)),
        _ => Err(Error::Invalid { argument: "percent", value: percent.into(), expected: "at least 1" }),
    }
}
