//! Percentages of a limit, and which of them the host asks about.

use crate::sync::{AtomicU64, Ordering::Relaxed};
use std::ops::Range;

/// The limit of an unlimited tracker, and a bound that is never reached.
pub(in crate::usage) const NEVER: i64 = i64::MAX / 2;

/// A usage as a percentage of a limit, rounded down. 0 without a limit, and for a negative usage.
#[inline]
pub(in crate::usage) fn percent_of(usage: i64, limit: i64) -> u32 {
    if limit == NEVER || usage <= 0 {
        return 0;
    }
    let percent = match usage.checked_mul(100) {
        Some(product) => i128::from(product / limit),
        None => i128::from(usage) * 100 / i128::from(limit),
    };
    percent.min(i128::from(i32::MAX / 2)) as u32
}

/// The lowest usage that has this percentage.
pub(in crate::usage) fn lowest_usage_at(percent: u32, limit: i64) -> i64 {
    match (percent, limit) {
        (0, _) => -NEVER,
        (_, NEVER) => NEVER,
        _ => ((i128::from(percent) * i128::from(limit) + 99) / 100).min(i128::from(NEVER)) as i64,
    }
}

/// The percentages that are rounded down to the same multiple of `step` as this one.
#[inline]
pub(in crate::usage) fn step_around(percent: u32, step: u8) -> Range<u32> {
    let first = if step == 1 { percent } else { percent - percent % u32::from(step) };
    first..first + u32::from(step)
}

/// The percentages below 100 that the usage was compared with lately, one bit each. A lost mark only costs time.
#[repr(transparent)]
pub(in crate::usage) struct Thresholds([AtomicU64; 2]);

/// In place of a mark: the percentage itself was read.
pub(in crate::usage) const EVERY_STEP: u32 = 0;

impl Thresholds {
    pub(in crate::usage) fn new() -> Thresholds {
        Thresholds([AtomicU64::new(0), AtomicU64::new(0)])
    }

    #[inline]
    pub(in crate::usage) fn contains(&self, threshold: u32) -> bool {
        // Credit never spans the limit, so no higher mark needs a bit.
        threshold >= 100 || self.0[threshold as usize / 64].load(Relaxed) >> (threshold % 64) & 1 == 1
    }

    #[inline]
    pub(in crate::usage) fn insert(&self, threshold: u32) {
        if !self.contains(threshold) {
            self.0[threshold as usize / 64].fetch_or(1 << (threshold % 64), Relaxed);
        }
    }

    pub(in crate::usage) fn clear(&self) {
        self.0.iter().for_each(|bits| bits.store(0, Relaxed));
    }

    /// From the last mark up to a percentage below 100, to the first one above it.
    pub(in crate::usage) fn around(&self, percent: u32) -> Range<u32> {
        let bits =
            u128::from(self.0[1].load(Relaxed)) << 64 | u128::from(self.0[0].load(Relaxed)) | 1 << 100 | 1;
        let up_to = (2 << percent) - 1;
        (bits & up_to).ilog2()..(bits & !up_to).trailing_zeros()
    }
}
