//! Counts the queues that divide a tracker's quotas, across all groups below it. `group/weights.rs` turns the counts into
//! quotas.
//!
//! # Invariants
//! 1. The counts are the sum of what the groups below have added. A group subtracts only what it has added before, so no
//!    count is ever negative. Adding a queue creates the counts of all its parents, before it can have a claim.
//! 2. The number of weighted queues and the sum of their weights share one atomic word. A thread that reads them while
//!    other groups make changes therefore always gets a mean weight that was true at some moment.
//!
//! The counts only size pages and evictions, and publish no other data, so relaxed ordering is enough.

use crate::sync::{AtomicU64, Ordering::Relaxed};
use crate::usage::tracker::Usage;
use std::ops::{Add, Sub};

/// Each atomic word holds two counts, the second in these low bits. That is enough for the sum of the 8-bit weights of 2^28
/// queues, which the other bits can count. Their bookkeeping alone would take 500 GB.
const LOW_BITS: u32 = 36;

/// The claims of some queues to the quotas.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub(crate) struct Claims {
    /// The queues with equal quotas.
    pub equal_queues: u64,
    /// The queues with weighted quotas.
    pub weighted_queues: u64,
    /// The sum of their weights.
    pub weights: u64,
    /// All queues with equal quotas, even those that have no claim now.
    pub all_equal_queues: u64,
}

impl Claims {
    fn to_words(self) -> [u64; 2] {
        [(self.equal_queues, self.all_equal_queues), (self.weighted_queues, self.weights)]
            .map(|(high, low)| (high << LOW_BITS) + low)
    }

    fn from_words(words: [u64; 2]) -> Claims {
        let [(equal_queues, all_equal_queues), (weighted_queues, weights)] =
            words.map(|word| (word >> LOW_BITS, word % (1 << LOW_BITS)));
        Claims { equal_queues, weighted_queues, weights, all_equal_queues }
    }
}

impl Add for Claims {
    type Output = Claims;

    fn add(self, other: Claims) -> Claims {
        Claims {
            equal_queues: self.equal_queues + other.equal_queues,
            weighted_queues: self.weighted_queues + other.weighted_queues,
            weights: self.weights + other.weights,
            all_equal_queues: self.all_equal_queues + other.all_equal_queues,
        }
    }
}

impl Sub for Claims {
    type Output = Claims;

    fn sub(self, other: Claims) -> Claims {
        Claims {
            equal_queues: self.equal_queues - other.equal_queues,
            weighted_queues: self.weighted_queues - other.weighted_queues,
            weights: self.weights - other.weights,
            all_equal_queues: self.all_equal_queues - other.all_equal_queues,
        }
    }
}

/// A tracker's total of [`Claims`].
#[derive(Default)]
pub(super) struct SharedClaims([AtomicU64; 2]);

impl Usage {
    /// Returns the claims of all groups below this tracker.
    pub(crate) fn quota_claims(&self) -> Claims {
        let Some(SharedClaims(words)) = self.shared_claims() else { return Claims::default() };
        Claims::from_words(words.each_ref().map(|word| word.load(Relaxed)))
    }

    /// Replaces claims that the caller has added earlier, here and at all parents.
    pub(crate) fn replace_quota_claims(&self, old: Claims, new: Claims) {
        for (index, (old, new)) in old.to_words().into_iter().zip(new.to_words()).enumerate() {
            if old == new {
                continue;
            }
            for SharedClaims(words) in self.levels().filter_map(Usage::shared_claims) {
                // Adding a difference that has wrapped around subtracts.
                words[index].fetch_add(new.wrapping_sub(old), Relaxed);
            }
        }
    }
}
