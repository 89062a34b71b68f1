//! Finds the next chunk that has an item in a given state, without visiting those in between. Otherwise a message that
//! is requeued in front of a million in flight would cost a walk over all of them.
//!
//! The index is a two-level bitmap per state: one bit per chunk, and above those, one bit per nonzero 64-bit word.

use crate::error::Result;
use crate::memory::{Heap, reserve};
use allocator_api2::vec::Vec;
use std::slice::from_ref;

pub(super) const STATES: usize = 3;
/// An extra state in the index, for cached messages that evictions have not pinned as uncommitted (`pins.rs`).
pub(super) const UNPINNED: usize = STATES;
/// An extra state in the index, for sent messages in flight that still have their bodies (`sent.rs`).
pub(super) const KEPT: usize = STATES + 1;

/// One 64-bit word of the bitmap for each state, including `UNPINNED` and `KEPT`.
type Words = [u64; STATES + 2];

pub(super) struct ChunkIndex {
    /// The bits of the first 64 chunks, stored inline so that most queues allocate nothing for the index. This field
    /// replaces `chunks[0]`, and has no summary bit in `words`.
    front: Words,
    chunks: Vec<Words, Heap>,
    words: Vec<Words, Heap>,
}

impl ChunkIndex {
    pub const EMPTY: ChunkIndex = ChunkIndex {
        front: [0; STATES + 2],
        chunks: Vec::new_in(Heap::DEFAULT),
        words: Vec::new_in(Heap::DEFAULT),
    };

    pub fn new(heap: &Heap) -> ChunkIndex {
        ChunkIndex {
            front: [0; STATES + 2],
            chunks: Vec::new_in(heap.clone()),
            words: Vec::new_in(heap.clone()),
        }
    }

    /// Grows the index to cover a total of `chunks` chunks.
    pub fn reserve(&mut self, chunks: usize) -> Result<()> {
        if chunks <= 64 {
            return Ok(());
        }
        for (bits, per_word) in [(&mut self.words, 64 * 64), (&mut self.chunks, 64)] {
            let len = chunks.div_ceil(per_word).max(bits.len());
            reserve(bits, len - bits.len())?;
            bits.resize(len, Words::default());
        }
        Ok(())
    }

    /// Frees the bits beyond the first 64 chunks if there are no such chunks.
    pub fn free_if_unused(&mut self, chunks: usize) {
        if chunks <= 64 {
            *self = ChunkIndex { front: self.front, ..ChunkIndex::new(self.chunks.allocator()) };
        }
    }

    #[inline]
    pub fn set(&mut self, chunk: usize, state: usize, has_item: bool) {
        let set = |word: &mut u64, at: usize, bit: bool| {
            *word = *word & !(1 << (at % 64)) | u64::from(bit) << (at % 64);
            *word != 0
        };
        if chunk < 64 {
            set(&mut self.front[state], chunk, has_item);
        } else {
            let is_used = set(&mut self.chunks[chunk / 64][state], chunk, has_item);
            set(&mut self.words[chunk / 64 / 64][state], chunk / 64, is_used);
        }
    }

    /// Returns the first chunk at or after `start` that has a message in `state`.
    pub fn first_from(&self, start: usize, state: usize) -> Option<usize> {
        let first = |bits: &[Words], word: usize, start: usize| {
            let found = bits.get(word)?[state] & !below(start.saturating_sub(word * 64));
            (found != 0).then(|| word * 64 + found.trailing_zeros() as usize)
        };
        first(from_ref(&self.front), 0, start).or_else(|| first(&self.chunks, start / 64, start)).or_else(
            || {
                let word = (0..self.words.len()).find_map(|at| first(&self.words, at, start / 64 + 1))?;
                first(&self.chunks, word, start)
            },
        )
    }

    /// Returns the last chunk before `end` that has a message in `state`.
    pub fn last_before(&self, end: usize, state: usize) -> Option<usize> {
        let last = |bits: &[Words], word: usize, end: usize| {
            let found = bits.get(word)?[state] & below(end.saturating_sub(word * 64));
            Some(word * 64 + found.checked_ilog2()? as usize)
        };
        let behind_front = last(&self.chunks, end / 64, end).or_else(|| {
            let word = (0..self.words.len()).rev().find_map(|at| last(&self.words, at, end / 64))?;
            last(&self.chunks, word, end)
        });
        behind_front.or_else(|| last(from_ref(&self.front), 0, end))
    }
}

/// Returns a mask whose lowest `count` bits are set.
#[inline]
pub(super) fn below(count: usize) -> u64 {
    if count < 64 { (1 << count) - 1 } else { u64::MAX }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    #[test]
    fn searches_find_the_nearest_marked_chunk_across_word_boundaries() {
        let mut index = ChunkIndex::new(&Heap::default());
        index.reserve(12_288).expect("allocation must succeed");
        let chunks = [1, 63, 64, 700, 4_095, 8_192, 12_287];
        (0..12_288).for_each(|chunk| index.set(chunk, chunk % 2, true));
        (0..12_288).for_each(|chunk| index.set(chunk, 1, chunks.contains(&chunk)));
        for at in 0..=12_288 {
            assert_eq!(index.first_from(at, 1), chunks.into_iter().find(|chunk| *chunk >= at));
            assert_eq!(index.last_before(at, 1), chunks.into_iter().rfind(|chunk| *chunk < at));
        }
    }
}
