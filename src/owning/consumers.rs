//! The owning group's methods that deliver, acknowledge and requeue messages.

use super::{Deliveries, Group, PullError, Settled, Store, bodies};
use crate::cursor::Message;
use crate::error::{Error, Result};
use crate::group::QueueId;
use crate::memory::reserve;

/// The maximum number of messages in one pull. It bounds `Group::pulled` for consumers with unlimited credit.
const MAX_PULLED: usize = 4096;

/// Delivering and acknowledging messages.
impl<S: Store> Group<S> {
    /// Returns up to `max` of a queue's next messages for delivery, in sequence order.
    ///
    /// Pass the queue's credit, the number of messages that its consumers can accept now. One pull returns at most
    /// 4,096 messages, and a `max` of 0 only checks the queue's ID. Each message that you take from the [`Deliveries`]
    /// stays in flight until you acknowledge or return it, and the others go back to the queue.
    ///
    /// A pull never waits for memory or for a deferred read. It is therefore normal to get fewer messages than the
    /// queue has, or none; [`Deliveries::waits_for`] tells why there are none. The queue counts as having consumers
    /// from this call until [`consumers_left`](Group::consumers_left), and [`next_ready`](Group::next_ready) returns it
    /// when another pull may deliver more.
    ///
    /// If the next message is not cached, or [read-ahead](Group::set_read_ahead) is due, this calls [`Store::read`] on
    /// the calling thread. To make room for a page, it may first evict messages of any queue and drop their bodies.
    ///
    /// # Errors
    /// A failed pull delivers nothing and loses no message. Unless the ID was invalid, `next_ready` returns the queue
    /// again within two ticks, or later if more than 1,024 queues are due at once. The failure of a deferred read is
    /// reported by the next pull that needs its page.
    /// - [`PullError::Store`] if the store returned an error, or you passed one to [`fail_read`](Group::fail_read).
    /// - [`PullError::PageDropped`] if a deferred page was dropped unfinished, or a read pool's query panicked.
    /// - [`PullError::Group`] with one of these errors:
    ///   - [`Error::BadPage`] if the store added a message out of order, or below the page's range.
    ///   - [`Error::Missing`] if the store keeps leaving out messages: see [`skip_missing`](Group::skip_missing).
    ///   - [`Error::OutOfOrder`] if the next messages are some that the store had skipped, and that come late.
    ///   - [`Error::LateRemovals`] if the queue keeps waiting for late calls of `remove_message`.
    ///   - [`Error::Invalid`] if the store added a message of 2^32 bytes or more.
    ///   - [`Error::Timeout`] if the query exceeded the timeout of its [read pool](super::read_pool).
    ///   - [`Error::Stopped`] if the read pool has stopped, the read's [`Reader`](super::read_pool::Reader) was
    ///     dropped, or the pull would have to wait for memory at a stopped tracker.
    ///   - [`Error::Full`] if the queue has a [hard limit](super::QueueOptions::with_hard_limit), and its next message
    ///     is larger than the limit of a parent tracker.
    ///   - [`Error::NoMemory`] if an allocation fails.
    ///   - [`Error::Misuse`] if the queue was removed or belongs to another group.
    ///
    /// # Panics
    /// If [`Store::read`] panicked while reading the page that this pull needs, even during an earlier call. That
    /// counts as a failed read, and the group stays usable.
    #[inline]
    pub fn pull(
        &mut self,
        queue: QueueId,
        max: usize,
    ) -> std::result::Result<Deliveries<'_, S>, PullError<S::Error>> {
        self.pulled.clear();
        // If the buffer cannot grow, pull fewer messages. Failing without a pull would keep the queue from becoming
        // ready again.
        let max = max.min(MAX_PULLED);
        let max = reserve(&mut self.pulled, max).map_or(self.pulled.capacity(), |()| max);
        match self.raw.pull(queue, max, |message| self.pulled.push(message)) {
            Ok(count) => {
                if count == 0 && max > 0 {
                    self.complete_futures_for_pages();
                }
                Ok(Deliveries::new(self, queue, max > 0))
            }
            Err(Error::Store(_)) => {
                Err(self.raw.store_mut(queue)?.failure.take().ok_or(Error::Internal)?.into_error())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Acknowledges a message in flight, releases its memory, and drops its body on the calling thread.
    ///
    /// Messages can be acknowledged in any order, and an acknowledgement is not cumulative.
    ///
    /// Returns [`Settled::Done`] if the message was in flight; your broker must then delete it from the store. Returns
    /// [`Settled::NotInFlight`] if it was not, for example because it has expired or was already acknowledged. If it
    /// was requeued, it can still be redelivered, but the call lets you delete its row without stopping the queue.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    ///
    /// # Panics
    /// If the body's destructor panics. The message has been acknowledged by then.
    #[inline]
    #[doc(alias = "settle")]
    pub fn ack(&mut self, queue: QueueId, sequence: u64) -> Result<Settled> {
        settled(self.raw.ack(queue, sequence).map(|message| drop(self.take_body(message))))
    }

    /// Reports that the socket write of a message in flight has completed, so that the group may drop its body.
    ///
    /// The group may [release](Group::release_body) the body [when memory is short](Group::set_reclaim_percent), in
    /// this call or a later one, on the calling thread. The message stays in flight, and must stay in the store until
    /// it is acknowledged, because a redelivery may have to read it again. After a requeue, the next delivery starts
    /// out as unsent.
    ///
    /// Returns [`Settled::Done`] if the message is in flight, even for a second call. A late completion is harmless: it
    /// returns [`Settled::NotInFlight`] if the message was acknowledged, requeued or removed, or if the group does not
    /// have the queue. If the message has been redelivered in the meantime, the call applies to the new delivery.
    ///
    /// # Errors
    /// It does not fail.
    #[inline]
    pub fn sent(&mut self, queue: QueueId, sequence: u64) -> Result<Settled> {
        settled(self.raw.sent(queue, sequence))
    }

    /// Drops the body of a message that stays in flight, so that a slow or hung consumer holds almost no memory.
    ///
    /// Prefer [`sent`](Group::sent), which lets the group decide when. Otherwise, call this once the socket write has
    /// completed. The body is dropped on the calling thread, and the message counts at most
    /// [`MESSAGE_OVERHEAD_BYTES`](super::MESSAGE_OVERHEAD_BYTES) from then on. Keep the message in the store until you
    /// acknowledge it: if it is requeued or put back, the group reads it again, and redelivers it in order and with its
    /// redelivery count.
    ///
    /// Returns [`Settled::Done`] if the message is in flight, even if its body was already released. A late socket
    /// completion is harmless, so this call cannot fail: it returns [`Settled::NotInFlight`] if the message was
    /// acknowledged, requeued or removed, or if the group does not have the queue. If the message has been redelivered
    /// in the meantime, it releases the body of the new delivery.
    #[inline]
    pub fn release_body(&mut self, queue: QueueId, sequence: u64) -> Settled {
        self.raw.release_body(queue, sequence).map_or(Settled::NotInFlight, |()| Settled::Done)
    }

    /// Takes over the body of a message that the raw group has returned, unless it was released.
    #[inline]
    pub(super) fn take_body(&self, message: Message) -> Option<S::Body> {
        // SAFETY: the raw group has given up the address, which is that of a body since it is not 0.
        (message.user != 0).then(|| unsafe { bodies::take(message.user, &self.heap) })
    }

    /// Returns a message in flight to its original position in the queue, and increments its redelivery count.
    ///
    /// Use it for a negative acknowledgement or an acknowledgement timeout, or when one of several consumers
    /// disconnects. A later pull redelivers the message, after reading it from the store if its body was released or
    /// evicted. The result is [`Settled::Done`], or [`Settled::NotInFlight`] if the message was not in flight.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn requeue(&mut self, queue: QueueId, sequence: u64) -> Result<Settled> {
        settled(self.raw.requeue(queue, sequence))
    }

    /// Returns a message in flight to its original position in the queue, without counting a redelivery.
    ///
    /// Use it instead of [`requeue`](Group::requeue) for a message that no consumer has processed, such as one from a
    /// cancelled prefetch. The result is [`Settled::Done`], or [`Settled::NotInFlight`] if the message was not in
    /// flight.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn put_back(&mut self, queue: QueueId, sequence: u64) -> Result<Settled> {
        settled(self.raw.put_back(queue, sequence))
    }

