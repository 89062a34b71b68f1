//! Postpones the release of sent bodies in a queue that has recently requeued.
//!
//! Caches that nobody needs can hold a tracker above the reclaim percentage indefinitely, because evictions start only
//! at 85 %. If `sent` then released every body, each rejection would stop its queue for a store read. A queue that has
//! requeued will probably do so again, so `sent` leaves its bodies to the sweep (`reclaim.rs`), up to an *allowance*.
//!
//! A postponed release must not block anybody whom an immediate one would have served:
//!
//! - The sweep makes no exception for these queues, which preserves the guarantee of progress for consumers.
//! - Nothing is postponed while a reservation or a low-watermark notification waits. Sweeps alone would not serve it,
//!   because a busy queue refills its allowance at once, and the sweeps of different groups do not coincide.
//! - For such a request, the sweep makes the postponed releases even below the reclaim percentage. Evictions for the
//!   request may have lowered the usage, and a hung consumer would then keep those bodies indefinitely.
//!
//! # Invariants
//! 1. A queue whose `requeue_sweeps_left` is above 0 is in the sweep's list, so that this number reaches 0. Debug builds
//!    check this in `call.rs`.
//! 2. Each tracker's `requeuing` counts exactly those queues below it, in all groups. The count guards no data, so
//!    relaxed ordering is enough: a stale value only gives a queue the allowance of a moment ago.

use super::queue::Queue;
use super::read_ahead::is_awaited;
use super::rules::EVICTION_PERCENT;
use super::weights::base_quota;
use super::{Group, PagingPolicy, QueueId};
use crate::cursor::Store;
use crate::sync::Ordering::Relaxed;
use crate::usage::Usage;

/// A requeue counts as recent for this many sweeps. With only one, a worker that rejects a message every few seconds
/// would still cause a read for each.
const RECENT_SWEEPS: u8 = 10;

/// All allowances together are at most a limit divided by this number. Larger ones displace pages, and can cost more
/// reads than they save.
const ALLOWANCE_DIVISOR: u64 = 10;

/// Returns one queue's allowance at a parent that has a limit.
///
/// If so many backlogs compete that a quota is less than a page, the allowance shrinks by the same factor. Their usage
/// hovers around the threshold for quotas, so each kept body would shorten somebody's page.
fn allowance_at(parent: &Usage, page_bytes: u64) -> u64 {
    let queues = u64::from(parent.cursors.requeuing.load(Relaxed).max(1));
    let quota = base_quota(PagingPolicy::EqualQuotas, parent).max(1);
    let quotas_per_page = page_bytes.div_ceil(quota).max(1);
    parent.limit() / ALLOWANCE_DIVISOR / queues / quotas_per_page
}

impl<S: Store> Group<S> {
    /// Call it after the broker has requeued a message. A reclaim percentage of 0 asks for immediate releases.
    #[inline]
    pub(super) fn note_requeue(&mut self, queue: QueueId) {
        if let Some(reclaim) = &mut self.reclaim
            && reclaim.percent > 0
            && let Some(queue) = self.queues.at(queue.slot())
        {
            queue.set_requeue_sweeps_left(RECENT_SWEEPS);
            reclaim.add_to_sweep(queue.id.slot());
        }
    }

    /// Whether a low-watermark notification waits at any parent, or a reservation has recently lacked memory there. It
    /// takes locks that all groups share, so each tick calls it once, and `sent` uses that result.
    pub(super) fn is_parent_awaited(&self) -> bool {
        self.has_recent_shortage()
            || self.parents.iter().any(|parent| parent.usage().low_watermark().is_some())
    }
}

impl<S: Store> Queue<S> {
    #[inline(always)]
    pub(super) fn has_recent_requeue(&self) -> bool {
        self.requeue_sweeps_left > 0
    }

    /// Call it once per sweep.
    pub(super) fn age_last_requeue(&mut self) {
        self.set_requeue_sweeps_left(self.requeue_sweeps_left.saturating_sub(1));
    }

    fn set_requeue_sweeps_left(&mut self, sweeps: u8) {
        let counts = self.cursor.usage().path().skip(1).map(|parent| &parent.cursors.requeuing);
        match (self.requeue_sweeps_left, sweeps) {
            (0, 1..) => counts.for_each(|count| _ = count.fetch_add(1, Relaxed)),
            (1.., 0) => counts.for_each(|count| _ = count.fetch_sub(1, Relaxed)),
            _ => {}
        }
        self.requeue_sweeps_left = sweeps;
    }

    /// Whether a queue with a recent requeue can afford to keep a body. From the eviction threshold, that body would
    /// displace a cached message, which is certain to need a read.
    #[inline(never)]
    pub(super) fn can_postpone_release(&self, now: u64) -> bool {
        self.cursor.in_flight_bytes() <= self.allowance()
            && !self.cursor.usage().is_under_pressure(EVICTION_PERCENT)
            && !self.waits_for_memory(now)
            && !self.is_own_limit_awaited()
    }

    /// The smallest allowance at any limit. The queue's own limit counts only up to its high-water mark, because a queue
    /// whose postponed bodies reached that mark would advance only once per sweep.
    fn allowance(&self) -> u64 {
        let parents = self.cursor.usage().path().skip(1).filter(|parent| parent.limit() > 0);
        let at_parents = parents.map(|parent| allowance_at(parent, self.cursor.full_page_bytes()));
        at_parents.fold(self.cursor.high_water_bytes() / ALLOWANCE_DIVISOR, u64::min)
    }

    /// Whether a reservation or a low-watermark notification lacks memory at the queue's own limit.
    pub(super) fn is_own_limit_awaited(&self) -> bool {
        self.cursor.usage().limit() > 0 && is_awaited(self.watch())
    }
}

impl<S: Store> Drop for Queue<S> {
    /// Returns the queue's allowance to the others.
    fn drop(&mut self) {
        self.set_requeue_sweeps_left(0);
    }
}
