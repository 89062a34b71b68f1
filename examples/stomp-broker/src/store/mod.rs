//! The SQLite store. All of its calls block, so they run at startup, on the writer's thread or in the read pool.
//!
//! Invariants, which hold after every transaction:
//! 1. The table `totals` has the size of all messages and the highest sequence number ever stored, so startup needs no
//!    scan, and no message ID is used twice. If rows vanish, `recount` corrects it.
//! 2. It also has the writer's position. A commit that reports an error may have been applied, so a retry skips exactly
//!    the changes before that position, however the writer has split the batch.

mod allocation;
mod change;
mod checkpoints;
mod database;
mod errors;
mod files;
mod full_store;
mod key_log;
mod log_check;
mod pages;
mod recount;
mod recovery;
mod sqlite_file;
mod writer;

pub use change::{Insert, MessageId, Position, Row, disk_size, memory_size};
pub use errors::{explain_at_startup, fail_if_corrupt, is_busy, with_io_errors};
pub use full_store::warn_while_full;
pub use key_log::KeyRow;
pub use pages::read_page;
pub use recount::Lost;
pub use writer::{Commit, Commits, Writer};

use crate::options::Options;
use crate::{Result, log};
use database::Database;
use key_log::KeyLog;
use queuecore::history::Key;
use rusqlite::{Connection, ffi};

const SCHEMA: &str = "
    CREATE TABLE messages (id INTEGER PRIMARY KEY, content BLOB);
    CREATE TABLE queues (number INTEGER PRIMARY KEY, name TEXT UNIQUE);
    CREATE TABLE keys (total INTEGER PRIMARY KEY, time INTEGER, keys BLOB);
    CREATE TABLE totals (disk_bytes, last_sequence, inserts, deletes, secret);
    INSERT INTO totals VALUES (0, 0, 0, 0, randomblob(16));";

pub struct Totals {
    pub disk_bytes: u64,
    pub last_sequence: u64,
    pub position: Position,
    /// For deriving deduplication keys.
    pub secret: Key,
}

/// The row of an empty queue stays until its name or number is used again.
pub struct StoredQueue {
    pub name: String,
    pub number: u64,
    /// Its oldest and newest message, if it has any.
    pub backlog: Option<(MessageId, MessageId)>,
}

pub struct Store {
    database: Database,
    keys: KeyLog,
    /// Whether a delete has not found its row since the last recount.
    has_missed_rows: bool,
}

impl Store {
    pub fn open(options: &Options) -> Result<Store> {
        let database = Database::open(options, SCHEMA)?;
        let is_total_stale = "SELECT disk_bytes > 0 AND NOT EXISTS (SELECT 1 FROM messages) FROM totals";
        if database.connection().query_one(is_total_stale, [], |row| row.get(0))? {
            log::write(format_args!(
                "warning: the store has no messages, but its saved total still counts some against --disk-limit; {}",
                errors::SALVAGE_ADVICE
            ));
        }
        let keys = KeyLog::new(options, read_totals(database.connection())?.last_sequence);
        let mut store = Store { database, keys, has_missed_rows: false };
        store.correct_key_time()?;
        Ok(store)
    }

    /// Corrects the key log after the clock has been set back, as the next commit would. Call it at startup and while
    /// idle. It ignores temporary errors, because a broker has to start on a full disk in order to be drained.
    fn correct_key_time(&mut self) -> rusqlite::Result<()> {
        let result = with_io_errors(|| match KeyLog::is_ahead(self.database.connection())? {
            true => self.database.transact(|connection| self.keys.append(connection, &[])),
            false => Ok(()),
        });
        result.or_else(|error| if errors::is_temporary(&error) { Ok(()) } else { Err(error) })
    }

    /// Deletes some expired keys in a transaction of their own, and returns whether it has found any.
    fn prune_keys(&mut self) -> rusqlite::Result<bool> {
        let mut has_found = false;
        self.database.transact(|connection| self.keys.prune(connection).map(|found| has_found = found))?;
        Ok(has_found)
    }

    /// Opens a connection for `read_page` or `warn_while_full`.
    pub fn open_reader(&self) -> rusqlite::Result<Connection> {
        self.database.open_reader()
    }

    pub fn totals(&self) -> rusqlite::Result<Totals> {
        read_totals(self.database.connection())
    }

    pub fn queues(&self) -> rusqlite::Result<Vec<StoredQueue>> {
        read_queues(self.database.connection())
    }

