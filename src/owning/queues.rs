//! The owning group's methods that add, open, remove and list queues, and skip their missing messages.

use super::store_adapter::StoreAdapter;
use super::{Group, QueueId, QueueOptions, Store};
#[cfg(doc)]
use crate::cursor;
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::usage::Usage;

/// Managing queues.
impl<S: Store> Group<S> {
    /// Adds an empty queue that reads from `store`, and returns its ID.
    ///
    /// The queue gets its own [memory tracker](Group::usage), a child of the group's, and has no consumers until its
    /// first [`pull`](Group::pull). If the store already contains messages, call [`open_counted`](Group::open_counted)
    /// or [`open`](Group::open) next.
    ///
    /// `QueueOptions::default()` suits most queues. Set the first five options below on [`QueueOptions`], and pass the
    /// others as a [`cursor::Options`] to [`QueueOptions::with_cursor_options`]. Unlike in C, 0 does not select the
    /// default of a cursor option. Only the limit can be changed later, through the queue's tracker.
    ///
    /// | Option | Default | Meaning |
    /// |---|---|---|
    /// | `with_limit` | 0 (none) | The queue's own limit for cached and in-flight messages, in bytes. |
    /// | `with_hard_limit` | Off | Wait for memory instead of loading one message beyond 110 % of a parent's limit. |
    /// | `with_page_messages` | 200 | The maximum number of messages per store read, capped at 65,536. |
    /// | `with_page_bytes` | 1 MiB | The maximum bytes per store read. A single message may be larger. |
    /// | `with_store_expires_rows` | Off | The store deletes rows by itself, so never stop at a missing row. |
    /// | `high_percent` | 70 | The percentage of the queue's own limit at which it stops caching and reading. |
    /// | `lazy_dispatch` | Off | Read only as many messages as a pull asks for. |
    /// | `bypass_cache` | Off | Never cache new messages, so that each one is read from the store. |
    ///
    /// # Errors
    /// On any error, `store` is dropped.
    /// - [`Error::Invalid`] if `high_percent` is not between 1 and 100, `page_messages` is 0, the limit exceeds 2^56
    ///   bytes, or the tracker hierarchy would have more than 1,000 levels.
    /// - [`Error::Full`] if the group already has 2^24 queues.
    /// - [`Error::NoMemory`] if an allocation fails.
    pub fn add_queue(&mut self, store: S, options: QueueOptions) -> Result<QueueId> {
        let id =
            self.raw.add_queue(StoreAdapter::new(store, self.mailbox.clone(), self.heap.clone()), options)?;
        self.raw.store_mut(id)?.id = Some(id);
        Ok(id)
    }

    /// Recovers a queue like [`open`](Group::open), and also takes the number of its stored messages, so that the queue
    /// stops if a read leaves out any of them. Prefer it whenever you know that number.
    ///
    /// `messages` is a lower bound on the messages that the queue should deliver, and 0 is the same as
    /// [`open`](Group::open). Only the exact number reveals every skip. Leave out acknowledged messages whose rows
    /// remain, because a count that is too high stops the queue until [`skip_missing`](Group::skip_missing). Take the
    /// number from a counter or a separate query, because a faulty page query would also leave the rows that it skips
    /// out of the count.
    ///
    /// # Errors
    /// Those of [`open`](Group::open), and [`Error::Invalid`] if the range cannot hold that many messages. The queue is
    /// then unchanged.
    pub fn open_counted(&mut self, queue: QueueId, first: u64, last: u64, messages: u64) -> Result<()> {
        self.raw.open_counted(queue, first, last, messages)
    }

