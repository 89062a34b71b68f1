//! A chunk of up to 1,024 records, in its dense or its sparse representation.
//!
//! Records are removed in any order, and a dense chunk (`dense.rs`) can free its arrays only as a whole. A single ID
//! that stays live, such as that of a stuck message, would keep 28 KiB allocated. The log therefore *compacts* a chunk
//! with few remaining records into a sparse one: a sorted array of just those records, searched by binary search.
//!
//! As in Kafka's log compaction, the surviving records keep their addresses, so neither the index nor the broker's
//! entries need updating. Unlike Kafka's, our compaction does not decide which records survive, never merges chunks,
//! and runs inside the broker's call.
//!
//! # Invariants
//! 1. Compaction preserves each record's place, state and time.
//! 2. A sparse chunk has at most 64 records, sorted by descending place. It never gains records or becomes dense again.
//! 3. A sparse array is reallocated once half of it is unused. If any compaction fails to allocate, the chunk stays
//!    valid as it is, so removing a record never fails.

use super::dense::Dense;
use super::{NEVER, RecordData, Wanted};
use crate::history::Key;
use crate::history::index::Moves;
use crate::memory::Heap;
use allocator_api2::{boxed::Box, vec::Vec};

/// The remaining records from a run of consecutive inserts, each addressed by its place in that run.
pub(super) enum Chunk {
    /// Arrays indexed by place. Every chunk starts in this representation.
    Dense(Box<Dense, Heap>),
    /// The few records that remain after compaction. They are sorted newest first, so that removing the oldest, as
    /// cleanup usually does, shifts no others.
    Sparse(Vec<SparseRecord, Heap>),
}

/// A record of a sparse chunk. The fields of `RecordData` are repeated instead of nested, so that `place` fits into
/// what would be padding and the struct still uses 40 bytes.
pub(super) struct SparseRecord {
    key: Key,
    value: u64,
    inserted_at: i64,
    place: u32,
    is_live: bool,
}

/// Returns the array index of the record at `place`, by binary search. Does not check that the record exists.
fn index_of(records: &[SparseRecord], place: u32) -> usize {
    records.partition_point(|record| record.place > place)
}

impl Chunk {
    /// Returns a chunk with no records and no allocation, as the placeholder in unused tree nodes. A third enum variant
    /// for that purpose would make every `Chunk` a word larger.
    pub(super) fn empty() -> Chunk {
        Chunk::Sparse(Vec::new_in(Heap::default()))
    }

    /// Returns the key of the record at `place`. The record must exist; otherwise, the call may return `None` or a
    /// wrong key, or panic.
    #[inline(always)]
    pub(super) fn key(&self, place: u32) -> Option<&Key> {
        match self {
            Chunk::Dense(dense) => Some(dense.key(place)),
            Chunk::Sparse(records) => records.get(index_of(records, place)).map(|record| &record.key),
        }
    }

    /// Returns a copy of the record at `place`. The record must exist; otherwise, the call may return `None` or a wrong
    /// record, or panic.
    #[inline]
    pub(super) fn data(&self, place: u32) -> Option<RecordData> {
        match self {
            Chunk::Dense(dense) => Some(dense.data(place)),
            Chunk::Sparse(records) => {
                let SparseRecord { key, value, inserted_at, is_live, .. } =
                    *records.get(index_of(records, place))?;
                Some(RecordData { key, value, inserted_at, is_live })
            }
        }
    }

    /// Returns the first place at or after `place` that holds a record in the `wanted` state, or `None`. The starting
    /// place need not hold a record, and may lie beyond the end of the chunk.
    #[inline]
    pub(super) fn next(&self, place: u32, wanted: Wanted) -> Option<u32> {
        match self {
            Chunk::Dense(dense) => dense.next(place, wanted),
            Chunk::Sparse(records) => {
                let is_wanted = |record: &&SparseRecord| {
                    wanted == Wanted::Any || record.is_live == (wanted == Wanted::Live)
                };
                records[..records.partition_point(|record| record.place >= place)]
                    .iter()
                    .rfind(is_wanted)
                    .map(|record| record.place)
            }
        }
    }

    /// Returns the insertion time of the chunk's first remembered record, or `NEVER` if it has none. Cleanup removes
    /// that record first, even if the broker gave a later record an earlier time.
    pub(super) fn oldest(&self) -> i64 {
        match self {
            Chunk::Dense(dense) => dense.time(dense.first_remembered),
            Chunk::Sparse(records) => {
                records.iter().rfind(|record| !record.is_live).map_or(NEVER, |record| record.inserted_at)
            }
        }
    }

    /// Returns whether the chunk has any records, and whether it has any live records, in that order.
    pub(super) fn occupancy(&self) -> (bool, bool) {
        match self {
            Chunk::Dense(dense) => (dense.len > 0, dense.live_len > 0),
            Chunk::Sparse(records) => (!records.is_empty(), records.iter().any(|record| record.is_live)),
        }
    }

    /// Changes the record at `place`, which must be live, to remembered.
    pub(super) fn erase(&mut self, place: u32) {
        match self {
            Chunk::Dense(dense) => dense.erase(place),
            Chunk::Sparse(records) => {
                let at = index_of(records, place);
                records[at].is_live = false;
            }
        }
    }

    /// Removes the live or remembered record at `place`, which must hold one. A sparse chunk closes the gap, and
    /// shrinks its array once half of it is unused. The records that this copies, at most 64, are counted in `moves`.
    pub(super) fn remove(&mut self, place: u32, moves: &mut Moves) {
        match self {
            Chunk::Dense(dense) if dense.is_live(place) => dense.remove_live(place),
            Chunk::Dense(dense) => dense.remove_remembered(place),
            Chunk::Sparse(records) => {
                let at = index_of(records, place);
                records.remove(at);
                moves.add((records.len() - at) as u32);
                if records.len() <= records.capacity() / 2 {
                    self.compact(moves);
                }
            }
        }
    }

    /// Replaces this chunk with a sparse one that fits its records exactly, and counts the copied records in `moves`.
    /// Returns the old chunk, so that the caller can reuse its memory. If the allocation fails, returns `None` and
    /// changes nothing.
    pub(super) fn compact(&mut self, moves: &mut Moves) -> Option<Chunk> {
        let (len, heap) = match self {
            Chunk::Dense(dense) => (dense.len as usize, Box::allocator(dense)),
            Chunk::Sparse(records) => (records.len(), records.allocator()),
        };
        let mut records = Vec::new_in(heap.clone());
        records.try_reserve_exact(len).ok()?;
        for place in
            std::iter::successors(self.next(0, Wanted::Any), |place| self.next(place + 1, Wanted::Any))
        {
            let RecordData { key, value, inserted_at, is_live } = self.data(place)?;
            records.push(SparseRecord { key, value, inserted_at, place, is_live });
        }
        records.reverse();
        moves.add(len as u32);
        Some(std::mem::replace(self, Chunk::Sparse(records)))
    }
}
