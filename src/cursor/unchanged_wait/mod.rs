//! Fast paths for a queue whose reason to wait has not changed. They affect no decision, so you can skip this file.
//!
//! Without these fast paths, a queue that waits for a turn at a full broker would recompute the same three requests on
//! most acknowledgements and empty pulls. Each pull at an empty queue would search for messages, and restart its wait.
//!
//! # Invariants
//! 1. The fast path for a queue that waits for a turn applies only if `Waiter::reserve_or_request` would keep every
//!    request, or if a tracker is about to complete one. A new limit, a `stop` and any room in the FIFO half complete a
//!    request, and most cursor calls update the requests. The fast path checks the remaining inputs on every call: the
//!    bytes in flight, the number of queues, the prefetch window, and the usage of the queue and its parents. A pull
//!    that races with the completion of a request behaves as if the pull had come first.
//! 2. No wake-up is lost. Each fast path leaves `is_waiting` set, so any completion that it has missed invokes the
//!    wake-up callback. That clears the flag, so the next pull takes the slow path and begins a new wait.

#[cfg(all(test, loom))]
mod loom_models;

use super::accounting::window_shrinking;
use super::policy::borrowing;
use super::policy::own_limit;
use super::policy::own_limit::Start;
use super::{Cursor, Store, Wait};
use crate::usage::Source;

impl<S: Store> Cursor<S> {
    /// Returns the reason for the current wait, if the queue is waiting for a new message or a turn, and another pull
    /// would change nothing. `None` means that the caller has to take the slow path.
    ///
    /// The calling method may only have removed an in-flight message or released its body. A queue that waits for a
    /// turn then still has to read, and has neither a failed read to report nor a message to evict.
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

    /// Whether a pull would find no message to deliver or read, no request or reserved bytes to give up, and no record
    /// of aborted or purged messages to free.
    #[inline(never)]
    fn is_drained(&self) -> bool {
        !self.has_cached() && !self.has_backlog() && !self.wants_memory() && self.withdrawn.is_empty()
    }

    #[inline(never)]
    fn would_repeat_requests(&self) -> bool {
        let Some(requests) = self.waiter.pending_requests() else { return false };
        let Some(parent) = self.account.strictest_parent() else { return false };
        borrowing::keeps_goals(parent, &self.demand(), requests.pool.goal())
            && window_shrinking::may_ask_for_turn(&self.account, parent)
            && self.account.is_out_of_reach(Source::Free, requests.free.goal())
            && (self.usage().limit() == 0 || self.does_own_limit_allow_read())
    }

    /// Whether the queue's own limit lets a read start now. Producers can fill the queue's tracker even during a wait.
    #[inline(never)]
    pub(super) fn does_own_limit_allow_read(&self) -> bool {
        let usage = self.account.usage();
        let is_below = |percent| usage.is_below(percent);
        own_limit::may_start(&self.options, &self.need(), self.fill, usage.limit(), is_below).0 == Start::Now
    }
}
