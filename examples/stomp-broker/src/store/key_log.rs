//! Saves deduplication keys, so that a retry is recognized after a restart.
//!
//! They are read only at startup, so each commit appends all of its keys as one row, which costs far less than an index
//! entry per message. A row's `total` is the number of keys that were ever saved, including its own.
//!
//! A row's keys are followed by a zero byte, or by the 8 bytes of `KeyRow::start_sequence`. A row with neither has the
//! old keys that `broker::old_keys` describes.
//!
//! The wall clock can be set back, so loading uses the earliest time among a row and all later rows. Otherwise, every
//! restart would revive the IDs from a period in which the clock was ahead. Only the newest row is ever corrected,
//! because that needs no free space.

use crate::Result;
use crate::options::Options;
use queuecore::history::{Key, Record};
use rusqlite::Connection;
use std::time::{Duration, SystemTime};

/// No row is corrected while the clock is below this, as after a boot in 1970. SQLite stores such a time in fewer
/// bytes, so the update would move the row, and would fail on a full disk.
const MIN_TIME: i64 = 1 << 47;

/// The keys of one commit.
pub struct KeyRow {
    pub records: Vec<Record>,
    /// What is left of their window.
    pub remaining: Duration,
    /// Whether they have the first version's derivation, which `broker::old_keys` describes.
    pub is_old: bool,
    /// In the first row after a start, the highest sequence number of the earlier runs.
    pub start_sequence: Option<u64>,
}

#[derive(Default)]
pub struct KeyLog {
    window_ns: i64,
    max_keys: u64,
    start_sequence: u64,
    /// The `total` that this run's first row continues from.
    start_total: Option<u64>,
    /// Rows from the future would block the cleanup. So `append` marks the newest row, and a window later deletes up to it.
    marked_total: u64,
    marked_at: i64,
    expired_total: u64,
}

impl KeyLog {
    pub fn new(options: &Options, start_sequence: u64) -> KeyLog {
        let window_ns = options.id_window as i64 * 1_000_000_000;
        KeyLog { window_ns, max_keys: options.max_ids, start_sequence, ..KeyLog::default() }
    }

    /// Call it in every transaction, with the keys of its messages. It also deletes rows that are no longer needed.
    pub fn append(&mut self, connection: &Connection, keys: &[Key]) -> rusqlite::Result<()> {
        let (prepare, now) = (|sql| connection.prepare_cached(sql), wall_clock());
        if keys.is_empty() {
            let sql = "UPDATE keys SET time = ?1
                WHERE total = (SELECT max(total) FROM keys) AND time > ?1 AND ?1 >= ?2";
            return prepare(sql)?.execute([now, MIN_TIME]).map(drop);
        }
        let saved = saved_total(connection)?;
        let total = saved + keys.len() as u64;
        prepare("DELETE FROM keys WHERE total <= ?")?.execute([total.saturating_sub(self.max_keys)])?;
        self.delete_expired(connection, now, saved, 4)?;
        let is_first = *self.start_total.get_or_insert(saved) == saved;
        let suffix: &[u8] = if is_first { &self.start_sequence.to_le_bytes() } else { &[0] };
        let keys = [keys.as_flattened(), suffix].concat();
        prepare("INSERT INTO keys VALUES (?, ?, ?)")?.execute((total, now, keys))?;
        Ok(())
    }

    /// Deletes some expired rows without an `append`, and returns whether it has found any. The newest row stays, because
    /// the next `total` continues from it.
    pub fn prune(&mut self, connection: &Connection) -> rusqlite::Result<bool> {
        let below_newest = saved_total(connection)?.saturating_sub(1);
        Ok(self.delete_expired(connection, wall_clock(), below_newest, 64)? > 0)
    }

    fn delete_expired(
        &mut self,
        connection: &Connection,
        now: i64,
        max_total: u64,
        max_rows: u32,
    ) -> rusqlite::Result<usize> {
        let oldest_valid = now - self.window_ns;
        // A mark from before the clock is set would expire all rows once it is.
        if now >= MIN_TIME && !(oldest_valid..=now).contains(&self.marked_at) {
            self.expired_total = if self.marked_at > now { 0 } else { self.marked_total };
            (self.marked_total, self.marked_at) = (max_total, now);
        }
        // Without the cast, SQLite would compile the statement again whenever its limit is bound.
        let sql = "DELETE FROM keys WHERE total <= (SELECT max(total)
            FROM (SELECT total, time FROM keys WHERE total <= ? ORDER BY total LIMIT CAST(? AS INTEGER))
            WHERE time < ? OR total <= ?)";
        connection.prepare_cached(sql)?.execute((max_total, max_rows, oldest_valid, self.expired_total))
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
        mut restore: impl FnMut(KeyRow) -> queuecore::Result<()>,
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
            let (keys, suffix) = row.get_ref(0)?.as_blob()?.as_chunks();
            restore(KeyRow {
                records: keys.iter().map(|&key| Record { key, inserted_at, ..Record::default() }).collect(),
                remaining: Duration::from_nanos((self.window_ns - (now - inserted_at)) as u64),
                is_old: suffix.is_empty(),
                start_sequence: suffix.try_into().ok().map(u64::from_le_bytes),
            })?;
        }
        Ok(())
    }
}

fn saved_total(connection: &Connection) -> rusqlite::Result<u64> {
    connection.prepare_cached("SELECT ifnull(max(total), 0) FROM keys")?.query_one([], |row| row.get(0))
}

/// The monotonic clock restarts at a reboot, so the rows have wall-clock times.
fn wall_clock() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as i64
}
