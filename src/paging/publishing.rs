//! The calls that add messages to a queue, and those that remove them without a delivery.

use super::caching::Push;
use super::messages::{Messages, Run, State};
use super::queue::Queue;
use super::reads::Read;
use super::scheduler::Scheduler;
use super::{Group, QueueId};
use crate::cursor::{Message, Store};
use crate::error::messages::{
    COUNT_WITHIN_RANGE, EMPTY_RESERVATION, FOREIGN_RESERVATION, NO_READ_IN_PROGRESS,
};
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::usage::{Reservation, Usage};

/// Adding messages.
impl<S: Store> Group<S> {
    /// Adds a range with a known number of recovered messages to the queue's backlog. See
    /// [`owning::Group::open_counted`](crate::owning::Group::open_counted).
    pub fn open_counted(&mut self, queue: QueueId, first: u64, last: u64, messages: u64) -> Result<()> {
        self.with_queue(queue, |scheduler, queue| {
            let mut run = None;
            if last > 0 {
                queue.messages.check_new("first", first)?;
                queue.messages.check_new("last", last)?;
                if first > last {
                    return Err(Error::Invalid {
                        argument: "last",
                        value: last.into(),
                        expected: "at least first",
                    });
                }
                run = Some(Run::counted(first, last, messages));
            }
            if messages > run.map_or(0, |run| run.count) {
                let expected = COUNT_WITHIN_RANGE;
                return Err(Error::Invalid { argument: "messages", value: messages.into(), expected });
            }
            if let Some(run) = run {
                scheduler.change(queue, |messages| messages.open(run))?;
                queue.history.note_open();
            }
            Ok(scheduler.report(queue))
        })
    }

    /// Adds a range with an unknown number of recovered messages to the queue's backlog. See
    /// [`owning::Group::open`](crate::owning::Group::open).
    pub fn open(&mut self, queue: QueueId, first: u64, last: u64) -> Result<()> {
        self.open_counted(queue, first, last, 0)
    }

    /// Appends a new message to the queue, and returns whether the group has cached it. See
    /// [`owning::Group::push`](crate::owning::Group::push).
    ///
    /// `is_open` means that the message's write is uncommitted. After `true`, the body belongs to the group, until a
    /// pull delivers it or it goes to [`Store::discard`]. After `false`, the message is in the backlog, and you free
    /// the body once it is stored. After an error, the body remains yours too.
    #[inline(always)]
    pub fn push(&mut self, queue: QueueId, message: Message, is_open: bool) -> Result<bool> {
        let push = Push { is_uncommitted: is_open, is_reserved: false };
        self.with_queue(
            queue,
            #[inline(always)]
            |scheduler, queue| scheduler.push(queue, &message, push),
        )
    }

    /// Like [`push`](Group::push), for a message whose bytes a producer has already reserved at the queue's tracker.
    /// See [`owning::Group::push_reserved`](crate::owning::Group::push_reserved).
    ///
    /// After `true`, the group owns the body and the reserved bytes, and `reservation` is `None`. After `false` or an
    /// error, both remain yours, so keep the reservation until you free the body. A `reservation` of `None` is
    /// [`Error::Misuse`]. One whose bytes differ from `message.size_bytes` is [`Error::Invalid`].
    #[inline]
    pub fn push_reserved(
        &mut self,
        queue: QueueId,
        message: Message,
        reservation: &mut Option<Reservation<'_>>,
        is_open: bool,
    ) -> Result<bool> {
        self.queues.get(queue)?;
        let reserved = reservation.as_ref().ok_or(EMPTY_RESERVATION)?;
        let is_cached =
            self.push_reserved_bytes(queue, message, reserved.usage(), reserved.bytes(), is_open)?;
        reservation.take_if(|_| is_cached).map(Reservation::detach);
        Ok(is_cached)
    }

    /// Like `push_reserved`, for `bytes` that are reserved at `usage`. The queue takes them over if it caches the
    /// message.
    #[inline(always)]
    pub(crate) fn push_reserved_bytes(
        &mut self,
        queue: QueueId,
        message: Message,
        usage: &Shared<Usage>,
        bytes: u64,
        is_open: bool,
    ) -> Result<bool> {
        self.with_queue(queue, |scheduler, queue| {
            if !queue.account.has_own_tracker || !usage.is_same(&queue.account.usage) {
                return Err(FOREIGN_RESERVATION);
            }
            if bytes != u64::from(message.size_bytes) {
                let expected = "the size of the message";
                return Err(Error::Invalid { argument: "the reservation", value: bytes.into(), expected });
            }
            scheduler.push(queue, &message, Push { is_uncommitted: is_open, is_reserved: true })
        })
    }

    /// Reports that an uncommitted message is now in the store. See
    /// [`owning::Group::committed`](crate::owning::Group::committed).
    ///
    /// If the message was not cached, any reservation for it remains yours.
    #[inline(always)]
    pub fn committed(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.with_queue(
            queue,
            #[inline(always)]
            |scheduler, queue| scheduler.commit(queue, sequence),
        )
    }

