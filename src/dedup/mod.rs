//! Idempotent publishing: stores each message once per time window, and decides when its publish may be confirmed.
//!
//! Hand each publish to a [`Deduplicator`] together with its reply, such as a delivery tag or a channel. You get the
//! reply back in exactly one [`Answer`], and nothing else tells you whether to confirm.
//!
//! ```
//! use queuecore::dedup::{Deduplicator, Options, Outcome, receipt};
//! use std::time::Duration;
//!
//! let (window, heap) = (Duration::from_secs(300), queuecore::Heap::default());
//! let secret = [42; 16]; // in a broker: random bytes, generated once and stored
//! let mut dedup = Deduplicator::new(window, secret, &Options::default(), &heap)?;
//! let mut receipts = Vec::new(); // stands in for your store
//!
//! for tag in [1, 2] { // the producer sends its message twice, on connection 7
//!     let key = dedup.key_of(b"orders", b"shop-1", b"order-17", b"two pizzas");
//!     let publish = dedup.arrive(key, 7, tag)?;
//!     // If `publish.needs_backpressure()`, wait here until there is room for the message.
//!     if let Some(write) = dedup.begin_write(publish)? {
//!         receipts.extend(receipt([&write])?); // commit this in the same transaction as the message
//!         dedup.stored(write)?; // or `reject`, if the write has failed
//!     }
//! }
//! let answers = Vec::from_iter(std::iter::from_fn(|| dedup.next_answer()).map(|it| (it.reply, it.outcome)));
//! assert_eq!(answers, [(1, Outcome::Stored(0)), (2, Outcome::Duplicate(0))]);
//! dedup.tick(); // call this every 10 to 100 ms
//!
//! let mut restarted = Deduplicator::<u64>::new(window, secret, &Options::default(), &heap)?;
//! assert_eq!(restarted.load(&receipts)?, 1);
//! # queuecore::Result::Ok(())
//! ```

// # Design
// A publish moves through these states, in a slot of `open_publishes.rs`:
//
// ```text
//   arrive --> Waiting --begin_write--> Writing --stored, reject--> Answered --next_answer--> (free)
//      |          |                                                  ^   ^
//      +----------+--> Copy --(the write of its original ends)-------+   |
//      +----------+--(its ID is remembered, or it is rejected or closed)-+
// ```
//
// A waiting publish has no claim on its ID. Otherwise, a paused producer would block the copy of a worker that may pass
// backpressure, although only that worker can free the room. The first copy to be stored answers the waiting ones at
// once, so they remain duplicates however long their wait is.
//
// # Invariants
// 1. The history holds only the IDs of stored messages, so neither a snapshot nor a retry sees an unfinished write
//    there.
// 2. At most one publish with a given key is `Writing`, and every `Copy` is in the list of that write.
// 3. Only `arrive` allocates for a publish, so a lack of memory cannot lose an answer.
//
// # Files
// | File | Purpose |
// |---|---|
// | `publish.rs` | The handles and the answer that the broker receives |
// | `open_publishes.rs`, `lists.rs` | The table of unanswered publishes, and its intrusive lists |
// | `receipts.rs` | The stored format of IDs |
// | `recovery.rs` | Loading receipts, and saving snapshots |

mod lists;
mod open_publishes;
mod publish;
mod receipts;
mod recovery;

pub use publish::{Answer, Outcome, Publish, Write};
pub use receipts::receipt;
#[cfg(all(feature = "capi", not(loom)))]
pub(crate) use receipts::{Sink, encode_writes};
pub use recovery::Position;

use crate::error::{Error, Result};
use crate::history::{self, History, Key, NO_TIME, Presence, key_from_bytes};
use crate::memory::Heap;
use crate::sync::{self, Instant};
use open_publishes::{State, Table};
use std::time::Duration;

/// The key that represents a message without an ID.
pub(crate) const NO_KEY: Key = [0; 16];

/// The permitted windows. The lower bound catches a value in the wrong unit, and the upper one is within the history's
/// maximum.
const WINDOWS: std::ops::RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(400 * 24);
/// The maximum number of copies that wait for pending writes. Copies skip backpressure, so nothing else would bound
/// them during a write outage.
const MAX_COPIES: u64 = 1 << 20;
/// A tick may use this fraction of the time since the previous one, up to `MAX_TICK_NS`.
const TICK_SHARE: i64 = 32;
const MAX_TICK_NS: i64 = 3_000_000;
/// A tick reads the clock after removing this many IDs.
const IDS_PER_SLICE: usize = 512;

