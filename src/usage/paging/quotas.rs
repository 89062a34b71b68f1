//! Counts the queues that divide a tracker's quotas, across all groups below it. If each group counted only its own
//! queues, each would hand out a quarter of the limit. `group/quotas.rs` turns the counts into quotas.
//!
//! # Invariants
//! 1. The counts are the sum of what the groups below have added. A group subtracts only what it has added before, so
//!    no count is ever negative. No addition is lost either: the counts are stored with the reserve pools, which
//!    `PoolOwner::new` creates at all parents when a queue is added, before the queue can have a claim.
//! 2. The number of queues and the sum of their weights share one atomic integer. A thread that reads them while
//!    other groups make changes therefore always gets a mean weight that was true at some moment.
//!
//! Groups use the counts only to decide how much to read and to evict. No thread relies on them to see another thread's
//! writes to other data, so relaxed ordering is enough.

use crate::sync::{AtomicU64, Ordering::Relaxed};
use crate::usage::tracker_fields::Usage;
use std::ops::{Add, Sub};

/// How many low bits of `SharedClaims::packed` hold the sum of the weights; the remaining bits count the queues. A
/// weight has 8 bits, so both parts suffice for 2^28 queues, whose bookkeeping alone would take 500 GB.
const WEIGHTS_BITS: u32 = 36;

/// The number and weight of the queues that take part in dividing a tracker's quotas.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub(crate) struct Claims {
    pub queues: u64,
    /// The sum of the weights of the `queues`.
    pub weights: u64,
}

impl Claims {
    fn pack(self) -> u64 {
        (self.queues << WEIGHTS_BITS) + self.weights
    }
}

impl Add for Claims {
    type Output = Claims;

    fn add(self, other: Claims) -> Claims {
        Claims { queues: self.queues + other.queues, weights: self.weights + other.weights }
    }
}

impl Sub for Claims {
    type Output = Claims;

    fn sub(self, other: Claims) -> Claims {
        Claims { queues: self.queues - other.queues, weights: self.weights - other.weights }
    }
}

/// The sum of the [`Claims`] of all groups below a tracker. The groups' threads update the sum atomically.
#[derive(Default)]
pub(super) struct SharedClaims {
    packed: AtomicU64,
}

impl Usage {
    /// Returns the claims of all groups below this tracker.
    pub(crate) fn quota_claims(&self) -> Claims {
        let Some(claims) = self.shared_claims() else { return Claims::default() };
        let packed = claims.packed.load(Relaxed);
        Claims { queues: packed >> WEIGHTS_BITS, weights: packed % (1 << WEIGHTS_BITS) }
    }

    pub(crate) fn group_count(&self) -> u64 {
        self.groups.count.load(Relaxed).into()
    }

    /// Increments or decrements the number of groups, here and at all parents.
    pub(crate) fn count_group(&self, is_added: bool) {
        for level in self.levels() {
            level.groups.count.fetch_add(if is_added { 1 } else { u32::MAX }, Relaxed);
        }
    }

    /// Replaces claims that the caller has added earlier, here and at all parents.
    pub(crate) fn replace_quota_claims(&self, old: Claims, new: Claims) {
        // A negative difference wraps around, so that `fetch_add` subtracts it.
        let difference = new.pack().wrapping_sub(old.pack());
        for claims in self.levels().filter_map(Usage::shared_claims) {
            claims.packed.fetch_add(difference, Relaxed);
        }
    }
}
