//! A cursor's statistics.

use super::store::END;
use super::{Cursor, DeliveryStats, Store, Wait};
use std::ops::RangeInclusive;

/// What a cursor has now, and what it has done since it was created.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stats {
    /// The messages in the cache.
    pub in_memory: u64,
    /// The messages in flight.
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

/// The statistics, and what a stalled queue is waiting for.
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
    /// The progress of the queue's consumers.
    pub deliveries: DeliveryStats,
}

impl<S: Store> Cursor<S> {
    /// Returns the statistics.
    #[inline]
    pub fn stats(&self) -> Stats {
        let totals = self.reader.totals();
        Stats {
            in_memory: self.cache.cached_count() as u64,
            held: self.cache.in_flight_count() as u64,
            bytes: self.account.charged_bytes(),
            not_kept: self.backlog.not_cached(),
            loaded: totals.loaded,
            fetches: totals.reads,
            failed_fetches: totals.failed_reads,
        }
    }

    /// Returns the statistics, and what the queue is waiting for.
    // Inlined, so that the C functions compute only the fields that they publish.
    #[inline(always)]
    pub fn detailed_stats(&self) -> DetailedStats {
        let first_stored = self.backlog.first_sequence().min(self.cache.first_evicted());
        let last_stored = self.backlog.last_sequence().max(self.cache.last_evicted());
        let oldest_uncommitted = self.uncommitted.first_sequence();
        DetailedStats {
            totals: self.stats(),
            evicted: self.cache.evictions(),
            only_stored: last_stored.map(|last| first_stored..=last),
            pending_read: self.reader.current().map(|fetch| fetch.first),
            oldest_open_write: (oldest_uncommitted != END).then_some(oldest_uncommitted),
            last_wait: self.waiter.reason(),
            deliveries: self.cache.delivery_stats(),
        }
    }
}

/// The statistics that nearly each call changes. The C functions copy them after each call, for other threads to read.
#[cfg(all(feature = "capi", not(loom)))]
pub(crate) struct Snapshot {
    pub in_memory: u64,
    pub held: u64,
    pub bytes: u64,
    /// `u64::MAX`: none.
    pub oldest_open_write: u64,
    pub last_wait: Option<Wait>,
}

#[cfg(all(feature = "capi", not(loom)))]
impl<S: Store> Cursor<S> {
    #[inline(always)]
    pub(crate) fn snapshot(&self) -> Snapshot {
        let Stats { in_memory, held, bytes, .. } = self.stats();
        Snapshot {
            in_memory,
            held,
            bytes,
            oldest_open_write: self.uncommitted.first_sequence(),
            last_wait: self.waiter.reason(),
        }
    }

    /// Rises whenever a statistic changes that is not in the [`Snapshot`], so that the others need not be copied after
    /// each call. Each type counts its own changes. Debug builds of the C functions check that none is missed.
    #[inline(always)]
    pub(crate) fn paging_revision(&self) -> u64 {
        self.cache.revision() + self.backlog.revision() + self.reader.revision()
    }
}