/// The options of a [`Deduplicator`], which needs none to be safe.
#[derive(Clone, Copy, Default, Debug)]
pub struct Options {
    /// The most IDs that may be remembered or being written, or 0 for no limit. Further new IDs are
    /// [refused](Outcome::Refused) until old ones expire, so this also limits the rate to `max_ids` per window. To
    /// pause producers instead, delay the `begin_write` of messages that have an ID while [`Stats::room`] is 0.
    pub max_ids: u64,
    /// Makes [`key_of`](Deduplicator::key_of) ignore the body, as Redis and NATS do. A retry is then recognized even if
    /// its body has changed, but a different message that reuses an ID is confirmed and dropped. Changing this option
    /// changes the keys, so the retries of earlier messages are then stored again.
    pub id_alone: bool,
    /// Keeps each [`Write::value`] for the answers to later duplicates, for 8 more bytes per ID.
    pub remember_values: bool,
}

/// A snapshot of a deduplicator's statistics.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Stats {
    /// IDs of stored messages, including expired ones that have not been removed yet.
    pub remembered: u64,
    /// How many more IDs fit under [`Options::max_ids`], or `u64::MAX` without that limit.
    pub room: u64,
    /// Publishes whose answers you have not taken yet.
    pub unanswered: u64,
    /// Writes that have begun, and whose outcome you have not reported.
    pub pending_writes: u64,
    /// The age of the oldest of those, to within a few milliseconds, or zero if there is none.
    pub oldest_write_age: Duration,
    /// Publishes that needed no write, because another copy was stored or being written.
    pub duplicates: u64,
    /// Publishes that were [refused](Outcome::Refused) at a limit.
    pub refused: u64,
    /// Stored messages whose IDs could not be remembered for lack of memory. Their retries are stored again.
    pub forgotten: u64,
    /// The memory in use. If other objects share a heap that counts its bytes, theirs is included.
    pub bytes: u64,
}

/// Deduplicates the publishes to all queues of a broker. The [module](self) has an example.
///
/// `R` is the reply, which tells your broker where an answer goes. One thread uses a deduplicator at a time, and no
/// call blocks or runs your code, apart from a custom allocator.
pub struct Deduplicator<R> {
    ids: History,
    open: Table<R>,
    heap: Heap,
    secret: Key,
    fingerprint: u64,
    window_ns: i64,
    options: Options,
    /// The origin of the history's times.
    start: Instant,
    last_tick: i64,
    /// Publishes with a lower serial number arrived before the latest `load` or `restore`, and so may have missed its
    /// IDs.
    first_serial_after_load: u64,
    duplicates: u64,
    refused: u64,
    forgotten: u64,
}

impl<R> Deduplicator<R> {
    /// Creates a deduplicator that remembers each message for `window` after it has been stored.
    ///
    /// `secret` is 16 random bytes that clients never see, so that they cannot construct two messages with one key.
    /// Generate it once, store it and share it among replicas, because keys and receipts depend on it.
    ///
    /// # Errors
    /// [`Error::Invalid`] unless the window is from 1 second to 400 days, [`Error::Misuse`] for a secret of zeros, and
    /// [`Error::NoMemory`].
    pub fn new(window: Duration, secret: Key, options: &Options, heap: &Heap) -> Result<Self> {
        if !WINDOWS.contains(&window) {
            return Err(invalid_window(window.as_nanos() as i128));
        }
        if secret == [0; 16] {
            return Err(Error::Misuse(
                "the secret",
                "is all zeros; generate 16 random bytes once, and store them",
            ));
        }
        let (heap, window_ns) = (heap.counting()?, window.as_nanos() as i64);
        let new_history =
            if options.remember_values { History::with_remembered_values } else { History::new };
        Ok(Deduplicator {
            ids: new_history(window_ns, &history::Options::default(), &heap)?,
            open: Table::new(&heap)?,
            heap,
            secret,
            fingerprint: receipts::fingerprint(&secret),
            window_ns,
            options: *options,
            start: sync::now(),
            last_tick: 0,
            first_serial_after_load: 0,
            duplicates: 0,
            refused: 0,
            forgotten: 0,
        })
    }

