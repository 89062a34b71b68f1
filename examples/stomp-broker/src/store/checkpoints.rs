//! Copies SQLite's log to the database file, so that the log can be reused. This replaces the checkpoints that SQLite
//! makes after a commit and when it closes the database, because those ignore errors.
//!
//! Which errors can be retried follows from `walFrames` and `walCheckpoint` in SQLite's source:
//! - A commit whose write or flush fails is not published, and the next one starts at the same offset. Retrying is safe.
//! - A checkpoint that fails before its flush records no progress, and the next one copies the same pages. Retrying is
//!   safe, and commits wait for it, so that the log does not grow meanwhile.
//! - A checkpoint that a reader cuts short records its progress before any flush. If the flush fails, the system may drop
//!   those pages, and no retry copies them again. So a failed flush stops the store, which keeps the log for its restart.

use super::allocation::{PAGE_BYTES, keep_only_allocated_space};
use super::errors::{error, with_io_errors};
use super::sqlite_file::SqliteFile;
use crate::Result;
use rusqlite::hooks::Wal;
use rusqlite::{Connection, Error, ffi};
use std::fs::{self, File};
use std::io::{self, Read};
use std::mem::replace;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

const MIN_LOG_BYTES: u64 = 2 << 20;

pub struct Checkpoints {
    log_path: PathBuf,
    /// The log stays near this size, unless reads that take seconds pin it.
    max_log_bytes: u64,
    restart_log_above: u64,
    /// Shared with SQLite's hook, which runs on the writer's thread too.
    is_due: Arc<AtomicBool>,
    is_retry: bool,
    /// The pages that the last checkpoint had reached, if it was cut short.
    partly_copied: i64,
}

impl Checkpoints {
    /// Takes the connection that writes.
    pub fn new(connection: &mut Connection, log_path: PathBuf, disk_limit: u64) -> Result<Self> {
        let max_log_bytes = (disk_limit / 8).clamp(MIN_LOG_BYTES, 64 << 20);
        connection.pragma_update(None, "journal_size_limit", max_log_bytes)?;
        let is_due = Arc::new(AtomicBool::new(false));
        let flag = is_due.clone();
        connection.wal_hook(Some(move |_: &mut Wal, log_pages: i32| {
            flag.store(log_pages as u64 * PAGE_BYTES >= max_log_bytes / 2, Relaxed);
            Ok(())
        }))?;
        Ok(Self {
            log_path,
            max_log_bytes,
            restart_log_above: max_log_bytes,
            is_due,
            is_retry: false,
            partly_copied: 0,
        })
    }

    /// Call it before each transaction, and do not start that if this fails.
    pub fn run_if_due(&mut self, connection: &Connection) -> rusqlite::Result<()> {
        if self.is_retry {
            // A checkpoint flushes the log too. If that is what keeps failing, find out here, where it can be retried.
            SqliteFile::log_of(connection)?.flush()?;
        }
        if self.is_due.load(Relaxed) || self.is_retry {
            self.checkpoint(connection, "PASSIVE")?;
            self.is_due.store(false, Relaxed);
            self.is_retry = false;
        }
        self.restart_long_log(connection)
    }

    /// Call it when a transaction has failed. If the log could not grow, the retry can then reuse it from the start.
    pub fn note_failure(&mut self) {
        self.is_retry = true;
    }

    /// Moves all data to the main file, as closing the database would. Instead of deleting the log, it leaves a file of
    /// zeros, which SQLite treats as an empty log. Even a delete needs that space, and others may fill the disk.
    pub fn empty_log(&mut self, connection: &Connection) -> Result {
        if !with_io_errors(|| self.checkpoint(connection, "TRUNCATE"))? {
            return Err("a read is still using the log".into());
        }
        // Otherwise, a power loss could leave a part of the old log, which SQLite would apply again.
        with_io_errors(|| SqliteFile::log_of(connection)?.flush())?;
        let mut log = File::options().append(true).open(&self.log_path)?; // SQLite has no locks on this file
        _ = io::copy(&mut io::repeat(0).take(MIN_LOG_BYTES), &mut log); // as much as fits
        Ok(())
    }

    /// SQLite reuses its log only at a moment when no read is using it, and the reads of a busy broker always overlap.
    /// So wait for the current ones. If they outlast the busy timeout, let the log double first.
    fn restart_long_log(&mut self, connection: &Connection) -> rusqlite::Result<()> {
        let bytes = fs::metadata(&self.log_path).map_or(0, |file| file.len());
        if bytes <= self.max_log_bytes {
            self.restart_log_above = self.max_log_bytes;
        } else if bytes > self.restart_log_above && !self.checkpoint(connection, "RESTART")? {
            self.restart_log_above = 2 * bytes;
        }
        Ok(())
    }

    /// Returns false if it has waited for another connection in vain.
    fn checkpoint(&mut self, connection: &Connection, mode: &str) -> rusqlite::Result<bool> {
        keep_only_allocated_space(connection)?;
        let database = SqliteFile::database_of(connection)?;
        let result =
            connection.query_row(&format!("PRAGMA wal_checkpoint({mode})"), [], |row| row.try_into());
        let (is_busy, pages, copied): (bool, i64, i64) =
            result.map_err(|cause| match cause.sqlite_error() {
                Some(failure) if failure.extended_code.get() == ffi::SQLITE_IOERR_FSYNC => stop(&database),
                Some(failure) => {
                    error(failure.extended_code.get(), &format!("a checkpoint has failed: {cause}"))
                }
                None => cause,
            })?;
        let previous = replace(&mut self.partly_copied, if copied < pages { copied } else { 0 });
        if self.partly_copied > 0 && self.partly_copied != previous {
            // Otherwise, another process could be the one whose flush fails, and this one might never know.
            database.flush().map_err(|_| stop(&database))?;
        }
        Ok(!is_busy)
    }
}

/// Returns an error that the writer does not retry.
fn stop(database: &SqliteFile) -> Error {
    // Otherwise, another process could finish this checkpoint and delete the log. The index is mapped already.
    _ = database.discard_log_index();
    let advice = "check the disk and restart, but do not delete queues.db-wal";
    error(ffi::SQLITE_ABORT, &format!("a checkpoint could not flush the database or its log; {advice}"))
}
