//! The messages that are only in the store, as ranges of sequence numbers.
//!
//! An entry per message would make memory grow with the backlog, which paging has to avoid, whereas a range has a fixed
//! size. The price is that **only an upper bound on the number of messages is known:** sequence numbers may have gaps,
//! and the broker deletes messages without changing the ranges. Evicted messages that still have an entry in `Cache`
//! are in no range.
//!
//! The backlog is usually one range at the end of the queue. While writes or a read are in progress, new messages may
//! be cached behind the backlog, so there can be several ranges with cached messages between them. A broker
//! may also recover any number of ranges, so neither reading the first nor counting messages may visit all of them.

use crate::cursor::recovery::check_count;
use crate::cursor::store::END;
use crate::error::{Error, Result, messages};
use crate::memory::{Heap, reserve_one};
use allocator_api2::vec::Vec;

/// The stored messages with sequence numbers from `first` to `last`, inclusive.
#[derive(Clone, Copy)]
pub(crate) struct Range {
    pub first: u64,
    pub last: u64,
    /// An upper bound on the number of messages in the range, which may have none at all.
    pub max_messages: u64,
    /// A wrapping sum of `max_messages` over the earlier ranges, valid among the ranges after the backlog's first.
    pub messages_before: u64,
}

impl Range {
    /// Creates a range that may have a message for every sequence number from `first` to `last`.
    pub fn spanning(first: u64, last: u64) -> Range {
        Range { first, last, max_messages: last - first + 1, messages_before: 0 }
    }

    fn messages_through(&self) -> u64 {
        self.messages_before.wrapping_add(self.max_messages)
    }

    pub fn sequences(&self) -> u64 {
        self.last - self.first + 1
    }
}

/// A point between two consecutive messages of the queue. Sequence numbers may have gaps, so a single number would
/// identify neither the preceding message nor how many messages have joined the backlog since.
#[derive(Clone, Copy)]
pub(crate) struct Position {
    /// The sequence number of the last message before this position.
    pub previous: u64,
    /// The low 32 bits of the counter `Backlog::not_cached` just after the message `previous` was pushed.
    pub not_cached: u32,
}

pub(crate) struct Backlog {
    /// The first range, then `vacant` unused places, and then the later ranges, in ascending order and without
    /// overlaps. The list never ends with an unused place.
    ranges: Vec<Range, Heap>,
    /// The number of later ranges that have moved to the front. Their places are removed once they are the majority.
    vacant: usize,
    /// The highest sequence number that was pushed or recovered, whether or not it is in the backlog. Initially 0.
    newest: u64,
    /// The total number of pushed messages that went to the backlog instead of the cache.
    not_cached: u64,
    /// Whether the ranges were last changed by a read that fetched everything that was committed when it began.
    has_read_all_committed: bool,
    /// Whether the backlog exists only because a parent had no memory to cache new messages
    /// (`read_causes/diagnosis.rs`).
    pub lacked_memory_to_cache: bool,
    /// A wrapping count of changes for `Cursor::paging_revision`. Every change of the ranges must use `ranges_mut`.
    revision: u32,
}

