//! Passes completed reads to a raw group, one batch per iteration of the broker's event loop.
//!
//! Each collected page makes a queue ready and lets another read start. If `next_ready` collected continuously, a fast
//! store would keep a loop that drains it away from its sockets until every backlog had been served. The unread
//! acknowledgements would also hold memory, and shorten the pages.
//!
//! So after one batch, further pages wait until `next_ready` has found no ready queue, or until the next tick. A queue
//! that is always ready would then limit the others to one batch per tick, so the wait also ends after
//! `CALLS_PER_PAGE` calls for each page of the batch.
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
use crate::sync::Mutex;

/// Enough to deliver a default page in pulls of about a dozen messages.
const CALLS_PER_PAGE: usize = 16;

/// Collects the completed reads of one group. Only the group's thread uses it.
pub struct Collector {
    /// The queues whose slots have a result.
    mailbox: Shared<Mailbox<QueueId>>,
    /// The calls of `next_ready` that remain until it may collect again.
    calls_left: usize,
    /// The pool of the last page, which wakes the group for the next batch.
    last_pool: Option<Shared<Workers<usize>>>,
}

impl Collector {
    pub fn new<S: Store>(group: &Group<S>) -> Result<Collector> {
        Ok(Collector { mailbox: Mailbox::new(group.inbox().clone())?, calls_left: 0, last_pool: None })
    }

    /// The slot does not use the group's allocator, because a query can outlive that.
    pub fn new_slot<Q>(
        &self,
        queue: QueueId,
        workers: &Shared<Workers<usize>>,
        query: Q,
    ) -> Result<Shared<Slot<Q>>> {
        let (mailbox, reader) = (self.mailbox.clone(), Reader::new(workers));
        let slot = Slot { query, mailbox, reader, queue, state: Mutex::new(State::Idle) };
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
            if self.calls_left == 0 && self.mailbox.has_results() {
                self.collect_batch(group, slot_of)?;
            }
            if let Some(ready) = group.next_ready_beside_pool() {
                return Ok(Some(ready));
            }
            let has_had_batch = self.calls_left > 0;
            self.allow_next_batch();
            let wake_later = |pool: &Shared<Workers<usize>>| pool.wake_later(group.inbox());
            if !self.mailbox.has_results()
                || (has_had_batch && self.last_pool.as_ref().is_some_and(wake_later))
            {
                return Ok(None);
            }
        }
    }

    pub fn allow_next_batch(&mut self) {
        self.calls_left = 0;
    }

    /// This loop ends, because completing a read starts no other.
    fn collect_batch<S: Store, Q: Query>(
        &mut self,
        group: &mut Group<S>,
        slot_of: fn(&S) -> Option<&Slot<Q>>,
    ) -> Result<()> {
        while let Some(queue) = self.mailbox.take_oldest() {
            // If the queue was removed, it has already freed its page.
            let Some(slot) = group.store(queue).ok().and_then(slot_of) else { continue };
            self.calls_left += CALLS_PER_PAGE;
            self.last_pool = Some(slot.reader.workers.clone());
            let result = slot.take_result();
            group.complete_read(queue, result.as_deref().map_err(|error| *error))?;
        }
        Ok(())
    }
}
