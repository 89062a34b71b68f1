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
    /// The row of a committed message must be deleted first. The queue keeps no record of such removals, so a later
    /// read would deliver the message, even if it is cached now. If a read in progress has already loaded the row, the
    /// queue drops it from that page.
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
