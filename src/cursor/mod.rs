//! Decides which messages of a stored queue are in memory.
//!
//! ```text
//! held by consumers      1 2 4
//! in memory              3 5 6 ... 90           3 was requeued
//! only in the store      91 ... 500
//! ```
//! `pull` takes messages from memory. If memory has none, it loads a page from the store. It stops at the oldest open write.
//!
//! A queue usually has one part that is only in the store, at the end. While writes are open it can have others, between
//! messages in memory.
//!
//! - `policy.rs`: the rules, as a state machine
//! - `pull.rs`: how messages get to the consumers
//! - `ready.rs`: the callback after a pull that returned nothing
//! - `store.rs`: messages, and what the host's store does
//! - `queue.rs`: messages in memory

pub mod policy;
mod pull;
mod queue;
mod ready;
mod store;

pub use policy::{Options, Wait};
pub use pull::Pull;
pub use store::{Fetch, Message, Store};

use crate::error::{Error, Result};
use crate::memory::{Heap, Shared};
use crate::sync::Ordering::Relaxed;
use crate::usage::Usage;
use allocator_api2::vec::Vec;
use policy::Policy;
use queue::State::{Held, Ready};
use queue::{Queue, reserve};
use ready::Notifier;

/// The part of a queue that is in memory. One thread at a time may use it.
pub struct Cursor<S: Store> {
    options: Options,
    policy: Policy,
    store: S,
    memory: Queue<Message>,
    /// The size of the messages that consumers hold.
    held_bytes: u64,
    /// The sequences of messages whose write is not committed yet.
    open_writes: Queue<u64>,
    /// What memory lacks, in order.
    stored: Vec<Stored, Heap>,
    /// The last sequence that was pushed.
    last: u64,
    /// The most messages to ask the store for. It shrinks when the store fails.
    max_fetch: usize,
    usage: Shared<Usage>,
    /// What this cursor has added to `usage`. It is never negative.
    charged: i64,
    notifier: Shared<Notifier>,
    /// The tracker that will use `notifier`, and the number of that request.
    waits_for: Option<(Shared<Usage>, u64)>,
    stats: Stats,
    heap: Heap,
}

