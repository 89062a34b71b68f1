//! The group's side of stopping a queue at messages that its store has left out. `cursor/missing_messages/mod.rs` has the rule.
//!
//! The group reviews each held page every two ticks, and at once after a removal that may have completed it. Its gauge
//! is the sum over its stopped queues. Only a read, a removal or a late acknowledgement changes a queue's part, so
//! keeping the sum current costs a cached message nothing.

use super::lists::Slot;
use super::queue::Queue;
use super::stats::Counters;
use super::{Group, QueueId};
use crate::cursor::{Cursor, Store};
use crate::error::Result;

impl<S: Store> Group<S> {
    /// Returns the number of committed messages at which queues have stopped, because the store keeps leaving them out
    /// of its pages.
    ///
    /// In a healthy broker, it is 0. Otherwise, see [`skip_missing`](Group::skip_missing). Purging or removing a queue
    /// resets that queue's part.
    ///
    /// The number is a lower bound, because a queue cannot prove every skip:
    ///
    /// - It covers recovered messages only after [`open_counted`](Group::open_counted), and nothing in a queue with
    ///   `store_expires_rows`.
    /// - If a backlog's sequence numbers have gaps, a skipped row can pass for one of them. The queue then stops only
    ///   at the end of that backlog, after it has delivered later messages. Removed messages count as such gaps once
    ///   the queue remembers 64 separate runs of removed or aborted ones, and aborted messages beyond 4,096 runs.
    /// - With such gaps, removing a message that is already gone, as when expiry races with an acknowledgement, can
    ///   hide a skip altogether. So can opening another range without a count, a failed allocation, or a backlog of
    ///   over four billion messages.
    /// - It cannot detect a row with the right sequence number but the wrong body, or a lost row that no read has asked
    ///   for yet.
    ///
    /// It runs no callbacks. Other threads can get the same number from a [`monitor`](Group::monitor).
    pub fn missing_messages(&self) -> u64 {
        self.index.counters().missing.get()
    }

    /// Returns one queue's part of [`missing_messages`](Group::missing_messages): the committed messages at which it
    /// has stopped.
    ///
    /// It runs no callbacks; see [`Group`] for the threading rules.
    ///
    /// # Errors
    /// [`Error::Misuse`](crate::Error::Misuse) if the queue is not in this group.
    pub fn queue_missing_messages(&self, queue: QueueId) -> Result<u64> {
        Ok(self.queues.get(queue)?.cursor.missing_messages())
    }

    /// Gives up the messages at which a queue has stopped, so that it delivers the later ones.
    ///
    /// [`owning::Group::skip_missing`](crate::owning::Group::skip_missing) explains when to call it, and what it covers.
    ///
    /// It may run [`Store::discard`] of this queue and tracker callbacks; see [`Group`] for the threading rules.
    ///
    /// # Errors
    /// [`Error::Misuse`](crate::Error::Misuse) if the queue is not in this group.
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
