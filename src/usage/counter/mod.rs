//! The *usage* of one tracker, which is the bytes that count against its limit, and the bounds within which nobody
//! cares how many they are. A counter knows no request and no parent, and runs no code of the host.
//!
//! ```text
//!   total = usage + credit       one number for all processors
//!     |
//!     +-- shard 0: credit 5      an increase takes credit from the shard of its processor, a decrease adds to it,
//!     +-- shard 1: credit 4      as long as the shard remains between 0 and its capacity
//!
//!    low                                 high            while `total` is between the bounds, only the usage changes:
//!  ---|---------- total -----------------|---- limit     no answer changes, and nobody needs service
//! ```
//!
//! A counter is in one of two states:
//! - *Exact:* there is no credit, and `total` is a plain atomic number that answers all questions. It begins so.
//! - *On credit:* most changes stay in a shard, and the bounds answer the questions.
//!
//! Whatever needs the exact usage *reclaims* the credit. Only a *review* distributes it again, as much as fits between
//! the usage and the nearest marks that were asked about. A review is due after a number of changes of `total` that
//! grows with the shards. So in any pattern of calls, visiting all shards costs a fraction of what a plain atomic
//! number would.
//!
//! This file has the numbers and the questions. `change.rs` counts, `room.rs` reserves, `credit.rs` reviews and
//! reclaims, and `bounds.rs` settles.
//!
//! # Invariants
//! 1. `total` is the usage plus all shards. Only the holder of the lock moves credit between them.
//! 2. Shards are between 0 and their capacity. A decrease that finds afterwards that the capacity has shrunk reclaims.
//!    `make_exact` sets the capacity to 0 before it empties a shard, so a decrease is either included or sees that.
//! 3. `low` is the real lower bound plus the capacity of all shards, and of one more for credit on its way. So while
//!    `low <= total < high`, the usage is within `State::bounds`, `percents` and `percent`.
//! 4. A call that moves `total` out of the bounds returns [`Wakeups::Needed`]. The service *settles*: it sets new
//!    bounds.
//! 5. Whoever sets bounds first shuts or narrows them, and then reads `total` by a read-modify-write. A change of
//!    `total` either comes before that, and is included; or it comes after it, and sees these bounds or later ones.
//! 6. Credit is only added while `total` stays below `high`, which is then at most `reservable`. So a reservation may
//!    take it.
//! 7. While `has_changed` is set, `low` is above `high`. So each binding that looks at the bounds calls the library,
//!    and one of them reports that the percentage has changed.

mod bounds;
mod change;
mod contention;
mod limit;
mod pauses;
pub(super) mod percent;
mod precharge;
mod shards;

pub(super) use bounds::Interest;
pub(crate) use bounds::Wakeups;
pub(crate) use change::SlowPath;
pub(super) use limit::Attempt;
pub(super) use shards::Shard;

use crate::memory::Heap;
use crate::sync::{
    self, AtomicBool, AtomicI32, AtomicI64, AtomicU8, AtomicU32, AtomicU64, Mutex, Ordering::*,
};
use contention::{BETWEEN_SAMPLES, Contention};
use pauses::Pauses;
use percent::{EVERY_STEP, NEVER, Thresholds, percent_of, step_around};
use shards::Shards;
use std::ops::Range;

/// The largest amount and the largest limit: 64 PiB.
pub(super) const MAX_BYTES: i64 = 1 << 56;
/// The capacity of a shard, and the largest change that it takes, in units. Larger ones would soon exhaust it.
pub(super) const CAPACITY: i64 = 8;
pub(super) const LARGEST_CHANGE: i64 = 2;

/// The lowest bit of `percent` and of `epoch`.
const SHARDED: i32 = 1;
/// `percent` and `percents` while the bounds do not tell them.
const NO_PERCENT: i32 = i32::MIN;
const ALL_PERCENTS: u64 = u32::MAX as u64;
/// The first cache line is written with each change of `total`. The others seldom are.
#[repr(C)]
pub(super) struct Counter {
    pub(super) total: AtomicI64,
    pub(super) thresholds: Thresholds,
    /// Changes of `total` until the next review. Threads may overwrite each other's steps.
    pub(super) countdown: sync::Hint,
    /// The caller of `add` is to allocate the shards.
    pub(super) is_contended: AtomicBool,
    state: Mutex<State>,

    pub(super) high: AtomicI64,
    pub(super) low: AtomicI64,
    /// 0 while the counter is exact.
    pub(super) unit: AtomicI64,
    pub(super) shards: Shards,
    /// The lowest possible percentage in the upper half, the highest one in the lower half.
    pub(super) percents: AtomicU64,
    /// Twice the percentage, rounded to its step, or `NO_PERCENT`; and `SHARDED`.
    pub(super) percent: AtomicI32,
    /// Rises with each change of the state.
    pub(super) epoch: AtomicU32,

    pub(super) limit: AtomicI64,
    /// The limit, less the room that the owner keeps: see `room.rs`.
    pub(super) reservable: AtomicI64,
    /// Reservations between `reservable` and the limit use it up, and are refused once it is.
    pub(super) allowance: AtomicI64,
    /// Measured while room is kept. `countdown` serves that then, and there is no review.
    pub(super) pauses: Pauses,
    pub(super) step: AtomicU8,
    /// A binding wants `has_changed`.
    pub(super) is_watched: AtomicBool,
    /// The percentage has changed, and no binding has reported that.
    pub(super) has_changed: AtomicBool,
}

