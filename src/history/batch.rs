//! Batches: the same as single calls in a row, but their cache misses overlap.

use super::log::RecordData;
use super::{Entry, History, Key, Lookup, Presence, Record};
use crate::error::Result;

/// Buckets are prefetched this many keys ahead: about as many misses as a processor core handles at once.
const PREFETCH_DISTANCE: usize = 16;

impl History {
    /// Inserts messages in order, as [`insert`](Self::insert) does with `inserted_at = now`, up to the first
    /// error. `done` gets the results. An empty `values` means 0 for all.
    ///
    /// # Errors
    /// As for `insert`. The messages before have been inserted.
    pub fn insert_batch(
        &mut self,
        keys: &[Key],
        values: &[u64],
        now: i64,
        mut done: impl FnMut(Lookup),
    ) -> Result<()> {
        let mut values = values.iter().copied();
        self.for_each_prefetched(
            keys,
            |key| key,
            |history, key, hash| {
                let data = RecordData {
                    key: *key,
                    value: values.next().unwrap_or(0),
                    inserted_at: now,
                    is_live: true,
                };
                history.add(data, hash, now, false).map(&mut done)
            },
        )
    }

    /// Remembers the keys of records from [`scan`](Self::scan) for the rest of their windows, after a restart.
    /// `old_now` is the present on the clock of the records: the time of the scan, plus what has passed since.
    ///
    /// Records of live messages become remembered too, so leave out those whose writes were unfinished.
    /// [`readmit`](Self::readmit) makes the others live again. Expired records are skipped. A key that is live here
    /// stays so, and one that is remembered keeps the later window. At `max_remembered`, the records of live messages
    /// are forgotten first.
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

    /// `restore` for any type of record. `fields` returns its key, value and time, and whether it was live.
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

    /// One more key is restored: removes one if that is too many.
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

    /// Calls `visit` with each item and the hash of its key, up to the first error.
    #[inline(always)]
    fn for_each_prefetched<T>(
        &mut self,
        items: &[T],
        key: impl Fn(&T) -> &Key,
        mut visit: impl FnMut(&mut History, &T, u64) -> Result<()>,
    ) -> Result<()> {
        let mut hashes = [0; PREFETCH_DISTANCE];
        for (hash, item) in hashes.iter_mut().zip(items) {
            *hash = self.hash_and_prefetch(key(item));
        }
        for (number, item) in items.iter().enumerate() {
            let later =
                items.get(number + PREFETCH_DISTANCE).map_or(0, |item| self.hash_and_prefetch(key(item)));
            visit(self, item, std::mem::replace(&mut hashes[number % PREFETCH_DISTANCE], later))?;
        }
        Ok(())
    }

    /// Starts to load the cache line that an insertion or a lookup of this key needs. It changes no result.
    ///
    /// ```
    /// # use queuecore::{Heap, history::{History, Options}};
    /// # let (mut history, key) = (History::new(100, &Options::default(), &Heap::system()?)?, [1; 16]);
    /// history.prefetch(&key);
    /// // Other work, for 200 ns or more.
    /// let is_duplicate = history.find(&key, 0).is_duplicate();
    /// # Ok::<(), queuecore::Error>(())
    /// ```
    #[inline]
    pub fn prefetch(&mut self, key: &Key) {
        self.hash_and_prefetch(key);
        // An insertion prefetches a bucket for the cleanup while it waits for its own. Now it will not wait.
        // But a prefetch takes time to find its page, and several in a row share that time.
        self.log.look_ahead(PREFETCH_DISTANCE as u32 / 2, |key| {
            self.index.prefetch(self.index.home(self.hash.of(key)))
        });
    }

    /// `prefetch` for a lookup, which does no cleanup.
    #[inline(always)]
    pub(crate) fn prefetch_bucket(&self, key: &Key) {
        self.hash_and_prefetch(key);
    }

    #[inline(always)]
    fn hash_and_prefetch(&self, key: &Key) -> u64 {
        let hash = self.hash.of(key);
        self.index.prefetch(self.index.home(hash));
        hash
    }

    /// Erases messages in order, as [`erase`](Self::erase) does, up to the first error. Counts them in
    /// `done`.
    ///
    /// # Errors
    /// As for `erase`. The messages before have been erased.
    pub fn erase_batch(&mut self, entries: &[Entry], done: &mut usize) -> Result<()> {
        for entry in entries {
            self.erase(*entry)?;
            *done += 1;
        }
        Ok(())
    }
}
