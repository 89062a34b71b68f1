//! The group's side of stopping a queue at messages that its store has left out. `cursor/missing_messages/mod.rs` has
//! the rule.
//!
//! The group reviews each held page every two ticks, and at once after a removal that may have completed it. Its gauge
//! is the sum over its stopped queues. Only a read, a removal or a late acknowledgement changes a queue's part, so
//! keeping the sum current costs a cached message nothing.

use super::deadlines::Reminder;
use super::lists::Slot;
use super::queue::Queue;
use super::stats::Counters;
use super::{Group, QueueId};
use crate::cursor::{Cursor, Store};
use crate::error::Result;

impl<S: Store> Group<S> {
    /// Returns the number of messages at which queues have stopped, because their stores keep leaving them out. See
    /// [`owning::Group::missing_messages`](crate::owning::Group::missing_messages).
    pub fn missing_messages(&self) -> u64 {
        self.index.counters().missing.get()
    }

    /// Returns the number of missing messages at which one queue has stopped. See
    /// [`owning::Group::queue_missing_messages`](crate::owning::Group::queue_missing_messages).
    pub fn queue_missing_messages(&self, queue: QueueId) -> Result<u64> {
        Ok(self.queues.get(queue)?.cursor.missing_messages())
    }

    /// Gives up the messages at which a queue has stopped, so that it delivers the later ones. See
    /// [`owning::Group::skip_missing`](crate::owning::Group::skip_missing).
    pub fn skip_missing(&mut self, queue: QueueId) -> Result<()> {
        self.remove_with(queue, Cursor::skip_missing)
    }

    /// Checks the queue's held page again, if it has one. Only a review that `has_waited` counts towards dropping it.
    #[cold]
    pub(super) fn review_held_page(&mut self, slot: Slot, has_waited: bool) {
        let Some(queue) = self.queues.at(slot).filter(|queue| queue.cursor.holds_page()) else { return };
        let reads = queue.cursor.review_held_page(has_waited);
        queue.note_reads(&reads, &mut self.read_limit, self.index.counters(), &mut self.timer);
        queue.clear_eviction_leftover();
        queue.post_if_ready(&self.inbox);
        if !queue.cursor.holds_page() {
            self.timer.cancel_reminder(Reminder::HeldPage, slot);
            queue.note_use(&mut self.timer, &mut self.index);
        }
        self.index.update(queue);
    }

    /// Like `change`, for a call that removes committed messages, and can therefore lower the gauge.
    #[inline(always)]
    pub(super) fn remove_with<T>(
        &mut self,
        id: QueueId,
        remove: impl FnOnce(&mut Cursor<S>) -> T,
    ) -> Result<T> {
        let (removed, change, is_review_due) =
            self.change(id, |cursor| Ok((remove(cursor), cursor.publish_missing(), cursor.is_review_due())))?;
        self.index.counters().missing.adjust(change);
        if is_review_due {
            self.review_held_page(id.slot(), false);
        }
        Ok(removed)
    }
}

impl<S: Store> Queue<S> {
    /// Follows an acknowledgement that has not found its message in flight. That call must not discard bodies, so a
    /// held page waits for its next review.
    #[cold]
    pub(super) fn note_late_acknowledgement(&mut self, sequence: u64, counters: &Counters) {
        self.cursor.note_late_acknowledgement(sequence);
        counters.missing.adjust(self.cursor.publish_missing());
    }
}
