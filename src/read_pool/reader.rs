//! A queue's handle to a pool. `owning/read_pool.rs` adds its public method, `submit`.

use super::schedule_and_backoff::{ReaderId, Request};
use super::type_erasure::Read;
use super::workers_and_timeouts::Workers;
use crate::memory::Shared;
use crate::sync::next_number;
use std::fmt;

/// One queue's handle for submitting reads to a [`ReadPool`](crate::owning::read_pool::ReadPool). Keep it in
/// the queue's store.
///
/// Dropping it discards the queue's waiting read, and does not wait for a running one. If you keep the store that
/// [`remove_queue`](crate::owning::Group::remove_queue) returns, the pool still runs the waiting query, and the group
/// ignores the result.
///
/// # Threads
/// A reader is `Send` and `Sync`, and may outlive its pool. If it is dropped with a read waiting, the current thread
/// drops that query, and may run the group's [wake-up callback](crate::owning::Group::on_signal).
pub struct Reader<C> {
    pub(super) workers: Shared<Workers<C>>,
    id: ReaderId,
}

impl<C> Reader<C> {
    pub(crate) fn new(workers: &Shared<Workers<C>>) -> Self {
        Reader { workers: workers.clone(), id: ReaderId(next_number()) }
    }

    /// Returns false if the pool has stopped, and has therefore failed the read.
    pub(crate) fn submit_read(&self, queue: u64, read: Read<C>) -> bool {
        self.workers.submit(Request { reader: self.id, queue }, read)
    }

    pub(crate) fn discard_waiting(&self) {
        self.workers.remove_reader(self.id);
    }
}

impl<C> Drop for Reader<C> {
    fn drop(&mut self) {
        self.discard_waiting();
    }
}

impl<C> fmt::Debug for Reader<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader").finish_non_exhaustive()
    }
}
