//! Saves deduplication keys, so that a retry is recognized after a restart.
//!
//! They are read only at startup, so each commit appends all of its keys as one row, which costs far less than an index
//! entry per message. A row's `total` is the number of keys that were ever saved, including its own.

use crate::Result;
use crate::options::Options;
use queuecore::history::{Key, Record};
use rusqlite::Connection;
use std::time::SystemTime;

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