    /// Registers the messages that a queue's store already contains, typically after a restart.
    ///
    /// The sequence numbers from `first` to `last`, inclusive, become the queue's backlog. The range may have gaps, and
    /// nothing is read until a consumer pulls. Call this before the first [`push`](Group::push), and number new
    /// messages above `last`. A `last` of 0 means that the store is empty, in which case `first` is ignored.
    ///
    /// Further calls may add higher ranges, but each range is read separately, so prefer one call for the whole
    /// backlog.
    ///
    /// # Errors
    /// - [`Error::Invalid`] if `first` is 0, is above `last`, or is not above every sequence number that the queue has
    ///   already been given, or if `last` is `u64::MAX`.
    /// - [`Error::NoMemory`] if an allocation fails.
    /// - [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn open(&mut self, queue: QueueId, first: u64, last: u64) -> Result<()> {
        self.raw.open(queue, first, last)
    }

    /// Removes a queue from the group, and returns its store.
    ///
    /// The queue's bodies, including those that are in flight or uncommitted, are dropped on the calling thread, and
    /// their memory is released. Nothing is deleted from your storage, and the result of a deferred read is discarded
    /// when it arrives. The ID becomes invalid, so do not report the outcomes of uncommitted writes. The queue's
    /// tracker is stopped and loses its listener, so requests that wait there, now or later, fail with
    /// [`Error::Stopped`].
    ///
    /// This call blocks until the callbacks that other threads are running for the queue have returned, which can
    /// include the [wake-up callback](Group::on_signal). Do not hold a lock that they take.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn remove_queue(&mut self, queue: QueueId) -> Result<S> {
        self.raw.requeue_all(queue)?;
        let store = self.raw.store_mut(queue)?.store.take();
        self.raw.remove_queue(queue)?;
        store.ok_or(Error::Internal)
    }

    /// Returns whether the queue belongs to this group and has not been removed.
    ///
    /// Check this when handling an event that can outlive its queue, such as a write completion, because other calls
    /// fail with [`Error::Misuse`] for a removed queue.
    pub fn contains(&self, queue: QueueId) -> bool {
        self.raw.contains(queue)
    }

    /// Returns the IDs of all queues in the group, in no particular order.
    pub fn queues(&self) -> impl Iterator<Item = QueueId> {
        self.raw.queues()
    }

    /// Returns the queue's memory tracker, which counts its cached and in-flight messages.
    ///
    /// Use it to change the queue's limit, to check for memory pressure, or to reserve memory for
    /// [`push_reserved`](Group::push_reserved). Any thread may use a clone of the handle. A clone stays valid after the
    /// queue is removed, but requests that would have to wait then fail with [`Error::Stopped`].
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn usage(&self, queue: QueueId) -> Result<&Shared<Usage>> {
        self.raw.usage(queue)
    }

    /// Returns the store that was passed to [`add_queue`](Group::add_queue) for this queue.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn store(&self, queue: QueueId) -> Result<&S> {
        self.raw.store(queue)?.store.as_ref().ok_or(Error::Internal)
    }

    /// Returns the queue's store mutably, so that you can write or delete messages, or update your per-queue state.
    ///
    /// The group does not notice such changes. Report new messages with [`push`](Group::push), and deletions of
    /// unacknowledged ones with [`remove_message`](Group::remove_message) or [`clear`](Group::clear).
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn store_mut(&mut self, queue: QueueId) -> Result<&mut S> {
        self.raw.store_mut(queue)?.store.as_mut().ok_or(Error::Internal)
    }

    /// Gives up the messages at which a queue has stopped, so that it delivers the later ones.
    ///
    /// A queue stops at messages that its store has provably left out of a page. It reads the gap again, and then fails
    /// a pull with [`Error::Missing`] about once per 100 ticks, until the rows reappear or you report them with
    /// [`remove_message`](Group::remove_message). Call this instead once you know that the rows are permanently lost,
    /// typically on an operator's command. A store that expires rows by itself needs the option
    /// [`store_expires_rows`](QueueOptions::with_store_expires_rows).
    ///
    /// The call covers only as many messages as [`queue_missing_messages`](Group::queue_missing_messages) reports now,
    /// and does nothing if that is 0. The queue reads the gap once more, so it still delivers the rows that you have
    /// restored, but if your sequence numbers have gaps, it may already have passed them. If a later page lacks others,
    /// it stops again. The call does not delete rows, so a restart recovers any that still exist.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn skip_missing(&mut self, queue: QueueId) -> Result<()> {
        self.raw.skip_missing(queue)
    }
}
