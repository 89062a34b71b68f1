//! What a cursor tells an operator.

use super::queue::State::{Evicted, Held, Ready};
use super::{Cursor, Store, Wait};
use std::ops::RangeInclusive;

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

/// The statistics, and why a queue stands still.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct DetailedStats {
    /// What [`Cursor::stats`] returns.
    pub totals: Stats,
    /// Messages that have left memory before their delivery, to be read again.
    pub evicted: u64,
    /// From the first to the last sequence that is only in the store.
    pub only_stored: Option<RangeInclusive<u64>>,
    /// The first sequence of an asynchronous read that has not finished.
    pub pending_read: Option<u64>,
    /// The first message that is neither committed nor aborted.
    pub oldest_open_write: Option<u64>,
    /// What the last pull waits for, if it returned nothing.
    pub last_wait: Option<Wait>,
}

impl<S: Store> Cursor<S> {
    /// Returns the statistics.
    #[inline]
    pub fn stats(&self) -> Stats {
        Stats {
            in_memory: self.memory.len(Ready) as u64,
            held: self.memory.len(Held) as u64,
            bytes: self.account.charged,
            ..self.stats
        }
    }

    /// Returns the statistics, and why the queue stands still.
    pub fn detailed_stats(&self) -> DetailedStats {
        let first = self.first_stored().min(self.memory.first_from(0, Evicted));
        let last_evicted = self.memory.last_before(u64::MAX, Evicted).map(|message| message.sequence);
        let last = self.stored.last().map(|stored| stored.last).max(last_evicted);
        DetailedStats {
            totals: self.stats(),
            evicted: self.evicted,
            only_stored: last.map(|last| first..=last),
            pending_read: self.read.as_ref().map(|read| read.fetch.first),
            oldest_open_write: self.open_writes.front().map(|write| write.sequence),
            last_wait: self.last_wait,
        }
    }
}
