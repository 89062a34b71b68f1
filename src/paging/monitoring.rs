//! The calls that report the statistics of a group and its queues.

use super::{Group, Monitor, QueueId, ReadCause, ReadCauses, Stats};
use crate::cursor::{self, Store};
use crate::error::Result;

/// Monitoring.
impl<S: Store> Group<S> {
    /// Returns the group's statistics. See [`owning::Group::stats`](crate::owning::Group::stats).
    pub fn stats(&self) -> Stats {
        self.scheduler.counters.stats()
    }

    /// Returns how many completed store reads had each [`ReadCause`]. See
    /// [`owning::Group::read_causes`](crate::owning::Group::read_causes).
    pub fn read_causes(&self) -> ReadCauses {
        self.scheduler.counters.read_causes()
    }

    /// Returns why the queue's last completed read did not load more messages. See
    /// [`owning::Group::last_read_cause`](crate::owning::Group::last_read_cause).
    pub fn last_read_cause(&self, queue: QueueId) -> Result<Option<ReadCause>> {
        Ok(self.queues.get(queue)?.history.last_cause)
    }

    /// Returns a handle through which any thread can read the group's statistics. See
    /// [`owning::Group::monitor`](crate::owning::Group::monitor).
    pub fn monitor(&self) -> Monitor {
        Monitor(self.scheduler.counters.clone())
    }

    /// Returns one queue's statistics. See [`owning::Group::queue_stats`](crate::owning::Group::queue_stats).
    pub fn queue_stats(&self, queue: QueueId) -> Result<cursor::Stats> {
        Ok(self.queues.get(queue)?.stats())
    }

    /// Returns whether the queue's consumers are being held up by a lack of memory. See
    /// [`owning::Group::waits_for_memory`](crate::owning::Group::waits_for_memory).
    pub fn waits_for_memory(&self, queue: QueueId) -> Result<bool> {
        Ok(self.queues.get(queue)?.waits_for_memory(self.scheduler.now))
    }

    /// Returns the number of messages at which queues have stopped, because their stores keep leaving them out. See
    /// [`owning::Group::missing_messages`](crate::owning::Group::missing_messages).
    pub fn missing_messages(&self) -> u64 {
        self.scheduler.counters.missing.get()
    }

    /// Returns the number of missing messages at which one queue has stopped. See
    /// [`owning::Group::queue_missing_messages`](crate::owning::Group::queue_missing_messages).
    pub fn queue_missing_messages(&self, queue: QueueId) -> Result<u64> {
        Ok(self.queues.get(queue)?.missing_messages())
    }
}
