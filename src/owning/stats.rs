//! The owning group's methods that report the statistics of the raw group and its queues.

#[cfg(doc)]
use super::QueueOptions;
use super::{Group, Monitor, QueueId, ReadCause, ReadCauses, Stats, Store};
use crate::cursor;
#[cfg(doc)]
use crate::error::Error;
use crate::error::Result;

/// Monitoring.
impl<S: Store> Group<S> {
    /// Returns the group's statistics. To read them from another thread, use a [`monitor`](Group::monitor).
    ///
    /// The field names call a store read a *fetch*. The counters are totals since the group was created, including
    /// queues that have been removed. The counts of queues are those of this moment.
    pub fn stats(&self) -> Stats {
        self.raw.stats()
    }

    /// Returns how many of the group's completed store reads had each [`ReadCause`], which shows why pages are short.
    ///
    /// For a page with room to spare, the cause is an estimate, whose limits `queuecore.h` lists under
    /// `qc_group_get_read_cause_count`. Other threads can get the same counts from a [`monitor`](Group::monitor).
    pub fn read_causes(&self) -> ReadCauses {
        self.raw.read_causes()
    }

    /// Returns why the queue's last completed store read did not load more messages, or `None` if none has completed.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn last_read_cause(&self, queue: QueueId) -> Result<Option<ReadCause>> {
        self.raw.last_read_cause(queue)
    }

    /// Returns the number of committed messages at which queues have stopped, because the store keeps leaving them out
    /// of its pages.
    ///
    /// In a healthy broker, it is 0. Otherwise, see [`skip_missing`](Group::skip_missing). Purging or removing a queue
    /// resets that queue's part.
    ///
    /// The number is a lower bound, because a queue cannot prove every skip:
    /// - It covers recovered messages only after [`open_counted`](Group::open_counted), and nothing in a queue with
    ///   [`store_expires_rows`](QueueOptions::with_store_expires_rows).
    /// - If a backlog's sequence numbers have gaps, a skipped row can pass for one of them. The queue then stops only
    ///   at the end of that backlog or later, and cannot return to the row. Removed and aborted messages count as such
    ///   gaps unless the queue remembers them. It has room for 64 separate ranges of them, and for up to 4,096 while
    ///   the queues of its group have fewer than about 30,000 together.
    /// - With such gaps, removing a message that is already gone can hide a skip altogether. So can `remove_through`,
    ///   opening another range without a count, a failed allocation, or a backlog of over four billion messages.
    /// - It cannot detect a row with the right sequence number but the wrong body, or a lost row that no read has asked
    ///   for yet.
    ///
    /// Other threads can get the same number from a [`monitor`](Group::monitor).
    pub fn missing_messages(&self) -> u64 {
        self.raw.missing_messages()
    }

    /// Returns one queue's part of [`missing_messages`](Group::missing_messages): the committed messages at which it
    /// has stopped.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn queue_missing_messages(&self, queue: QueueId) -> Result<u64> {
        self.raw.queue_missing_messages(queue)
    }

    /// Returns a handle through which any thread can read the group's statistics, for example to export metrics.
    ///
    /// The handle is `Send`, `Sync` and `Clone`, and never waits for the group's thread. It may outlive the group, and
    /// then reports no queues and the final totals.
    pub fn monitor(&self) -> Monitor {
        self.raw.monitor()
    }

    /// Returns a snapshot of one queue's statistics, including the reason why its last pull returned nothing.
    ///
    /// `in_memory` is the number of cached messages, `held` the number in flight, and `bytes` the size of both.
    /// To diagnose a stalled queue, start with `last_wait`. Then see `oldest_open_write`, the sequence number of
    /// the oldest uncommitted message, and `pending_read`, the first sequence number of a deferred read that is still
    /// in progress.
    ///
    /// A [`Monitor`] cannot read these statistics, so collect them on the group's thread.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn queue_stats(&self, queue: QueueId) -> Result<cursor::Stats> {
        self.raw.queue_stats(queue)
    }

    /// Returns whether the queue's consumers are waiting for memory, at the queue's own limit or at a parent's.
    ///
    /// This is true if the last pull returned nothing for lack of memory, and either is still waiting or was made
    /// within the last 1,000 ticks. The second case keeps a starving consumer visible between its polls. For alerts,
    /// prefer this to the statistic [`last_wait`](cursor::Stats::last_wait), which can keep its value until the
    /// next pull, and a consumer without credit never makes one.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn waits_for_memory(&self, queue: QueueId) -> Result<bool> {
        self.raw.waits_for_memory(queue)
    }
}
