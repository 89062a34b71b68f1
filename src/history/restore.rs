//! Restores saved records after a restart.

use super::log::RecordData;
use super::{Entry, History, Key, Presence, Record};
use crate::error::Result;

impl History {
    /// Remembers the keys of records from [`scan`](Self::scan) for the rest of their windows, after a restart.
    /// `old_now` is the current time on the clock that the records used: the time of the scan, plus the time that has
    /// passed since.
    ///
    /// Records of live messages become remembered too, so leave out those whose writes were unfinished.
    /// [`readmit`](Self::readmit) makes the others live again. Expired records are skipped. A key that is already live
    /// stays live, and one that is already remembered keeps the later of its two windows. At `max_remembered`, the
    /// records of live messages are forgotten first.
    ///
    /// ```
    /// # use queuecore::{Heap, history::{History, Options, Presence, Record}};
    /// let mut history = History::new(100, &Options::default(), &Heap::system()?)?;
    /// let saved = Record { key: [1; 16], inserted_at: 5000, ..Record::default() };
    /// history.restore(&[saved], 5070, 0)?;
    /// assert_eq!(history.find(&saved.key, 29).before, Presence::Remembered);
    /// assert_eq!(history.find(&saved.key, 30).before, Presence::Absent);
    /// # Ok::<(), queuecore::Error>(())
    /// ```
    ///
    /// # Errors
    /// [`Error::NoMemory`](crate::Error::NoMemory). Some records may have been restored; the call can be repeated.
    pub fn restore(&mut self, records: &[Record], old_now: i64, now: i64) -> Result<()> {
        self.restore_from(
            records,
            |record| (&record.key, record.value, record.inserted_at, record.entry.is_some()),
            old_now,
            now,
        )
    }

    /// Implements `restore` for any type of record. `fields` returns a record's key, value and time, and whether it was
    /// live.
    pub(crate) fn restore_from<T>(
        &mut self,
        records: &[T],
        fields: impl Fn(&T) -> (&Key, u64, i64, bool),
        old_now: i64,
        now: i64,
    ) -> Result<()> {
        self.for_each_prefetched(
            records,
            |record| fields(record).0,
            |history, record, hash| {
                let (key, value, inserted_at, was_live) = fields(record);
                let age = old_now.saturating_sub(inserted_at).max(0);
                if age < history.window {
                    let data =
                        RecordData { key: *key, value, inserted_at: now.saturating_sub(age), is_live: false };
                    let added = history.add(data, hash, now, false)?;
                    if history.max_remembered < u64::MAX {
                        history.limit_restored(
                            added.entry.filter(|_| was_live && added.before == Presence::Absent),
                        );
                    }
                }
                Ok(())
            },
        )
    }

    /// Enforces `max_remembered` after a key has been restored, by first removing the keys of messages that were live.
    /// `of_live_message` is the new key's entry if it is one of those.
    fn limit_restored(&mut self, of_live_message: Option<Entry>) {
        if let Some(entry) = of_live_message
            && self.restored_live.len() as u64 <= self.max_remembered
            && self.restored_live.try_reserve(1).is_ok()
        {
            self.restored_live.push(entry);
        }
        while self.remembered() > self.max_remembered
            && let Some(entry) = self.restored_live.pop()
        {
            if self.log.is_remembered(entry) {
                self.remove(entry.record());
                self.forgotten_early += 1;
            }
        }
        self.limit_remembered();
    }
}
