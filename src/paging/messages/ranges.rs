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
    pub fn skip(&self, sequence: u64) -> u64 {
        let range = self.0.get(self.0.partition_point(|range| range.1 < sequence));
        range.filter(|range| range.0 <= sequence).map_or(sequence, |range| range.1 + 1)
    }

    #[inline(always)]
    pub fn contains(&self, sequence: u64) -> bool {
        !self.is_empty() && self.skip(sequence) > sequence
    }

    /// Removes the highest range, and returns its first number.
    pub fn pop(&mut self) -> Option<u64> {
        self.0.pop().map(|range| range.0)
    }

    /// Lets the set forget the ranges below a sequence number, as long as it keeps `least` ranges. It does so once they
    /// are half of the set, so that each range pays for a constant part of moving the others.
    pub fn forget(&mut self, below: u64, least: usize) {
        let needless = self.0.partition_point(|range| range.1 < below).min(self.len().saturating_sub(least));
        if needless == self.len() {
            *self = Ranges::new(self.0.allocator());
        } else if 2 * needless >= self.len() {
            self.0.drain(..needless);
        }
    }
}
