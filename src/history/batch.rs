//! Batch calls and prefetching. A batch has the same effect as a series of single calls, but their cache misses
//! overlap.

use super::log::RecordData;
use super::{Entry, History, Key, Lookup};
use crate::error::{Error, Result};

/// How many keys ahead a batch prefetches buckets. This is about the number of cache misses that a core can have
/// outstanding.
const PREFETCH_DISTANCE: usize = 16;

impl History {
    /// Calls [`insert`](Self::insert) for each key in order, with `inserted_at = now`, and stops at the first error.
    /// `done` receives each result. If `values` is empty, all values are 0.
    ///
    /// # Errors
    /// - [`Error::Invalid`] if `values` is neither empty nor as long as `keys`, in which case nothing is inserted.
    /// - Those of `insert`. The messages before the failed one have been inserted.
    pub fn insert_batch(
        &mut self,
        keys: &[Key],
        values: &[u64],
        now: i64,
        mut done: impl FnMut(Lookup),
    ) -> Result<()> {
        if !values.is_empty() && values.len() != keys.len() {
            return Err(Error::Invalid {
                argument: "the number of values",
                value: values.len() as i128,
                expected: "0 or the number of keys",
            });
        }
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

    /// Calls `visit` with each item and the hash of its key, up to the first error.
    #[inline(always)]
    pub(super) fn for_each_prefetched<T>(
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

    /// Prefetches the cache line that an insertion or a lookup of this key will read. It does not affect any result.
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
        // An insertion normally prefetches a bucket for the cleanup while it waits for its own bucket. After this call,
        // it has no such wait in which to hide the address translation that a prefetch needs. So prefetch several of
        // the cleanup's buckets here, where their translations overlap.
        self.log.look_ahead(PREFETCH_DISTANCE as u32 / 2, |key| {
            self.index.prefetch(self.index.home(self.hash.of(key)))
        });
    }

    /// Like `prefetch`, for a lookup, which does no cleanup.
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

    /// Calls [`erase`](Self::erase) for each entry in order, and stops at the first error. It increments `done` for
    /// each erased message.
    ///
    /// # Errors
    /// As for `erase`. The messages before the failed one have been erased.
    pub fn erase_batch(&mut self, entries: &[Entry], done: &mut usize) -> Result<()> {
        for entry in entries {
            self.erase(*entry)?;
            *done += 1;
        }
        Ok(())
    }
}
