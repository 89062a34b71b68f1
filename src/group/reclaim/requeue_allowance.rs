//! Postpones the release of sent bodies in a queue that has recently requeued.
//!
//! Caches that nobody needs can hold a tracker above the reclaim percentage indefinitely, because evictions start only
//! at 85 %. If `sent` then released every body, each rejection would stop its queue for a store read. A queue that has
//! requeued will probably do so again, so `sent` leaves its bodies to the sweep (`mod.rs`), up to an *allowance*.
//!
//! Two rules keep those bodies from blocking anybody who waits for memory:
//!
//! - The next sweep releases them if the shortage lasts. If it ends first, they are released within `RECENT_SWEEPS`,
//!   even if the queue requeues again, because a hung consumer would otherwise keep them indefinitely. Only the highest
//!   postponed sequence is stored, so that release includes all sent bodies below it.
//! - A waiting or refused reservation, or a low-watermark notification, releases them early and suspends the allowance.
//!   Sweeps alone would not serve it, because a busy queue refills its allowance at once, and the sweeps of different
//!   groups do not coincide. After a reservation at a parent, it stays suspended for as long as read-ahead pauses.
//!
//! # Invariants
//! 1. A queue with a recent requeue or a suspension is in the sweep's list, so that both expire. Debug builds check
//!    this in `call.rs`.
//! 2. Each tracker's `requeuing` counts exactly the queues below it that have a recent requeue, in all groups. The
//!    count guards no data, so relaxed ordering is enough: a stale value only gives a queue the allowance of a moment
//!    ago.

use super::MAX_RELEASES_PER_CALL;
use crate::cursor::Store;
use crate::group::call::MAX_STEPS_PER_CALL;
use crate::group::eviction::EVICTION_PERCENT;
use crate::group::queue::Queue;
use crate::group::quotas::equal_quota;
use crate::group::read_ahead::is_awaited;
use crate::group::{Group, QueueId};
use crate::sync::Ordering::Relaxed;
use crate::usage::Usage;

/// A requeue counts as recent for this many sweeps. With only one, a worker that rejects a message every few seconds
/// would still cause a read for each.
const RECENT_SWEEPS: u8 = 10;

/// A request at the queue's own limit suspends its allowance for this many sweeps. The first may be about to start, so
/// it takes two to give a producer the time between two sweeps for its retry.
const SUSPENDED_SWEEPS: u8 = 2;

/// The queues that requeue share a limit divided by this number. More would displace pages, and can cost more reads
/// than it saves. When further queues join, the earlier ones can exceed their new allowances until their release.
const ALLOWANCE_DIVISOR: u64 = 10;

/// One queue gets at most a parent's limit divided by this number. Otherwise, one rare rejection in a queue with a
/// large prefetch window could take the room below 70 % in which all other queues cache their bursts.
const ONE_QUEUE_DIVISOR: u64 = 100;

/// Returns one queue's allowance at a parent that has a limit.
///
/// If so many backlogs compete that a quota is less than a page, the allowance shrinks by the same factor. Their usage
/// hovers around the threshold for quotas, so each kept body would shorten somebody's page.
fn allowance_at(parent: &Usage, page_bytes: u64) -> u64 {
    let queues = u64::from(parent.cursors.requeuing.load(Relaxed).max(1));
    let quota = equal_quota(parent).max(1);
    let quotas_per_page = page_bytes.div_ceil(quota).max(1);
    (parent.limit() / ALLOWANCE_DIVISOR / queues / quotas_per_page).min(parent.limit() / ONE_QUEUE_DIVISOR)
}

impl<S: Store> Group<S> {
    /// Call it after the broker has requeued a message. A reclaim percentage of 0 asks for immediate releases.
    #[inline]
    pub(crate) fn note_requeue(&mut self, queue: QueueId) {
        let reclaim = &mut self.reclaim;
        if reclaim.percent > 0
            && let Some(queue) = self.queues.at(queue.slot())
        {
            queue.set_requeue_sweeps_left(RECENT_SWEEPS);
            queue.reclaim.is_listed_without_bodies |= !reclaim.will_sweep(queue.id.slot());
            reclaim.add_to_sweep(queue.id.slot());
        }
    }

    /// Whether a low-watermark notification waits at any parent, or a reservation has recently lacked memory there. It
    /// takes locks that all groups share, so each tick calls it once, and `sent` uses that result.
    pub(super) fn is_parent_awaited(&self) -> bool {
        self.read_ahead_pause.is_active(self.timer.now())
            || self.parents.iter().any(|parent| parent.usage().low_watermark().is_some())
    }
}

