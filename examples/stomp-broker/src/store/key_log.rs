//! Saves deduplication keys, so that a retry is recognized after a restart.
//!
//! They are read only at startup, so each commit appends all of its keys as one row, which costs far less than an index
//! entry per message. A row's `total` is the number of keys that were ever saved, including its own.

use crate::Result;
use crate::options::Options;
use queuecore::history::{Key, Record};
use rusqlite::Connection;
use std::time::SystemTime;

/// Queries for `is_ahead`. The first is cheap. Only files from before 0.2.12 need the second, which scans the table.
pub const NEWEST_ROW: &str = "SELECT ifnull((SELECT time FROM keys ORDER BY total DESC LIMIT 1), 0)";
pub const ANY_ROW: &str = "SELECT ifnull(max(time), 0) FROM keys";

pub struct KeyLog {
    window_ns: i64,
    max_keys: u64,
}

impl KeyLog {
    pub fn new(options: &Options) -> KeyLog {
        KeyLog { window_ns: options.id_window as i64 * 1_000_000_000, max_keys: options.max_ids }
    }

    /// Call it in the transaction that inserts the keys' messages. It also deletes rows that are no longer needed.
    pub fn append(&self, connection: &Connection, keys: &[Key]) -> rusqlite::Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        if KeyLog::is_ahead(connection, NEWEST_ROW)? {
            KeyLog::correct_times(connection)?;
        }
        let prepare = |sql| connection.prepare_cached(sql);
        let saved: u64 =
            prepare("SELECT ifnull(max(total), 0) FROM keys")?.query_one([], |row| row.get(0))?;
        let (total, now) = (saved + keys.len() as u64, wall_clock());
        prepare("DELETE FROM keys WHERE total <= ?")?.execute([total.saturating_sub(self.max_keys)])?;
        prepare(
            "DELETE FROM keys WHERE total IN (SELECT total FROM keys ORDER BY total LIMIT 4) AND time < ?",
        )?
        .execute([now - self.window_ns])?;
        prepare("INSERT INTO keys VALUES (?, ?, ?)")?.execute((total, now, keys.as_flattened()))?;
        Ok(())
    }

    /// Returns whether a saved time is ahead of the wall clock.
    pub fn is_ahead(connection: &Connection, query: &str) -> rusqlite::Result<bool> {
        let time: i64 = connection.prepare_cached(query)?.query_one([], |row| row.get(0))?;
        Ok(time > wall_clock())
    }

    /// After the wall clock has been set back, rows from the future would stop the cleanup, and every restart would
    /// revive their IDs. They cannot be newer than the row that follows them, so they get its time, or else the present.
    pub fn correct_times(connection: &Connection) -> rusqlite::Result<()> {
        let sql = "UPDATE keys SET time = ifnull((SELECT time FROM keys
            WHERE total > (SELECT max(total) FROM keys WHERE time > ?1) ORDER BY total LIMIT 1), ?1) WHERE time > ?1";
        connection.execute(sql, [wall_clock()]).map(drop)
    }

    pub fn load(
        &self,
        connection: &Connection,
        mut restore: impl FnMut(&[Record], i64) -> queuecore::Result<()>,
    ) -> Result {
        let now = wall_clock();
        let mut select = connection.prepare("SELECT time, keys FROM keys WHERE time >= ? ORDER BY total")?;
        let mut rows = select.query([now - self.window_ns])?;
        while let Some(row) = rows.next()? {
            let inserted_at = now.min(row.get(0)?); // the clock may have been set back
            let (keys, _) = row.get_ref(1)?.as_blob()?.as_chunks();
            restore(
                &Vec::from_iter(keys.iter().map(|&key| Record { key, inserted_at, ..Record::default() })),
                now,
            )?;
        }
        Ok(())
    }
}

/// The monotonic clock restarts at a reboot, so the rows have wall-clock times.
fn wall_clock() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as i64
}
