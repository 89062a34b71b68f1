//! Connects the read pool to a raw group, for the C API.
//!
//! An owning group can drop a body on any thread, at any time. A raw group's bodies are freed by the broker's
//! callbacks, whose context is valid only while the queue or the pool exists. So each queue has a `Slot`, in which a
//! page changes its owner. This file has the slot, and `collector.rs` passes the pages on to the group.
//!
//! # Invariants
//! 1. The pool answers each read once, and nothing else may end that read. A result in the slot therefore always
//!    belongs to the queue's current read.
//! 2. Bodies pass from the worker to the queue under the slot's lock, and only while the queue exists. Until then, the
//!    worker frees them, and afterwards the queue does. Neither needs the other to stay alive.
//! 3. A result is in the slot before the queue's ID is in the mailbox, whose invariants then rule out a lost wake-up.

mod collector;
#[cfg(all(test, loom))]
mod loom_models;

pub use collector::Collector;

use super::Reader;
use super::mailbox::Mailbox;
use super::type_erasure::{Answer, Read, Reply};
use super::workers_and_timeouts::Workers;
use crate::cursor::Message;
use crate::error::{Error, Result};
use crate::group::QueueId;
use crate::memory::Shared;
use crate::sync::{AtomicU64, Mutex, lock};
use std::mem::replace;

// The reasons of `Error::ReadFailed`.
const TIMED_OUT: &str = "the store's query exceeded the read pool's timeout, and a later pull will retry it; if \
                         this persists, check the store, raise the timeout, or set cancel to end hung queries";
const POOL_DESTROYED: &str = "the queue's read pool was destroyed, or was created before a fork; to read again, recreate the queue with another pool";

/// What a worker needs to read the pages of one queue.
pub trait Query: Send + Sync + 'static {
    type Page: Rows;

    /// Fills the page on this worker's connection, and returns whether the read has succeeded.
    fn run(&self, worker: usize, page: &mut Self::Page) -> bool;
}

/// A page that belongs to a worker. Dropping it frees the bodies that it still has.
pub trait Rows: Send + 'static {
    /// Transfers the bodies to the caller, unless the read has failed. It must not run any of the broker's code.
    fn take(&mut self) -> Result<Vec<Message>>;
}

/// The state that a queue shares with its pool.
pub struct Slot<Q> {
    pub query: Q,
    /// A worker's connection is its index.
    reader: Reader<usize>,
    mailbox: Shared<Mailbox<QueueId>>,
    queue: QueueId,
    state: Mutex<State>,
    /// The collector's batch that had the queue's last page. Only the group's thread uses it.
    last_batch: AtomicU64,
}

enum State {
    Idle,
    Reading,
    Finished(Result<Vec<Message>>),
    Closed,
}

impl<Q: Query> Slot<Q> {
    /// Queues a read for a worker. The group's thread calls this from `Store::fetch`.
    pub fn submit(slot: &Shared<Self>, mut page: Q::Page) {
        *lock(&slot.state) = State::Reading;
        let for_worker = slot.clone();
        let query = move |worker: &mut usize| {
            let has_succeeded = for_worker.query.run(*worker, &mut page);
            Answer { has_succeeded, rows: Box::new(page) }
        };
        slot.reader.submit_read(
            slot.queue.to_bits(),
            Read { query: Box::new(query), reply: Box::new(slot.clone()) },
        );
    }

    /// Whether a read was submitted, and the group has not collected its result yet.
    pub fn has_read(&self) -> bool {
        !matches!(*lock(&self.state), State::Idle)
    }

    /// Detaches a queue that is being removed. Returns the messages of an uncollected page, which the caller frees.
    pub fn close(&self) -> Vec<Message> {
        let state = replace(&mut *lock(&self.state), State::Closed);
        self.reader.discard_waiting();
        if let State::Finished(Ok(messages)) = state { messages } else { Vec::new() }
    }

    /// Ends the read on any thread. It calls `take_result` only if the queue still exists.
    fn finish(&self, take_result: impl FnOnce() -> Result<Vec<Message>>) {
        let mut state = lock(&self.state);
        if matches!(*state, State::Reading) {
            *state = State::Finished(take_result());
            drop(state);
            self.mailbox.post_unreserved(self.queue);
        }
    }

    fn take_result(&self) -> Result<Vec<Message>> {
        match replace(&mut *lock(&self.state), State::Idle) {
            State::Finished(result) => result,
            _ => Err(Error::Internal),
        }
    }
}

impl<Q: Query> Reply for Shared<Slot<Q>> {
    fn complete(self: Box<Self>, mut answer: Answer) {
        self.finish(|| answer.rows.downcast_mut().map_or(Err(Error::Internal), Q::Page::take));
    }

    fn fail(self: Box<Self>, error: Error) {
        let reason = if error == Error::Timeout { TIMED_OUT } else { POOL_DESTROYED };
        self.finish(|| Err(Error::ReadFailed(reason)));
    }
}
