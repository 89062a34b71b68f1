//! The statistics of a `qc_cursor`, where any thread can read them. Each call that changes the cursor updates them.

use super::cursor::{qc_cursor_stats, qc_store, qc_wait};
use crate::cursor::{Cursor, Stats};
use crate::sync::{AtomicU64, Ordering::Relaxed};

#[derive(Default)]
pub(super) struct Published {
    memory: [AtomicU64; 5],
    /// Most calls leave these as they are.
    paging: [AtomicU64; 8],
    paging_changes: AtomicU64,
}

impl Published {
    #[inline(always)]
    pub fn update(&self, cursor: &Cursor<qc_store>) {
        let Stats { in_memory, held, bytes, .. } = cursor.stats();
        let last_wait = cursor.last_wait.map_or(qc_wait::QC_WAIT_NONE, qc_wait::from);
        store(&self.memory, [in_memory, held, bytes, cursor.first_open(), last_wait as u64]);
        if cursor.paging_changes != self.paging_changes.load(Relaxed) {
            self.update_paging(cursor);
        }
    }

    #[inline(never)]
    fn update_paging(&self, cursor: &Cursor<qc_store>) {
        let stats = cursor.detailed_stats();
        let Stats { not_kept, loaded, fetches, failed_fetches, .. } = stats.totals;
        let (first, last) = stats.only_stored.unwrap_or(0..=0).into_inner();
        let read = stats.pending_read.unwrap_or(0);
        store(&self.paging, [not_kept, loaded, fetches, failed_fetches, stats.evicted, first, last, read]);
        self.paging_changes.store(cursor.paging_changes, Relaxed);
    }

    pub fn read(&self) -> qc_cursor_stats {
        let load = |cell: &AtomicU64| cell.load(Relaxed);
        let [in_memory, held, bytes, first_open, last_wait] = self.memory.each_ref().map(load);
        let [not_kept, loaded, fetches, failed_fetches, evicted, first_stored, last_stored, pending_read] =
            self.paging.each_ref().map(load);
        let oldest_open_write = if first_open == u64::MAX { 0 } else { first_open };
        qc_cursor_stats {
            struct_size: 0,
            in_memory,
            held,
            bytes,
            not_kept,
            loaded,
            fetches,
            failed_fetches,
            evicted,
            first_stored,
            last_stored,
            pending_read,
            oldest_open_write,
            last_wait,
        }
    }
}

#[inline(always)]
fn store<const N: usize>(cells: &[AtomicU64; N], numbers: [u64; N]) {
    cells.iter().zip(numbers).for_each(|(cell, number)| cell.store(number, Relaxed));
}
