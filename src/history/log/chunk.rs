//! A part of the log: up to 1,024 records, each with a place that it keeps for life.

use super::dense::Dense;
use super::{NEVER, Row, Wanted};
use crate::history::Key;
use crate::history::index::Moves;
use crate::memory::Heap;
use allocator_api2::{boxed::Box, vec::Vec};

/// The methods take only places that have a record, unless they say otherwise.
pub(super) enum Chunk {
    Dense(Box<Dense, Heap>),
    /// The last few records. The newest comes first, so that the oldest leaves without moving the others.
    Sparse(Vec<SparseRow, Heap>),
}

/// A `Row` and its place, in the same 40 bytes.
pub(super) struct SparseRow {
    key: Key,
    value: u64,
    inserted_at: i64,
    place: u32,
    is_live: bool,
}

fn index_of(rows: &[SparseRow], place: u32) -> usize {
    rows.partition_point(|row| row.place > place)
}

impl Chunk {
    /// A chunk without records or memory. A third variant for it would make each chunk a word larger.
    pub(super) fn empty() -> Chunk {
        Chunk::Sparse(Vec::new_in(Heap::default()))
    }

    #[inline(always)]
    pub(super) fn key(&self, place: u32) -> Option<&Key> {
        match self {
            Chunk::Dense(dense) => Some(dense.key(place)),
            Chunk::Sparse(rows) => rows.get(index_of(rows, place)).map(|row| &row.key),
        }
    }

    #[inline]
    pub(super) fn row(&self, place: u32) -> Option<Row> {
        match self {
            Chunk::Dense(dense) => Some(dense.row(place)),
            Chunk::Sparse(rows) => {
                let SparseRow { key, value, inserted_at, is_live, .. } = *rows.get(index_of(rows, place))?;
                Some(Row { key, value, inserted_at, is_live })
            }
        }
    }

    /// The first record from any place on.
    #[inline]
    pub(super) fn next(&self, place: u32, wanted: Wanted) -> Option<u32> {
        match self {
            Chunk::Dense(dense) => dense.next(place, wanted),
            Chunk::Sparse(rows) => {
                let is_wanted =
                    |row: &&SparseRow| wanted == Wanted::Any || row.is_live == (wanted == Wanted::Live);
                rows[..rows.partition_point(|row| row.place >= place)]
                    .iter()
                    .rfind(is_wanted)
                    .map(|row| row.place)
            }
        }
    }

    /// The time of the first remembered record, or `NEVER`.
    pub(super) fn oldest(&self) -> i64 {
        match self {
            Chunk::Dense(dense) => dense.time(dense.first_remembered),
            Chunk::Sparse(rows) => rows.iter().rfind(|row| !row.is_live).map_or(NEVER, |row| row.inserted_at),
        }
    }

    /// Whether it has any records, and whether it has live ones.
    pub(super) fn occupancy(&self) -> (bool, bool) {
        match self {
            Chunk::Dense(dense) => (dense.len > 0, dense.live_len > 0),
            Chunk::Sparse(rows) => (!rows.is_empty(), rows.iter().any(|row| row.is_live)),
        }
    }

    /// A live record becomes a remembered one.
    pub(super) fn erase(&mut self, place: u32) {
        match self {
            Chunk::Dense(dense) => dense.erase(place),
            Chunk::Sparse(rows) => {
                let at = index_of(rows, place);
                rows[at].is_live = false;
            }
        }
    }

    pub(super) fn remove(&mut self, place: u32, moves: &mut Moves) {
        match self {
            Chunk::Dense(dense) if dense.is_live(place) => dense.remove_live(place),
            Chunk::Dense(dense) => dense.remove_remembered(place),
            Chunk::Sparse(rows) => {
                let at = index_of(rows, place);
                rows.remove(at);
                moves.add((rows.len() - at) as u32);
                if rows.len() <= rows.capacity() / 2 {
                    self.compact(moves);
                }
            }
        }
    }

    /// Moves the records to a sparse chunk of just their size, and returns the old one. Without memory, they
    /// stay.
    pub(super) fn compact(&mut self, moves: &mut Moves) -> Option<Chunk> {
        let (len, heap) = match self {
            Chunk::Dense(dense) => (dense.len as usize, Box::allocator(dense)),
            Chunk::Sparse(rows) => (rows.len(), rows.allocator()),
        };
        let mut rows = Vec::new_in(heap.clone());
        rows.try_reserve_exact(len).ok()?;
        for place in
            std::iter::successors(self.next(0, Wanted::Any), |place| self.next(place + 1, Wanted::Any))
        {
            let Row { key, value, inserted_at, is_live } = self.row(place)?;
            rows.push(SparseRow { key, value, inserted_at, place, is_live });
        }
        rows.reverse();
        moves.add(len as u32);
        Some(std::mem::replace(self, Chunk::Sparse(rows)))
    }
}
