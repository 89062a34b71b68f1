//! The owning group's methods that add messages to a queue and report the outcomes of their writes.

use super::{Group, PushError, Pushed, RawGroup, Store, Write, bodies};
use crate::cursor::Message;
use crate::error::{Error, Result};
use crate::group::QueueId;
use crate::usage::Reservation;

/// Publishing messages.
impl<S: Store> Group<S> {
    /// Appends a new message to a queue, and returns whether it was cached or left to the backlog.
    ///
    /// Your broker must write every message to its store, even a cached one, because the group may evict it later. Pass
    /// [`Write::Committed`] if that write has completed. Otherwise, pass [`Write::Uncommitted`], and report the outcome
    /// with [`committed`](Group::committed) or [`aborted`](Group::aborted). Sequence numbers must increase within a
    /// queue, but may have gaps.
    ///
    /// `size_bytes` is what the memory trackers count for the message. Include the size of the body's type, everything
    /// that the body owns, and [`MESSAGE_OVERHEAD_BYTES`](super::MESSAGE_OVERHEAD_BYTES).
    ///
    /// Reaching the memory limit neither blocks nor fails a push, so it applies no backpressure. A message that is not
    /// cached has its body dropped on the calling thread, and is read from the store when its turn comes.
    ///
    /// # Errors
    /// The queue is unchanged, and the [`PushError`] returns the body together with one of these errors:
    /// - [`Error::Invalid`] if `sequence` is 0, is `u64::MAX`, or is not above every sequence number that the queue has
    ///   already been given, or if `size_bytes` is 2^32 or more.
    /// - [`Error::NoMemory`] if an allocation fails.
    /// - [`Error::Misuse`] if the queue was removed or belongs to another group.
    ///
    /// # Panics
    /// If the message is not cached and its body's destructor panics. The message has been appended by then.
    #[inline]
    pub fn push(
        &mut self,
        queue: QueueId,
        sequence: u64,
        size_bytes: usize,
        body: S::Body,
        write: Write,
    ) -> std::result::Result<Pushed, PushError<S::Body>> {
        self.hand_over(sequence, size_bytes as u64, body, |raw, message| {
            raw.push(queue, message, write == Write::Uncommitted)
        })
    }

    /// Appends a new message like [`push`](Group::push), using memory that its producer has already reserved.
    ///
    /// Reserve the message's size at the queue's [memory tracker](Group::usage), which applies backpressure to the
    /// producer, and pass that reservation as `memory`. Its bytes become the size of the message, whereas `push` would
    /// count them a second time. They stay counted while the message is in memory or its write is uncommitted. If a
    /// committed message goes to the backlog, they are released at once.
    ///
    /// Producers that reserve at a queue compete with its consumers for memory, so prefer `push` with a write budget: a
    /// separate tracker that counts only unfinished writes.
    ///
    /// # Errors
    /// The queue is unchanged, the reservation is released, and the [`PushError`] returns the body together with one of
    /// these errors:
    /// - [`Error::Invalid`] if `sequence` is 0, is `u64::MAX`, or is not above every sequence number that the queue has
    ///   already been given, or if the reservation has 2^32 bytes or more.
    /// - [`Error::NoMemory`] if an allocation fails.
    /// - [`Error::Misuse`] if the reservation is not from this queue's tracker, or if the queue was removed or belongs
    ///   to another group.
    ///
    /// # Panics
    /// If the message is not cached and its body's destructor panics. The message has been appended by then.
    #[inline]
    pub fn push_reserved(
        &mut self,
        queue: QueueId,
        sequence: u64,
        memory: Reservation<'_>,
        body: S::Body,
        write: Write,
    ) -> std::result::Result<Pushed, PushError<S::Body>> {
        self.hand_over(sequence, memory.bytes(), body, |raw, message| {
            let is_uncommitted = write == Write::Uncommitted;
            if is_uncommitted {
                // Make room for the reservation first, because a push cannot be undone.
                raw.store_mut(queue)?.uncached_writes.try_reserve(1).map_err(|_| Error::NoMemory)?;
            }
            let mut memory = Some(memory);
            let is_cached = raw.push_reserved(queue, message, &mut memory, is_uncommitted)?;
            if is_uncommitted && let Some(memory) = memory {
                raw.store_mut(queue)?.uncached_writes.insert(sequence, memory.into_owned());
            }
            Ok(is_cached)
        })
    }

    /// Marks a message that was pushed as [`Write::Uncommitted`] as stored, so that it can be delivered and evicted.
    ///
    /// Call it once reads from your store are certain to find the message. Writes may complete in any order, but
    /// delivery stops at the queue's oldest uncommitted message.
    ///
    /// After [`push_reserved`](Group::push_reserved), this releases the reservation of a message that was not cached.
    /// It may also evict a message that was cached although memory was short.
    ///
    /// # Errors
    /// - [`Error::NotFound`] if the queue has no uncommitted write with this sequence number, for example because its
    ///   outcome was already reported.
    /// - [`Error::Misuse`] if the queue was removed or belongs to another group.
    #[inline]
    pub fn committed(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.raw.committed(queue, sequence)?;
        Ok(self.raw.store_mut(queue)?.release_reservation(sequence))
    }

    /// Removes a message that was pushed as [`Write::Uncommitted`] and will not be stored.
    ///
    /// Its body is dropped, its memory is released, and it no longer holds up the messages behind it. Its sequence
    /// number cannot be pushed again.
    ///
    /// The queue never delivers the message, even if the store still has its row. Delete that row anyway, because a
    /// restart or a recreated queue would recover it. The queue remembers each run of consecutive aborted messages in
    /// about 16 bytes, until consumers have passed it. In two cases, a read can deliver the message until its row is
    /// deleted: if that allocation fails, which is not an error, or if you remove a later committed message while the
    /// queue has 4,096 runs with higher sequence numbers. Removals forget the lowest-numbered runs, so that a queue
    /// whose messages expire unread stays bounded. Deleting the row before this call is always safe.
    ///
    /// After a transient failure, retry the write under the same sequence number instead of aborting it. Otherwise, the
    /// producer's later messages overtake the one that it resends.
    ///
    /// # Errors
    /// - [`Error::NotFound`] if the queue has no uncommitted write with this sequence number, for example because its
    ///   outcome was already reported.
    /// - [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn aborted(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.raw.aborted(queue, sequence)?;
        Ok(self.raw.store_mut(queue)?.release_reservation(sequence))
    }

    /// Allocates `body`, and passes its message to `push`, which must return true exactly if the raw group has cached
    /// it. Otherwise, the body is dropped, or returned with the error.
    #[inline(always)]
    fn hand_over(
        &mut self,
        sequence: u64,
        size_bytes: u64,
        body: S::Body,
        push: impl FnOnce(&mut RawGroup<S>, Message) -> Result<bool>,
    ) -> std::result::Result<Pushed, PushError<S::Body>> {
        let user =
            bodies::allocate(body, &self.heap).map_err(|body| PushError { error: Error::NoMemory, body })?;
        let is_cached = bodies::checked_size(size_bytes).and_then(|size_bytes| {
            push(&mut self.raw, Message { sequence, user, size_bytes, redeliveries: 0 })
        });
        if let Ok(true) = is_cached {
            return Ok(Pushed::Cached);
        }
        // SAFETY: the raw group has not kept the address.
        let body = unsafe { bodies::take(user, &self.heap) };
        is_cached.map(|_| Pushed::Backlog).map_err(|error| PushError { error, body })
    }
}