impl<S: Store> Queue<S> {
    #[inline(always)]
    pub(super) fn has_recent_requeue(&self) -> bool {
        self.reclaim.requeue_sweeps_left > 0
    }

    /// Whether a requeue or a suspension has yet to expire.
    #[inline(always)]
    pub(crate) fn is_counting_sweeps(&self) -> bool {
        self.has_recent_requeue() || self.reclaim.suspended_sweeps_left != 0
    }

    /// Whether a sweep has to make the postponed releases although the shortage is over. Unless a producer needs the
    /// memory, it waits as long as it may, because the consumer could still reject those messages.
    #[inline(always)]
    pub(super) fn are_postponed_releases_due(&self, is_parent_awaited: bool) -> bool {
        self.reclaim.last_postponed > 0
            && (self.reclaim.requeue_sweeps_left == 1
                || self.reclaim.postponed_sweeps + 1 == RECENT_SWEEPS
                || is_parent_awaited
                || self.reclaim.suspended_sweeps_left > 0)
    }

    /// Call it once per sweep, after the postponed releases.
    #[inline(always)]
    pub(super) fn count_sweep(&mut self) {
        if self.is_counting_sweeps() {
            self.reclaim.postponed_sweeps =
                if self.reclaim.last_postponed > 0 { self.reclaim.postponed_sweeps + 1 } else { 0 };
            self.reclaim.suspended_sweeps_left = self.reclaim.suspended_sweeps_left.saturating_sub(1);
            self.set_requeue_sweeps_left(self.reclaim.requeue_sweeps_left.saturating_sub(1));
        }
    }

    fn set_requeue_sweeps_left(&mut self, sweeps: u8) {
        let counts = self.cursor.usage().path().skip(1).map(|parent| &parent.cursors.requeuing);
        match (self.reclaim.requeue_sweeps_left, sweeps) {
            (0, 1..) => counts.for_each(|count| _ = count.fetch_add(1, Relaxed)),
            (1.., 0) => counts.for_each(|count| _ = count.fetch_sub(1, Relaxed)),
            _ => {}
        }
        self.reclaim.requeue_sweeps_left = sweeps;
    }

    /// Whether a queue with a recent requeue can afford to keep a body. A shortage at its own limit is not the fault of
    /// other queues, and from the eviction threshold, that body would displace a message that is certain to need a
    /// read.
    #[inline(never)]
    pub(super) fn can_postpone_release(&self, reclaim_percent: u32, now: u64) -> bool {
        self.cursor.in_flight_bytes() <= self.allowance()
            && self.cursor.usage().is_below(reclaim_percent)
            && !self.cursor.usage().is_under_pressure(EVICTION_PERCENT)
            && !self.waits_for_memory(now)
            && self.reclaim.suspended_sweeps_left == 0
            && !self.is_own_limit_awaited()
    }

    /// The smallest allowance at any limit. The queue's own limit counts only up to its high-water mark, because a
    /// queue whose postponed bodies reached that mark would advance only once per sweep.
    fn allowance(&self) -> u64 {
        let parents = self.cursor.usage().path().skip(1).filter(|parent| parent.limit() > 0);
        let at_parents = parents.map(|parent| allowance_at(parent, self.cursor.full_page_bytes()));
        at_parents.fold(self.cursor.high_water_bytes() / ALLOWANCE_DIVISOR, u64::min)
    }

    /// Call it when a request waits or was refused at the queue's own tracker. Returns whether it has released a body.
    pub(crate) fn give_up_allowance_if_awaited(&mut self) -> bool {
        if !(self.has_recent_requeue() && self.is_own_limit_awaited()) {
            return false;
        }
        self.reclaim.suspended_sweeps_left = SUSPENDED_SWEEPS;
        // Only a waiting reservation has a timeout that justifies the longer pause.
        let is_urgent = self.cursor.usage().shortage_of_oldest().is_some();
        let max = if is_urgent { MAX_RELEASES_PER_CALL } else { MAX_STEPS_PER_CALL };
        self.release_kept(self.reclaim.last_postponed, max) > 0
    }

    /// Whether a reservation or a low-watermark notification lacks memory at the queue's own limit.
    fn is_own_limit_awaited(&self) -> bool {
        self.cursor.usage().limit() > 0 && is_awaited(self.watch())
    }
}

impl<S: Store> Drop for Queue<S> {
    /// Returns the queue's allowance to the others.
    fn drop(&mut self) {
        self.set_requeue_sweeps_left(0);
    }
}
