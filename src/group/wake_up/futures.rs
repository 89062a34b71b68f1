//! Keeps the futures of `ready` pending across a call that finds nothing to do.
//!
//! Every call disarms the wake-up callback, which normally completes these futures. But a task calls `next_ready` or
//! `pull` before it sleeps, so two tasks without work would wake each other forever. A call that changes nothing
//! therefore rearms the wake-up, and leaves the futures pending.
//!
//! # Invariant
//! Between calls, a future is pending only while the wake-up is armed or is being delivered. A thread that posts an
//! event during a call finds the wake-up disarmed, and wakes nobody, so the call rearms it only if the inbox is empty.

use crate::cursor::{Message, Store};
use crate::error::Result;
use crate::group::call::Evictions;
use crate::group::{Group, Inbox, QueueId};
use crate::memory::Shared;

/// Completes the futures when it is dropped, even during a panic, unless it was emptied first.
struct WakeOnDrop(Option<Shared<Inbox>>);

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        if let Some(inbox) = &self.0 {
            inbox.complete_futures();
        }
    }
}

impl<S: Store> Group<S> {
    #[cold]
    #[inline(never)]
    pub(crate) fn next_ready_beside_futures(&mut self) -> Option<QueueId> {
        // A closure, so that the usual `next_ready` shares no code with this one, and stays inlined.
        self.call_beside_futures(|group| group.take_ready(), Option::is_none)
    }

    /// The first pull that returns nothing is a change: it tells the queue that consumers wait.
    #[cold]
    #[inline(never)]
    pub(crate) fn pull_beside_futures(
        &mut self,
        queue: QueueId,
        max: usize,
        mut deliver: impl FnMut(Message),
    ) -> Result<usize> {
        // With the same type, the usual pull would share its code with this one, and no longer be inlined.
        let deliver: &mut dyn FnMut(Message) = &mut deliver;
        let is_repeated = self.queues.get(queue).is_ok_and(|queue| queue.has_waiting_pull());
        self.call_beside_futures(
            |group| group.pull_messages(queue, max, deliver),
            |pulled| is_repeated && *pulled == Ok(0),
        )
    }

    /// The futures stay pending if the call finds nothing, and neither reads nor evicts.
    fn call_beside_futures<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> T,
        has_found_nothing: impl FnOnce(&T) -> bool,
    ) -> T {
        self.has_future = false;
        let mut wake = WakeOnDrop(Some(self.inbox.clone()));
        let stats_before = self.stats();
        let result = self.call(Evictions::Allowed, work);
        let has_done_nothing = has_found_nothing(&result) && self.stats() == stats_before;
        if has_done_nothing && self.inbox.has_futures() && self.inbox.arm_if_empty(self.rank_for_wake_up()) {
            (self.has_future, wake.0) = (true, None);
        }
        result
    }
}
