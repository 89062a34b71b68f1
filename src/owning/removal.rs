//! The owning group's methods for expiry and purging.

#[cfg(doc)]
use super::Settled;
use super::{Group, Store};
#[cfg(doc)]
use crate::error::Error;
use crate::error::Result;
use crate::group::QueueId;

/// Expiring and purging messages.
impl<S: Store> Group<S> {
    /// Removes one message from a queue without acknowledging it, for example because it has expired.
    ///
    /// The row of a committed message must be deleted first. The queue may forget such a removal, so a later read could
    /// deliver the message, even if it is cached now. If a read in progress has already loaded the row, the queue drops
    /// it from that page.
    ///
    /// If the message is cached or in flight, its body is dropped on the calling thread and its memory is released. A
    /// later [`ack`](Group::ack) returns [`Settled::NotInFlight`]. The removal does not count as an acknowledgement, so
    /// that expiry cannot make a hung consumer look healthy. An unknown sequence number is not an error.
    ///
    /// If the message's write is uncommitted, you must still call [`committed`](Group::committed) or
    /// [`aborted`](Group::aborted). The queue treats such a message as aborted in either case, so you may delete its
    /// row after this call.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    ///
    /// # Panics
    /// If the message is in flight but not sent, and its body's destructor panics. It has been removed by then.
    pub fn remove_message(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        let unsent = self.raw.remove_message(queue, sequence)?;
        Ok(drop(unsent.and_then(|message| self.take_body(message))))
    }

    /// Removes all messages up to and including `sequence`, to expire them by age, to drop the oldest ones or to drop a
    /// log segment.
    ///
    /// Call it before you delete their rows. No later read asks for those, so the queue neither waits for the delete
    /// nor scans what it leaves behind. The call drops the cached bodies on the calling thread, but takes the same time
    /// however many messages are only in the store. `sequence` need not be a message. If it is above the newest one, it
    /// stands for that one, so the call never hides a message that you push or open later.
    ///
    /// A message in flight stays so, and [`ack`](Group::ack) works as usual. If you return it to the queue instead, it
    /// is dropped, so you may delete its row with the others.
    ///
    /// An uncommitted message is removed too, but you must still call [`committed`](Group::committed) or
    /// [`aborted`](Group::aborted). Delete its row once that write has ended, or it will reappear after a restart.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn remove_through(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.raw.remove_through(queue, sequence)
    }

    /// Purges a queue of its cached messages and its backlog, keeping the messages that are in flight or uncommitted.
    ///
    /// The bodies are dropped on the calling thread, and the result of a read in progress is discarded. Your broker
    /// must delete the messages from the store, and must do so after this call, which would otherwise also hide the
    /// messages that were committed during the delete:
    ///
    /// 1. Note the last committed sequence number, and the messages that are in flight or uncommitted.
    /// 2. Call `clear`.
    /// 3. Delete the other messages up to that sequence number. Reads must still find the ones that you noted.
    /// 4. Confirm the purge.
    ///
    /// The queue never delivers a purged message, however long its row stays in the store, unless the broker restarts
    /// or recreates the queue. It remembers those behind an uncommitted write like a run of aborted messages. Until
    /// their rows are deleted, a read can still deliver them in the two cases that [`aborted`](Group::aborted)
    /// describes.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn clear(&mut self, queue: QueueId) -> Result<()> {
        self.raw.clear(queue)
    }
}
