//! Evictions that return borrowed bytes to the reserve pool.
//!
//! Borrowed bytes normally return with acknowledgements, but a cache that nobody consumes would keep them indefinitely,
//! and block the queues that need the pool. Each tick therefore reclaims them in two cases:
//!
//! - A pool is *short:* it lacks the bytes for a queue that has a turn or has nothing in flight. Queues without
//!   consumers then evict what they have borrowed.
//! - Any queue waits for a pool or a turn, or has got a *short page,* with less than its pull's credit, because the
//!   FIFO half was full. All queues then evict what they have borrowed with lent shares.
//!
//! Neither depends on the usage, because a full tenant needs the broker's pool even while the broker is nearly empty.

use crate::cursor::Store;
use crate::group::Group;
use crate::group::call::MAX_STEPS_PER_CALL;
use crate::group::deadlines::Reminder;
use std::mem::replace;

/// What a queue's consumers are doing when lent shares are reclaimed.
#[derive(Clone, Copy)]
pub enum Activity {
    Active,
    Inactive {
        /// The queue's last pull has returned nothing, and still waits.
        has_waiting_pull: bool,
    },
}

/// What reclaiming lent shares leaves in a cache, rounded up or down to whole messages.
#[derive(Clone, Copy)]
pub enum KeptBytes {
    AtLeast(u64),
    AtMost(u64),
}

/// An active queue keeps its prefetch window or its own fair share, or slow consumers would need a read per message. An
/// inactive one keeps no more of the pool than if no shares had been lent, or stalled consumers would block batches
/// that the progress guarantee covers. But if its pull is waiting, it keeps the rest of its window, or every page of an
/// asynchronous store could be evicted before its delivery.
pub fn kept_after_reclaim(
    share_among_all: u64,
    window: u64,
    in_flight_bytes: u64,
    activity: Activity,
) -> KeptBytes {
    match activity {
        Activity::Active => KeptBytes::AtLeast(share_among_all.max(window)),
        Activity::Inactive { has_waiting_pull: true } => {
            KeptBytes::AtLeast(share_among_all.max(window).saturating_sub(in_flight_bytes))
        }
        Activity::Inactive { has_waiting_pull: false } => {
            KeptBytes::AtMost(share_among_all.saturating_sub(in_flight_bytes))
        }
    }
}

impl<S: Store> Group<S> {
    /// Evicts the borrowers without consumers, in FIFO order, for as long as a pool is short.
    pub(in crate::group) fn repay_short_pools(&mut self) {
        for _ in 0..MAX_STEPS_PER_CALL {
            let borrower =
                self.index.first_borrower_without_consumers().and_then(|slot| self.queues.at(slot));
            let Some(queue) = borrower.filter(|queue| queue.cursor.is_any_pool_short()) else { return };
            let evicted = queue.evict_for_others(queue.cursor.borrowed_bytes());
            self.index.count_eviction(queue, evicted);
            // Any remaining debt is for uncommitted writes. The completion of each one lists the queue again.
            self.index.unlist_borrower(queue);
        }
    }

    /// Reclaims lent shares, including what queues have kept after their consumers left. `kept_after_reclaim`
    /// says what stays. Short pages trigger this too, because a queue with nothing in flight gets one instead of
    /// waiting, unless it has a hard limit.
    pub(in crate::group) fn reclaim_lent_shares(&mut self) {
        let (parent, now) = (self.index.parent(), self.timer.now());
        let short_pages = parent.short_pages();
        let had_short_page = replace(&mut self.short_pages, short_pages) != short_pages;
        if self.index.first_with_lent_shares().is_none() || !(had_short_page || parent.is_any_pool_awaited())
        {
            return;
        }
        for _ in 0..MAX_STEPS_PER_CALL {
            let Some(queue) = self.index.first_with_lent_shares().and_then(|slot| self.queues.at(slot))
            else {
                return;
            };
            let evicted = queue.evict_lent_shares(now);
            self.index.count_eviction(queue, evicted);
            self.index.unlist_lent_shares(queue);
            if !queue.is_inactive(now) {
                self.timer.remind(Reminder::Relist, queue.id.slot());
            }
        }
    }
}
