//! Reads the record of one live message, or iterates over all records for a restart, a replica or a purge.

use super::erase_and_forget::not_found;
use super::{Entry, History, Key};
use crate::error::Result;

/// A copy of what the history stores for a live or remembered message.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Record {
    /// The message's key.
    pub key: Key,
    /// The value that you have inserted. For a remembered message it is 0, unless the history was created by
    /// [`History::with_remembered_values`].
    pub value: u64,
    /// The time at which the window started. It can be up to a millionth of the window later than the time that you
    /// passed, or more if the window had already ended by then.
    pub inserted_at: i64,
    /// The entry of a live message, or `None` if the message is remembered.
    pub entry: Option<Entry>,
}

/// The state of a scan or a purge. The default is the beginning.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Position(pub Option<Entry>);

impl History {
    /// Returns the next live message after `after` in insertion order, or the first one if `after` is `None`. `after`
    /// itself need not be live any more.
    #[inline]
    pub fn next(&self, after: Option<Entry>) -> Option<Entry> {
        self.log.next_live(after)
    }

    /// Returns the record of a live message.
    ///
    /// # Errors
    /// [`Error::NotFound`](crate::Error::NotFound) if the entry is not live.
    pub fn get(&self, entry: Entry) -> Result<Record> {
        let record = if self.log.is_live(entry) { self.record(entry) } else { None };
        record.ok_or_else(|| not_found(entry))
    }

    /// Returns the next record after `position` and advances the position, or returns `None` at the end. A scan returns
    /// both live and remembered messages, in insertion order. You may make other calls during a scan, and each message
    /// that exists throughout it is returned exactly once.
    ///
    /// A scan also returns messages that are inserted meanwhile, so under traffic it may never reach the end. For a
    /// snapshot, add up `live` and `remembered` of [`stats`](Self::stats) before the first call, and stop after that
    /// many records, because all messages that existed then come first. Do not call `readmit` or `restore` meanwhile,
    /// since they can move a remembered key to the end.
    ///
    /// Leave the records of unfinished writes out of a snapshot or a replica. Otherwise, the retry of a message that
    /// was never stored counts as a duplicate there. If you erase keys at the commit, those are the records with an
    /// `entry`.
    pub fn scan(&self, position: &mut Position) -> Option<Record> {
        let next = self.log.next_record(position.0)?;
        position.0 = Some(next);
        self.record(next)
    }

    /// Returns an iterator over the records that [`scan`](Self::scan) would return.
    ///
    /// ```
    /// # use queuecore::{Heap, history::{History, Options}};
    /// # let mut history = History::with_window(std::time::Duration::MAX, &Options::default(), &Heap::system()?)?;
    /// # history.insert_batch(&[[1; 16], [2; 16]], &[10, 20], 0, drop)?;
    /// // Two messages are live, with the values 10 and 20.
    /// assert!(history.records().map(|record| record.value).eq([10, 20]));
    /// # Ok::<(), queuecore::Error>(())
    /// ```
    pub fn records(&self) -> impl Iterator<Item = Record> {
        let mut position = Position::default();
        std::iter::from_fn(move || self.scan(&mut position))
    }

    /// Erases the oldest live message, as [`erase`](Self::erase) does, and returns its record, or `None` once the purge
    /// is complete. You may make other calls during a purge. Messages that are inserted after the first call with this
    /// position are not erased.
    ///
    /// ```
    /// # use queuecore::{Heap, history::{History, Options, Position}};
    /// # let mut history = History::new(100, &Options::default(), &Heap::system()?)?;
    /// history.insert(&[1; 16], 0, 0, 0)?;
    /// let mut position = Position::default();
    /// while history.purge(&mut position).is_some() {}
    /// assert_eq!((history.stats().live, history.stats().remembered), (0, 1));
    /// # Ok::<(), queuecore::Error>(())
    /// ```
    pub fn purge(&mut self, position: &mut Position) -> Option<Record> {
        let end = *position.0.get_or_insert_with(|| self.log.end_marker());
        let first = self.next(None).filter(|first| self.log.sort_key(*first) <= self.log.sort_key(end))?;
        let record = self.record(first);
        self.erase(first).ok().and(record)
    }

    fn record(&self, entry: Entry) -> Option<Record> {
        let data = self.log.data(entry.record())?;
        Some(Record {
            key: data.key,
            value: data.value,
            inserted_at: data.inserted_at,
            entry: data.is_live.then_some(entry),
        })
    }
}
