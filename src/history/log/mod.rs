//! The log: one record per key, in the order of insertion. The number of a record is its handle.
//!
//! ```text
//!                         tree: finds the next chunk, with live or with expired records      (tree.rs)
//!          /            /                |                 \
//!   +---------+   +-----------+    +-----------+     +-----------+
//!   | chunk 7 |   | chunk 2   |    | chunk 9   | ... | chunk 4   |    key and time: 20 bytes each
//!   +---------+   +-----------+    +-----------+     +-----------+
//!     sparse        head: cleanup                    | values    |    8 bytes each, while they are needed
//!                   (expiry.rs)                        tail: new records
//!
//!   record:  chunk number (22 bits) | place (10 bits)              in the index
//!   entry:   generation (32 bits)   | record (32 bits)             what the host gets
//! ```
//!
//! # Invariants
//! - The log and the index have the same records. A record keeps its number for life.
//! - Only the tail can be empty. A chunk's number is used again with another generation.
//! - Only the tail and one other dense chunk are thin, unless memory was refused. So memory follows the number
//!   of records, in whatever order they leave.
//! - The tree knows which chunks have live records. The tail always counts as one of them.
//!
//! `update_chunk` restores them after any change to a chunk. The inlined paths skip it where it would do nothing.

mod chunk;
mod dense;
mod expiry;
mod order;
mod spares;
mod tree;

use super::index::Moves;
use super::{Entry, Key};
use crate::error::{Error, Result};
use crate::memory::Heap;
use chunk::Chunk;
use dense::Dense;
use expiry::Head;
use spares::Spares;
use std::mem::replace;
use tree::{Node, Tree};

const PLACE_BITS: u32 = 10;
/// The most records of a chunk. It has fewer while the log is small.
const MAX_ROWS: u32 = 1 << PLACE_BITS;
const MIN_ROWS: u32 = 64;
/// A new chunk holds this fraction of all records.
const CHUNKS_PER_LOG: u32 = 64;
/// The number of no chunk, and of no place.
const NONE: u32 = u32::MAX;
/// The time of no record.
const NEVER: i64 = i64::MAX;
/// No record has a later time.
pub(super) const LATEST: i64 = NEVER - 1;

// The fields that each call needs come first, so that they share cache lines.
#[repr(C)]
pub(super) struct Log {
    head: Head,
    pub(super) live_len: u64,
    /// That of the newest chunk. Its low half is never 0, so that 0 is no entry.
    generation: u64,
    /// The tail accepts records from the first time to the second.
    tail_clock_range: (i64, i64),
    /// New records go to this chunk.
    tail: u32,
    /// The chunk that became thin last. Most often it is about to be empty, so it is compacted only when
    /// another one follows.
    pending_thin: u32,
    tree: Tree,
    first_live: u32,
    /// Remembered records keep their values.
    pub(super) remembers_values: bool,
    window: i64,
    spares: Spares,
}

/// Everything about a record.
#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) key: Key,
    pub(super) value: u64,
    pub(super) inserted_at: i64,
    pub(super) is_live: bool,
}

/// The records that a search is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    Live,
    Remembered,
    Any,
}

/// The chunk number of a record, and its place there.
#[inline(always)]
fn split(record: u32) -> (u32, u32) {
    (record >> PLACE_BITS, record % MAX_ROWS)
}

#[inline(always)]
fn join(number: u32, place: u32) -> u32 {
    number << PLACE_BITS | place
}

impl Entry {
    #[inline(always)]
    fn new(generation: u64, record: u32) -> Entry {
        Entry(generation << 32 | u64::from(record))
    }

    #[inline(always)]
    fn generation(self) -> u32 {
        (self.0 >> 32) as u32
    }

    /// What the index holds.
    #[inline(always)]
    pub(super) fn record(self) -> u32 {
        self.0 as u32
    }
}

