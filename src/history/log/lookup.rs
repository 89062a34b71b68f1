//! Finds a record, or the chunk that holds it, from its number or its entry.

use super::chunk::Chunk;
use super::dense::Dense;
use super::tree::Node;
use super::{Log, RecordData, Wanted, split};
use crate::history::{Entry, Key};

impl Log {
    #[inline(always)]
    pub(super) fn dense(&self, number: u32) -> Option<&Dense> {
        match &self.tree.nodes.get(number)?.chunk {
            Chunk::Dense(dense) => Some(dense),
            Chunk::Sparse(_) => None,
        }
    }

    #[inline(always)]
    pub(super) fn dense_mut(&mut self, number: u32) -> Option<&mut Dense> {
        match &mut self.tree.nodes.get_mut(number)?.chunk {
            Chunk::Dense(dense) => Some(dense),
            Chunk::Sparse(_) => None,
        }
    }

    /// Returns the tree node of the entry's chunk, or `None` if that chunk has been freed, even if its number has been
    /// reused. Does not check that the entry's record still exists.
    #[inline(always)]
    pub(super) fn node_of(&self, entry: Entry) -> Option<&Node> {
        self.tree
            .nodes
            .get(split(entry.record()).0)
            .filter(|node| node.generation as u32 == entry.generation())
    }

    /// Returns the entry's chunk if the entry refers to a live record and the chunk is dense.
    #[inline(always)]
    pub(super) fn dense_of_live(&mut self, entry: Entry) -> Option<&mut Dense> {
        let (number, place) = split(entry.record());
        self.node_of(entry)?;
        self.dense_mut(number).filter(|dense| dense.is_live(place))
    }

    /// Returns the key for a record number. The record must exist, as all those in the index do; otherwise, the call
    /// may return `None` or a wrong key, or panic.
    #[inline(always)]
    pub(in crate::history) fn key(&self, record: u32) -> Option<&Key> {
        let (number, place) = split(record);
        self.tree.nodes.get(number)?.chunk.key(place)
    }

    /// Returns a copy of the record with this number. A remembered record's value is 0 unless `remembers_values` is
    /// set. The record must exist; otherwise, the call may return `None` or a wrong record, or panic.
    #[inline]
    pub(in crate::history) fn data(&self, record: u32) -> Option<RecordData> {
        let (number, place) = split(record);
        let data = self.tree.nodes.get(number)?.chunk.data(place)?;
        Some(if data.is_live || self.remembers_values { data } else { RecordData { value: 0, ..data } })
    }

    /// Returns the entry (the broker's handle) for a record number. The record must exist, or the call may panic.
    pub(in crate::history) fn entry(&self, record: u32) -> Entry {
        Entry::new(self.tree.nodes[split(record).0].generation, record)
    }

    /// Returns whether `entry` refers to a remembered record, even one that has expired but is not yet removed. Returns
    /// false for a stale or invalid entry.
    pub(in crate::history) fn is_remembered(&self, entry: Entry) -> bool {
        let place = split(entry.record()).1;
        self.node_of(entry).is_some_and(|node| node.chunk.next(place, Wanted::Remembered) == Some(place))
    }

    /// Returns whether `entry` refers to a live record. Returns false for a stale or invalid entry.
    pub(in crate::history) fn is_live(&self, entry: Entry) -> bool {
        let place = split(entry.record()).1;
        self.node_of(entry).is_some_and(|node| node.chunk.next(place, Wanted::Live) == Some(place))
    }
}
