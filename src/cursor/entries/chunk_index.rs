//! Finds the next chunk that has an item in a given state, without visiting those in between. Otherwise a message that
//! is requeued in front of a million in flight would cost a walk over all of them.
//!
//! It is a bitmap with two levels: one bit per chunk and state, and above those, one bit per nonzero word.

use crate::error::Result;
use crate::memory::{Heap, reserve};
use allocator_api2::vec::Vec;
use std::slice::from_ref;

pub(super) const STATES: usize = 3;
/// The index treats this as one more state: cached, and not pinned.
pub(super) const UNPINNED: usize = STATES;
/// And this one too: in flight and sent, but not released.
pub(super) const KEPT: usize = STATES + 1;

/// One word for each state.
type Words = [u64; STATES + 2];

pub(super) struct ChunkIndex {
    /// Stands in for `chunks[0]`, and has no bit in `words`. Most queues have no further chunks, and so allocate
    /// nothing here.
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

    /// Makes room for this many chunks in all.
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

    /// The first chunk from `start` on that has an item in the state.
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

    /// The last such chunk before `end`.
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

/// A word whose lowest `count` bits are set.
#[inline]
pub(super) fn below(count: usize) -> u64 {
    if count < 64 { (1 << count) - 1 } else { u64::MAX }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    #[test]
    fn finds_the_neighbours_of_every_chunk() {
        let mut index = ChunkIndex::new(&Heap::default());
        index.reserve(12_288).expect("memory");
        let chunks = [1, 63, 64, 700, 4_095, 8_192, 12_287];
        (0..12_288).for_each(|chunk| index.set(chunk, chunk % 2, true));
        (0..12_288).for_each(|chunk| index.set(chunk, 1, chunks.contains(&chunk)));
        for at in 0..=12_288 {
            assert_eq!(index.first_from(at, 1), chunks.into_iter().find(|chunk| *chunk >= at));
            assert_eq!(index.last_before(at, 1), chunks.into_iter().rfind(|chunk| *chunk < at));
        }
    }
}