    /// Returns all of a queue's messages in flight to their original positions, and increments their redelivery counts.
    ///
    /// The queue still counts as having consumers. If the last one has disconnected, call
    /// [`consumers_left`](Group::consumers_left) instead.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn requeue_all(&mut self, queue: QueueId) -> Result<()> {
        self.raw.requeue_all(queue)
    }

    /// Marks a queue as having no consumers, and requeues all its messages in flight, counting a redelivery for each.
    ///
    /// Call it when the last consumer disconnects, and at the end of each poll, once its messages are acknowledged and
    /// if the queue has no other consumer. [`next_ready`](Group::next_ready) does not return the queue again until its
    /// next pull, and its cache is among the first to be evicted. The exception is a queue whose consumers had returned
    /// within 1,000 ticks of their previous departure: the group expects another poll, and caches as if the queue had
    /// consumers for a further 1,000 ticks.
    ///
    /// The queue usually returns what it has borrowed from the reserve pool beyond half of its fair share. If memory is
    /// short, this call may also evict messages of any queue, and drops their bodies on the calling thread.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn consumers_left(&mut self, queue: QueueId) -> Result<()> {
        self.raw.consumers_left(queue)
    }
}

fn settled(result: Result<()>) -> Result<Settled> {
    match result {
        Ok(()) => Ok(Settled::Done),
        Err(Error::NotFound { .. }) => Ok(Settled::NotInFlight),
        Err(error) => Err(error),
    }
}