    /// Removes an uncommitted message that will never be stored. See
    /// [`owning::Group::aborted`](crate::owning::Group::aborted).
    ///
    /// If the message was cached, its body goes to [`Store::discard`]. Otherwise, it is still yours to free.
    pub fn aborted(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.with_queue(queue, |scheduler, queue| {
            scheduler.end_write(queue, sequence, false)?;
            Ok(scheduler.finish(queue))
        })
    }

    /// Completes a background read, for which [`Store::fetch`] has returned
    /// [`FETCH_STARTED`](crate::cursor::FETCH_STARTED).
    ///
    /// Pass the messages, which must follow the rules of `fetch`, or your store's error code. Every such read requires
    /// this call, even after `clear`, unless its queue was removed. A failed read or an invalid page does not make this
    /// call fail: the next pull that needs the page returns the error.
    ///
    /// Complete each read exactly once. To time one out, pass an error code, and mark your request as finished. If its
    /// result still arrives, free it instead of passing it to this call: the queue would mistake it for the result of
    /// its next read, and could skip messages without an error.
    ///
    /// The group takes over the bodies in the page, and discards at once those that it cannot use, such as all bodies
    /// of an invalid page. If you report an error, free whatever you had loaded.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue has no read in progress, or is not in this group. The bodies then remain yours.
    pub fn fetched(&mut self, queue: QueueId, page: std::result::Result<&[Message], i32>) -> Result<()> {
        self.complete_read(queue, page.map_err(Error::Store))
    }

    /// Like `fetched`, but also accepts errors that have no store code, such as a read pool's timeout.
    pub(crate) fn complete_read(&mut self, queue: QueueId, page: Result<&[Message]>) -> Result<()> {
        self.with_queue(queue, |scheduler, queue| {
            queue.read.running().ok_or(NO_READ_IN_PROGRESS)?;
            Ok(scheduler.complete_read(queue, page.map(|rows| (rows, rows.len()))))
        })
    }
}

/// Expiring and purging messages.
impl<S: Store> Group<S> {
    /// Removes a message that you have deleted from the store, for example because it has expired. See
    /// [`owning::Group::remove_message`](crate::owning::Group::remove_message).
    ///
    /// If the message is in flight and its body is still yours, this call returns it, so free that body when the
    /// consumer is done. A cached or [`sent`](Group::sent) body goes to [`Store::discard`].
    pub fn remove_message(&mut self, queue: QueueId, sequence: u64) -> Result<Option<Message>> {
        self.with_queue(queue, |scheduler, queue| {
            if let Read::Running(read) = &mut queue.read {
                read.query.note_removal(sequence, scheduler.gaps.most_brief_ranges());
            }
            let (bytes, most_ranges) = (queue.messages.counts.bytes(), scheduler.gaps.most_lasting_ranges());
            let (state, unsent) = scheduler.change(queue, |messages| messages.remove(sequence, most_ranges));
            if state == State::Stored {
                queue.history.note_removal(sequence);
            } else if state.is_in_flight() {
                queue.totals.removed_in_flight += 1;
                queue.weight.consumed_bytes += bytes - queue.messages.counts.bytes();
            }
            if state != State::Gone && !state.is_in_flight() {
                scheduler.expect_removals(queue);
            }
            scheduler.note_removal(queue);
            Ok(unsent)
        })
    }

    /// Removes all messages up to and including `sequence`, before you delete their rows. See
    /// [`owning::Group::remove_through`](crate::owning::Group::remove_through).
    ///
    /// Their cached bodies go to [`Store::discard`], as does that of a message in flight if you later return it.
    pub fn remove_through(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.with_queue(queue, |scheduler, queue| {
            scheduler.change(queue, |messages| messages.remove_through(sequence));
            queue.history.note_removal(sequence);
            Ok(scheduler.note_removal(queue))
        })
    }

    /// Purges the messages that are neither in flight nor uncommitted. See
    /// [`owning::Group::clear`](crate::owning::Group::clear).
    ///
    /// Their cached bodies go to [`Store::discard`]. A background read in progress still requires
    /// [`fetched`](Group::fetched), which discards its page.
    pub fn clear(&mut self, queue: QueueId) -> Result<()> {
        self.with_queue(queue, |scheduler, queue| {
            scheduler.change(queue, Messages::clear);
            Ok(scheduler.note_removal(queue))
        })
    }

    /// Gives up the messages at which a queue has stopped, so that it delivers the later ones. See
    /// [`owning::Group::skip_missing`](crate::owning::Group::skip_missing).
    pub fn skip_missing(&mut self, queue: QueueId) -> Result<()> {
        self.with_queue(queue, |scheduler, queue| {
            scheduler.skip_missing(queue);
            Ok(scheduler.note_removal(queue))
        })
    }
}

impl Scheduler {
    /// A queue may have been waiting for the memory of the removed messages, or have failed to read them.
    fn note_removal<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.follow_gaps(queue);
        if !queue.messages.has_next() && queue.read.running().is_none() {
            self.cancel_read(queue);
            self.set_wait(queue, queue.consumers.wait.map(|_| queue.reason_to_wait()));
        }
        self.retry_soon(queue);
        self.note_new_state(queue);
    }
}
