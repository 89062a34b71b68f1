//! Passes the completed reads of a read pool to a raw group.
//!
//! Like the owning groups, it collects pages at the start of `next_ready`, and leaves their order to the group. But a
//! fast store must not keep a loop that drains `next_ready` away from its sockets until every backlog has been served.
//!
//! So a *batch* has at most one page of each queue, and a second one waits until `next_ready` has found no ready queue,
//! or until the next tick. A queue that is always ready would then limit the others to one page per tick, so the batch
//! also ends after `CALLS_PER_PAGE` calls for each of its pages.
//!
//! # Invariant
//! When `next_ready` returns `None`, either the mailbox was empty after the wake-up callback had been armed, or a
//! pool's thread is about to invoke that callback. The group cannot invoke it, because the broker may hold a lock that
//! the callback takes.

use super::{Query, Reader, Slot, State, Workers};
use crate::cursor::Store;
use crate::error::Result;
use crate::group::{Group, QueueId};
use crate::memory::{Heap, Shared};
use crate::read_pool::mailbox::Mailbox;
use crate::sync::{AtomicU64, Mutex, Ordering::Relaxed};

/// Enough to deliver a default page in pulls of about a dozen messages.
const CALLS_PER_PAGE: usize = 16;

/// Collects the completed reads of one group. Only the group's thread uses it.
pub struct Collector {
    /// The queues whose slots have a result.
    mailbox: Shared<Mailbox<QueueId>>,
    /// The number of the current batch, and the calls of `next_ready` that remain until the next one.
    batch: u64,
    calls_left: usize,
    /// The queue whose page has been taken from the mailbox, but waits for the next batch.
    postponed: Option<QueueId>,
    /// The pool of the last page, which wakes the group for the next batch.
    last_pool: Option<Shared<Workers<usize>>>,
}

impl Collector {
    pub fn new<S: Store>(group: &Group<S>) -> Result<Collector> {
        let mailbox = Mailbox::new(group.inbox().clone())?;
        Ok(Collector { mailbox, batch: 1, calls_left: 0, postponed: None, last_pool: None })
    }

    /// The slot does not use the group's allocator, because a query can outlive that.
    pub fn new_slot<Q>(
        &self,
        queue: QueueId,
        workers: &Shared<Workers<usize>>,
        query: Q,
    ) -> Result<Shared<Slot<Q>>> {
        let (mailbox, reader) = (self.mailbox.clone(), Reader::new(workers));
        let slot = Slot {
            query,
            mailbox,
            reader,
            queue,
            state: Mutex::new(State::Idle),
            last_batch: AtomicU64::new(0),
        };
        Shared::new(slot, &Heap::default())
    }

    /// Replaces `Group::next_ready`. `slot_of` finds a queue's slot in its store.
    #[inline(never)]
    pub fn next_ready<S: Store, Q: Query>(
        &mut self,
        group: &mut Group<S>,
        slot_of: fn(&S) -> Option<&Slot<Q>>,
    ) -> Result<Option<QueueId>> {
        self.calls_left = self.calls_left.saturating_sub(1);
        loop {
            if self.has_pages() {
                self.collect(group, slot_of)?;
            }
            if let Some(ready) = group.next_ready() {
                return Ok(Some(ready));
            }
            self.end_batch();
            let wake_later = |pool: &Shared<Workers<usize>>| pool.wake_later(group.inbox());
            if !self.has_pages() || self.last_pool.as_ref().is_some_and(wake_later) {
                return Ok(None);
            }
        }
    }

    pub fn end_batch(&mut self) {
        self.calls_left = 0;
    }

    fn has_pages(&self) -> bool {
        self.postponed.is_some() || self.mailbox.has_results()
    }

    /// This loop ends, because completing a read starts no other.
    fn collect<S: Store, Q: Query>(
        &mut self,
        group: &mut Group<S>,
        slot_of: fn(&S) -> Option<&Slot<Q>>,
    ) -> Result<()> {
        self.batch += u64::from(self.calls_left == 0);
        while let Some(queue) = self.postponed.take().or_else(|| self.mailbox.take_oldest()) {
            // If the queue was removed, it has already freed its page.
            let Some(slot) = group.store(queue).ok().and_then(slot_of) else { continue };
            if slot.last_batch.swap(self.batch, Relaxed) == self.batch {
                self.postponed = Some(queue);
                break;
            }
            self.calls_left += CALLS_PER_PAGE;
            self.last_pool = Some(slot.reader.workers.clone());
            let result = slot.take_result();
            group.complete_read(queue, result.as_deref().map_err(|error| *error))?;
        }
        Ok(())
    }
}