impl Log {
    /// An empty log, without memory.
    pub(super) fn new(heap: &Heap) -> Log {
        Log {
            head: Head::NONE,
            live_len: 0,
            // In tests, the low half starts again early.
            generation: if cfg!(test) { u64::from(u32::MAX) - 100 } else { 1 },
            tail_clock_range: (0, 0),
            tail: NONE,
            pending_thin: NONE,
            tree: Tree::new(heap),
            first_live: NONE,
            remembers_values: false,
            window: 0,
            spares: Spares::new(heap),
        }
    }

    /// Makes the log empty, and returns what was in it.
    pub(super) fn take(&mut self) -> Log {
        let Log { generation, remembers_values, window, .. } = *self;
        replace(self, Log { generation, remembers_values, window, ..Log::new(self.spares.heap()) })
    }

    #[inline(always)]
    fn dense(&self, number: u32) -> Option<&Dense> {
        match &self.tree.nodes.get(number)?.chunk {
            Chunk::Dense(dense) => Some(dense),
            Chunk::Sparse(_) => None,
        }
    }

    #[inline(always)]
    fn dense_mut(&mut self, number: u32) -> Option<&mut Dense> {
        match &mut self.tree.nodes.get_mut(number)?.chunk {
            Chunk::Dense(dense) => Some(dense),
            Chunk::Sparse(_) => None,
        }
    }

    /// The node of an entry, unless nothing is left of its chunk.
    #[inline(always)]
    fn node_of(&self, entry: Entry) -> Option<&Node> {
        self.tree
            .nodes
            .get(split(entry.record()).0)
            .filter(|node| node.generation as u32 == entry.generation())
    }

    /// The chunk of an entry, if that is live and the chunk is dense.
    #[inline(always)]
    fn dense_of_live(&mut self, entry: Entry) -> Option<&mut Dense> {
        let (number, place) = split(entry.record());
        self.node_of(entry)?;
        self.dense_mut(number).filter(|dense| dense.is_live(place))
    }

    // ------------------------------------------------------------------------------------------------ new records

    /// Adds a record from `now` or earlier. `log_len` is the number of all records.
    #[inline(always)]
    pub(super) fn push(&mut self, row: &Row, now: i64, log_len: u32, moves: &mut Moves) -> Result<Entry> {
        let is_in_range = self.tail_clock_range.0 <= now && now <= self.tail_clock_range.1;
        let tail = match self.dense_mut(self.tail) {
            Some(tail) if is_in_range && !tail.is_full() => tail,
            _ => self.open_tail(now, log_len, moves)?,
        };
        let place = tail.push(row);
        if row.is_live {
            self.live_len += 1;
        } else if place == tail.first_remembered {
            self.update_chunk(self.tail, moves);
        }
        Ok(Entry::new(self.generation, join(self.tail, place)))
    }

    /// Records that are added from now on are for another window.
    pub(super) fn set_window(&mut self, window: i64) {
        if replace(&mut self.window, window) != window {
            self.seal_tail();
        }
    }

    /// The next record starts a new chunk.
    pub(super) fn seal_tail(&mut self) {
        self.tail_clock_range = (i64::MAX, i64::MIN);
    }

    #[cold]
    fn open_tail(&mut self, now: i64, log_len: u32, moves: &mut Moves) -> Result<&mut Dense> {
        // If the clock jumps back and forth, chunks of a few records are small ones.
        let was_full = self.dense(self.tail).is_some_and(Dense::is_full);
        let rows = if was_full { (log_len / CHUNKS_PER_LOG).next_multiple_of(MIN_ROWS) } else { MIN_ROWS };
        self.close_tail(moves);
        let (mut dense, values) = self.spares.take(rows.clamp(MIN_ROWS, MAX_ROWS))?;
        self.tail_clock_range = dense.reset(values, now, self.window);
        self.generation += if self.generation as u32 == u32::MAX { 2 } else { 1 };
        self.tail = self.tree.push(self.generation, Chunk::Dense(dense))?;
        if self.first_live == NONE {
            self.first_live = self.tail;
        }
        self.dense_mut(self.tail).ok_or(Error::Internal)
    }

