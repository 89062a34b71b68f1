//! Decides which messages of a stored queue are in memory.
//!
//! ```text
//! held by consumers      1 2 4
//! in memory              3 5 6 ... 90           3 was requeued
//! only in the store      91 ... 500
//! ```
//! `pull` takes messages from memory. If memory has none, it loads a page from the store. It stops at the oldest open write.
//!
//! A queue usually has one range that is only in the store, at the end. While writes or a read are open it can have others,
//! between messages in memory. No message of such a range has been delivered, so the store may delete acknowledged ones late.

// # For those who change it
// - `policy.rs`: the rules
// - `push.rs`: new messages and their open writes
// - `pull.rs`, `read.rs`, `evict.rs`: from memory to the consumers, from the store to memory, and back
// - `account.rs`: what the trackers count, and why their limits hold
// - `wait.rs`, `ready.rs`: when a pull waits, and the callback
// - `store.rs`: messages, and what the host's store does
// - `queue.rs`, `chunk_index.rs`: messages in memory

mod account;
mod chunk_index;
mod evict;
pub mod policy;
mod pull;
mod push;
mod queue;
mod read;
mod ready;
mod stats;
mod store;
mod wait;

pub use policy::{Options, Wait};
pub use pull::Pull;
pub use ready::DeferReady;
pub use stats::{DetailedStats, Stats};
pub use store::{FETCH_STARTED, Fetch, Message, Store};

use crate::error::{Error, Result};
use crate::memory::{Heap, Shared, reserve};
use crate::usage::{Lender, Usage};
use account::Account;
use allocator_api2::vec::Vec;
use policy::Demand;
use queue::Queue;
use queue::State::{Evicted, Held, Ready};
use read::{Read, Sizes};
use ready::Notifier;
use wait::Requests;

/// The part of a queue that is in memory. One thread at a time may use it.
///
/// ```
/// use queuecore::cursor::{Cursor, Fetch, Message, Options, Pull, Store};
/// use queuecore::{Heap, usage::{self, Usage}};
///
/// /// Has a message of 100 bytes for each sequence.
/// struct Journal;
///
/// impl Store for Journal {
///     fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> Result<usize, i32> {
///         let count = page.len().min(fetch.max_bytes as usize / 100).max(1);
///         for (message, sequence) in page[..count].iter_mut().zip(fetch.first..) {
///             *message = Message { sequence, size_bytes: 100, ..Message::default() };
///         }
///         Ok(count)
///     }
/// }
///
/// let memory = Usage::new(usage::Options { limit: 1 << 20, ..Default::default() }, &Heap::default())?;
/// let mut cursor = Cursor::new(memory, Journal, Options::default(), &Heap::default())?;
/// cursor.open(1, 1000)?;
/// let mut batch = Vec::new();
/// while let Pull::Messages(_) = cursor.pull(50, |message| batch.push(message))? {
///     for message in batch.drain(..) {
///         cursor.ack(message.sequence)?;
///     }
/// }
/// assert_eq!((cursor.stats().loaded, cursor.stats().fetches), (1000, 5));
/// # queuecore::Result::Ok(())
/// ```
pub struct Cursor<S: Store> {
    options: Options,
    has_hard_limit: bool,
    /// Somebody has pulled, and nothing says that they have left.
    has_consumers: bool,
    /// All consumers have left, with a pull of 0 messages, and none has got a message since.
    has_left: bool,
    /// Messages up to this sequence were evicted when consumers left. That happens to each of them only once.
    last_evicted_idle: u64,
    /// The usage has reached the high mark, and has not been below 7/8 of it since.
    is_full: bool,
    store: S,
    memory: Queue,
    /// The size of the messages that consumers hold.
    held_bytes: u64,
    /// The messages whose write is not committed yet, and their bytes. One that did not stay in memory has none.
    open_writes: Queue,
    open_bytes: u64,
    /// The last message that stayed in memory only because its bytes were reserved.
    last_beyond_marks: u64,
    /// The ranges that are only in the store, in order.
    stored: Vec<Stored, Heap>,
    /// The last sequence that was pushed.
    last: u64,
    /// The most messages to ask the store for. It shrinks when the store fails.
    max_fetch: usize,
    /// The highest sequence that a consumer has had.
    last_delivered: u64,
    read: Option<Read>,
    /// The error of an asynchronous read, until a pull has returned it.
    failure: Option<Error>,
    sizes: Option<Sizes>,
    /// The next message to read, if it was read once and did not fit.
    refused: Option<Message>,
    account: Account,
    requests: Requests,
    notifier: Shared<Notifier>,
    stats: Stats,
    evicted: u64,
    /// Rises in each call that changes a read, the totals, or which messages are only in the store.
    pub(crate) paging_changes: u64,
    pub(crate) last_wait: Option<Wait>,
    heap: Heap,
}

