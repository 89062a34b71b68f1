//! Tells when a tracker is worth its shards, which take up to 32 KiB.
//!
//! A sample is two counts in a row. If they ran on different processors, the counter's cache line has moved. With a sample
//! every 61 counts, a tracker is contended from about 2,000 moves a second on, and never in its first 900 counts.

use crate::sync;
use std::num::NonZeroU8;

/// With the sample's own two counts a prime number, so that samples meet each position in a repeating pattern of calls.
pub(super) const BETWEEN_SAMPLES: i32 = 59;
/// The same after many samples without a move: a tracker that one thread uses should hardly pay for them.
const BETWEEN_UNCONTENDED_SAMPLES: i32 = 1019;
/// So many samples with a move, within so many milliseconds.
const CONTENDED_MOVES: u8 = 16;
const WINDOW_MILLISECONDS: u32 = 500;

#[derive(Default)]
#[repr(Rust, packed)] // Fits into the cache line of the counter.
pub(super) struct Contention {
    /// The processor of a sample's first count, plus 1.
    first: Option<NonZeroU8>,
    moves: u8,
    /// Samples since the last move.
    samples_without_move: u8,
    /// When the first of these moves was seen.
    since: u32,
}

impl Contention {
    pub(super) fn counts_to_next_sample(&self) -> i32 {
        if self.samples_without_move == u8::MAX { BETWEEN_UNCONTENDED_SAMPLES } else { BETWEEN_SAMPLES }
    }

    /// Takes one count of a sample. After the second one, returns whether the tracker is contended.
    pub(super) fn sample(&mut self, processor: usize) -> Option<bool> {
        let processor = NonZeroU8::MIN.saturating_add(processor as u8);
        let Some(first) = self.first.take() else {
            self.first = Some(processor);
            return None;
        };
        if first == processor {
            self.samples_without_move = self.samples_without_move.saturating_add(1);
            return Some(false);
        }
        self.samples_without_move = 0;
        let now = sync::milliseconds();
        if self.moves == 0 || now.wrapping_sub(self.since) > WINDOW_MILLISECONDS {
            (self.moves, self.since) = (0, now);
        }
        self.moves = (self.moves + 1) % CONTENDED_MOVES;
        Some(self.moves == 0)
    }
}