    fn close_tail(&mut self, moves: &mut Moves) {
        let tail = replace(&mut self.tail, NONE);
        self.update_chunk(tail, moves);
    }

    // ---------------------------------------------------------------------------------------------------- look up

    #[inline(always)]
    pub(super) fn key(&self, record: u32) -> Option<&Key> {
        let (number, place) = split(record);
        self.tree.nodes.get(number)?.chunk.key(place)
    }

    #[inline]
    pub(super) fn row(&self, record: u32) -> Option<Row> {
        let (number, place) = split(record);
        let row = self.tree.nodes.get(number)?.chunk.row(place)?;
        Some(if row.is_live || self.remembers_values { row } else { Row { value: 0, ..row } })
    }

    pub(super) fn entry(&self, record: u32) -> Entry {
        Entry::new(self.tree.nodes[split(record).0].generation, record)
    }

    pub(super) fn is_remembered(&self, entry: Entry) -> bool {
        let place = split(entry.record()).1;
        self.node_of(entry).is_some_and(|node| node.chunk.next(place, Wanted::Remembered) == Some(place))
    }

    pub(super) fn is_live(&self, entry: Entry) -> bool {
        let place = split(entry.record()).1;
        self.node_of(entry).is_some_and(|node| node.chunk.next(place, Wanted::Live) == Some(place))
    }

    // -------------------------------------------------------------------------------------------- end of messages

    /// A live record becomes a remembered one. Returns whether there was one.
    #[inline(always)]
    pub(super) fn erase(&mut self, entry: Entry, moves: &mut Moves) -> bool {
        let (number, place) = split(entry.record());
        let Some(dense) = self.dense_of_live(entry) else { return self.erase_sparse(entry, moves) };
        dense.erase(place);
        if place == dense.first_remembered || (dense.live_len == 0 && number != self.tail) {
            self.update_chunk(number, moves);
        }
        self.live_len -= 1;
        true
    }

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

    /// Removes a record if it is live, and returns its key.
    #[inline(always)]
    pub(super) fn remove_live(&mut self, entry: Entry, moves: &mut Moves) -> Option<Key> {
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

    /// Removes any record, and returns its key.
    #[cold]
    pub(super) fn remove(&mut self, record: u32, moves: &mut Moves) -> Option<Key> {
        let (number, place) = split(record);
        let row = self.row(record)?;
        self.tree.nodes[number].chunk.remove(place, moves);
        self.live_len -= u64::from(row.is_live);
        self.update_chunk(number, moves);
        Some(row.key)
    }

    // ----------------------------------------------------------------------------------------------------- memory

    /// After a change to a chunk: tells the tree, and frees what is no longer needed.
    #[cold]
    fn update_chunk(&mut self, number: u32, moves: &mut Moves) {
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

    fn compact_thin(&mut self, moves: &mut Moves) {
        let node = self.tree.nodes.get_mut(replace(&mut self.pending_thin, NONE));
        if let Some(dense) = node.and_then(|node| node.chunk.compact(moves)) {
            self.spares.recycle(dense);
        }
    }

    /// Frees the memory that is kept for more records. `log_len` is the number of all records.
    pub(super) fn trim(&mut self, log_len: u32, moves: &mut Moves) {
        // A tail that is small for this log stays, or each pause between messages would start a new chunk.
        let max_kept_rows = MIN_ROWS.max(log_len / (CHUNKS_PER_LOG / 2));
        let is_wasteful = |tail: &Dense| tail.len == 0 || (tail.is_thin() && tail.capacity() > max_kept_rows);
        if self.dense(self.tail).is_some_and(is_wasteful) {
            self.close_tail(moves);
        }
        self.compact_thin(moves);
        self.spares.trim();
        self.tree.nodes.trim();
    }

    /// Frees a chunk of a log that is no longer needed. Returns whether there was one.
    pub(super) fn free_some(&mut self) -> bool {
        self.tree.first(0, |_| true).map(|number| self.tree.remove(number)).is_some()
    }
}