/// Messages that are only in the store: all from the first to the last sequence.
#[derive(Clone, Copy, Default)]
struct Stored {
    first: u64,
    last: u64,
    /// There are no more than these. Sequences may have gaps.
    count: u64,
}

impl<S: Store> Cursor<S> {
    /// Creates a cursor for an empty queue. `usage` counts the memory of this queue.
    pub fn new(usage: Shared<Usage>, store: S, options: Options, heap: &Heap) -> Result<Cursor<S>> {
        Ok(Cursor {
            options: options.check()?,
            has_hard_limit: false,
            has_consumers: false,
            has_left: false,
            last_evicted_idle: 0,
            is_full: false,
            store,
            memory: Queue::new(heap),
            held_bytes: 0,
            open_bytes: 0,
            last_beyond_marks: 0,
            open_writes: Queue::new(heap),
            stored: Vec::new_in(heap.clone()),
            last: 0,
            max_fetch: usize::MAX,
            last_delivered: 0,
            read: None,
            failure: None,
            sizes: None,
            refused: None,
            account: Account::new(usage)?,
            requests: Requests::default(),
            // Other threads may have it when the cursor and its allocator are gone.
            notifier: Shared::new(Notifier::default(), &Heap::default())?,
            stats: Stats::default(),
            evicted: 0,
            paging_changes: 0,
            last_wait: None,
            heap: heap.clone(),
        })
    }

    /// After a restart, tells a new cursor that the store has messages from `first` to `last`. It is empty if `last` is 0.
    pub fn open(&mut self, first: u64, last: u64) -> Result<()> {
        if last == 0 {
            return Ok(());
        }
        self.check_next("first", first)?;
        self.check_next("last", last)?;
        if first > last {
            return Err(Error::Invalid { argument: "last", value: last.into(), expected: "at least first" });
        }
        reserve(&mut self.stored, 1)?;
        self.stored.push(Stored { first, last, count: last - first + 1 });
        self.last = last;
        self.paging_changes += 1;
        self.notify_if_ready();
        Ok(())
    }

    /// Changes the options.
    pub fn configure(&mut self, options: Options) -> Result<()> {
        self.options = options.check()?;
        self.end_wait();
        Ok(())
    }

    /// Without a hard limit, a queue of which consumers hold nothing may always load one message. With it, the queue waits
    /// for its turn rather than take a parent beyond 110 % of its limit, and `pull` returns [`Error::Full`] for a message
    /// that is larger than that limit.
    ///
    /// A turn reserves memory. So answer each `on_ready` with a pull, of 0 messages if the consumers have left.
    pub fn set_hard_limit(&mut self, has_hard_limit: bool) {
        if std::mem::replace(&mut self.has_hard_limit, has_hard_limit) != has_hard_limit {
            self.end_wait();
        }
    }

    /// Replaces the callback for pulls that returned nothing. It is called once for each of them, as soon as another pull
    /// may return something; that one may have to wait again. Any thread that frees memory calls it, possibly before the
    /// pull has returned. It must not use the cursor, only schedule a pull.
    ///
    /// It runs inside the call that ends the wait: of this cursor (but not `pull`), of another one, or of a tracker. If it
    /// takes a lock that the caller may hold, the caller needs a [`DeferReady`].
    ///
    /// This method waits until a running call of the old callback has returned, except from inside it. So does dropping
    /// the cursor.
    pub fn on_ready(&mut self, callback: impl Fn() + Send + Sync + 'static) -> Result<()> {
        self.notifier.set_callback(Some(ready::callback(callback, &self.heap)?));
        self.notify_if_ready();
        Ok(())
    }

    /// Completes as soon as a pull may return something: at once, unless the last pull returned nothing. The future does not
    /// borrow the cursor, may be dropped at any moment, and also completes at the next pull that does not wait, or when the
    /// cursor is dropped.
    pub fn ready(&mut self) -> impl Future<Output = ()> + Send + use<S> {
        let future = self.notifier.future();
        self.notify_if_ready();
        future
    }

    /// The store that the cursor reads from.
    pub fn store(&self) -> &S {
        &self.store
    }

    /// The same, to write and delete messages.
    pub fn store_mut(&mut self) -> &mut S {
        &mut self.store
    }

    /// A consumer is done with a message. Returns it, so that the host can free its body.
    pub fn ack(&mut self, sequence: u64) -> Result<Message> {
        let message = self.remove_held(sequence).ok_or(not_found(sequence))?;
        self.account.release(message.size_bytes.into());
        self.notify_if_ready();
        Ok(message)
    }

