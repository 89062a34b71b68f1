//! The one connection that writes to the database: its settings and its transactions.

use super::allocation::{PAGE_BYTES, allocate_new_pages, allocate_recovered_pages, used_bytes};
use super::checkpoints::Checkpoints;
use super::files::{create_private, lock_database, with_suffix};
use super::log_check::check_log;
use super::recovery::make_durable;
use crate::Result;
use crate::options::Options;
use rusqlite::Connection;
use rusqlite::config::DbConfig;
use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{self, Path, PathBuf};
use std::time::Duration;

const FORMAT: u32 = 1;

pub struct Database {
    connection: Connection,
    path: PathBuf,
    checkpoints: Checkpoints,
    _locks: Vec<File>,
}

impl Database {
    /// Everything that can be read afterwards is durable. It needs no free space for an existing database, so that a
    /// broker can start on a full disk and be drained.
    pub fn open(options: &Options, schema: &str) -> Result<Database> {
        let directory = path::absolute(&options.data)?;
        DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        let (path, locks) = lock_database(&directory)?;
        let log_path = with_suffix(&path, "-wal");
        let is_log_torn = check_log(&log_path, &path)?;
        if !path.exists() {
            create_private(&path)?; // SQLite gives the log and its index the same permissions
        }
        let mut connection = connect(&path)?;
        connection.busy_timeout(Duration::from_secs(1))?;
        connection.pragma_update(None, "page_size", PAGE_BYTES)?;
        connection.query_one("PRAGMA journal_mode = WAL", [], |_| Ok(()))?; // `pragma_update` would miss a late error
        connection.pragma_update(None, "synchronous", "FULL")?; // every commit is flushed before it is confirmed
        connection.pragma_update(
            None,
            "cache_size",
            (options.memory_limit / 4).min(32 << 20) / PAGE_BYTES,
        )?;
        connection.pragma_update(None, "temp_store", "MEMORY")?; // the clients may have used up the file descriptors
        make_durable(&connection, &directory, &path)?;
        let mut checkpoints = Checkpoints::new(&mut connection, log_path, options.disk_limit)?;
        match connection.pragma_query_value(None, "user_version", |row| row.get(0))? {
            0 => connection
                .execute_batch(&format!("BEGIN; {schema} PRAGMA user_version = {FORMAT}; COMMIT"))?,
            FORMAT => {}
            _ => return Err("the database has a format that this broker cannot read".into()),
        }
        let has_room = allocate_recovered_pages(&connection);
        // A checkpoint lets SQLite start a new log, so that new commits are not mixed with the torn ones.
        if is_log_torn && has_room {
            checkpoints.note_failure();
        }
        Ok(Database { connection, path, checkpoints, _locks: locks })
    }

    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// The group caches messages, so a reader needs hardly any cache of its own.
    pub fn open_reader(&self) -> rusqlite::Result<Connection> {
        let connection = connect(&self.path)?;
        connection.execute_batch("PRAGMA query_only = ON; PRAGMA cache_size = 8")?;
        Ok(connection)
    }

    /// Commits what `work` does, or rolls it back.
    pub fn transact(
        &mut self,
        work: impl FnOnce(&Connection) -> rusqlite::Result<()>,
    ) -> rusqlite::Result<()> {
        let connection = &self.connection;
        self.checkpoints.run_if_due(connection)?;
        let result = connection
            .execute_batch("BEGIN IMMEDIATE")
            .and_then(|()| used_bytes(connection))
            .and_then(|old_bytes| work(connection).and_then(|()| allocate_new_pages(connection, old_bytes)))
            .and_then(|()| connection.execute_batch("COMMIT"));
        if result.is_err() {
            _ = connection.execute_batch("ROLLBACK"); // after some errors, SQLite has already done that
            self.checkpoints.note_failure();
        }
        result
    }

    /// Call it at shutdown.
    pub fn empty_log(&mut self) -> Result {
        self.checkpoints.empty_log(&self.connection)
    }
}

fn connect(path: &Path) -> rusqlite::Result<Connection> {
    let connection = Connection::open(path)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?; // see `checkpoints`
    connection.pragma_update(None, "fullfsync", "ON")?; // on macOS, a plain fsync leaves the data in the drive's cache
    Ok(connection)
}