    /// Returns the key of a message, or `None` if its `id` is empty. Two messages are copies of each other if all four
    /// arguments are equal, so an ID that is reused by mistake cannot drop a different message.
    ///
    /// `producer` is a name that the producer keeps when it reconnects, and may be empty if IDs are unique within the
    /// queue. Leave out of `body` any header that changes in a retry, such as a timestamp.
    ///
    /// The result is the same in all versions. Starting with the secret, it applies [`key_from_bytes`] to the queue, to
    /// the producer unless that is empty, to the ID, and to the body unless [`Options::id_alone`] is set. Each result
    /// is the secret of the next step.
    pub fn key_of(&self, queue: &[u8], producer: &[u8], id: &[u8], body: &[u8]) -> Option<Key> {
        if id.is_empty() {
            return None;
        }
        let mut key = key_from_bytes(queue, &self.secret);
        if !producer.is_empty() {
            key = key_from_bytes(producer, &key);
        }
        key = key_from_bytes(id, &key);
        Some(if self.options.id_alone { key } else { key_from_bytes(body, &key) })
    }

    /// Registers a publish, whose `reply` comes back in exactly one answer. Call it as soon as the message arrives, and
    /// before backpressure, because a long wait could outlast the window. Then pass the result to `begin_write`.
    ///
    /// `key` is from [`key_of`](Self::key_of) or a derivation of your own. A message without a key, or with one of all
    /// zeros, is never a duplicate. `connection` is any number that you later pass to [`close`](Self::close).
    ///
    /// # Errors
    /// [`Error::NoMemory`]. The reply is dropped and gets no answer, so reject the message yourself.
    pub fn arrive(&mut self, key: Option<Key>, connection: u64, reply: R) -> Result<Publish> {
        let key = key.unwrap_or(NO_KEY);
        // The table's work overlaps with the history's cache miss.
        if key != NO_KEY {
            self.ids.prefetch_bucket(&key);
        }
        let slot = self.open.add(key, connection, reply)?;
        let is_copy = self.answer_if_remembered(slot) || self.join_pending_write(slot);
        Ok(Publish { serial: self.open[slot].serial, slot, needs_backpressure: !is_copy })
    }

    /// Call it once the message has passed backpressure. If it returns a write, store the message together with its
    /// [`receipt`], and then call `stored` or `reject`, even if the connection has closed meanwhile.
    ///
    /// `None` means only that there is nothing to write, so drop the message and release its bytes. It is not a reason
    /// to confirm, because the publish may have been refused or closed, or may wait for a write that will fail.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the publish is from another deduplicator.
    #[must_use = "a write that is neither stored nor rejected leaves its producer waiting forever"]
    pub fn begin_write(&mut self, publish: Publish) -> Result<Option<Write>> {
        let waiting = self.open.find(&publish)?.filter(|slot| self.open[*slot].state == State::Waiting);
        let Some(slot) = waiting else { return Ok(None) };
        let may_have_been_loaded = publish.serial < self.first_serial_after_load;
        if (may_have_been_loaded && self.answer_if_remembered(slot)) || self.join_pending_write(slot) {
            return Ok(None);
        }
        let key = self.open[slot].key;
        if key != NO_KEY && !self.make_room() {
            self.refuse(slot);
            return Ok(None);
        }
        self.open.start_write(slot, sync::milliseconds());
        Ok(Some(Write { publish, key, fingerprint: self.fingerprint, value: 0 }))
    }

    /// Reports that a message and its receipt are durable. This starts its window, and answers the publish and all of
    /// its copies, including those that still wait at backpressure.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the write is from another deduplicator.
    pub fn stored(&mut self, write: Write) -> Result<()> {
        let writing = self.open.find(&write.publish)?.filter(|slot| self.open[*slot].is_writing());
        let slot = writing.ok_or(Error::Misuse("the write", "was already reported as stored or rejected"))?;
        let key = self.open[slot].key;
        if key != NO_KEY && self.ids.remember(&key, write.value, self.now()).is_err() {
            self.forgotten += 1; // the message is in the store all the same, so it has to be confirmed
        }
        let duplicate = Outcome::Duplicate(if self.options.remember_values { write.value } else { 0 });
        self.open.end_write(slot, Outcome::Stored(write.value), duplicate);
        self.duplicates += self.open.answer_waiting_copies(slot, duplicate);
        Ok(())
    }

    /// Rejects a [`Write`] that has failed, along with the copies that were waiting for it, or a [`Publish`] that you
    /// turn down without a write. A retry is then accepted. If the publish already has an answer, that one stands.
    ///
    /// Call it only if the message is certainly not in the store. A write that times out may still have committed, and
    /// the producer's retry would be stored as well, so repeat such a write idempotently instead.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the publish is from another deduplicator.
    pub fn reject(&mut self, publish: impl Into<Publish>) -> Result<()> {
        let Some(slot) = self.open.find(&publish.into())? else { return Ok(()) };
        if self.open[slot].is_writing() {
            self.open.end_write(slot, Outcome::Rejected, Outcome::Rejected);
        } else {
            self.open.answer(slot, Outcome::Rejected);
        }
        Ok(())
    }