    /// A consumer returns a message. It goes back to its place.
    pub fn requeue(&mut self, sequence: u64) -> Result<()> {
        let message = self.memory.set_state(sequence, Held, Ready).ok_or(not_found(sequence))?;
        message.redeliveries = message.redeliveries.saturating_add(1);
        self.held_bytes -= u64::from(message.size_bytes);
        self.notify_if_ready();
        Ok(())
    }

    /// Forgets a message that the host has removed from the store. If a consumer holds it, the host frees its body.
    pub fn remove(&mut self, sequence: u64) {
        let ready = self.memory.remove(sequence, Ready);
        ready.iter().for_each(|message| self.store.discard(message));
        if let Some(message) = ready.or_else(|| self.remove_held(sequence)) {
            self.account.release(message.size_bytes.into());
        }
        self.paging_changes += u64::from(self.memory.remove(sequence, Evicted).is_some());
        self.read.iter_mut().for_each(|read| read.exclude(sequence));
        if self.refused.take_if(|message| message.sequence == sequence).is_some() {
            self.forget_sizes();
        }
        self.notify_if_ready();
    }

    /// Forgets all messages that are committed and not held by consumers, after the host has removed them from the store.
    pub fn clear(&mut self) {
        let (mut freed, mut sequence) = (0, self.memory.first_from(0, Ready));
        while sequence < u64::MAX {
            if !self.open_writes.contains(sequence, Ready)
                && let Some(message) = self.memory.remove(sequence, Ready)
            {
                freed += u64::from(message.size_bytes);
                self.store.discard(&message);
            }
            sequence = self.memory.first_from(sequence + 1, Ready);
        }
        self.paging_changes += u64::from(!self.stored.is_empty() || self.memory.len(Evicted) > 0);
        self.forget_evicted(0..u64::MAX);
        self.read.iter_mut().for_each(|read| read.is_stale = true);
        self.failure = None;
        self.forget_sizes();
        let first_open = self.first_open();
        self.stored.iter_mut().for_each(|stored| stored.first = stored.first.max(first_open));
        self.stored.retain(|stored| stored.first <= stored.last);
        self.account.release(freed);
        self.notify_if_ready();
    }

    /// Whether a call of `on_ready` is still to come.
    #[cfg(all(feature = "capi", not(loom)))]
    #[inline]
    pub(crate) fn is_waiting(&self) -> bool {
        self.notifier.is_waiting()
    }

    /// Removes the callback, and waits like `on_ready`.
    pub(crate) fn remove_on_ready(&mut self) {
        self.notifier.set_callback(None);
    }

    /// The rules have changed, so a waiting pull should try again.
    fn end_wait(&mut self) {
        self.stop_waiting();
        self.account.lender.iter().for_each(Lender::return_abandoned);
        self.notifier.notify();
    }

    /// The messages are gone for which the requests were made.
    fn forget_sizes(&mut self) {
        (self.sizes, self.refused) = (None, None);
        self.stop_waiting();
    }

    #[inline]
    fn demand(&self) -> Demand {
        Demand {
            has_consumers: self.has_consumers,
            cached_bytes: self.account.charged - self.held_bytes,
            held_bytes: self.held_bytes,
            page_bytes: self.options.page_bytes,
            ..Demand::default()
        }
    }

    /// The sequence of a new message must be above all others.
    fn check_next(&self, argument: &'static str, sequence: u64) -> Result<()> {
        if sequence > self.last && sequence < u64::MAX {
            return Ok(());
        }
        let expected = "above the sequence of the message before, and below 2^64 - 1";
        Err(Error::Invalid { argument, value: sequence.into(), expected })
    }

    #[inline(always)]
    fn remove_held(&mut self, sequence: u64) -> Option<Message> {
        let message = self.memory.remove(sequence, Held)?;
        self.held_bytes -= u64::from(message.size_bytes);
        Some(message)
    }

    #[inline]
    pub(crate) fn first_open(&self) -> u64 {
        self.open_writes.front().map_or(u64::MAX, |write| write.sequence)
    }

    fn first_stored(&self) -> u64 {
        self.stored.first().map_or(u64::MAX, |stored| stored.first)
    }
}

impl<S: Store> std::fmt::Debug for Cursor<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cursor")
            .field("options", &self.options)
            .field("stats", &self.stats())
            .finish_non_exhaustive()
    }
}

impl<S: Store> Drop for Cursor<S> {
    fn drop(&mut self) {
        self.remove_on_ready();
        if self.notifier.is_waiting() || self.wants_memory() {
            self.end_wait();
        }
        while let Some(message) = self.memory.take(u64::MAX) {
            self.store.discard(&message);
        }
    }
}

/// Consumers do not hold this message, or its write is not open.
fn not_found(sequence: u64) -> Error {
    Error::NotFound { argument: "sequence", value: sequence }
}
