//! Stands in for a blocking database, and injects faults. Each clone is a connection.

use super::{Body, size};
use queuecore::owning::Page;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub const MAX_BODY_BYTES: usize = 30_000;

#[derive(Clone, Default)]
pub struct Database(Arc<Mutex<Disk>>);

#[derive(Default)]
pub struct Disk {
    pub tables: BTreeMap<String, BTreeMap<u64, Body>>,
    /// The disk is full at this number of rows.
    pub max_rows: Option<usize>,
    /// How many of the next calls fail.
    pub faults: u32,
}

impl Disk {
    pub fn rows(&self) -> usize {
        self.tables.values().map(BTreeMap::len).sum()
    }

    fn table(&mut self, queue: &str) -> io::Result<&mut BTreeMap<u64, Body>> {
        if self.faults > 0 {
            self.faults -= 1;
            return Err(ErrorKind::ResourceBusy.into());
        }
        Ok(self.tables.entry(queue.to_owned()).or_default())
    }
}

impl Database {
    pub fn disk(&self) -> MutexGuard<'_, Disk> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the name, the first sequence and the last sequence of each queue that has messages.
    pub fn backlogs(&self) -> Vec<(String, u64, u64)> {
        let tables = &self.disk().tables;
        let backlogs = tables
            .iter()
            .filter_map(|(name, rows)| Some((name.clone(), *rows.keys().min()?, *rows.keys().max()?)));
        backlogs.collect()
    }

    pub fn select(&self, queue: &str, page: &mut Page<Body, io::Error>) -> io::Result<()> {
        for (sequence, body) in self.disk().table(queue)?.range(page.range()) {
            if !page.add(*sequence, size(body), body.clone()) {
                break;
            }
        }
        Ok(())
    }

    /// Must be idempotent, like `INSERT OR REPLACE`, because an attempt that reports an error may have stored the row.
    /// `InvalidInput` means that the message can never be stored.
    pub fn insert(&self, queue: &str, sequence: u64, body: &Body) -> io::Result<()> {
        let mut disk = self.disk();
        if body.len() > MAX_BODY_BYTES {
            return Err(ErrorKind::InvalidInput.into());
        }
        if disk.max_rows.is_some_and(|max_rows| disk.rows() >= max_rows) {
            return Err(ErrorKind::StorageFull.into());
        }
        disk.table(queue)?.insert(sequence, body.clone());
        Ok(())
    }

    pub fn delete(&self, queue: &str, sequence: u64) -> io::Result<()> {
        self.disk().table(queue)?.remove(&sequence);
        Ok(())
    }
}
