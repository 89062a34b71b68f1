//! The statistics of a `qc_cursor`, where any thread can read them. Each call that changes the cursor updates them.

use super::cursor::{qc_cursor_stats, qc_store, qc_wait};
use crate::cursor::{Cursor, DetailedStats};
use crate::sync::{AtomicU64, Ordering::Relaxed};

#[derive(Default)]
pub(super) struct Published {
    in_memory: AtomicU64,
    held: AtomicU64,
    bytes: AtomicU64,
    /// `u64::MAX`: none.
    oldest_open_write: AtomicU64,
    last_wait: AtomicU64,
    /// Most calls leave the numbers below as they are. They are those of this revision of the cursor.
    paging_revision: AtomicU64,
    not_kept: AtomicU64,
    loaded: AtomicU64,
    fetches: AtomicU64,
    failed_fetches: AtomicU64,
    evicted: AtomicU64,
    first_stored: AtomicU64,
    last_stored: AtomicU64,
    pending_read: AtomicU64,
}

impl Published {
    #[inline(always)]
    pub fn update(&self, cursor: &Cursor<qc_store>) {
        let snapshot = cursor.snapshot();
        self.in_memory.store(snapshot.in_memory, Relaxed);
        self.held.store(snapshot.held, Relaxed);
        self.bytes.store(snapshot.bytes, Relaxed);
        self.oldest_open_write.store(snapshot.oldest_open_write, Relaxed);
        self.last_wait.store(snapshot.last_wait.map_or(qc_wait::QC_WAIT_NONE, qc_wait::from) as u64, Relaxed);
        if cursor.paging_revision() != self.paging_revision.load(Relaxed) {
            self.update_paging(cursor);
        }
        if cfg!(debug_assertions) {
            for (published, actual) in self.paging(cursor) {
                assert_eq!(published.load(Relaxed), actual, "a statistic has changed without a new revision");
            }
        }
    }

    #[inline(never)]
    fn update_paging(&self, cursor: &Cursor<qc_store>) {
        for (published, actual) in self.paging(cursor) {
            published.store(actual, Relaxed);
        }
        self.paging_revision.store(cursor.paging_revision(), Relaxed);
    }

    /// Each statistic that is not in the snapshot, with its present value.
    #[inline(always)]
    fn paging(&self, cursor: &Cursor<qc_store>) -> [(&AtomicU64, u64); 8] {
        let stats = cursor.detailed_stats();
        let (first_stored, last_stored) = stats.only_stored.unwrap_or(0..=0).into_inner();
        [
            (&self.not_kept, stats.totals.not_kept),
            (&self.loaded, stats.totals.loaded),
            (&self.fetches, stats.totals.fetches),
            (&self.failed_fetches, stats.totals.failed_fetches),
            (&self.evicted, stats.evicted),
            (&self.first_stored, first_stored),
            (&self.last_stored, last_stored),
            (&self.pending_read, stats.pending_read.unwrap_or(0)),
        ]
    }

    pub fn read(&self) -> qc_cursor_stats {
        let oldest_open_write = self.oldest_open_write.load(Relaxed);
        qc_cursor_stats {
            struct_size: 0,
            in_memory: self.in_memory.load(Relaxed),
            held: self.held.load(Relaxed),
            bytes: self.bytes.load(Relaxed),
            not_kept: self.not_kept.load(Relaxed),
            loaded: self.loaded.load(Relaxed),
            fetches: self.fetches.load(Relaxed),
            failed_fetches: self.failed_fetches.load(Relaxed),
            evicted: self.evicted.load(Relaxed),
            first_stored: self.first_stored.load(Relaxed),
            last_stored: self.last_stored.load(Relaxed),
            pending_read: self.pending_read.load(Relaxed),
            oldest_open_write: if oldest_open_write == u64::MAX { 0 } else { oldest_open_write },
            last_wait: self.last_wait.load(Relaxed),
        }
    }
}

impl From<DetailedStats> for qc_cursor_stats {
    fn from(stats: DetailedStats) -> qc_cursor_stats {
        let (first_stored, last_stored) = stats.only_stored.unwrap_or(0..=0).into_inner();
        qc_cursor_stats {
            struct_size: 0,
            in_memory: stats.totals.in_memory,
            held: stats.totals.held,
            bytes: stats.totals.bytes,
            not_kept: stats.totals.not_kept,
            loaded: stats.totals.loaded,
            fetches: stats.totals.fetches,
            failed_fetches: stats.totals.failed_fetches,
            evicted: stats.evicted,
            first_stored,
            last_stored,
            pending_read: stats.pending_read.unwrap_or(0),
            oldest_open_write: stats.oldest_open_write.unwrap_or(0),
            last_wait: stats.last_wait.map_or(qc_wait::QC_WAIT_NONE, qc_wait::from) as u64,
        }
    }
}
