//! Selects the remembered record that cleanup removes next.
//!
//! Every insert checks for expired records, so the check must be cheap. Removing only from the start of the log, as
//! Kafka's time-based retention does, is not enough here: a live record never expires, and a wrong clock can give a
//! record a time in the future. Either one would block the cleanup of everything behind it.
//!
//! Cleanup therefore works in one chunk, the *head*, which can be anywhere in the log. It removes the head's remembered
//! records in insertion order, skipping live ones. When the next one has not expired, the tree finds another chunk
//! whose first remembered record has. Only that first record of each chunk is examined, so an expired record can wait
//! behind an unexpired one in its own chunk. That delays only the release of memory, because lookups check the record's
//! time themselves.
//!
//! The time of the head's first remembered record changes with every removal. To avoid a tree update each time, the log
//! caches that time in [`Head`], and writes it back to the tree when another chunk becomes the head.
//!
//! # Invariants
//! 1. `Head::oldest` is the time of the head's first remembered record, and the tree holds `NEVER` for the head.
//! 2. For every other chunk, the tree holds the time of its first remembered record. `Head::oldest_elsewhere` is the
//!    minimum of those times, so checking the whole log takes two comparisons.

use super::{LATEST, Log, NEVER, NONE, Wanted, join};
use crate::history::Key;
use crate::history::hash::KeyHash;
use crate::history::index::{Moves, prefetch};

/// Identifies the head, the chunk in which cleanup is working, and caches the times that tell whether cleanup is due.
pub(super) struct Head {
    /// The insertion time of the head chunk's first remembered record, or `NEVER` if there is none.
    oldest: i64,
    /// The earliest insertion time among the first remembered records of all chunks except the head, or `NEVER`.
    oldest_elsewhere: i64,
    /// The chunk number of the head, or `NONE` if cleanup has no current chunk.
    pub(super) number: u32,
    /// True if no chunk older than the head has remembered records, which saves `seek_first_remembered` a tree search.
    /// False means unknown.
    is_known_first: bool,
}

impl Head {
    /// The state for an empty log, which has no head chunk and no remembered records.
    pub(super) const NONE: Head =
        Head { oldest: NEVER, oldest_elsewhere: NEVER, number: NONE, is_known_first: false };
}

impl Log {
    /// Returns whether the first remembered record of any chunk was inserted at or before `deadline`, in which case
    /// [`Log::pop_expired`] would remove a record. Takes constant time.
    #[inline(always)]
    pub(in super::super) fn has_expired(&self, deadline: i64) -> bool {
        self.head.oldest <= deadline || self.head.oldest_elsewhere <= deadline
    }

    /// Removes one remembered record that was inserted at or before `deadline`, which must not exceed `LATEST`. Returns
    /// the hash of its key and its record number, with which the caller must remove it from the index. Returns `None`
    /// if no chunk's first remembered record is that old.
    ///
    /// `prefetch` receives the hashes of keys that will probably be removed soon, so that the caller can prefetch their
    /// index buckets. Records copied by a compaction are counted in `moves`.
    #[inline(always)]
    pub(in super::super) fn pop_expired(
        &mut self,
        deadline: i64,
        moves: &mut Moves,
        hash: &KeyHash,
        prefetch: impl Fn(u64),
    ) -> Option<(u64, u32)> {
        if self.head.oldest > deadline {
            self.move_head(deadline);
        }
        let number = self.head.number;
        let Some(dense) = self.dense_mut(number) else {
            return self.pop_sparse(moves).map(|(key, record)| (hash.of(&key), record));
        };
        let place = dense.first_remembered;
        let popped = (hash.of(dense.key(place)), join(number, place));
        dense.look_ahead(1, |key| prefetch(hash.of(key)));
        dense.remove_remembered(place);
        let (is_thin, remaining) = (dense.is_thin(), dense.len);
        self.head.oldest = dense.time(dense.first_remembered);
        // The head's time is cached outside the tree, so `update_chunk` is needed only to free an empty chunk or to
        // schedule the compaction of a nearly empty one. Neither applies to the tail.
        if is_thin && number != self.tail {
            if remaining == 0 || number != self.pending_thin {
                self.update_chunk(number, moves);
            } else if remaining <= 3 {
                self.prefetch_next_head(remaining, &|key| prefetch(hash.of(key)));
            }
        }
        Some(popped)
    }

    /// Calls `prefetch` with up to `count` keys that `pop_expired` will probably remove soon, so that the caller can
    /// prefetch their index buckets. Does nothing if an earlier call has covered the first of those keys, or if cleanup
    /// is not working in a dense chunk.
    #[inline(always)]
    pub(in super::super) fn look_ahead(&mut self, count: u32, prefetch: impl Fn(&Key)) {
        if let Some(dense) = self.dense_mut(self.head.number) {
            dense.look_ahead(count, prefetch);
        }
    }

