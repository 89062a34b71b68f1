//! Weighted quotas, which divide memory by how fast each queue is consumed.
//!
//! Without weights, a queue whose consumer hangs would keep as much memory as one that delivers a thousand messages per
//! second. Beside 2,000 such queues, the busy ones would get pages of a few messages, and make many more reads.
//!
//! # The rule
//! A queue's *weight* is the square root of the messages that it has recently consumed per 100 ticks, from 1 to 255.
//!
//! ```text
//! equal quota = limit / 4 / queues with a claim
//! quota       = equal quota * weight / mean weight of the queues with a claim
//! page        = at most 4 quotas if there is memory to spare, and otherwise 1
//! ```
//!
//! - **Why the square root.** A queue with rate `r` and pages of `p` messages makes `r / p` reads. For a given sum of
//!   all `p`, the sum of those reads is lowest if `p` is proportional to the square root of `r`. The root also makes
//!   the feedback stable: a queue that only its small pages hold back gains weight with each read, until it has caught
//!   up.
//! - **Why consumed messages count,** and not deliveries. A hung consumer receives its whole prefetch window, but
//!   acknowledges nothing. Messages that the broker removes in flight, for example as expired, use up a page too.
//! - **Why four quotas, and why not always.** See [`page_bytes`].
//!
//! # Three exceptions
//! - A busy queue without a backlog would keep a large cache from waiting producers: see [`LARGE_CACHE_BYTES`].
//! - Consumers that collect a batch have earned no weight yet: see `Queue::note_window`.
//! - A queue has the lowest weight between polls: see `Queue::note_departure`.
//!
//! `tests/loads/sharing.cpp` has a workload for each part of the rule, and for each of these exceptions.
//!
//! # Why the guarantees hold
//! Weights decide how large pages and caches may be, and which cache is evicted first. However small a queue's
//! weight, its page and its cache may have at least its window and one message (`quota`). The rules for whether
//! a pull may read, what it may borrow and when its turn comes do not depend on them. Nor does a weight protect
//! a cache from a waiting producer once its consumers have stopped pulling, because an inactive queue also evicts
//! within its quota.

use super::idle_queues::IDLE_TICKS;
use super::parent::Parent;
use crate::usage::{Claims, Usage};
use std::num::{NonZeroU8, NonZeroU64};

/// Quotas limit pages from this percentage of a parent's limit. Below it, memory is plentiful, and any queue may cache.
pub const QUOTA_PERCENT: u32 = 70;

/// All base quotas together take this fraction of the limit. The rest is for messages in flight, which determine the
/// throughput.
pub const QUOTAS_DIVISOR: u64 = 4;

/// The base quota while no quotas apply.
pub const NO_QUOTA: u64 = u64::MAX;

/// A queue without a backlog has a claim only if its cache, times its weight, is larger than this. Claims for thousands
/// of smaller caches would shorten all pages. Without the weight, dozens of busy queues could each keep 1 MiB from a
/// producer, because their weights would raise their quotas, and lower nobody's.
const LARGE_CACHE_BYTES: u32 = 1 << 20;

/// Whether a queue counts when the quotas are divided, and why.
#[derive(Clone, Copy, PartialEq, Default, Debug)]
pub enum Claim {
    #[default]
    None,
    /// It has consumers and a backlog.
    Backlog,
    /// It has both, but waits at the read limit. It needs no memory yet, so it does not count, and shortens no other
    /// queue's page.
    InLine,
    /// It has consumers and a large cache. If such queues did not count, each of them could keep a quarter of the limit
    /// from a producer. Idle queues are excluded: a reservation can evict their whole cache anyway, so their claims
    /// would only shorten other pages.
    LargeCache,
}

#[inline(always)]
pub fn claim(
    has_consumers: bool,
    has_backlog: bool,
    is_in_line: bool,
    has_large_cache: bool,
    is_idle: bool,
) -> Claim {
    if has_backlog && has_consumers {
        if is_in_line { Claim::InLine } else { Claim::Backlog }
    } else if has_large_cache && has_consumers && !is_idle {
        Claim::LargeCache
    } else {
        Claim::None
    }
}

/// The equal part of a limit for each queue with a claim.
pub fn equal_part(limit: u64, claims: u64) -> u64 {
    limit / QUOTAS_DIVISOR / claims.max(1)
}

/// What evictions leave in a queue's cache. Less than the prefetch window would throttle its consumers. With consumers
/// it is never 0, or the page of an asynchronous read could be evicted before every pull.
pub fn quota(base_quota: u64, window: u64, has_consumers: bool) -> u64 {
    if has_consumers { base_quota.max(window).max(1) } else { 0 }
}

const QUOTAS_PER_LARGE_PAGE: u64 = 4;

/// The rate is a fixed-point number with this many units per message, so that rounding does not erase a slow one.
const RATE_SCALE: u64 = 4096;

