//! Iteration over the log in insertion order, for `History::next`, `scan` and `purge`.
//!
//! The broker iterates in small steps and keeps only the last entry that it received. Between two steps, that entry's
//! record may be removed, its chunk freed, and the chunk number reused. The iteration must still resume at the right
//! record.
//!
//! An entry therefore also serves as a position, like a Kafka offset in a compacted topic: if the record is gone,
//! iteration continues with the next one that exists. Unlike offsets, entries cannot be compared as integers, because
//! they contain a reusable chunk number and only the low 32 bits of the generation. [`Log::sort_key`] converts them to
//! a comparable form. One step searches at most two chunks and makes one tree search, however many records it skips.
//!
//! # Invariants
//! 1. Insertion order is the order of (generation, place), and neither value changes during a record's life.
//! 2. The log keeps no state for an iteration, so the broker can run any number of them, or abandon one.

use super::{Log, MAX_CAPACITY, Wanted, join, split};
use crate::history::Entry;

impl Log {
    /// Returns the first live record inserted after `after`, or the log's first live record if `after` is `None`.
    /// Returns `None` if there is no such record. `after` may refer to a record that has been removed.
    #[inline]
    pub(in super::super) fn next_live(&self, after: Option<Entry>) -> Option<Entry> {
        match after {
            Some(after) => self.next_after(after, Wanted::Live),
            None => self.first_in_chunk(self.first_live, 0, Wanted::Live),
        }
    }

    /// Returns the first record, live or remembered, inserted after `after`, or the log's first record if `after` is
    /// `None`. Returns `None` if there is no such record. `after` may refer to a record that has been removed.
    #[inline]
    pub(in super::super) fn next_record(&self, after: Option<Entry>) -> Option<Entry> {
        match after {
            Some(after) => self.next_after(after, Wanted::Any),
            None => self.first_after_generation(0, Wanted::Any),
        }
    }

    /// Returns a marker for the current end of the log. By [`Log::sort_key`], every existing record sorts at or before
    /// the marker, and every future record after it. `purge` uses the marker to leave later inserts alone, and `gc` to
    /// detect that nothing has been inserted since its last call.
    ///
    /// The marker is only for comparisons. Its chunk number is always 0, so it does not identify a record.
    pub(in super::super) fn end_marker(&self) -> Entry {
        // Without a tail, the next record starts a new generation, so the marker can use the current generation's last
        // possible place. A tail receives its first record as soon as it is opened, so `end - 1` cannot underflow.
        let end = self.dense(self.tail).map_or(MAX_CAPACITY, |tail| tail.next_place());
        Entry::new(self.generation, join(0, end - 1))
    }

    /// Returns the entry's full 64-bit generation and its place, a pair that sorts in insertion order. The entry's
    /// record may have been removed. If its chunk is gone too, the result is correct as long as the log is fewer than
    /// 2^32 generations ahead of the entry.
    pub(in super::super) fn sort_key(&self, entry: Entry) -> (u64, u32) {
        // An entry stores only the low 32 bits of its generation. If its chunk still exists, the tree node has all 64.
        // Otherwise, assume the most recent generation that has these low bits.
        let generations_ago = (self.generation as u32).wrapping_sub(entry.generation());
        let inferred = self.generation.saturating_sub(generations_ago.into());
        (self.node_of(entry).map_or(inferred, |node| node.generation), split(entry.record()).1)
    }

    /// Returns the first record in the `wanted` state that was inserted after `after`. Searches the rest of that
    /// entry's chunk, if the chunk still exists, and then the newer chunks. `wanted` must be `Live` or `Any`.
    #[inline]
    fn next_after(&self, after: Entry, wanted: Wanted) -> Option<Entry> {
        let (number, place) = split(after.record());
        let in_same_chunk = self.node_of(after).and_then(|_| self.first_in_chunk(number, place + 1, wanted));
        in_same_chunk.or_else(|| self.first_after_generation(self.sort_key(after).0, wanted))
    }

    /// Returns the first record in the `wanted` state among the chunks newer than `generation`. Generation 0 selects
    /// all chunks. `wanted` must be `Live` or `Any`.
    ///
    /// Searching one chunk is enough: the only chunk that the tree can return without a matching record is the tail,
    /// and no chunk follows the tail.
    fn first_after_generation(&self, generation: u64, wanted: Wanted) -> Option<Entry> {
        let number = self.tree.first(generation, |summary| summary.has_live || wanted == Wanted::Any)?;
        self.first_in_chunk(number, 0, wanted)
    }

    /// Returns the first record in the `wanted` state at or after place `from` of chunk `number`. Returns `None` if
    /// there is no such record or no such chunk.
    #[inline]
    fn first_in_chunk(&self, number: u32, from: u32, wanted: Wanted) -> Option<Entry> {
        let node = self.tree.nodes.get(number)?;
        Some(Entry::new(node.generation, join(number, node.chunk.next(from, wanted)?)))
    }
}