    /// Call it when a connection closes. All of its publishes whose answers you have not taken get [`Outcome::Closed`],
    /// so you may reuse its number at once. Those answers are ready now, except that a pending write still has to be
    /// reported first.
    pub fn close(&mut self, connection: u64) {
        self.open.close(connection);
    }

    /// Returns the next answer, if one is ready. Take them all at the end of each event that has used the deduplicator.
    ///
    /// Answers come in the order of their outcomes, so a duplicate's can overtake that of an earlier message. If your
    /// protocol confirms in order or cumulatively, hold each answer until the connection's earlier ones have come.
    pub fn next_answer(&mut self) -> Option<Answer<R>> {
        self.open.take_answer()
    }

    /// Frees expired IDs, which light traffic would not do after a burst. Call it every 10 to 100 ms. It works for at
    /// most about 3 % of the time since the previous call, and for at most about 3 ms.
    pub fn tick(&mut self) {
        let now = self.now();
        let interval = now - std::mem::replace(&mut self.last_tick, now);
        let deadline = now + (interval / TICK_SHARE).min(MAX_TICK_NS);
        while self.ids.gc(now, IDS_PER_SLICE).more && self.now() < deadline {}
        self.open.shrink();
    }

    /// Returns the statistics.
    #[inline]
    pub fn stats(&self) -> Stats {
        Stats { oldest_write_age: write_age(self.oldest_write()), bytes: self.heap.bytes(), ..self.counts() }
    }

    /// Returns the statistics that need neither the clock nor the heap.
    #[inline(always)]
    pub(crate) fn counts(&self) -> Stats {
        Stats {
            remembered: self.ids.stats().remembered,
            room: self.room(),
            unanswered: self.open.len(),
            pending_writes: self.open.writes(),
            duplicates: self.duplicates,
            refused: self.refused,
            forgotten: self.forgotten,
            ..Stats::default()
        }
    }

    /// Returns when the oldest pending write began, for [`write_age`].
    #[inline(always)]
    pub(crate) fn oldest_write(&self) -> Option<u32> {
        self.open.oldest_write()
    }

    fn now(&self) -> i64 {
        (sync::now() - self.start).as_nanos() as i64
    }

    #[inline(always)]
    fn room(&self) -> u64 {
        match self.options.max_ids {
            0 => u64::MAX,
            max_ids => max_ids.saturating_sub(self.ids.stats().remembered + self.open.writes_with_keys()),
        }
    }

    /// Returns whether another ID fits. At the cap, no insert removes expired IDs, so this does not wait for the timer.
    fn make_room(&mut self) -> bool {
        if self.room() == 0 {
            self.ids.gc(self.now(), 16);
        }
        self.room() > 0
    }

    fn answer_if_remembered(&mut self, slot: u32) -> bool {
        let key = &self.open[slot].key;
        // Most keys are new, and for those the first lookup saves reading the clock.
        if *key == NO_KEY || self.ids.find(key, NO_TIME).before == Presence::Absent {
            return false;
        }
        let original = self.ids.find(key, self.now());
        if original.before == Presence::Remembered {
            self.duplicates += 1;
            self.open.answer(slot, Outcome::Duplicate(original.value));
        }
        original.before == Presence::Remembered
    }

    /// Returns whether another copy of a waiting publish is being written. If so, the publish shares its outcome.
    #[inline(always)]
    fn join_pending_write(&mut self, slot: u32) -> bool {
        let Some(original) = self.open.write_with_key_of(slot) else { return false };
        if self.open.copies() < MAX_COPIES {
            self.duplicates += 1;
            self.open.join(slot, original);
        } else {
            self.refuse(slot);
        }
        true
    }

    #[cold]
    fn refuse(&mut self, slot: u32) {
        self.refused += 1;
        self.open.answer(slot, Outcome::Refused);
    }
}

impl<R> std::fmt::Debug for Deduplicator<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Deduplicator").field("stats", &self.stats()).finish_non_exhaustive()
    }
}

/// Returns the age of a write that began at this time of the coarse clock, or zero for `None`.
pub(crate) fn write_age(began: Option<u32>) -> Duration {
    began.map_or(Duration::ZERO, |began| {
        Duration::from_millis(sync::milliseconds().wrapping_sub(began).into())
    })
}

pub(crate) fn invalid_window(nanoseconds: i128) -> Error {
    Error::Invalid {
        argument: "the window in nanoseconds",
        value: nanoseconds,
        expected: "from 1 second to 400 days",
    }
}