struct State {
    /// The usage within which the last `settle` needs no other.
    bounds: Range<i64>,
    /// These bounds are within one step of the percentage.
    caches_percent: bool,
    contention: Contention,
}

impl Counter {
    pub(super) fn new(limit: i64, step: u8, heap: &Heap) -> Counter {
        Counter {
            total: AtomicI64::new(0),
            thresholds: Thresholds::new(),
            countdown: sync::Hint::new(BETWEEN_SAMPLES),
            is_contended: AtomicBool::new(false),
            state: Mutex::new(State {
                bounds: -NEVER..NEVER,
                caches_percent: false,
                contention: Contention::default(),
            }),
            high: AtomicI64::new(NEVER),
            low: AtomicI64::new(-NEVER),
            unit: AtomicI64::new(0),
            shards: Shards::new(heap),
            percents: AtomicU64::new(ALL_PERCENTS),
            percent: AtomicI32::new(NO_PERCENT),
            epoch: AtomicU32::new(0),
            limit: AtomicI64::new(limit),
            reservable: AtomicI64::new(limit),
            allowance: AtomicI64::new(0),
            pauses: Pauses::default(),
            step: AtomicU8::new(step),
            is_watched: AtomicBool::new(false),
            has_changed: AtomicBool::new(false),
        }
    }

    #[inline]
    pub(super) fn limit(&self) -> i64 {
        self.limit.load(Relaxed)
    }

    /// The usage, if the counter is exact. Otherwise it is below `reservable`.
    #[inline]
    pub(super) fn exact(&self) -> Option<i64> {
        let epoch = self.epoch.load(Acquire);
        if epoch as i32 & SHARDED != 0 {
            return None;
        }
        let total = self.total.load(Acquire);
        (self.epoch.load(Relaxed) == epoch).then_some(total)
    }

    /// The usage. While calls run, it may miss some of them.
    pub(super) fn usage(&self) -> i64 {
        self.exact().unwrap_or_else(|| {
            let _state = sync::lock(&self.state);
            self.total.load(Acquire) - self.shards.iter().map(|shard| shard.load(Acquire)).sum::<i64>()
        })
    }

    #[inline]
    pub(super) fn is_full(&self) -> bool {
        if self.is_clearly_below_limit() {
            return false;
        }
        std::hint::cold_path();
        self.exact().is_some_and(|usage| usage >= self.limit())
    }

    /// Whether the counter is below its limit. A false result is inconclusive, because `total` may have included credit.
    #[inline(always)]
    pub(super) fn is_clearly_below_limit(&self) -> bool {
        // A counter on credit is below its limit, and reading its `total` would contend with other processors.
        if self.unit.load(Relaxed) != 0 {
            // This case is common. The hint only keeps jumps out of the path of a tracker without contention.
            std::hint::cold_path();
            return true;
        }
        self.total.load(Acquire) < self.limit()
    }

    #[inline]
    pub(super) fn is_below(&self, percent: u32) -> bool {
        self.known_below(percent).unwrap_or_else(|| match self.limit() {
            NEVER => true,
            limit => {
                i128::from(self.exact_usage_for(percent)) * 100 < i128::from(limit) * i128::from(percent)
            }
        })
    }

    /// The answer of `is_below`, if the bounds tell it.
    #[inline(always)]
    pub(super) fn known_below(&self, percent: u32) -> Option<bool> {
        let percents = self.percents.load(Acquire);
        if percent > percents as u32 {
            Some(true)
        } else {
            (percent <= (percents >> 32) as u32).then_some(false)
        }
    }

    #[inline]
    pub(super) fn percent(&self) -> i32 {
        self.known_percent().unwrap_or_else(|| self.compute_percent())
    }

    #[inline(always)]
    pub(super) fn known_percent(&self) -> Option<i32> {
        match self.percent.load(Acquire) {
            ..0 => None,
            percent => Some(percent >> 1),
        }
    }

    #[cold]
    #[inline(never)]
    fn compute_percent(&self) -> i32 {
        self.step_at(self.exact_usage_for(EVERY_STEP)).start as i32
    }

    /// The step of the percentage that a usage is in.
    #[inline]
    pub(super) fn step_at(&self, usage: i64) -> Range<u32> {
        step_around(percent_of(usage, self.limit()), self.step.load(Relaxed))
    }

    /// The exact usage, for a question that the bounds do not answer. The next ones will.
    #[inline]
    fn exact_usage_for(&self, threshold: u32) -> i64 {
        let exact = self.exact();
        // A host that only shows the percentage now and then should not get a mark at every step.
        if threshold != EVERY_STEP || exact.is_some() {
            self.thresholds.insert(threshold);
        }
        exact.unwrap_or_else(|| self.drain_and_read())
    }
}

#[cfg(test)]
impl Counter {
    /// Checks the invariants while no call runs.
    pub(super) fn check(&self, usage: i64) {
        let state = sync::lock(&self.state);
        let [total, high, unit] = [&self.total, &self.high, &self.unit].map(|number| number.load(Relaxed));
        let precharge: i64 = self.shards.iter().map(|shard| shard.load(Relaxed)).sum();
        assert_eq!(total - precharge, usage, "1");
        assert!(self.shards.iter().all(|shard| (0..=unit * CAPACITY).contains(&shard.load(Relaxed))), "2");
        assert!(state.bounds.contains(&usage) && (unit == 0 || self.is_in_bounds(total)), "3 and 4");
        assert!(unit == 0 || high <= self.reservable.load(Relaxed), "6");
    }
}
