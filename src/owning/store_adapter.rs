//! Presents the broker's store to the raw group. The adapter turns pages into raw messages, and drops the bodies that
//! the raw group discards.

use super::page::{Page, PageMailbox, ReadId, Rows};
use super::{PullError, Store, bodies};
use crate::cursor::{self, FETCH_STARTED, Fetch, Message};
use crate::error::Error;
use crate::group::QueueId;
use crate::memory::Heap;
use crate::usage::{Reservation, call_broker};
use foldhash::fast::FixedState;
use std::any::Any;
use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The error code that the raw group receives for every failed read. The actual cause is kept in
/// `StoreAdapter::failure`.
const READ_FAILED: i32 = -1;

pub enum Failure<E> {
    Error(PullError<E>),
    /// The store has panicked. The panic resumes only after the raw group has finished its pull, because the queue
    /// would otherwise never become ready again.
    Panic(Payload),
}

/// The payload of a store's panic.
pub struct Payload(Box<dyn Any + Send>);

// SAFETY: a shared reference gives no access to the value.
unsafe impl Sync for Payload {}

impl<E> Failure<E> {
    pub fn into_error(self) -> PullError<E> {
        match self {
            Failure::Error(error) => error,
            Failure::Panic(Payload(payload)) => std::panic::resume_unwind(payload),
        }
    }
}

pub struct StoreAdapter<S: Store> {
    /// `None` while the queue is being removed.
    pub store: Option<S>,
    /// `None` only until the raw group's `add_queue` has returned the ID.
    pub id: Option<QueueId>,
    /// Why the last read has failed, until a pull reports it.
    pub failure: Option<Failure<S::Error>>,
    /// The reservations of uncommitted messages in the backlog, by sequence.
    pub uncached_writes: HashMap<u64, Reservation<'static>, FixedState>,
    reads: u64,
    /// The number of the last deferred read, or 0 if `fail_read` has failed it. A page with any other number is
    /// ignored, including one that the store deferred before it returned an error.
    deferred_read: u64,
    mailbox: PageMailbox<S::Body, S::Error>,
    heap: Heap,
}

impl<S: Store> StoreAdapter<S> {
    pub fn new(store: S, mailbox: PageMailbox<S::Body, S::Error>, heap: Heap) -> StoreAdapter<S> {
        let uncached_writes = HashMap::default();
        StoreAdapter {
            store: Some(store),
            id: None,
            failure: None,
            uncached_writes,
            reads: 0,
            deferred_read: 0,
            mailbox,
            heap,
        }
    }

    pub fn waits_for(&self, read: ReadId) -> bool {
        read.number == self.deferred_read
    }

    /// Stops waiting for the deferred read. Returns the error code for the raw group.
    pub fn fail_deferred_read(&mut self, error: S::Error) -> i32 {
        self.deferred_read = 0;
        self.fail(PullError::Store(error))
    }

    /// Returns the result of a deferred read for the raw group. The caller owns the bodies.
    pub fn unpack_deferred(&mut self, rows: Rows<S::Body, S::Error>) -> Result<Vec<Message>, i32> {
        let count = rows.as_ref().map_or(0, Vec::len);
        let mut messages = Vec::new();
        messages.try_reserve_exact(count).map_err(|_| self.fail(Error::NoMemory.into()))?;
        messages.resize(count, Message::default());
        self.unpack(rows, &mut messages)?;
        Ok(messages)
    }

    /// Releases the reservation of an uncommitted message, if there is one. The table is freed once it is empty, so
    /// that an idle queue does not keep a large one.
    #[inline]
    pub fn release_reservation(&mut self, sequence: u64) {
        let writes = &mut self.uncached_writes;
        if !writes.is_empty() && writes.remove(&sequence).is_some() && writes.is_empty() {
            *writes = HashMap::default();
        }
    }

    /// Writes a message for each row to `out`, and returns their number. The caller owns the bodies.
    fn unpack(&mut self, rows: Rows<S::Body, S::Error>, out: &mut [Message]) -> Result<usize, i32> {
        let rows = rows.map_err(|error| self.fail(error))?;
        let count = rows.len();
        for (place, (message, body)) in rows.into_iter().enumerate() {
            let Some(Ok(user)) = body.into_inner().map(|body| bodies::allocate(body, &self.heap)) else {
                out[..place].iter().for_each(|message| cursor::Store::discard(self, message));
                return Err(self.fail(Error::NoMemory.into()));
            };
            out[place] = Message { user, ..message };
        }
        Ok(count)
    }

    fn read(&mut self, fetch: &Fetch, out: &mut [Message]) -> Result<usize, i32> {
        self.reads += 1;
        let id = ReadId { queue: self.id.ok_or(READ_FAILED)?, number: self.reads };
        let mut page =
            Page::new(id, *fetch, out.len(), &self.mailbox).map_err(|error| self.fail(error.into()))?;
        match (self.store.as_mut().ok_or(READ_FAILED)?.read(&mut page), page.into_rows(id)) {
            (Err(error), _) => Err(self.fail(PullError::Store(error))),
            (Ok(()), Some(rows)) => self.unpack(rows, out),
            (Ok(()), None) => {
                self.deferred_read = id.number;
                Ok(FETCH_STARTED)
            }
        }
    }

    fn fail(&mut self, error: PullError<S::Error>) -> i32 {
        self.failure = Some(Failure::Error(error));
        READ_FAILED
    }
}

impl<S: Store> cursor::Store for StoreAdapter<S> {
    fn fetch(&mut self, fetch: &Fetch, out: &mut [Message]) -> Result<usize, i32> {
        catch_unwind(AssertUnwindSafe(|| self.read(fetch, out))).unwrap_or_else(|payload| {
            self.failure = Some(Failure::Panic(Payload(payload)));
            Err(READ_FAILED)
        })
    }

    fn discard(&mut self, message: &Message) {
        // SAFETY: the raw group transfers the address to this call, and all bodies of a group are in one heap.
        let body: S::Body = unsafe { bodies::take(message.user, &self.heap) };
        call_broker(|| drop(body));
    }
}
