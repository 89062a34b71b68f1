//! Tells when a tracker is worth its shards, which take up to 32 KiB.
//!
//! A sample is two counts in a row. If they ran on different processors, the count's cache line has moved. With a sample
//! every 61 counts, a tracker is contended from about 2,000 moves a second on, and never in its first 900 counts.

use crate::sync;

/// With the sample's own two counts a prime number, so that samples meet each position in a repeating pattern of calls.
pub(super) const BETWEEN_SAMPLES: i32 = 59;
/// So many samples with a move, within so many milliseconds.
const MOVES: u8 = 16;
const WITHIN: u32 = 500;

#[derive(Default)]
#[repr(Rust, packed)] // Fits into the cache line of the count.
pub(super) struct Contention {
    /// The processor of a sample's first count.
    first: Option<u8>,
    moves: u8,
    /// When the first of these moves was seen.
    since: u32,
}

impl Contention {
    /// Takes one count of a sample. After the second one, returns whether the tracker is contended.
    pub(super) fn sample(&mut self, processor: usize) -> Option<bool> {
        let Some(first) = self.first.take() else {
            self.first = Some(processor as u8);
            return None;
        };
        if first == processor as u8 {
            return Some(false);
        }
        let now = sync::milliseconds();
        if self.moves == 0 || now.wrapping_sub(self.since) > WITHIN {
            (self.moves, self.since) = (0, now);
        }
        self.moves = (self.moves + 1) % MOVES;
        Some(self.moves == 0)
    }
}
