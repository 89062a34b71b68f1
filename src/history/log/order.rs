//! Walking the log in the order of insertion, from entries whose records may be gone.

use super::{Log, MAX_ROWS, Wanted, join, split};
use crate::history::Entry;

impl Log {
    /// The first live record after an entry; the first of all after `None`.
    #[inline]
    pub(in super::super) fn next_live(&self, after: Option<Entry>) -> Option<Entry> {
        match after {
            Some(after) => self.next_after(after, Wanted::Live),
            None => self.first_in_chunk(self.first_live, 0, Wanted::Live),
        }
    }

    /// The same for all records, live and remembered.
    #[inline]
    pub(in super::super) fn next_record(&self, after: Option<Entry>) -> Option<Entry> {
        match after {
            Some(after) => self.next_after(after, Wanted::Any),
            None => self.first_after_generation(0, Wanted::Any),
        }
    }

    /// An entry that is not before any present record, and before all that are added later.
    pub(in super::super) fn end_marker(&self) -> Entry {
        let end = self.dense(self.tail).map_or(MAX_ROWS, |tail| tail.next_place());
        Entry::new(self.generation, join(0, end - 1))
    }

    /// Sorts entries in the order of insertion: the generation and the place.
    pub(in super::super) fn sort_key(&self, entry: Entry) -> (u64, u32) {
        // An entry has the low half of its generation. If its chunk is gone, the latest such one counts.
        let generations_ago = (self.generation as u32).wrapping_sub(entry.generation());
        let inferred = self.generation.saturating_sub(generations_ago.into());
        (self.node_of(entry).map_or(inferred, |node| node.generation), split(entry.record()).1)
    }

    #[inline]
    fn next_after(&self, after: Entry, wanted: Wanted) -> Option<Entry> {
        let (number, place) = split(after.record());
        let in_same_chunk = self.node_of(after).and_then(|_| self.first_in_chunk(number, place + 1, wanted));
        in_same_chunk.or_else(|| self.first_after_generation(self.sort_key(after).0, wanted))
    }

    /// The first record of the chunks after a generation. Only the tail can have none, and it is the last.
    fn first_after_generation(&self, generation: u64, wanted: Wanted) -> Option<Entry> {
        let number = self.tree.first(generation, |summary| summary.has_live || wanted == Wanted::Any)?;
        self.first_in_chunk(number, 0, wanted)
    }

    #[inline]
    fn first_in_chunk(&self, number: u32, from: u32, wanted: Wanted) -> Option<Entry> {
        let node = self.tree.nodes.get(number)?;
        Some(Entry::new(node.generation, join(number, node.chunk.next(from, wanted)?)))
    }
}
