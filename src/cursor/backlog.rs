//! The messages that are only in the store, as ranges of sequence numbers.
//!
//! An entry per message would make memory grow with the backlog, which is what paging has to avoid. A range takes the
//! same space at any length. The price is that **the number of messages is unknown:** sequence numbers may have gaps,
//! and the broker deletes messages without changing the ranges, so each has only an upper bound. Evicted messages that
//! still have an entry in `Cache` are in no range.
//!
//! There is usually one range, at the end of the queue. While writes or a read are in progress, there can be others
//! between cached messages.

use super::store::END;
use crate::error::{Error, Result, messages};
use crate::memory::{Heap, reserve_one};
use allocator_api2::vec::Vec;

/// All messages that the store has from the first to the last sequence.
#[derive(Clone, Copy)]
pub(super) struct Range {
    pub first: u64,
    pub last: u64,
    /// An upper bound. The range may be empty.
    pub max_messages: u64,
}

impl Range {
    /// A range of which nothing else is known.
    pub fn spanning(first: u64, last: u64) -> Range {
        Range { first, last, max_messages: last - first + 1 }
    }

    /// Returns how many sequences it spans.
    pub fn sequences(&self) -> u64 {
        self.last - self.first + 1
    }
}

/// A place between two messages of the queue. Sequences alone tell neither which message comes before it, nor how many
/// follow.
#[derive(Clone, Copy)]
pub(super) struct Position {
    /// The sequence of the message before it.
    pub previous: u64,
    /// The lower bits of `Backlog::not_cached` after the push of that message.
    pub not_cached: u32,
}

pub(super) struct Backlog {
    /// In order, and without overlaps.
    ranges: Vec<Range, Heap>,
    /// The last sequence of the queue, wherever its message is now; 0: none.
    newest: u64,
    /// New messages that did not stay in memory.
    not_cached: u64,
    /// The last change of the ranges was a read that brought all committed messages.
    has_read_all_committed: bool,
    /// The backlog exists only because a parent had no memory to cache new messages: see `read_diagnosis.rs`.
    pub lacked_memory_to_cache: bool,
    /// See `Cursor::paging_revision`. Only `ranges_mut` changes the ranges, and it counts. It may wrap around.
    revision: u32,
}

impl Backlog {
    pub fn new(heap: &Heap) -> Backlog {
        Backlog {
            ranges: Vec::new_in(heap.clone()),
            newest: 0,
            not_cached: 0,
            has_read_all_committed: false,
            lacked_memory_to_cache: false,
            revision: 0,
        }
    }

    #[inline]
    pub fn first_range(&self) -> Option<Range> {
        self.ranges.first().copied()
    }

    /// [`END`] if there is no backlog.
    #[inline]
    pub fn first_sequence(&self) -> u64 {
        self.ranges.first().map_or(END, |range| range.first)
    }

    #[inline]
    pub fn last_sequence(&self) -> Option<u64> {
        self.ranges.last().map(|range| range.last)
    }

    /// Whether the newest message of the queue is in the backlog.
    #[inline]
    pub fn has_newest(&self) -> bool {
        self.last_sequence() == Some(self.newest)
    }

    pub fn range_count(&self) -> usize {
        self.ranges.len()
    }

    /// An upper bound, not a count: see the top of this file.
    pub fn max_messages(&self) -> u64 {
        self.ranges.iter().map(|range| range.max_messages).sum()
    }

    pub fn not_cached(&self) -> u64 {
        self.not_cached
    }

    /// The position after the newest message of the queue.
    #[inline]
    pub fn end(&self) -> Position {
        Position { previous: self.newest, not_cached: self.not_cached as u32 }
    }

    /// How many new messages have joined the backlog after a position.
    pub fn pushed_since(&self, position: Position) -> u64 {
        (self.not_cached as u32).wrapping_sub(position.not_cached).into()
    }

    pub fn has_read_all_committed(&self) -> bool {
        self.has_read_all_committed
    }

    pub fn note_read_all_committed(&mut self) {
        self.has_read_all_committed = true;
    }

