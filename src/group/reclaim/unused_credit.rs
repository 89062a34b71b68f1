//! Lets a queue's unused credit expire when the queue becomes idle, which is after `idle_queues::IDLE_TICKS`.
//!
//! An idle queue loses its prefetch window if the broker could have pulled but has not. A queue that is still waiting
//! for messages, a read or memory may have healthy consumers, so it keeps its window until `next_ready` has returned it
//! and no pull has followed.
//!
//! # Invariant
//! An idle queue has a prefetch window only while `next_ready` has yet to return it, or its reminder is running. That
//! cannot be checked, because another thread may be about to post the queue as ready.

use crate::cursor::Store;
use crate::group::queue::Queue;
use crate::group::wake_up::Inbox;

impl<S: Store> Queue<S> {
    /// Resets the prefetch window of an idle queue, unless the broker is still waiting for the queue to become ready.
    pub(in crate::group) fn expire_unused_credit(&mut self, inbox: &Inbox) {
        // Another thread ends a wait just before it posts the queue. If this check falls in between, the window is only
        // missing until the pull that follows.
        if self.is_idle && self.consumers.are_present() && !self.will_be_ready(inbox) {
            self.forget_window();
        }
    }
}
