//! Shortcuts for a queue whose wait has not changed. They change no decision, so you can skip this file.
//!
//! Without them, most acknowledgements and empty pulls of a queue that waits for a turn at a full broker would recompute
//! the three requests that it already has. An empty queue would search for messages, and arm its wait again.
//!
//! # Invariants
//! 1. The shortcut for a turn applies only if `Waiter::reserve_or_request` would keep every request, or if a tracker is
//!    about to complete one. A new limit, a stop and any room in the FIFO half complete a request, and most calls of
//!    the cursor review the requests. That leaves the bytes in flight, the number of queues, the prefetch window, and
//!    the usage of the queue and its parents, which the shortcut checks on every call. A pull that races with an
//!    outcome behaves as if it had come first.
//! 2. No wake-up is lost. Each shortcut leaves the wait armed, so any outcome that it has not seen invokes the wake-up
//!    callback. After that, it no longer applies, because the next pull must arm a new wait.

#[cfg(all(test, loom))]
mod loom_models;

use super::policy::lending;
use super::policy::reading::{self, Start};
use super::{Cursor, Store, Wait, shrinking};
use crate::usage::Source;

impl<S: Store> Cursor<S> {
    /// Returns what the last pull still waits for, if that is a message or a turn, and another pull would leave that
    /// wait exactly as it is.
    ///
    /// The caller must have changed nothing but the messages in flight, by removing one. A queue that waits for a turn
    /// then still has to read, and has neither a failure to report nor a message to evict.
    #[inline(always)]
    pub(super) fn unchanged_wait(&self) -> Option<Wait> {
        if !self.waiter.is_waiting() {
            None
        } else if self.waiter.reason() == Some(Wait::Messages) {
            self.is_drained().then_some(Wait::Messages)
        } else {
            self.would_repeat_requests().then_some(Wait::Parent)
        }
    }

    /// Whether a pull would find nothing to deliver, read, release or trim.
    #[inline(never)]
    fn is_drained(&self) -> bool {
        !self.has_cached() && !self.has_backlog() && !self.wants_memory() && self.withdrawn.is_empty()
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