    /// Passes the saved deduplication keys to `restore`, oldest first, one row at a time.
    pub fn load_keys(&self, restore: impl FnMut(KeyRow) -> queuecore::Result<()>) -> Result {
        self.keys.load(self.database.connection(), restore)
    }

    /// Applies the changes that follow `start`, atomically and durably.
    pub fn commit(&mut self, start: Position, inserts: &[Insert], deletes: &[Row]) -> rusqlite::Result<()> {
        self.database.transact(|connection| {
            let mut totals = read_totals(connection)?;
            if !totals.position.has_reached(start) {
                return Err(errors::error(
                    ffi::SQLITE_CORRUPT,
                    "the database has lost a committed transaction",
                ));
            }
            let inserts =
                inserts.get((totals.position.inserts - start.inserts) as usize..).unwrap_or_default();
            let deletes =
                deletes.get((totals.position.deletes - start.deletes) as usize..).unwrap_or_default();
            // The deletes come first, so that the inserts can reuse their pages.
            self.has_missed_rows |= delete_messages(connection, deletes, &mut totals)? < deletes.len();
            insert_messages(connection, inserts, &mut totals)?;
            let keys = Vec::from_iter(inserts.iter().filter_map(|insert| insert.write.key()));
            self.keys.append(connection, &keys)?;
            let Totals { disk_bytes, last_sequence, position, .. } = totals;
            connection
                .prepare_cached(
                    "UPDATE totals SET disk_bytes = ?, last_sequence = ?, inserts = ?, deletes = ?",
                )?
                .execute([disk_bytes, last_sequence, position.inserts, position.deletes])?;
            Ok(())
        })
    }
}

/// Uses two index lookups per queue.
fn read_queues(connection: &Connection) -> rusqlite::Result<Vec<StoredQueue>> {
    let rows = "FROM messages WHERE id BETWEEN number << ?1 AND (number << ?1) + ?2";
    let sql = format!("SELECT name, number, (SELECT min(id) {rows}), (SELECT max(id) {rows}) FROM queues");
    let mut select = connection.prepare(&sql)?;
    let queues = select.query_map((MessageId::SEQUENCE_BITS, MessageId::MAX_SEQUENCE), |row| {
        let (name, number, oldest, newest): (_, _, Option<u64>, Option<u64>) = row.try_into()?;
        Ok(StoredQueue { name, number, backlog: oldest.map(MessageId).zip(newest.map(MessageId)) })
    })?;
    queues.collect()
}

fn read_totals(connection: &Connection) -> rusqlite::Result<Totals> {
    let mut select = connection
        .prepare_cached("SELECT disk_bytes, last_sequence, inserts, deletes, secret FROM totals")?;
    let (disk_bytes, last_sequence, inserts, deletes, secret) = select.query_one([], |row| row.try_into())?;
    Ok(Totals { disk_bytes, last_sequence, position: Position { inserts, deletes }, secret })
}

fn insert_messages(connection: &Connection, inserts: &[Insert], totals: &mut Totals) -> rusqlite::Result<()> {
    let mut statement = connection.prepare_cached("INSERT INTO messages VALUES (?, ?)")?;
    for Insert { id, content, new_queue_name, .. } in inserts {
        if let Some(name) = new_queue_name {
            connection
                .prepare_cached("REPLACE INTO queues VALUES (?, ?)")?
                .execute((id.queue_number(), name))?;
        }
        statement.execute((id.0, &content[..]))?;
        totals.disk_bytes += disk_size(content.len());
        totals.last_sequence = totals.last_sequence.max(id.sequence());
        totals.position.inserts += 1;
    }
    Ok(())
}

/// Consumers mostly acknowledge in order, so a few ranges cover all the rows. Returns how many it has found.
fn delete_messages(connection: &Connection, deletes: &[Row], totals: &mut Totals) -> rusqlite::Result<usize> {
    let mut statement = connection.prepare_cached("DELETE FROM messages WHERE id BETWEEN ? AND ?")?;
    let mut ids = Vec::from_iter(deletes.iter().map(|row| row.id.0));
    ids.sort_unstable();
    let mut found = 0;
    for range in ids.chunk_by(|id, next| id + 1 == *next) {
        found += statement.execute([range[0], range[range.len() - 1]])?;
    }
    // A recount may already have subtracted these rows.
    totals.disk_bytes = totals.disk_bytes.saturating_sub(deletes.iter().map(|row| row.disk_bytes).sum());
    totals.position.deletes += deletes.len() as u64;
    Ok(found)
}
