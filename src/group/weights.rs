//! Weighted quotas, which divide memory by how fast each queue is consumed.
//!
//! With equal quotas, a queue whose consumer hangs keeps as much memory as one that delivers a thousand messages per
//! second. Beside 2,000 such queues, the busy ones get pages of a few messages, and make seven times the necessary
//! reads.
//!
//! # The rule
//! A queue's *weight* is the square root of the messages that it has recently consumed per 100 ticks, from 1 to 255.
//!
//! ```text
//! equal quota = limit / 4 / queues with a claim
//! quota       = equal quota * weight / mean weight of the weighted queues with a claim
//! page        = at most 4 quotas if there is memory to spare, and otherwise 1
//! ```
//!
//! - **Why the square root.** A queue with rate `r` and pages of `p` messages makes `r / p` reads. For a given sum of
//!   all `p`, the sum of those reads is lowest if `p` is proportional to the square root of `r`. The root also makes
//!   the feedback stable: a queue that only its small pages hold back gains weight with each read, until it has caught
//!   up.
//! - **Why consumed messages count,** and not deliveries. A hung consumer receives its whole prefetch window, but
//!   acknowledges nothing. Messages that the broker removes in flight, for example as expired, use up a page too.
//! - **Why the mean weight.** The weighted queues divide only the sum of their equal quotas, so a group with equal
//!   quotas under the same tracker keeps its own.
//! - **Why four quotas, and why not always.** See [`PageRule`].
//!
//! # Why the guarantees still hold
//! The policy decides how large pages and caches may be, and which cache is evicted first. However small a queue's
//! weight, its page and its cache may have at least its window and one message (`rules::quota`). The rules for whether
//! a pull may read, what it may borrow and when its turn comes are the same for every policy. Nor does a weight protect
//! a cache from a waiting producer once its consumers have stopped pulling, because an inactive queue also evicts
//! within its quota.

use super::PagingPolicy;
use super::parent::Parent;
use super::rules::{self, IDLE_TICKS};
use crate::usage::{Claims, Usage};
use std::num::{NonZeroU8, NonZeroU64};

const QUOTAS_PER_LARGE_PAGE: u64 = 4;

/// The rate is a fixed-point number with this many units per message, so that rounding does not erase a slow one.
const RATE_SCALE: u64 = 4096;

/// A queue's weight, and the measurement behind it. The default is that of a queue with equal quotas.
#[derive(Clone, Copy, Default)]
pub struct Weight {
    /// `None` with equal quotas.
    value: Option<NonZeroU8>,
    /// The queue's total of consumed messages at the last update. It may wrap around.
    consumed: u32,
    /// The moving average of the messages consumed per `IDLE_TICKS`, times `RATE_SCALE`.
    rate: u32,
}

impl Weight {
    /// Returns the weight of a new queue, which is the lowest.
    pub fn new(policy: PagingPolicy) -> Weight {
        let value = match policy {
            PagingPolicy::EqualQuotas => None,
            PagingPolicy::WeightedQuotas => Some(NonZeroU8::MIN),
        };
        Weight { value, consumed: 0, rate: 0 }
    }

    /// Returns the weight `ticks` after the last update, when the queue has `consumed` this many messages in total.
    ///
    /// The old rate counts as a measurement over `IDLE_TICKS`, and is averaged with the new one. A steady consumer
    /// therefore gets the same rate whether it pulls in every tick or once a minute, and no tick has to visit the
    /// queue.
    pub fn after(self, ticks: u64, consumed: u64) -> Weight {
        if self.value.is_none() {
            return self;
        }
        let consumed = consumed as u32;
        let new_messages = u64::from(consumed.wrapping_sub(self.consumed));
        let rate = (u64::from(self.rate) + new_messages * RATE_SCALE) * IDLE_TICKS / (IDLE_TICKS + ticks);
        let root = (rate / RATE_SCALE).isqrt().try_into().unwrap_or(u8::MAX);
        Weight { value: NonZeroU8::new(root.max(1)), consumed, rate: rate.try_into().unwrap_or(u32::MAX) }
    }

