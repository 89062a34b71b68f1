//! Which remembered record leaves next.
//!
//! Cleanup works in one chunk, the head, from its first remembered record on. When that record has not
//! expired, the tree finds a chunk whose first one has. So neither live records nor times in the future hold
//! up the cleanup of other chunks.
//!
//! The head's time changes with every step. It is therefore kept here, and is `NEVER` in the tree.

use super::{LATEST, Log, NEVER, NONE, Wanted, join};
use crate::history::Key;
use crate::history::hash::KeyHash;
use crate::history::index::{Moves, prefetch};

pub(super) struct Head {
    /// The time of the head's first remembered record.
    oldest: i64,
    /// The earliest such time of all other chunks.
    oldest_elsewhere: i64,
    pub(super) number: u32,
    /// No earlier chunk has remembered records.
    is_known_first: bool,
}

impl Head {
    pub(super) const NONE: Head =
        Head { oldest: NEVER, oldest_elsewhere: NEVER, number: NONE, is_known_first: false };
}

impl Log {
    /// Whether `pop_expired` would find a record.
    #[inline(always)]
    pub(in super::super) fn has_expired(&self, deadline: i64) -> bool {
        self.head.oldest <= deadline || self.head.oldest_elsewhere <= deadline
    }

    /// Removes a remembered record from `deadline` or earlier, and returns its hash and number. `prefetch`
    /// gets a hash that will follow soon.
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
        if is_thin && number != self.tail {
            if remaining == 0 || number != self.pending_thin {
                self.update_chunk(number, moves);
            } else if remaining <= 3 {
                self.prefetch_next_head(remaining, &|key| prefetch(hash.of(key)));
            }
        }
        Some(popped)
    }

    /// Prefetches for the next `count` calls of `pop_expired`, unless that is done already.
    #[inline(always)]
    pub(in super::super) fn look_ahead(&mut self, count: u32, prefetch: impl Fn(&Key)) {
        if let Some(dense) = self.dense_mut(self.head.number) {
            dense.look_ahead(count, prefetch);
        }
    }

    /// The next head is in no cache. The calls for the last records of this one each load a part of it, so that
    /// none has to wait for all: the chunk, its first keys, and their buckets.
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

    #[cold]
    fn pop_sparse(&mut self, moves: &mut Moves) -> Option<(Key, u32)> {
        let place = self.tree.nodes.get(self.head.number)?.chunk.next(0, Wanted::Remembered)?;
        let record = join(self.head.number, place);
        Some((self.remove(record, moves)?, record))
    }

    /// Makes the remembered record that was inserted first the next one for `pop_expired`. Returns its time.
    pub(in super::super) fn seek_first_remembered(&mut self) -> i64 {
        if !self.head.is_known_first || self.head.oldest == NEVER {
            self.move_head(LATEST);
        }
        self.head.oldest
    }

    /// Visits an old live record that stands before the next remembered one, if there is any. Each is visited
    /// once at most.
    pub(in super::super) fn visit_live(&mut self, deadline: i64) -> bool {
        let number = if self.head.number == NONE { self.tail } else { self.head.number };
        self.dense_mut(number).is_some_and(|dense| dense.visit_live(deadline))
    }

    /// Moves the head to the first chunk whose first remembered record is from `deadline` or earlier.
    #[cold]
    fn move_head(&mut self, deadline: i64) {
        self.write_back_head();
        let number = self.tree.first(0, |summary| summary.oldest <= deadline).unwrap_or(NONE);
        self.make_head(number, deadline == LATEST);
    }

    fn write_back_head(&mut self) {
        self.tree.update(self.head.number, |summary| summary.oldest = self.head.oldest);
    }

    fn make_head(&mut self, number: u32, is_known_first: bool) {
        self.tree.update(number, |summary| summary.oldest = NEVER);
        let oldest = self.tree.nodes.get(number).map_or(NEVER, |node| node.chunk.oldest());
        self.head = Head { oldest, oldest_elsewhere: self.tree.summary().oldest, number, is_known_first };
    }

    /// Notes the time of a chunk's first remembered record.
    pub(super) fn set_oldest(&mut self, number: u32, oldest: i64) {
        if number == self.head.number {
            self.head.oldest = oldest;
        } else if oldest != NEVER && !self.has_expired(oldest) {
            // It leaves before all others. So acknowledgements in an old backlog need no search.
            self.write_back_head();
            self.make_head(number, false);
        } else {
            self.tree.update(number, |summary| summary.oldest = oldest);
            self.head.oldest_elsewhere = self.tree.summary().oldest;
            self.head.is_known_first = false;
        }
    }
}
