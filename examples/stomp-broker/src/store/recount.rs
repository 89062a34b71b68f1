//! Corrects the saved totals after rows have vanished. Their sizes are unknown, so that requires a scan of all messages.
//!
//! The message of a vanished row can still be cached or in flight. If it is acknowledged after a recount, the totals lose
//! it a second time. So from the first recount on, a delete that finds no row causes another one.

use super::{Position, Store, disk_size};
use std::time::Instant;

/// What the broker has counted beyond the store's contents. It is negative if the broker has counted too little.
#[derive(Clone, Copy)]
pub struct Lost {
    pub messages: i64,
    pub bytes: i64,
}

/// When the writer recounts. Writes wait during a scan, so repeats and retries may use at most 5 % of the time.
#[derive(Default)]
pub struct Schedule {
    is_requested: bool,
    has_recounted: bool,
    paused_until: Option<Instant>,
}

impl Schedule {
    pub fn request(&mut self) {
        self.is_requested = true;
        self.end_pause();
    }

    pub fn end_pause(&mut self) {
        self.paused_until = None;
    }

    pub fn is_due(&self, store: &Store) -> bool {
        (self.is_requested || self.has_recounted && store.has_missed_rows)
            && self.paused_until.is_none_or(|time| time <= Instant::now())
    }

    pub fn note_scan(&mut self, start: Instant) {
        self.paused_until = Some(start + 20 * start.elapsed());
    }

    pub fn note_success(&mut self) {
        (self.is_requested, self.has_recounted) = (false, true);
    }
}

impl Store {
    /// Returns the position and the size that match the messages, with the vanished ones counted as deleted. Returns
    /// `None` if the saved position is another one, because a commit that has reported an error was applied.
    pub(super) fn recount(&self, expected: Position) -> rusqlite::Result<Option<(Position, u64)>> {
        if self.totals()?.position != expected {
            return Ok(None);
        }
        let scan = "SELECT count(*), ifnull(sum(length(content) + ?), 0) FROM messages";
        let (messages, bytes) =
            self.database.connection().query_one(scan, [disk_size(0)], |row| row.try_into())?;
        let inserts = expected.inserts.max(messages);
        Ok(Some((Position { inserts, deletes: inserts - messages }, bytes)))
    }

    /// It may have moved the saved position even if it fails, so retry it before any other commit.
    pub(super) fn save_recount(&mut self, position: Position, bytes: u64) -> rusqlite::Result<()> {
        let update = "UPDATE totals SET disk_bytes = ?, inserts = ?, deletes = ?";
        let values = [bytes, position.inserts, position.deletes];
        self.has_missed_rows = false;
        self.database.transact(|connection| connection.execute(update, values).map(drop))
    }
}
