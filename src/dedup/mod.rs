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
// A publish moves through these states, in a slot of `slot_table.rs`:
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
// | `key.rs` | Deriving a message's key |
// | `publish.rs` | The calls from a publish's arrival to its answer |
// | `handle_types.rs` | The handles and the answer that the broker receives |
// | `limits.rs` | `max_ids`, and the limit on waiting retries |
// | `window_and_tick.rs` | The permitted windows, and freeing expired IDs |
// | `stats.rs` | The statistics |
// | `slot_table.rs`, `slot_lists.rs` | The table of unanswered publishes, and its intrusive lists |
// | `receipts.rs` | The stored format of IDs |
// | `restart_and_snapshots.rs` | Loading receipts, and saving snapshots |

mod handle_types;
mod limits;
mod receipts;
mod slot_lists;
mod slot_table;

pub use handle_types::{Answer, Outcome, Publish, Write};
pub(crate) use key::NO_KEY;
pub use receipts::receipt;
#[cfg(all(feature = "capi", not(loom)))]
pub(crate) use receipts::{Sink, encode_writes};
pub use restart_and_snapshots::Position;
pub use stats::Stats;
#[cfg(all(feature = "capi", not(loom)))]
pub(crate) use {stats::write_age, window_and_tick::invalid_window};

use crate::error::{Error, Result};
use crate::history::{self, History, Key};
use crate::memory::Heap;
use crate::sync::{self, Instant};
use slot_table::Table;
use std::time::Duration;
use window_and_tick::WINDOWS;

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
            return Err(window_and_tick::invalid_window(window.as_nanos() as i128));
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
}

// Rustdoc lists methods in the order of their modules, so these follow the constructor, in the order of their use.
mod key;
mod publish;

mod window_and_tick;

mod stats;

mod restart_and_snapshots;

impl<R> std::fmt::Debug for Deduplicator<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Deduplicator").field("stats", &self.stats()).finish_non_exhaustive()
    }
}
