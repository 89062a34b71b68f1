//! The owning group's setters, which pass each setting on to the raw group.

#[cfg(doc)]
use super::QueueOptions;
use super::{Group, QueueId, Store};
#[cfg(doc)]
use crate::cursor;
#[cfg(doc)]
use crate::error::Error;
use crate::error::Result;

/// Changing settings.
impl<S: Store> Group<S> {
    /// Enables or disables read-ahead, with which a queue reads its next page before its cache is empty.
    ///
    /// It is off by default, and can be switched at any time. When it is on, a pull that leaves less than a page in the
    /// cache starts the next read, provided that there is memory to spare. That hides the latency of a slow store whose
    /// reads run in the background. If such a read fails, the cached messages are still delivered, and the first pull
    /// that needs the page reports the error.
    ///
    /// # Errors
    /// - [`Error::Invalid`] if `is_on` is true and the queue has the option
    ///   [`lazy_dispatch`](cursor::Options::lazy_dispatch).
    /// - [`Error::Misuse`] if the queue was removed or belongs to another group.
    pub fn set_read_ahead(&mut self, queue: QueueId, is_on: bool) -> Result<()> {
        self.raw.set_read_ahead(queue, is_on)
    }

    /// Sets the usage from which the group reclaims the memory of slow and hung consumers. The default is 50 %, the
    /// highest value that the guarantee of progress covers; 0 means at any usage. You can change it at any time.
    ///
    /// The group may release all of a queue's bodies that you have reported with [`Group::sent`] whenever the queue's
    /// tracker, or any above it, is at `percent` of its limit or more, or the queue waits for memory. It also releases
    /// them for a waiting reservation that evictions have not satisfied. In a queue that has recently requeued, it may
    /// postpone a release to a later call, even if the shortage ends in the meantime.
    ///
    /// # Errors
    /// [`Error::Invalid`] if `percent` is above 100. The group is then unchanged.
    pub fn set_reclaim_percent(&mut self, percent: u32) -> Result<()> {
        self.raw.set_reclaim_percent(percent)
    }

    /// Replaces the default limit on the store reads that the group has in progress at once; 0 means no limit.
    ///
    /// Without a limit, thousands of backlogs would reserve memory for reads that only wait for a connection, and pages
    /// would shrink. The default limit applies from 70 % usage, and allows one read for every 4 MiB of the memory
    /// limit, divided among the tracker's groups. A smaller group still gets eight reads, with smaller pages.
    ///
    /// Set your own limit if the store has more connections than that can keep busy: about four reads per connection,
    /// or two if the memory limit is below 64 MiB. It applies at any usage, and does not shorten pages. You can change
    /// it at any time, and reads in progress are not affected.
    ///
    /// At either limit, further queues wait in FIFO order without reserving a page, and
    /// [`next_ready`](Group::next_ready) starts each read when its turn comes. That call may therefore run
    /// [`Store::read`] of any queue, even if its consumers have left. Meanwhile, the queue's pulls return no messages
    /// and report [`Wait::Commit`](cursor::Wait::Commit), as during a read.
    ///
    /// Under your own limit, every read must complete, if only by a timeout, or it keeps its slot. The default limit
    /// lets all waiting queues read once none has moved for 100 ticks. Retries of failed reads neither wait nor count,
    /// so no limit replaces a connection pool. Stores that can hang independently belong in separate groups.
    ///
    /// # Errors
    /// It does not fail.
    pub fn set_max_reads(&mut self, max_reads: u64) -> Result<()> {
        self.raw.set_max_reads(max_reads)
    }
}