impl Backlog {
    pub fn new(heap: &Heap) -> Backlog {
        Backlog {
            ranges: Vec::new_in(heap.clone()),
            vacant: 0,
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

    /// Returns the first sequence number of the backlog, or [`END`] if there is no backlog.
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

    pub fn ranges(&self) -> impl Iterator<Item = &Range> {
        self.ranges.first().into_iter().chain(self.later_ranges())
    }

    fn later_ranges(&self) -> &[Range] {
        self.ranges.get(1 + self.vacant..).unwrap_or_default()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    pub fn range_count(&self) -> usize {
        self.ranges.len() - self.vacant
    }

    /// Returns an upper bound on the number of messages in the backlog, which may have gaps and deleted messages.
    pub fn max_messages(&self) -> u64 {
        self.ranges.first().map_or(0, |first| first.max_messages + self.max_messages_after(1, END))
    }

    /// Like `max_messages`, for the ranges that follow the first `skipped` and begin at or before `last`. `skipped`
    /// must be at least 1.
    pub fn max_messages_after(&self, skipped: usize, last: u64) -> u64 {
        let ranges = self.later_ranges().get(skipped - 1..).unwrap_or_default();
        let ranges = &ranges[..ranges.partition_point(|range| range.first <= last)];
        ranges.last().map_or(0, |last| last.messages_through().wrapping_sub(ranges[0].messages_before))
    }

    pub fn not_cached(&self) -> u64 {
        self.not_cached
    }

    /// Returns the position after the newest message of the queue.
    #[inline]
    pub fn end(&self) -> Position {
        Position { previous: self.newest, not_cached: self.not_cached as u32 }
    }

    /// Returns how many of the messages pushed after `position` went to the backlog instead of the cache.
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

    /// Checks that a new message's sequence number is above all earlier ones, and below [`END`].
    #[inline]
    pub fn check_new(&self, argument: &'static str, sequence: u64) -> Result<()> {
        if sequence > self.newest && sequence < END {
            return Ok(());
        }
        Err(Error::Invalid { argument, value: sequence.into(), expected: messages::NEW_SEQUENCE })
    }

    /// Adds the range of messages that the broker has recovered from its store after a restart.
    pub fn open(&mut self, first: u64, last: u64, messages: u64) -> Result<()> {
        self.check_new("first", first)?;
        self.check_new("last", last)?;
        if first > last {
            return Err(Error::Invalid { argument: "last", value: last.into(), expected: "at least first" });
        }
        // The count does not narrow `max_messages`, so that a wrong one cannot change what the queue reads.
        let range = Range::spanning(first, last);
        check_count(messages, range.sequences())?;
        self.append(range)?;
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

    /// Merges the tail of the queue into one range, and returns its first sequence number. The tail consists of
    /// `messages` evicted messages starting at `first`, and all ranges after `last_entry`, which is the highest
    /// sequence number whose entry the cache has to keep.
    pub fn take_over_end(&mut self, first: u64, messages: u64, last_entry: u64) -> Result<u64> {
        let mut joined = Range { max_messages: messages, ..Range::spanning(first, self.newest) };
        self.remove_vacant_places();
        let ranges = self.ranges_mut();
        let staying = ranges.partition_point(|range| range.first <= last_entry);
        // The push below needs more capacity only if no existing range is removed by the merge.
        if staying == ranges.len() {
            reserve_one(ranges)?;
        }
        for range in ranges.drain(staying..) {
            joined.first = joined.first.min(range.first);
            joined.max_messages += range.max_messages;
        }
        self.push_range(joined);
        self.lacked_memory_to_cache = false;
        Ok(joined.first)
    }

    /// Moves the start of the first range to `end`, after a read has cached `messages` messages from that range.
    pub fn remove_loaded(&mut self, end: u64, messages: usize) {
        let ranges = self.ranges_mut();
        let Some(range) = ranges.first_mut() else { return };
        range.first = end;
        range.max_messages = range.max_messages.saturating_sub(messages as u64).max(1);
        if range.first <= range.last {
            return;
        }
        let Some(next) = self.later_ranges().first().copied() else { return self.ranges.clear() };
        self.ranges[0] = next;
        self.vacant += 1;
        if self.vacant >= self.later_ranges().len() {
            self.remove_vacant_places();
        }
    }

    fn remove_vacant_places(&mut self) {
        if self.vacant > 0 {
            self.ranges.drain(1..=std::mem::take(&mut self.vacant));
        }
    }

    /// Removes all sequence numbers below `end`. A range that is only shortened keeps its `max_messages`.
    pub fn remove_before(&mut self, end: u64) {
        if self.ranges.is_empty() {
            return;
        }
        self.remove_vacant_places();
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
        for range in self.ranges() {
            assert!(
                previous < range.first && range.first <= range.last,
                "backlog ranges must be ascending, disjoint and not empty"
            );
            previous = range.last;
        }
        assert_eq!(self.last_sequence().unwrap_or(0), previous, "the list must end with the last range");
        let messages: u64 = self.ranges().map(|range| range.max_messages).sum();
        assert_eq!(self.max_messages(), messages, "the running sums must match the ranges");
        assert!(previous <= self.newest, "the backlog must not extend beyond the newest message");
    }

    /// Changes nothing if it fails, so it must allocate before `ranges_mut` records a change.
    fn append(&mut self, range: Range) -> Result<()> {
        reserve_one(&mut self.ranges)?;
        self.push_range(range);
        Ok(())
    }

    /// The list must have room for it.
    #[inline]
    fn push_range(&mut self, range: Range) {
        let messages_before = self.ranges.last().map_or(0, Range::messages_through);
        self.ranges_mut().push(Range { messages_before, ..range });
    }

    fn ranges_mut(&mut self) -> &mut Vec<Range, Heap> {
        self.revision = self.revision.wrapping_add(1);
        self.has_read_all_committed = false;
        &mut self.ranges
    }
}
