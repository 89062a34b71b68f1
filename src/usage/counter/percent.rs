//! Converts between bytes and percentages of a limit, and remembers which percentages the broker queries.
//!
//! A broker may call `is_below(70)` for every message. If the counter keeps its bounds on one side of 70 %, it can
//! answer without draining the shards. Brokers do not declare such thresholds, so the counter learns them from the
//! calls.

use super::Counter;
use crate::sync::{AtomicU64, Ordering::*};
use std::ops::Range;

/// The limit of an unlimited tracker. It also serves as a bound that the usage never reaches.
pub(in crate::usage) const NEVER: i64 = i64::MAX / 2;

/// Returns `usage` as a percentage of `limit`, rounded down, or 0 if there is no limit or the usage is negative. The
/// result is capped, so that `Counter::percent` can hold it with one bit to spare.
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

/// Returns the lowest usage for which `percent_of` is at least `percent`.
pub(in crate::usage) fn lowest_usage_at(percent: u32, limit: i64) -> i64 {
    match (percent, limit) {
        (0, _) => -NEVER,
        (_, NEVER) => NEVER,
        _ => ((i128::from(percent) * i128::from(limit) + 99) / 100).min(i128::from(NEVER)) as i64,
    }
}

/// Returns the range of percentages that round down to the same multiple of `step` as `percent`.
#[inline]
pub(in crate::usage) fn step_around(percent: u32, step: u8) -> Range<u32> {
    let first = if step == 1 { percent } else { percent - percent % u32::from(step) };
    first..first + u32::from(step)
}

/// A bit set of the percentages below 100 that were recently passed to `is_below`. Any thread may add a percentage
/// without a lock. If a concurrent `clear` erases the addition, the next query for that percentage merely has to drain
/// the shards again.
#[repr(transparent)]
pub(in crate::usage) struct Thresholds([AtomicU64; 2]);

/// The bit in [`Thresholds`] that is set when `percent()` finds no cached percentage in exact mode. While it is set,
/// every multiple of the rounding step (`set_percent_step`) counts as a threshold.
pub(in crate::usage) const EVERY_STEP: u32 = 0;

impl Thresholds {
    pub(in crate::usage) fn new() -> Thresholds {
        Thresholds([AtomicU64::new(0), AtomicU64::new(0)])
    }

    #[inline]
    pub(in crate::usage) fn contains(&self, threshold: u32) -> bool {
        // The bounds of sharded mode are always below the limit, so thresholds of 100 % and more need no bit.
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

    /// Returns the range from the nearest threshold at or below `percent` to the nearest one above it, where 0 and 100
    /// always count as thresholds. `percent` must be below 100.
    pub(in crate::usage) fn around(&self, percent: u32) -> Range<u32> {
        let bits =
            u128::from(self.0[1].load(Relaxed)) << 64 | u128::from(self.0[0].load(Relaxed)) | 1 << 100 | 1;
        let up_to = (2 << percent) - 1;
        (bits & up_to).ilog2()..(bits & !up_to).trailing_zeros()
    }
}

impl Counter {
    #[inline]
    pub(in crate::usage) fn is_below(&self, percent: u32) -> bool {
        self.known_below(percent).unwrap_or_else(|| match self.limit() {
            NEVER => true,
            limit => {
                i128::from(self.exact_usage_for(percent)) * 100 < i128::from(limit) * i128::from(percent)
            }
        })
    }

    /// Answers `is_below` from the cached range of percentages, or returns `None` if the answer requires the exact
    /// usage.
    #[inline(always)]
    pub(in crate::usage) fn known_below(&self, percent: u32) -> Option<bool> {
        let percents = self.percents.load(Acquire);
        if percent > percents as u32 {
            Some(true)
        } else {
            (percent <= (percents >> 32) as u32).then_some(false)
        }
    }

    #[inline]
    pub(in crate::usage) fn percent(&self) -> i32 {
        self.known_percent().unwrap_or_else(|| self.compute_percent())
    }

    #[inline(always)]
    pub(in crate::usage) fn known_percent(&self) -> Option<i32> {
        match self.percent.load(Acquire) {
            ..0 => None,
            percent => Some(percent >> 1),
        }
    }

    #[cold]
    #[inline(never)]
    pub(in crate::usage) fn compute_percent(&self) -> i32 {
        // Only a sampled change gets the percentage cached, and an owner takes no samples, so it has to step down.
        if self.own_slot().is_some() {
            self.disown_and_read();
        }
        self.step_at(self.exact_usage_for(EVERY_STEP)).start as i32
    }

    /// Returns the range of percentages that round down to the same value as the percentage of `usage`.
    #[inline]
    pub(in crate::usage) fn step_at(&self, usage: i64) -> Range<u32> {
        step_around(percent_of(usage, self.limit()), self.step.load(Relaxed))
    }

    /// Returns the exact usage, for a query that the cached percentages cannot answer. It also records the query's
    /// threshold, so that the cached percentages can answer the same query after the next rebalance.
    #[inline]
    fn exact_usage_for(&self, threshold: u32) -> i64 {
        let exact = self.exact();
        // Recording `EVERY_STEP` makes the shards small, which is not worth it if the broker only displays the
        // percentage now and then. A broker that reads it often will call again before the counter has left exact mode.
        if threshold != EVERY_STEP || exact.is_some() {
            self.thresholds.insert(threshold);
        }
        exact.unwrap_or_else(|| self.drain_and_read())
    }
}
