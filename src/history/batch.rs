//! Batches: the same as single calls in a row, but their cache misses overlap.

use super::{Entry, History, Key, Lookup};
use crate::error::Result;

/// Buckets are prefetched this many keys ahead: about as many misses as a processor core handles at once.
const AHEAD: usize = 16;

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
        let mut hashes = [0; AHEAD];
        for (hash, key) in hashes.iter_mut().zip(keys) {
            *hash = self.prefetch(key);
        }
        for (number, key) in keys.iter().enumerate() {
            let later = keys.get(number + AHEAD).map_or(0, |key| self.prefetch(key));
            let hash = std::mem::replace(&mut hashes[number % AHEAD], later);
            done(self.add(key, hash, values.next().unwrap_or(0), now, now, false)?);
        }
        Ok(())
    }

    /// Loads the bucket of a key into the cache, and returns the key's hash.
    #[inline(always)]
    fn prefetch(&self, key: &Key) -> u64 {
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