    #[cfg(all(feature = "capi", not(loom)))]
    #[inline]
    pub fn revision(&self) -> u64 {
        self.revision.into()
    }

    /// The sequence of a new message must be above all others.
    #[inline]
    pub fn check_new(&self, argument: &'static str, sequence: u64) -> Result<()> {
        if sequence > self.newest && sequence < END {
            return Ok(());
        }
        Err(Error::Invalid { argument, value: sequence.into(), expected: messages::NEW_SEQUENCE })
    }

    /// Adds what the store has from before a restart.
    pub fn open(&mut self, first: u64, last: u64) -> Result<()> {
        self.check_new("first", first)?;
        self.check_new("last", last)?;
        if first > last {
            return Err(Error::Invalid { argument: "last", value: last.into(), expected: "at least first" });
        }
        self.append(Range::spanning(first, last))?;
        self.newest = last;
        self.lacked_memory_to_cache = false;
        Ok(())
    }

    /// Appends a new message that is not cached.
    #[inline]
    pub fn push(&mut self, sequence: u64) -> Result<()> {
        if self.has_newest()
            && let Some(range) = self.ranges_mut().last_mut()
        {
            range.last = sequence;
            range.max_messages += 1;
        } else {
            self.append(Range::spanning(sequence, sequence))?;
        }
        self.newest = sequence;
        self.not_cached += 1;
        Ok(())
    }

    /// Records a new message that is cached. The next uncached one will begin a new range.
    #[inline]
    pub fn skip(&mut self, sequence: u64) {
        self.newest = sequence;
    }

    /// Joins the end of the queue into one range: the evicted `messages` from `first` on, and the ranges that begin
    /// after `last_entry`, which is the last sequence that the cache has to keep. Returns the first sequence of that
    /// range.
    pub fn take_over_end(&mut self, first: u64, messages: u64, last_entry: u64) -> Result<u64> {
        let mut joined = Range { first, last: self.newest, max_messages: messages };
        let ranges = self.ranges_mut();
        let staying = ranges.partition_point(|range| range.first <= last_entry);
        // If any range is joined, its place is free for the result.
        if staying == ranges.len() {
            reserve_one(ranges)?;
        }
        for range in ranges.drain(staying..) {
            joined.first = joined.first.min(range.first);
            joined.max_messages += range.max_messages;
        }
        ranges.push(joined);
        self.lacked_memory_to_cache = false;
        Ok(joined.first)
    }

    /// Advances the first range to `end`, after a read that has cached this many `messages`.
    pub fn remove_loaded(&mut self, end: u64, messages: usize) {
        let ranges = self.ranges_mut();
        let Some(range) = ranges.first_mut() else { return };
        range.first = end;
        range.max_messages = range.max_messages.saturating_sub(messages as u64).max(1);
        if range.first > range.last {
            ranges.remove(0);
        }
    }

    /// Removes everything before `end`. A range that remains in part keeps its upper bound.
    pub fn remove_before(&mut self, end: u64) {
        if self.ranges.is_empty() {
            return;
        }
        self.ranges_mut().retain_mut(|range| {
            range.first = range.first.max(end);
            range.first <= range.last
        });
    }

    /// Frees the list of ranges if it is empty.
    pub fn trim(&mut self) {
        if self.ranges.is_empty() {
            self.ranges = Vec::new_in(self.ranges.allocator().clone());
        }
    }

    pub fn check_invariants(&self) {
        let mut previous = 0;
        for range in &self.ranges {
            assert!(
                previous < range.first && range.first <= range.last,
                "ranges are in order, and not empty"
            );
            previous = range.last;
        }
        assert!(previous <= self.newest, "no range goes beyond the newest message");
    }

    fn append(&mut self, range: Range) -> Result<()> {
        let ranges = self.ranges_mut();
        reserve_one(ranges)?;
        ranges.push(range);
        Ok(())
    }

    fn ranges_mut(&mut self) -> &mut Vec<Range, Heap> {
        self.revision = self.revision.wrapping_add(1);
        self.has_read_all_committed = false;
        &mut self.ranges
    }
}
