//! Erases and removes records, and compacts or frees the chunks that they leave.

use super::append::{CHUNKS_PER_LOG, MIN_CAPACITY};
use super::chunk::Chunk;
use super::dense::Dense;
use super::tree::Node;
use super::{Log, NONE, split};
use crate::history::index::Moves;
use crate::history::{Entry, Key};
use std::mem::replace;

impl Log {
    /// Changes the entry's record from live to remembered, and returns true. Returns false and changes nothing if the
    /// entry does not refer to a live record. Records copied by a compaction are counted in `moves`.
    #[inline(always)]
    pub(in crate::history) fn erase(&mut self, entry: Entry, moves: &mut Moves) -> bool {
        let (number, place) = split(entry.record());
        let Some(dense) = self.dense_of_live(entry) else { return self.erase_sparse(entry, moves) };
        dense.erase(place);
        if place == dense.first_remembered || (dense.live_len == 0 && number != self.tail) {
            self.update_chunk(number, moves);
        }
        self.live_len -= 1;
        true
    }

    /// The slow path of `erase`, which handles records in sparse chunks and rejects entries that are not live.
    #[cold]
    fn erase_sparse(&mut self, entry: Entry, moves: &mut Moves) -> bool {
        if !self.is_live(entry) {
            return false;
        }
        let (number, place) = split(entry.record());
        self.tree.nodes[number].chunk.erase(place);
        self.live_len -= 1;
        self.update_chunk(number, moves);
        true
    }

    /// Removes the entry's live record and returns its key, with which the caller must remove it from the index.
    /// Returns `None` and changes nothing if the entry does not refer to a live record. Records copied by a compaction
    /// are counted in `moves`.
    #[inline(always)]
    pub(in crate::history) fn remove_live(&mut self, entry: Entry, moves: &mut Moves) -> Option<Key> {
        let (number, place) = split(entry.record());
        let Some(dense) = self.dense_of_live(entry) else {
            return if self.is_live(entry) { self.remove(entry.record(), moves) } else { None };
        };
        let key = *dense.key(place);
        dense.remove_live(place);
        if (dense.live_len == 0 || (dense.is_thin() && number != self.pending_thin)) && number != self.tail {
            self.update_chunk(number, moves);
        }
        self.live_len -= 1;
        Some(key)
    }

    /// Removes a live or remembered record by number, and returns its key. The record must exist, because a stale
    /// number is not reliably detected. The caller must update the index. Records that are shifted or compacted as a
    /// result are counted in `moves`.
    #[cold]
    pub(in crate::history) fn remove(&mut self, record: u32, moves: &mut Moves) -> Option<Key> {
        let (number, place) = split(record);
        let data = self.data(record)?;
        self.tree.nodes[number].chunk.remove(place, moves);
        self.live_len -= u64::from(data.is_live);
        self.update_chunk(number, moves);
        Some(data.key)
    }

    /// Restores the log's invariants after a change to chunk `number`. Does nothing for `NONE`.
    ///
    /// Cleanup is told the time of the chunk's first remembered record. Unless the chunk is the tail, this call also
    /// updates the tree's `has_live` flag, and releases the chunk if it is empty or its values if no record needs them.
    /// A chunk that has become thin replaces `pending_thin`, and the chunk that was pending is compacted.
    #[cold]
    pub(super) fn update_chunk(&mut self, number: u32, moves: &mut Moves) {
        let Some(Node { chunk, .. }) = self.tree.nodes.get(number) else { return };
        let (has_records, has_live) = chunk.occupancy();
        self.set_oldest(number, chunk.oldest());
        if number == self.tail {
            return;
        }
        if has_records {
            self.tree.update(number, |summary| summary.has_live = has_live);
            if let Chunk::Dense(dense) = &mut self.tree.nodes[number].chunk {
                if !has_live && !self.remembers_values {
                    self.spares.recycle_values(dense);
                }
                if dense.is_thin() && number != self.pending_thin {
                    self.compact_thin(moves);
                    self.pending_thin = number;
                }
            }
        } else {
            self.spares.recycle(self.tree.remove(number));
            for reference in [&mut self.head.number, &mut self.pending_thin] {
                if *reference == number {
                    *reference = NONE;
                }
            }
        }
        if !has_live && number == self.first_live {
            self.first_live = self.tree.first(0, |summary| summary.has_live).unwrap_or(NONE);
        }
    }

    /// Compacts the chunk in `pending_thin`, if any, and clears that field. If the allocation fails, the chunk stays
    /// dense, and its next `update_chunk` schedules it again.
    fn compact_thin(&mut self, moves: &mut Moves) {
        let node = self.tree.nodes.get_mut(replace(&mut self.pending_thin, NONE));
        if let Some(dense) = node.and_then(|node| node.chunk.compact(moves)) {
            self.spares.recycle(dense);
        }
    }

    /// Frees the memory that an idle log does not need: spare allocations, a tail that is empty or oversized, and the
    /// unused part of the chunk that awaits compaction. No record is removed.
    ///
    /// `log_len` is the number of records in the log. At most two chunks are compacted, and the copied records are
    /// counted in `moves`.
    pub(in crate::history) fn trim(&mut self, log_len: u32, moves: &mut Moves) {
        // Keep a non-empty tail whose capacity is small relative to the log. A broker may call `gc` between any two
        // batches, and starting a new chunk after each such call would increase the memory per ID.
        let max_kept_capacity = MIN_CAPACITY.max(log_len / (CHUNKS_PER_LOG / 2));
        let is_wasteful =
            |tail: &Dense| tail.len == 0 || (tail.is_thin() && tail.capacity() > max_kept_capacity);
        if self.dense(self.tail).is_some_and(is_wasteful) {
            self.close_tail(moves);
        }
        self.compact_thin(moves);
        self.spares.trim();
        self.tree.nodes.trim();
    }

    /// Frees one chunk of a log that [`Log::take`] has returned, and returns false if no chunk was left. This does not
    /// maintain the log's invariants, so afterwards the caller may only repeat the call or drop the log.
    pub(in crate::history) fn free_some(&mut self) -> bool {
        self.tree.first(0, |_| true).map(|number| self.tree.remove(number)).is_some()
    }
}
