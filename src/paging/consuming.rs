//! The calls that deliver messages, and those that end a delivery.

use super::messages::{Messages, State};
use super::queue::{Queue, Report};
use super::reviews::REQUEUE_REVIEWS;
use super::scheduler::{Budget, Scheduler};
use super::{Group, QueueId};
use crate::cursor::{Message, Store};
use crate::error::{Error, Result};

/// A delivery counts towards a queue's weight with this fraction of its bytes, so that consumers earn some weight while
/// they collect a large batch.
const DELIVERY_DIVISOR: u64 = 8;

fn not_in_flight(sequence: u64) -> Error {
    Error::NotFound { argument: "sequence", value: sequence }
}

/// Delivering, acknowledging and returning messages.
impl<S: Store> Group<S> {
    /// Passes up to `max` of the queue's next messages to `deliver`, in sequence order, and returns their number. See
    /// [`owning::Group::pull`](crate::owning::Group::pull).
    ///
    /// Unlike in the owning group, `max` is not capped. The delivered messages are in flight. Their bodies are yours
    /// until you requeue them, put them back, report them as sent or release them.
    ///
    /// # Errors
    /// Those of the owning group, but as an [`Error`]. A failed read is [`Error::Store`] with your store's code, and a
    /// page with too many messages or bytes, or with messages out of order or out of range, is [`Error::BadPage`].
    #[inline(always)]
    pub fn pull(&mut self, queue: QueueId, max: usize, deliver: impl FnMut(Message)) -> Result<usize> {
        if max == 0 {
            return self.queues.get(queue).map(|_| 0);
        }
        if self.scheduler.has_future {
            return self.pull_beside_futures(queue, max, deliver);
        }
        self.call(
            #[inline(always)]
            |group| group.pull_messages(queue, max, deliver),
        )
    }

    #[inline(always)]
    pub(super) fn pull_messages(
        &mut self,
        id: QueueId,
        max: usize,
        mut deliver: impl FnMut(Message),
    ) -> Result<usize> {
        let mut queue = self.queues.get_mut(id)?;
        self.scheduler.note_pull(queue);
        (queue.consumers.credit, queue.consumers.report) = (max, Report::Wanted);
        if !queue.messages.has_next() {
            self.scheduler.note_empty_pull(queue);
            return Ok(0);
        }
        if queue.messages.must_read() {
            self.scheduler.budget = Budget::FULL;
            self.read_for_pull(id.slot())?;
            queue = self.queues.get_mut(id)?;
            // The read has reported the queue, but this pull takes its page.
            queue.consumers.report = Report::Wanted;
        }

        let (scheduler, mut count, mut bytes) = (&mut self.scheduler, 0, 0);
        while count < max
            && let Some(message) = queue.messages.deliver()
        {
            (count, bytes) = (count + 1, bytes + u64::from(message.size_bytes));
            // Count first, so that the totals stay right if the consumer panics.
            scheduler.memory.cached_bytes -= u64::from(message.size_bytes);
            scheduler.memory.unsent_bytes += u64::from(message.size_bytes);
            scheduler.counters.delivered.add(1);
            deliver(message);
        }
        if count == 0 {
            if queue.messages.counts.requeued > 0 {
                scheduler.report_late(queue)?;
            }
            scheduler.note_empty_pull(queue);
        } else {
            scheduler.set_wait(queue, None);
            (queue.consumers.credit, queue.consumers.was_empty) = (max - count, false);
            queue.weight.consumed_bytes += bytes / DELIVERY_DIVISOR;
            if queue.reads_ahead {
                scheduler.read_ahead(queue, bytes);
            }
        }
        scheduler.report(queue);
        Ok(count)
    }

    /// Acknowledges a message in flight, and returns it. See [`owning::Group::ack`](crate::owning::Group::ack).
    ///
    /// Free its body, and delete it from the store. If the body was released, by [`release_body`](Group::release_body)
    /// or after [`sent`](Group::sent), there is none to free: `user` is 0, and `size_bytes` is only the overhead that
    /// was still counted.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the message is not in flight.
    #[inline(always)]
    #[doc(alias = "settle")]
    pub fn ack(&mut self, queue: QueueId, sequence: u64) -> Result<Message> {
        self.with_queue(
            queue,
            #[inline(always)]
            |scheduler, queue| {
                let Some((state, size_bytes, message)) = queue.messages.ack(sequence) else {
                    scheduler.note_late_ack(queue, sequence);
                    return Err(not_in_flight(sequence));
                };
                match state {
                    State::Sent => scheduler.memory.sent_bytes -= size_bytes,
                    State::Unsent => scheduler.memory.unsent_bytes -= size_bytes,
                    _ => {}
                }
                queue.weight.consumed_bytes += size_bytes;
                queue.totals.acknowledged += 1;
                scheduler.counters.acknowledged.add(1);
                scheduler.release(queue, message.size_bytes.into(), true);
                Ok(message)
            },
        )
    }

    /// Reports that the socket write of a message in flight has completed, and hands its body to the group. See
    /// [`owning::Group::sent`](crate::owning::Group::sent).
    ///
    /// Do not use the body afterwards, and free it only if [`ack`](Group::ack) returns it. That call returns a `user`
    /// of 0 for a released body, so give no body that value. The group may pass the body to [`Store::discard`] in this
    /// call, or in any later one that may discard the queue's bodies.
    ///
    /// If the message has been redelivered in the meantime, this hands over the body of the new delivery. So give each
    /// socket write its own reference to the body, as well as each row that you fetch.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the message is not in flight or the queue is not in this group, which is normal when a
    /// socket write completes late.
    #[inline(always)]
    pub fn sent(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.with_delivery(
            queue,
            sequence,
            #[inline(always)]
            |scheduler, queue| {
                if scheduler.wants_sent_bodies(queue) {
                    return scheduler.release_body(queue, sequence);
                }
                let bytes = queue.messages.mark_sent(sequence)?;
                scheduler.memory.unsent_bytes -= bytes;
                scheduler.memory.sent_bytes += bytes;
                Some(scheduler.note_growth(queue))
            },
        )
    }