/// A queue's weight, and the measurement behind it.
#[derive(Clone, Copy)]
pub struct Weight {
    value: NonZeroU8,
    /// `LARGE_CACHE_BYTES` divided by the weight, which saves a multiplication in every push and pull.
    large_cache_bytes: u32,
    /// The queue's total of consumed messages at the last update. It may wrap around.
    consumed: u32,
    /// The moving average of the messages consumed per `IDLE_TICKS`, times `RATE_SCALE`.
    rate: u32,
}

impl Weight {
    /// The weight of a new queue.
    pub const LOWEST: Weight =
        Weight { value: NonZeroU8::MIN, large_cache_bytes: LARGE_CACHE_BYTES, consumed: 0, rate: 0 };

    /// Returns the weight `ticks` after the last update, when the queue has `consumed` this many messages in total.
    ///
    /// The old rate counts as a measurement over `IDLE_TICKS`, and is averaged with the new one. A steady consumer
    /// therefore gets the same rate whether it pulls in every tick or once a minute, and no tick has to visit the
    /// queue.
    pub fn after(self, ticks: u64, consumed: u64) -> Weight {
        let consumed = consumed as u32;
        let new_messages = u64::from(consumed.wrapping_sub(self.consumed));
        let rate = (u64::from(self.rate) + new_messages * RATE_SCALE) * IDLE_TICKS / (IDLE_TICKS + ticks);
        let root = (rate / RATE_SCALE).isqrt().try_into().unwrap_or(u8::MAX);
        let value = NonZeroU8::new(root).unwrap_or(NonZeroU8::MIN);
        Weight {
            value,
            large_cache_bytes: LARGE_CACHE_BYTES / u32::from(value.get()),
            consumed,
            rate: rate.try_into().unwrap_or(u32::MAX),
        }
    }

    /// Returns the weight of a queue that has not been used for `IDLE_TICKS`. Only a use updates the rate, so a
    /// consumer that hangs at full speed would otherwise keep its weight indefinitely.
    pub fn while_idle(self) -> Weight {
        Weight { value: NonZeroU8::MIN, large_cache_bytes: LARGE_CACHE_BYTES, ..self }
    }

    /// Returns what the queue adds to its parents' counts while it has a claim to the quotas.
    pub fn claim(self) -> Claims {
        Claims { queues: 1, weights: self.value.get().into() }
    }

    /// Whether a cache of this size gives the queue a claim.
    #[inline(always)]
    pub fn is_large_cache(self, bytes: u64) -> bool {
        bytes > self.large_cache_bytes.into()
    }

    /// Turns a parent's [`base_quota`] into the queue's own.
    pub fn quota(self, base_quota: u64) -> u64 {
        base_quota.saturating_mul(self.value.get().into())
    }

    /// The inverse of `quota`. Caches are ranked by this size, so that one comparison with the base quota tells whether
    /// any of them exceeds its own quota.
    #[inline(always)]
    pub fn per_unit(self, bytes: u64) -> u64 {
        bytes / NonZeroU64::from(self.value)
    }
}

/// Returns the quota at a tracker for a queue with the mean weight.
pub fn equal_quota(level: &Usage) -> u64 {
    equal_part(level.limit(), level.quota_claims().queues)
}

/// Returns the smallest [`equal_quota`] among the parents that have a limit, or 0 if none has.
pub fn smallest_equal_quota(parents: &[Parent]) -> u64 {
    let limited = parents.iter().filter(|parent| parent.limit() > 0);
    limited.map(|parent| equal_quota(parent.usage())).min().unwrap_or(0)
}

/// Returns the quota at a tracker for a queue with a weight of 1.
pub fn base_quota(level: &Usage) -> u64 {
    let claims = level.quota_claims();
    let equal_quota = equal_part(level.limit(), claims.queues);
    if claims.weights == 0 {
        return equal_quota;
    }
    // Each weight is at least 1, so the result is at most the equal quota.
    (u128::from(equal_quota) * u128::from(claims.queues) / u128::from(claims.weights)) as u64
}

/// Returns the size of a page for this quota, after the evictions that precede a read.
///
/// Quotas add up to a quarter of the limit, which leaves most of the memory to caches that nobody uses. Pages of four
/// quotas add up to the whole limit. They fit if most of the limit is available to queues, because a cache that is
/// being consumed holds half a page on average.
///
/// If evictions have not brought the usage below their threshold, a page has only one quota. They would cut a larger
/// one back before its delivery, and the bytes reserved for the reads would raise the usage to where pages have to
/// borrow. A restart without a read limit would take three times as long.
pub fn page_bytes(quota: u64, parents: &[Parent]) -> u64 {
    if parents.iter().any(Parent::is_above_eviction_threshold) {
        quota
    } else {
        quota.saturating_mul(QUOTAS_PER_LARGE_PAGE)
    }
}
