//! Evicts from one queue, once `eviction/` has chosen it.
//!
//! Each method evicts whole messages, newest first, because the oldest are needed soonest. They differ in what they
//! leave. Most keep a next message that consumers wait for, because it could otherwise be read and evicted forever
//! without being delivered.

use super::Queue;
use crate::cursor::{Directive, Evicted, Store};
use crate::group::eviction::low_watermarks::step_for_low_watermark;
use crate::group::eviction::reserve_pool::{Activity, KeptBytes, kept_after_reclaim};

/// The bytes that stay in a cache regardless of its quota. Evictions take whole messages, so one byte keeps the next
/// message. Consumers are *owed* that message if they left during its read, because at a full broker, short polls would
/// otherwise never receive one.
fn owed_bytes(are_owed_a_message: bool) -> u64 {
    are_owed_a_message.into()
}

impl<S: Store> Queue<S> {
    /// Evicts about `bytes`, as far as they exceed the queue's quota.
    pub fn evict_beyond_quota(&mut self, scaled_quota: u64, bytes: u64) -> Evicted {
        let quota = self.quota(scaled_quota);
        let evicted = self.cursor.evict_beyond(quota.max(self.owed_bytes()), bytes);
        if evicted.bytes < bytes {
            // Exclude what is left from the rank, or this queue would be chosen again forever.
            self.eviction_leftover_bytes = self.cursor.evictable_bytes().saturating_sub(quota);
        }
        evicted
    }

    /// Evicts at least `bytes`, or else all that is committed.
    pub fn evict_within_quota(&mut self, bytes: u64) -> Evicted {
        self.clear_eviction_leftover();
        self.cursor.evict_beyond(0, bytes)
    }

    /// Releases `bytes` at the parents or their pools, regardless of the quota. A message that consumers are owed
    /// stays, as the queue's overdraft, unless the queue has a hard limit.
    pub fn evict_for_others(&mut self, bytes: u64) -> Evicted {
        if !self.consumers.are_owed_a_message() {
            return self.evict_within_quota(bytes);
        }
        self.clear_eviction_leftover();
        self.cursor.evict_or_overdraw(bytes)
    }

    /// Evicts up to about `bytes` for a low-watermark notification. A message that is partly within the prefetch window
    /// is evicted too, because `surplus` has counted on that. One that consumers wait for stays, or its read and the
    /// next notification could alternate forever.
    pub fn evict_for_low_watermark(&mut self, bytes: u64) -> Evicted {
        let step = step_for_low_watermark(self.cursor.evictable_bytes(), self.window_bytes());
        let evicted = self.cursor.evict_beyond(owed_bytes(self.is_next_message_awaited()), bytes.min(step));
        self.eviction_leftover_bytes = if evicted.messages == 0 { self.cursor.evictable_bytes() } else { 0 };
        evicted
    }

    fn activity(&self, now: u64) -> Activity {
        if self.is_inactive(now) {
            Activity::Inactive { has_waiting_pull: self.has_waiting_pull() }
        } else {
            Activity::Active
        }
    }

    /// Evicts what the queue could borrow only because others lent their shares.
    pub fn evict_lent_shares(&mut self, now: u64) -> Evicted {
        // The page that a poll has asked for stays for the next poll. It holds nothing of the FIFO half, so it delays
        // no turn.
        if self.consumers.are_owed_a_message() && self.consumers.are_between_polls() {
            return Evicted::default();
        }
        let kept = kept_after_reclaim(
            self.cursor.share_among_all(),
            self.window_bytes(),
            self.cursor.in_flight_bytes(),
            self.activity(now),
        );
        let (kept, floor) = match kept {
            KeptBytes::AtLeast(bytes) => (bytes, bytes.max(1)),
            KeptBytes::AtMost(bytes) => (bytes, self.owed_bytes()),
        };
        let excess = self.cursor.evictable_bytes().saturating_sub(kept).min(self.cursor.borrowed_bytes());
        if excess == 0 || !self.cursor.has_debt() {
            return Evicted::default();
        }
        self.clear_eviction_leftover();
        self.cursor.follow(Directive::SlowStart);
        self.cursor.evict_beyond(floor, excess)
    }

    /// The bytes of its cache, its read and its kept bodies.
    pub fn paging_bytes(&self) -> u64 {
        self.cursor.evictable_bytes() + self.cursor.reserved().bytes() + self.cursor.kept_bytes()
    }

    /// The part of `paging_bytes` that counts against the parents' limits.
    pub fn paging_bytes_at_parents(&self) -> u64 {
        self.paging_bytes().saturating_sub(self.cursor.borrowed_bytes() + self.cursor.reserved().pool)
    }

    /// The cache has changed, so the last eviction says nothing about it any more.
    #[inline]
    pub fn clear_eviction_leftover(&mut self) {
        self.eviction_leftover_bytes = 0;
    }

    fn owed_bytes(&self) -> u64 {
        owed_bytes(self.consumers.are_owed_a_message())
    }
}
