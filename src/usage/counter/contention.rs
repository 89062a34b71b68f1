//! Detects contention on a counter, so that only contended trackers allocate shards, which take up to 32 KiB.
//!
//! Java's `LongAdder` allocates its cells when a compare-and-swap fails. Our fast path is a `fetch_add`, which never
//! fails, so we take samples instead. A sample is two consecutive changes. If they ran on different CPUs, the counter's
//! cache line has moved between them. With one sample per 61 changes, a tracker counts as contended from about 2,000
//! such moves per second, and never during its first 900 changes.
//!
//! The counter's lock guards this state. A wrong verdict costs memory or throughput, but cannot affect the count.

use crate::sync;
use std::num::NonZeroU8;

/// The number of changes between two samples. Together with the sample's own two changes, the period is a prime number,
/// so that the samples reach every position in a repeating pattern of calls.
pub(super) const BETWEEN_SAMPLES: i32 = 59;
/// Replaces `BETWEEN_SAMPLES` after 255 consecutive samples without a move, so that sampling costs a single-threaded
/// tracker almost nothing.
const BETWEEN_UNCONTENDED_SAMPLES: i32 = 1019;
/// A tracker is contended if this many samples see the cache line move within `WINDOW_MILLISECONDS`.
const CONTENDED_MOVES: u8 = 16;
const WINDOW_MILLISECONDS: u32 = 500;

#[derive(Default)]
#[repr(Rust, packed)] // Fits into the cache line of the counter.
pub(super) struct Contention {
    /// The CPU on which the current sample's first change ran, plus 1. It is `None` between samples.
    first: Option<NonZeroU8>,
    /// How many samples in the current time window have seen the cache line move to another CPU.
    moves: u8,
    /// How many consecutive samples had both of their changes on the same CPU.
    samples_without_move: u8,
    /// The start of the current time window, from `sync::milliseconds`.
    since: u32,
}

impl Contention {
    pub(super) fn counts_to_next_sample(&self) -> i32 {
        if self.samples_without_move == u8::MAX { BETWEEN_UNCONTENDED_SAMPLES } else { BETWEEN_SAMPLES }
    }

    /// Records the CPU of one sampled change. Returns `None` for a sample's first change. For the second change,
    /// returns whether the tracker is contended.
    pub(super) fn sample(&mut self, cpu: usize) -> Option<bool> {
        let cpu = NonZeroU8::MIN.saturating_add(cpu as u8);
        let Some(first) = self.first.take() else {
            self.first = Some(cpu);
            return None;
        };
        if first == cpu {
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
