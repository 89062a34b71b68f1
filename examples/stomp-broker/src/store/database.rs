//! The one connection that writes to the database: its settings, its transactions, and its use of disk space.

use crate::Result;
use crate::options::Options;
use rusqlite::{Connection, ffi};
use std::fs::{self, File, TryLockError};
use std::io::{self, Read};
use std::path::{self, Path, PathBuf};
use std::time::Duration;

const FORMAT: u32 = 1;
const PAGE_BYTES: u64 = 16_384;
const MIN_LOG_BYTES: u64 = 2 << 20;

pub struct Database {
    connection: Connection,
    path: PathBuf,
    log_path: PathBuf,
    /// SQLite's write-ahead log stays near this size, unless reads that take seconds pin it.
    max_log_bytes: u64,
    restart_log_above: u64,
    /// SQLite would let a second broker in, which would deliver the same messages.
    _lock: File,
}

impl Database {
    /// Writes nothing to an existing database, so that a broker can start on a full disk and be drained.
    pub fn open(options: &Options, schema: &str) -> Result<Database> {
        let directory = path::absolute(&options.data)?;
        fs::create_dir_all(&directory)?;
        let lock = File::create(directory.join("lock"))?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => return Err("another broker is using this directory".into()),
            result => result?,
        }
        let (path, log_path) = (directory.join("queues.db"), directory.join("queues.db-wal"));
        let connection = Connection::open(&path)?;
        let max_log_bytes = (options.disk_limit / 8).clamp(MIN_LOG_BYTES, 64 << 20);
        connection.busy_timeout(Duration::from_secs(1))?;
        connection.pragma_update(None, "page_size", PAGE_BYTES)?;
        connection.pragma_update(None, "journal_mode", "WAL")?;
        connection.pragma_update(None, "synchronous", "FULL")?; // every commit is flushed before it is confirmed
        connection.pragma_update(
            None,
            "cache_size",
            (options.memory_limit / 4).min(32 << 20) / PAGE_BYTES,
        )?;
        connection.pragma_update(None, "temp_store", "MEMORY")?; // the clients may have used up the file descriptors
        connection.pragma_update(None, "wal_autocheckpoint", max_log_bytes / 2 / PAGE_BYTES)?;
        connection.pragma_update(None, "journal_size_limit", max_log_bytes)?;
        let mut chunk_bytes: i32 = 1 << 20;
        // SAFETY: the connection is open, and this operation takes a pointer to an `int`.
        unsafe { control_file(&connection, ffi::SQLITE_FCNTL_CHUNK_SIZE, &mut chunk_bytes) }?;
        match connection.pragma_query_value(None, "user_version", |row| row.get(0))? {
            0 => connection
                .execute_batch(&format!("BEGIN; {schema} PRAGMA user_version = {FORMAT}; COMMIT"))?,
            FORMAT => {}
            _ => return Err("the database has a format that this broker cannot read".into()),
        }
        Ok(Database {
            connection,
            path,
            log_path,
            max_log_bytes,
            restart_log_above: max_log_bytes,
            _lock: lock,
        })
    }

    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// The group caches messages, so a reader needs hardly any cache of its own.
    pub fn open_reader(&self) -> rusqlite::Result<Connection> {
        let connection = Connection::open(&self.path)?;
        connection.execute_batch("PRAGMA query_only = ON; PRAGMA cache_size = 8")?;
        Ok(connection)
    }

    /// Commits what `work` does, or rolls it back.
    pub fn transact(
        &mut self,
        work: impl FnOnce(&Connection) -> rusqlite::Result<()>,
    ) -> rusqlite::Result<()> {
        self.restart_long_log();
        let connection = &self.connection;
        let result = connection
            .execute_batch("BEGIN IMMEDIATE")
            .and_then(|()| work(connection))
            .and_then(|()| self.allocate_pages())
            .and_then(|()| connection.execute_batch("COMMIT"));
        if result.is_err() {
            _ = connection.execute_batch("ROLLBACK"); // after some errors, SQLite has already done that
            // If the log could not grow, this lets the retry reuse it from the start.
            _ = connection.execute_batch("PRAGMA wal_checkpoint(PASSIVE)");
        }
        result
    }

    /// Moves all data to the main file, as closing the database would. Instead of deleting the log, it leaves a file of
    /// zeros, which SQLite treats as an empty log. Even a delete needs that space, and others may fill the disk.
    pub fn empty_log(&self) -> Result {
        if self.connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0))? {
            return Err("a read is still using the log".into());
        }
        let mut log = File::options().append(true).open(&self.log_path)?;
        _ = io::copy(&mut io::repeat(0).take(MIN_LOG_BYTES), &mut log); // as much as fits
        Ok(())
    }

    /// SQLite commits to its log, and extends the main file only at a later checkpoint. If the disk is full by then,
    /// the log can never be reused, and even deletes fail. Extending the file first makes the insert fail instead.
    fn allocate_pages(&self) -> rusqlite::Result<()> {
        let pages: i64 = self.connection.pragma_query_value(None, "page_count", |row| row.get(0))?;
        let mut bytes = pages * PAGE_BYTES as i64;
        // SAFETY: the connection is open, and this operation takes a pointer to a 64-bit integer.
        unsafe { control_file(&self.connection, ffi::SQLITE_FCNTL_SIZE_HINT, &mut bytes) }
    }

    /// SQLite reuses its log only at a moment when no read is using it, and the reads of a busy broker always overlap.
    /// So wait for the current ones. If they outlast the busy timeout, let the log double first.
    fn restart_long_log(&mut self) {
        let bytes = file_size(&self.log_path);
        if bytes <= self.max_log_bytes {
            self.restart_log_above = self.max_log_bytes;
        } else if bytes > self.restart_log_above {
            let is_busy = self.connection.query_row("PRAGMA wal_checkpoint(RESTART)", [], |row| row.get(0));
            if is_busy.unwrap_or(true) {
                self.restart_log_above = 2 * bytes;
            }
        }
    }
}

fn file_size(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |file| file.len())
}

/// Calls `sqlite3_file_control`, which rusqlite does not wrap.
///
/// # Safety
/// `T` must be the type that `operation` expects.
unsafe fn control_file<T>(connection: &Connection, operation: i32, argument: &mut T) -> rusqlite::Result<()> {
    // SAFETY: the handle is valid while `connection` is borrowed, and the caller vouches for the argument.
    match unsafe {
        ffi::sqlite3_file_control(
            connection.handle(),
            c"main".as_ptr(),
            operation,
            (&raw mut *argument).cast(),
        )
    } {
        ffi::SQLITE_OK => Ok(()),
        code => Err(error(code, "cannot allocate space for the database file")),
    }
}

pub fn error(code: i32, message: &str) -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(ffi::Error::new(code), Some(message.into()))
}
