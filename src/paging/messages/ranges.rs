//! A set of sequence numbers, for the rows that a read may return but that must not be delivered.

use crate::error::Result;
use crate::memory::{Heap, reserve};
use allocator_api2::vec::Vec;

/// Sorted, inclusive ranges that neither overlap nor touch.
pub struct Ranges(Vec<(u64, u64), Heap>);

impl Ranges {
    pub fn new(heap: &Heap) -> Ranges {
        Ranges(Vec::new_in(heap.clone()))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    #[inline(always)]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn allocated_bytes(&self) -> usize {
        self.0.capacity() * size_of::<(u64, u64)>()
    }

    /// Inserts a range unless that would make more than `most`, and returns whether it has.
    pub fn insert_within(&mut self, first: u64, last: u64, most: usize) -> bool {
        let has_room = self.len() < most || [first - 1, first, last + 1].iter().any(|it| self.contains(*it));
        has_room && self.insert(first, last).is_ok()
    }

    pub fn insert(&mut self, first: u64, last: u64) -> Result<()> {
        let from = self.0.partition_point(|range| range.1 + 1 < first);
        let to = self.0.partition_point(|range| range.0 <= last + 1);
        if from == to {
            reserve(&mut self.0, 1)?;
            self.0.insert(from, (first, last));
        } else {
            self.0[from] = (self.0[from].0.min(first), self.0[to - 1].1.max(last));
            self.0.drain(from + 1..to);
        }
        Ok(())
    }

    /// Returns the lowest number from `sequence` on that is not in the set.
    #[inline]
    pub fn skip(&self, sequence: u64) -> u64 {
        let range = self.0.get(self.0.partition_point(|range| range.1 < sequence));
        range.filter(|range| range.0 <= sequence).map_or(sequence, |range| range.1 + 1)
    }

    /// Returns how many numbers from `first` to `last` are not in the set.
    pub fn count_others(&self, first: u64, last: u64) -> u64 {
        let ranges = self.0[self.0.partition_point(|range| range.1 < first)..].iter();
        let within = ranges.take_while(|range| range.0 <= last);
        last - first + 1 - within.map(|range| range.1.min(last) - range.0.max(first) + 1).sum::<u64>()
    }

    #[inline(always)]
    pub fn contains(&self, sequence: u64) -> bool {
        !self.is_empty() && self.skip(sequence) > sequence
    }

    /// Removes all numbers from `first` on.
    pub fn truncate(&mut self, first: u64) {
        self.0.truncate(self.0.partition_point(|range| range.0 < first));
        if let Some(last) = self.0.last_mut() {
            last.1 = last.1.min(first - 1);
        }
    }

    /// Removes the highest range if it is above a sequence number, and returns its first number.
    pub fn pop_above(&mut self, sequence: u64) -> Option<u64> {
        let first = self.0.last().map(|range| range.0).filter(|first| *first > sequence)?;
        self.0.pop();
        Some(first)
    }

    /// Lets the set forget the ranges below a sequence number, as long as it keeps `least` ranges. It does so once they
    /// are half of the set, so that each range pays for a constant part of moving the others. Returns whether it
    /// has forgotten any.
    pub fn forget(&mut self, below: u64, least: usize) -> bool {
        let before = self.len();
        let needless = self.0.partition_point(|range| range.1 < below).min(self.len().saturating_sub(least));
        if needless == self.len() {
            *self = Ranges::new(self.0.allocator());
        } else if 2 * needless >= self.len() {
            self.0.drain(..needless);
        }
        self.len() < before
    }
}
