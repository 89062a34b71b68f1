//! A shortcut for a queue that waits for a turn at a full broker. It changes no decision, so you can skip it.
//!
//! Without it, most acknowledgements and empty pulls would recompute the three requests that the queue already has.
//!
//! # Invariants
//! 1. The shortcut applies only if `Waiter::reserve_or_request` would keep every request, or if a tracker is about to
//!    complete one. A new limit, a stop and any room in the FIFO half complete a request, and most calls of the cursor
//!    review the requests. That leaves the bytes in flight, the number of queues, the prefetch window, and the usage of
//!    the queue and its parents, which the shortcut checks on every call. A pull that races with an outcome behaves as
//!    if it had come first.
//! 2. No wake-up is lost. The shortcut leaves the wait armed, so any outcome that it has not seen invokes the wake-up
//!    callback. After that, it no longer applies, because the next pull must arm a new wait.

#[cfg(all(test, loom))]
mod loom_models;

use super::policy::lending;
use super::policy::reading::{self, Start};
use super::{Cursor, Store, shrinking};
use crate::usage::Source;

impl<S: Store> Cursor<S> {
    /// Whether the last pull still waits for a turn, and another one would leave that wait exactly as it is.
    ///
    /// The caller must have changed nothing but the messages in flight, by removing one. The queue then still has to
    /// read, and has neither a failure to report nor a message to evict.
    #[inline(always)]
    pub(super) fn is_wait_unchanged(&self) -> bool {
        self.waiter.is_waiting() && self.would_repeat_requests()
    }

    #[inline(never)]
    fn would_repeat_requests(&self) -> bool {
        let Some(requests) = self.waiter.pending_requests() else { return false };
        let Some(parent) = self.account.strictest_parent() else { return false };
        lending::keeps_goals(parent, &self.demand(), requests.pool.goal())
            && shrinking::may_ask_for_turn(&self.account, parent)
            && self.account.is_out_of_reach(Source::Free, requests.free.goal())
            && (self.usage().limit() == 0 || self.does_own_limit_allow_read())
    }

    /// Producers may have filled the queue's own tracker during the wait.
    #[inline(never)]
    pub(super) fn does_own_limit_allow_read(&self) -> bool {
        let usage = self.account.usage();
        let is_below = |percent| usage.is_below(percent);
        reading::may_start(&self.options, &self.need(), self.fill, usage.limit(), is_below).0 == Start::Now
    }
}