    /// Passes the body of a message in flight to [`Store::discard`] at once. See
    /// [`owning::Group::release_body`](crate::owning::Group::release_body).
    ///
    /// A late call can release the body of a redelivery, and a reread discards second copies of other messages. So give
    /// each socket write and each fetched row its own reference, and free a body by its `user`, not by its sequence
    /// number.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the message is not in flight or the queue is not in this group, which is normal when a
    /// socket write completes late.
    #[inline]
    pub fn release_body(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.with_delivery(queue, sequence, |scheduler, queue| scheduler.release_body(queue, sequence))
    }

    /// Runs a call that a late socket completion may make, for which a removed queue is no misuse.
    #[inline(always)]
    fn with_delivery(
        &mut self,
        id: QueueId,
        sequence: u64,
        work: impl FnOnce(&mut Scheduler, &mut Queue<S>) -> Option<()>,
    ) -> Result<()> {
        let found = self.call(
            #[inline(always)]
            |group| work(&mut group.scheduler, group.queues.get_mut(id).ok()?),
        );
        found.ok_or(not_in_flight(sequence))
    }

    /// Returns a message in flight to its original position, and counts a redelivery. See
    /// [`owning::Group::requeue`](crate::owning::Group::requeue).
    ///
    /// The body belongs to the group again, so do not free it.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the message is not in flight.
    pub fn requeue(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.with_queue(queue, |scheduler, queue| {
            scheduler.return_message(queue, sequence, true)?;
            queue.consumers.requeue_reviews = REQUEUE_REVIEWS;
            queue.totals.requeued += 1;
            Ok(scheduler.counters.requeued.add(1))
        })
    }

    /// Requeues all of the queue's messages in flight. See
    /// [`owning::Group::requeue_all`](crate::owning::Group::requeue_all).
    ///
    /// Their bodies belong to the group again, so calling this before `remove_queue` makes [`Store::discard`] free them
    /// too.
    pub fn requeue_all(&mut self, queue: QueueId) -> Result<()> {
        self.with_queue(queue, |scheduler, queue| {
            if scheduler.requeue_all(queue) > 0 {
                queue.consumers.requeue_reviews = REQUEUE_REVIEWS;
            }
            Ok(scheduler.finish(queue))
        })
    }

    /// Returns a message in flight to its original position, without counting a redelivery. See
    /// [`owning::Group::put_back`](crate::owning::Group::put_back).
    ///
    /// The body belongs to the group again, so do not free it.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the message is not in flight.
    pub fn put_back(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.with_queue(queue, |scheduler, queue| {
            scheduler.return_message(queue, sequence, false)?;
            queue.totals.put_back += 1;
            Ok(scheduler.counters.put_back.add(1))
        })
    }

    /// Reports that the queue's last consumer has left, and requeues all its messages in flight. See
    /// [`owning::Group::consumers_left`](crate::owning::Group::consumers_left).
    ///
    /// Their bodies belong to the group again, so do not free them.
    pub fn consumers_left(&mut self, queue: QueueId) -> Result<()> {
        self.with_queue(queue, |scheduler, queue| {
            let consumers = &mut queue.consumers;
            consumers.keep_credit_for_one_message();
            (consumers.report, consumers.are_present) = (Report::No, false);
            (consumers.have_pulled, consumers.has_ignored_report) = (false, false);
            let lacked_memory_at = consumers.lacked_memory_at;
            scheduler.set_wait(queue, None);
            queue.consumers.lacked_memory_at = lacked_memory_at;
            scheduler.requeue_all(queue);
            if queue.read.lacks_memory() {
                scheduler.cancel_read(queue);
            }
            scheduler.release_unused_page(queue);
            Ok(scheduler.finish(queue))
        })
    }
}

impl Scheduler {
    #[inline(always)]
    fn note_empty_pull<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.set_wait(queue, Some(queue.reason_to_wait()));
        queue.consumers.was_empty = true;
    }

    #[cold]
    #[inline(never)]
    fn note_late_ack<S: Store>(&mut self, queue: &mut Queue<S>, sequence: u64) {
        queue.messages.excuse(sequence);
        self.follow_gaps(queue);
        self.report(queue);
    }

    #[inline(never)]
    fn release_body<S: Store>(&mut self, queue: &mut Queue<S>, sequence: u64) -> Option<()> {
        let at = queue.messages.find_in_flight(sequence)?;
        self.change(queue, |messages| messages.release(at));
        // A tiny body frees no bytes, but it may have been the last one.
        Some(self.retry_soon(queue))
    }

    fn return_message<S: Store>(
        &mut self,
        queue: &mut Queue<S>,
        sequence: u64,
        is_redelivery: bool,
    ) -> Result<()> {
        let at = queue.messages.find_in_flight(sequence).ok_or(not_in_flight(sequence))?;
        self.change(queue, |messages| messages.requeue(at, is_redelivery));
        Ok(self.finish(queue))
    }

    fn requeue_all<S: Store>(&mut self, queue: &mut Queue<S>) -> u64 {
        let count = self.reclaim_deliveries(queue);
        queue.totals.requeued += count;
        self.counters.requeued.add(count);
        count
    }

    /// Requeues all messages in flight without counting them in the statistics, and returns their number.
    pub fn reclaim_deliveries<S: Store>(&mut self, queue: &mut Queue<S>) -> u64 {
        self.change(queue, Messages::requeue_all)
    }
}
