//! Saves deduplication keys, so that a retry is recognized after a restart.
//!
//! They are read only at startup, so each commit appends all of its keys as one row, which costs far less than an index
//! entry per message. A row's `total` is the number of keys that were ever saved, including its own.
//!
//! The wall clock can be set back, so loading uses the earliest time among a row and all later rows. Otherwise, every
//! restart would revive the IDs from a period in which the clock was ahead. Only the newest row is ever corrected,
//! because that needs no free space.

use crate::Result;
use crate::options::Options;
use queuecore::history::{Key, Record};
use rusqlite::Connection;
use std::time::SystemTime;

/// No row is corrected while the clock is below this, as after a boot in 1970. SQLite stores such a time in fewer
/// bytes, so the update would move the row, and would fail on a full disk.
const MIN_TIME: i64 = 1 << 47;

#[derive(Default)]
pub struct KeyLog {
    window_ns: i64,
    max_keys: u64,
    /// Rows from the future would block the cleanup. So `append` marks the newest row, and a window later deletes up to it.
    marked_total: u64,
    marked_at: i64,
    expired_total: u64,
}

impl KeyLog {
    pub fn new(options: &Options) -> KeyLog {
        let window_ns = options.id_window as i64 * 1_000_000_000;
        KeyLog { window_ns, max_keys: options.max_keys(), ..KeyLog::default() }
    }

    /// Call it in every transaction, with the keys of its messages. It also deletes rows that are no longer needed.
    pub fn append(&mut self, connection: &Connection, keys: &[Key]) -> rusqlite::Result<()> {
        let (prepare, now) = (|sql| connection.prepare_cached(sql), wall_clock());
        if keys.is_empty() {
            let sql = "UPDATE keys SET time = ?1
                WHERE total = (SELECT max(total) FROM keys) AND time > ?1 AND ?1 >= ?2";
            return prepare(sql)?.execute([now, MIN_TIME]).map(drop);
        }
        let saved: u64 =
            prepare("SELECT ifnull(max(total), 0) FROM keys")?.query_one([], |row| row.get(0))?;
        let (total, oldest_valid) = (saved + keys.len() as u64, now - self.window_ns);
        prepare("DELETE FROM keys WHERE total <= ?")?.execute([total.saturating_sub(self.max_keys)])?;
        if !(oldest_valid..=now).contains(&self.marked_at) {
            self.expired_total = if self.marked_at > now { 0 } else { self.marked_total };
            (self.marked_total, self.marked_at) = (saved, now);
        }
        let sql = "DELETE FROM keys WHERE total <= (SELECT max(total)
            FROM (SELECT total, time FROM keys ORDER BY total LIMIT 4) WHERE time < ? OR total <= ?)";
        prepare(sql)?.execute((oldest_valid, self.expired_total))?;
        prepare("INSERT INTO keys VALUES (?, ?, ?)")?.execute((total, now, keys.as_flattened()))?;
        Ok(())
    }

    /// Returns whether the newest row is from the future. The next `append` corrects that, even without keys,
    /// unless the clock is below `MIN_TIME`.
    pub fn is_ahead(connection: &Connection) -> rusqlite::Result<bool> {
        let sql = "SELECT 1 FROM keys WHERE total = (SELECT max(total) FROM keys) AND time > ?";
        connection.prepare_cached(sql)?.exists([wall_clock()])
    }

    pub fn load(
        &self,
        connection: &Connection,
        mut restore: impl FnMut(&[Record]) -> queuecore::Result<()>,
    ) -> Result {
        let now = wall_clock();
        let (mut times, mut last_expired) = (Vec::new(), 0_u64); // the times of the valid rows, newest first
        let mut select = connection.prepare("SELECT time, total FROM keys ORDER BY total DESC")?;
        for row in select.query_map([], |row| row.try_into())? {
            let (time, total): (i64, u64) = row?;
            if time < now - self.window_ns {
                last_expired = total;
                break;
            }
            times.push(time.min(*times.last().unwrap_or(&now)));
        }
        let mut select = connection.prepare("SELECT keys FROM keys WHERE total > ? ORDER BY total")?;
        let mut rows = select.query([last_expired])?;
        while let (Some(row), Some(inserted_at)) = (rows.next()?, times.pop()) {
            let (keys, _) = row.get_ref(0)?.as_blob()?.as_chunks();
            restore(&Vec::from_iter(keys.iter().map(|&key| Record {
                key,
                inserted_at,
                ..Record::default()
            })))?;
        }
        Ok(())
    }
}

/// The monotonic clock restarts at a reboot, so the rows have wall-clock times.
fn wall_clock() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as i64
}
