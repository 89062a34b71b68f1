//! Reading entries: one live message, or all messages in order, for a replica that takes over.

use super::{Entry, History, Key, not_found};
use crate::error::Result;

/// A message, live or remembered.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Record {
    /// Its identifier.
    pub key: Key,
    /// The caller's value; 0 if the message is remembered.
    pub value: u64,
    /// When the window started. Up to a millionth of the window later than what the caller has passed;
    /// more if that was more than two windows ago.
    pub inserted_at: i64,
    /// `None` if the message is remembered.
    pub entry: Option<Entry>,
}

/// The message that a scan has returned last. The default is the beginning.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Position(pub Option<Entry>);

impl History {
    /// Returns a live message.
    ///
    /// # Errors
    /// [`Error::NotFound`](crate::Error::NotFound) if it is not live.
    pub fn get(&self, entry: Entry) -> Result<Record> {
        let row = if self.log.is_live(entry) { self.log.row(entry.record()) } else { None };
        let row = row.ok_or(not_found(entry))?;
        let value = row.value.unwrap_or_default();
        Ok(Record { key: row.key, value, inserted_at: row.inserted_at, entry: Some(entry) })
    }

    /// Returns the message after a position, and moves the position to it; `None` at the end. All messages
    /// come in the order of insertion, live and remembered. Other calls may come in between: messages that
    /// are there all the time are returned. One that is erased meanwhile may come a second time, as a
    /// remembered one.
    pub fn scan(&self, position: &mut Position) -> Option<Record> {
        loop {
            let at = self.log.next_record(position.0)?;
            position.0 = Some(at);
            let record = at.record();
            let row = self.log.row(record)?;
            let entry = row.value.map(|_| at);
            // Of a dead record, the index tells whether the key is still remembered.
            let home = self.index.home(self.hash.of(&row.key));
            if entry.is_some() || self.index.find(home, |other| other == record).is_some() {
                let value = row.value.unwrap_or_default();
                return Some(Record { key: row.key, value, inserted_at: row.inserted_at, entry });
            }
        }
    }
}