    /// Prefetches part of the chunk that cleanup will probably enter next, when the head has only 3, 2 or 1 records
    /// `remaining`: first the chunk's header, then its first keys, and then their index buckets.
    ///
    /// That chunk is unlikely to be in the CPU cache, and each of these loads depends on the previous one. Spreading
    /// them over three removals keeps a single insert from waiting for all the cache misses.
    #[cold]
    fn prefetch_next_head(&self, remaining: u32, prefetch_bucket: &dyn Fn(&Key)) {
        let next = self.tree.first(0, |summary| summary.oldest != NEVER);
        let Some(dense) = next.and_then(|next| self.dense(next)) else { return };
        match remaining {
            3 => prefetch(dense),
            2 => dense.first_keys().for_each(|key| prefetch(key)),
            _ => dense.first_keys().for_each(prefetch_bucket),
        }
    }

    /// Removes the first remembered record of a sparse head chunk, and returns its key and record number. Returns
    /// `None` if there is no head or it has no remembered record.
    #[cold]
    fn pop_sparse(&mut self, moves: &mut Moves) -> Option<(Key, u32)> {
        let place = self.tree.nodes.get(self.head.number)?.chunk.next(0, Wanted::Remembered)?;
        let record = join(self.head.number, place);
        Some((self.remove(record, moves)?, record))
    }

    /// Points cleanup at the log's first remembered record in insertion order, whether or not it has expired. Returns
    /// that record's time, or `NEVER` if no record is remembered. Passing the record's time to `pop_expired` removes
    /// it, which is how the history enforces `max_remembered` and drops IDs from before a clock restart.
    pub(in super::super) fn seek_first_remembered(&mut self) -> i64 {
        if !self.head.is_known_first || self.head.oldest == NEVER {
            self.move_head(LATEST);
        }
        self.head.oldest
    }

    /// Lets `gc` count old live records as work. Marks one live record inserted at or before `deadline` as visited, and
    /// returns whether there was one. Each record is visited at most once, and stays live. `gc` counts these visits
    /// against its work limit, because brokers rely on that behaviour of BlazingMQ's deduplication map, which the
    /// history replaces.
    ///
    /// This searches only the head chunk (the tail if there is no head), up to its first remembered record. Sparse
    /// chunks are not visited.
    pub(in super::super) fn visit_live(&mut self, deadline: i64) -> bool {
        let number = if self.head.number == NONE { self.tail } else { self.head.number };
        self.dense_mut(number).is_some_and(|dense| dense.visit_live(deadline))
    }

    /// Moves the head to the first chunk whose first remembered record was inserted at or before `deadline`. If there
    /// is no such chunk, the log is left without a head.
    #[cold]
    fn move_head(&mut self, deadline: i64) {
        self.write_back_head();
        let number = self.tree.first(0, |summary| summary.oldest <= deadline).unwrap_or(NONE);
        self.make_head(number, deadline == LATEST);
    }

    /// Writes the head chunk's cached time back to the tree, so that searches for expired records can find the chunk
    /// again. The caller must call `make_head` next.
    fn write_back_head(&mut self) {
        self.tree.update(self.head.number, |summary| summary.oldest = self.head.oldest);
    }

    /// Makes chunk `number`, which may be `NONE`, the head, and moves the time of its first remembered record from the
    /// tree into `self.head`. The previous head must have been saved with `write_back_head`.
    fn make_head(&mut self, number: u32, is_known_first: bool) {
        self.tree.update(number, |summary| summary.oldest = NEVER);
        let oldest = self.tree.nodes.get(number).map_or(NEVER, |node| node.chunk.oldest());
        self.head = Head { oldest, oldest_elsewhere: self.tree.summary().oldest, number, is_known_first };
    }

    /// Tells cleanup that the first remembered record of chunk `number` now has the insertion time `oldest`, which is
    /// `NEVER` if the chunk has no such record. The chunk becomes the head if that record is the next to expire.
    pub(super) fn set_oldest(&mut self, number: u32, oldest: i64) {
        if number == self.head.number {
            self.head.oldest = oldest;
        } else if oldest != NEVER && !self.has_expired(oldest) {
            // With this record's time as the deadline, nothing else has expired. It is thus the next to expire, so make
            // its chunk the head now. When consumers acknowledge an old backlog, cleanup then finds the erased records
            // without a tree search.
            self.write_back_head();
            self.make_head(number, false);
        } else {
            self.tree.update(number, |summary| summary.oldest = oldest);
            self.head.oldest_elsewhere = self.tree.summary().oldest;
            self.head.is_known_first = false;
        }
    }
}