/// What a cursor has now, and what it has done since it was created.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stats {
    /// Messages in memory that consumers do not hold.
    pub in_memory: u64,
    /// Messages that consumers hold.
    pub held: u64,
    /// The size of both, in bytes.
    pub bytes: u64,
    /// New messages that did not stay in memory.
    pub not_kept: u64,
    /// Messages that were loaded from the store.
    pub loaded: u64,
    /// Calls of the store to load them.
    pub fetches: u64,
    /// Those that failed, or returned a wrong page.
    pub failed_fetches: u64,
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
        let cursor = Cursor {
            options: options.check()?,
            policy: Policy::default(),
            store,
            memory: Queue::new(heap),
            held_bytes: 0,
            open_writes: Queue::new(heap),
            stored: Vec::new_in(heap.clone()),
            last: 0,
            max_fetch: usize::MAX,
            usage,
            charged: 0,
            notifier: Shared::new(Notifier::new(), heap)?,
            waits_for: None,
            stats: Stats::default(),
            heap: heap.clone(),
        };
        cursor.usage.path().skip(1).for_each(|parent| _ = parent.cursors.fetch_add(1, Relaxed));
        Ok(cursor)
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
        self.notify_if_ready();
        Ok(())
    }

    /// Changes the options.
    pub fn configure(&mut self, options: Options) -> Result<()> {
        self.options = options.check()?;
        self.notifier.notify();
        Ok(())
    }

    /// Replaces the callback for pulls that returned nothing. It is called once for each of them, as soon as another pull
    /// may return something; that one may have to wait again. Any thread that frees memory calls it, possibly before the
    /// pull has returned. It must not use the cursor, only schedule a pull.
    ///
    /// This method waits until a running call of the old callback has returned, except from inside it. So does dropping
    /// the cursor.
    pub fn on_ready(&mut self, callback: impl Fn() + Send + Sync + 'static) -> Result<()> {
        self.notifier.set_callback(Some(ready::callback(callback, &self.heap)?));
        self.notify_if_ready();
        Ok(())
    }

    /// Adds a new message. Returns whether it stays in memory; if not, the host can free its body once it is written.
    /// With `is_open`, the write is still in progress: `committed` or `aborted` must follow.
    pub fn push(&mut self, message: Message, is_open: bool) -> Result<bool> {
        let sequence = message.sequence;
        self.check_next("sequence", sequence)?;
        let has_caught_up = self.has_caught_up();
        let is_below = |percent| self.usage.is_below(percent);
        let stays = self.policy.keeps_new(&self.options, is_below, self.usage.is_full(), has_caught_up);
        if is_open {
            self.open_writes.reserve(0)?;
        }
        if stays {
            self.memory.reserve(self.stored.last().map_or(0, |stored| stored.last))?;
            self.memory.push(message);
            self.charge(message.size_bytes.into());
        } else {
            self.add_stored(sequence)?;
            self.stats.not_kept += 1;
        }
        if is_open {
            self.open_writes.push(sequence);
        }
        self.last = sequence;
        self.notify_if_ready();
        Ok(stays)
    }

    /// The write of a message is complete.
    pub fn committed(&mut self, sequence: u64) -> Result<()> {
        self.open_writes.remove(sequence, Ready).ok_or(not_found(sequence))?;
        self.notify_if_ready();
        Ok(())
    }

    /// The write of a message failed. The cursor forgets the message.
    pub fn aborted(&mut self, sequence: u64) -> Result<()> {
        self.open_writes.remove(sequence, Ready).ok_or(not_found(sequence))?;
        self.remove(sequence);
        Ok(())
    }

    /// A consumer is done with a message. Returns it, so that the host can free its body.
    pub fn ack(&mut self, sequence: u64) -> Result<Message> {
        let message = self.remove_held(sequence).ok_or(not_found(sequence))?;
        self.charge(-i64::from(message.size_bytes));
        self.notify_if_ready();
        Ok(message)
    }

    /// A consumer returns a message. It goes back to its place.
    pub fn requeue(&mut self, sequence: u64) -> Result<()> {
        let message = self.memory.put_back(sequence).ok_or(not_found(sequence))?;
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
            self.charge(-i64::from(message.size_bytes));
        }
        self.notify_if_ready();
    }

    /// Forgets all messages that are committed and not held by consumers, after the host has removed them from the store.
    pub fn clear(&mut self) {
        let mut freed = 0;
        self.memory.retain_ready(|message| {
            let is_open = self.open_writes.contains(message.sequence);
            if !is_open {
                freed += i64::from(message.size_bytes);
                self.store.discard(message);
            }
            is_open
        });
        if self.open_writes.len(Ready) == 0 {
            self.stored.clear();
        }
        self.charge(-freed);
        self.notify_if_ready();
    }

    /// Returns the statistics.
    #[inline]
    pub fn stats(&self) -> Stats {
        Stats {
            in_memory: self.memory.len(Ready) as u64,
            held: self.memory.len(Held) as u64,
            bytes: self.charged as u64,
            ..self.stats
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

    fn remove_held(&mut self, sequence: u64) -> Option<Message> {
        let message = self.memory.remove(sequence, Held)?;
        self.held_bytes -= u64::from(message.size_bytes);
        Some(message)
    }

    fn add_stored(&mut self, sequence: u64) -> Result<()> {
        match self.stored.last_mut() {
            Some(stored) if stored.last == self.last => {
                stored.last = sequence;
                stored.count += 1;
            }
            _ => {
                reserve(&mut self.stored, 1)?;
                self.stored.push(Stored { first: sequence, last: sequence, count: 1 });
            }
        }
        Ok(())
    }

    /// Whether new messages can stay in memory again: memory lacks no other, or only a few that are behind an open write.
    /// If some write is always open, it always lacks a few.
    fn has_caught_up(&self) -> bool {
        let Some(oldest) = self.stored.first() else { return true };
        let count: u64 = self.stored.iter().map(|stored| stored.count).sum();
        count < self.options.page_messages as u64 && self.first_open() <= oldest.first
    }

    fn first_open(&self) -> u64 {
        self.open_writes.front().copied().unwrap_or(u64::MAX)
    }

    fn charge(&mut self, bytes: i64) {
        self.charged += bytes;
        self.usage.count(bytes);
    }
}

impl<S: Store> Drop for Cursor<S> {
    fn drop(&mut self) {
        self.stop_waiting();
        self.notifier.set_callback(None);
        while let Some(message) = self.memory.take(u64::MAX) {
            self.store.discard(&message);
        }
        self.usage.count(-self.charged);
        self.usage.path().skip(1).for_each(|parent| _ = parent.cursors.fetch_sub(1, Relaxed));
    }
}

/// Consumers do not hold this message, or its write is not open.
fn not_found(sequence: u64) -> Error {
    Error::NotFound { argument: "sequence", value: sequence }
}