    /// Returns the weight of a queue that has not been used for `IDLE_TICKS`. Only a use updates the rate, so a
    /// consumer that hangs at full speed would otherwise keep its weight indefinitely.
    pub fn while_idle(self) -> Weight {
        Weight { value: self.value.and(Some(NonZeroU8::MIN)), ..self }
    }

    /// Returns what the queue adds to its parents' counts while it has a claim to the quotas.
    pub fn claim(self) -> Claims {
        match self.value {
            None => Claims { equal_queues: 1, ..Claims::default() },
            Some(weight) => Claims { weighted_queues: 1, weights: weight.get().into(), ..Claims::default() },
        }
    }

    /// Turns a parent's [`base_quota`] into the queue's own.
    pub fn quota(self, base_quota: u64) -> u64 {
        self.value.map_or(base_quota, |weight| base_quota.saturating_mul(weight.get().into()))
    }

    /// The inverse of `quota`. Caches are ranked by this size, so that one comparison with the base quota tells whether
    /// any of them exceeds its own quota.
    #[inline(always)]
    pub fn per_unit(self, bytes: u64) -> u64 {
        self.value.map_or(bytes, |weight| bytes / NonZeroU64::from(weight))
    }
}

/// Returns the quota at a parent for a queue with equal quotas, or for one with a weight of 1.
pub fn base_quota(policy: PagingPolicy, parent: &Usage) -> u64 {
    let claims = parent.quota_claims();
    let equal_quota = rules::base_quota(parent.limit(), claims.equal_queues + claims.weighted_queues);
    if policy == PagingPolicy::EqualQuotas || claims.weights == 0 {
        return equal_quota;
    }
    // Each weight is at least 1, so the result is at most the equal quota.
    (u128::from(equal_quota) * u128::from(claims.weighted_queues) / u128::from(claims.weights)) as u64
}

/// How the size of a page follows from the queue's quota.
#[derive(Clone, Copy, PartialEq)]
pub enum PageRule {
    /// One quota, and messages whose bodies were released count in the window at their full size.
    ///
    /// A weighted queue follows this rule if it shares a limit with a group that has equal quotas. That group benefits
    /// from the memory that quotas leave unused: it gets whole pages whenever the usage is below 70 %, and keeps them
    /// until 85 %. Larger pages would cost it up to six times its reads. Such a group counts even while it has no
    /// backlog or no queue, because a hung consumer keeps the page that it has read earlier.
    Equal,
    /// One quota, because evictions have not brought the usage below their threshold.
    ///
    /// They would cut a larger page back before its delivery, and the bytes reserved for the reads would raise the
    /// usage to where pages have to borrow. A restart without a read limit would take three times as long.
    Evicting,
    /// Four quotas. Quotas add up to a quarter of the limit, which leaves most of the memory to caches that nobody
    /// uses. These pages add up to the whole limit. They fit if most of the limit is available to queues, because a
    /// cache that is being consumed holds half a page on average.
    Large,
}

impl PageRule {
    /// Chooses the rule, after the evictions that precede a read.
    pub fn choose(policy: PagingPolicy, parents: &[Parent]) -> PageRule {
        let is_shared_with_equal = |parent: &Parent| parent.limit() > 0 && parent.usage().has_equal_group();
        if policy == PagingPolicy::EqualQuotas || parents.iter().any(is_shared_with_equal) {
            PageRule::Equal
        } else if parents.iter().any(Parent::is_above_eviction_threshold) {
            PageRule::Evicting
        } else {
            PageRule::Large
        }
    }

    pub fn page_bytes(self, quota: u64) -> u64 {
        if self == PageRule::Large { quota.saturating_mul(QUOTAS_PER_LARGE_PAGE) } else { quota }
    }
}
