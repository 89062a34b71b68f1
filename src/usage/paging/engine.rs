//! What the engine in `src/paging` shares with other groups through a tracker, and how it asks to be woken.

use crate::memory::Shared;
use crate::sync::{AtomicI64, AtomicU64};
use crate::usage::counter::percent::NEVER;
use crate::usage::tracker_fields::Usage;

/// The numbers that all groups below one tracker share. `paging/memory` says how they are used.
pub(crate) struct SharedAccount {
    /// The bytes that queues have borrowed from the reserve, and the part of them that is from its first half.
    pub lent: AtomicI64,
    pub lent_in_turn: AtomicI64,
    /// The oldest ticket that waits for the first half, or `u64::MAX`.
    pub next_turn: AtomicU64,
    /// The bytes of all caches, sent bodies and reads, as their groups last published them.
    pub reclaimable: AtomicU64,
    /// The bytes that reads leave free for oversized messages.
    pub held: AtomicI64,
}

impl Default for SharedAccount {
    fn default() -> SharedAccount {
        SharedAccount {
            lent: AtomicI64::new(0),
            lent_in_turn: AtomicI64::new(0),
            next_turn: AtomicU64::new(u64::MAX),
            reclaimable: AtomicU64::new(0),
            held: AtomicI64::new(0),
        }
    }
}

impl Usage {
    /// Whether this tracker would stay below a percentage of its limit with `bytes` more. The estimate includes
    /// precharge and can be wrong while the counter changes its owner, so no limit may depend on it.
    #[inline(always)]
    pub(crate) fn seems_below(&self, percent: u32, bytes: u32) -> bool {
        let limit = self.counter.limit();
        limit == NEVER
            || (self.counter.estimate().wrapping_add(bytes.into()).wrapping_mul(100) as u64)
                < limit as u64 * u64::from(percent)
    }

    /// Like `seems_below`, for this tracker and all parents.
    #[inline(always)]
    pub(crate) fn all_seem_below(&self, percent: u32, bytes: u32) -> bool {
        let mut level = self;
        while level.seems_below(percent, bytes) {
            let Some(parent) = &level.parent else { return true };
            level = parent;
        }
        false
    }

    /// Whether this tracker or a parent is stopped. This takes their locks.
    pub(crate) fn is_any_stopped(&self) -> bool {
        self.levels().any(|level| level.lock().is_stopped)
    }

    /// Calls the watchers of all groups below this tracker, so that they look at it again.
    pub(crate) fn call_watchers(&self) {
        self.announce_request();
    }
}

impl Shared<Usage> {
    /// Calls the watchers once as soon as the usage is below `bytes`, which can be within this call. Unlike a request,
    /// this needs no memory and no cancellation, and the statistics do not show it.
    pub(crate) fn call_watchers_below(&self, bytes: i64) {
        let mut locked = self.lock();
        if bytes > locked.watchers_threshold {
            locked.watchers_threshold = bytes;
            drop(locked);
            self.run_wakeups(self.counter.require_wakeups());
        }
    }
}
