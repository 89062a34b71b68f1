//! **Needed only by brokers that call `notify_below` on a parent of their queues.** The paging guide uses a write
//! budget instead.
//!
//! Such a broker pauses its producers until the usage falls below a low watermark, which caches could prevent
//! indefinitely. But evicting for a watermark that is out of reach would only cause rereads. So in `next_ready` and
//! `tick`, each group publishes an *offer* at the parent, the bytes that it could evict, and evicts only if all offers
//! together are enough (`can_reach_low_watermark`).
//!
//! Queues without consumers are evicted first. The largest caches of the others follow once the usage is at 70 % or has
//! stopped falling (`CatchUpPeriod`).
//!
//! Every `WAIVER_TICKS`, a notification is *waived* if the usage would be below its watermark without caches, kept
//! bodies and reads in progress: it completes, and nothing is evicted. That memory is freed anyway once producers need
//! it, whereas evicting it now would shorten the pages of every broker that keeps renewing a notification.
//!
//! Evictions cannot reach a watermark that is below the sum of what remains:
//! - The messages in flight, and about as much again in caches.
//! - Up to a quarter of the limit in the caches of active consumers, including pages that were read ahead. At a queue's
//!   own limit, this applies to stalled consumers too.
//! - One message for each queue whose pull was waiting for it, even after `consumers_left`.
//! - With `hard_limit`, the memory of hung reads.
//! - Anything else that the tracker counts.

use crate::cursor::{Evicted, Store};
use crate::group::Group;
use crate::group::call::MAX_STEPS_PER_CALL;
use crate::group::eviction::eviction_step;
use crate::group::idle_queues::IDLE_TICKS;
use crate::group::queue::Queue;
use crate::group::quotas::{NO_QUOTA, QUOTAS_DIVISOR, equal_part};
use crate::usage::{EvictionOffer, LowWatermark};

/// After a queue with consumers has evicted for a notification, quotas apply at any usage for this many ticks.
/// Otherwise a broker that renews its notification would have every new page evicted.
const LOW_WATERMARK_QUOTA_TICKS: u64 = 1000;

/// This often, a pending notification is completed if only memory for paging keeps the usage above its watermark.
pub const WAIVER_TICKS: u64 = 300;

/// Whether evictions in `all` groups can reach a low watermark. If not, nothing is evicted, because a permanent
/// notification at a low mark would cause the same pages to be reread forever.
///
/// Queues with consumers keep their prefetch windows, and a quarter of the limit in total. Idle queues are not entitled
/// to that quarter, because their consumers may never drain a cache, and the notification would wait indefinitely.
fn can_reach_low_watermark(low_watermark: LowWatermark, limit: u64, all: EvictionOffer) -> bool {
    let quotas_beyond_windows = (limit / QUOTAS_DIVISOR).saturating_sub(all.window_bytes);
    let beyond_quotas = all.bytes_with_consumers.saturating_sub(quotas_beyond_windows);
    let from_queues_with_consumers =
        if all.groups_done_waiting > 0 { beyond_quotas.max(all.idle_bytes) } else { 0 };
    all.bytes_without_consumers + from_queues_with_consumers >= low_watermark.missing_bytes
}

/// The most that a queue with consumers evicts for a notification in one step. Taking half of the excess shrinks the
/// caches evenly.
pub fn step_for_low_watermark(evictable_bytes: u64, window: u64) -> u64 {
    evictable_bytes.saturating_sub(window).div_ceil(2)
}

/// The base quota for a notification at a queue's own limit. Busy consumers lower the usage themselves, without a
/// second read.
pub fn base_quota_for_own_low_watermark(limit: u64, is_idle: bool) -> u64 {
    if is_idle { equal_part(limit, 1) } else { NO_QUOTA }
}

/// How long a notification waits before queues with consumers are evicted for it. Below 70 %, the broker has paused its
/// producers precisely so that these consumers can catch up. The period therefore lasts until the usage reaches 70 %,
/// or has reached no new low for `IDLE_TICKS`.
#[derive(Clone, Copy, Default)]
pub struct CatchUpPeriod {
    ticket: Option<u64>,
    least_missing_bytes: u64,
    end: u64,
}

impl CatchUpPeriod {
    pub fn updated(
        self,
        low_watermark: LowWatermark,
        is_below_quota_threshold: bool,
        now: u64,
    ) -> CatchUpPeriod {
        let is_new = Some(low_watermark.ticket) != self.ticket;
        let has_progress = !self.is_over(now) && low_watermark.missing_bytes < self.least_missing_bytes;
        if is_below_quota_threshold && !is_new && !has_progress {
            return self;
        }
        let end = if is_below_quota_threshold { now + IDLE_TICKS } else { now };
        CatchUpPeriod {
            ticket: Some(low_watermark.ticket),
            least_missing_bytes: low_watermark.missing_bytes,
            end,
        }
    }

    pub fn is_over(self, now: u64) -> bool {
        now >= self.end
    }
}

const MILLION: u128 = 1_000_000;

/// A sum of the queues' memory for paging, which takes several ticks in a large group.
#[derive(Default)]
pub struct Census {
    next_slot: usize,
    bytes: u64,
}

impl<S: Store> Group<S> {
    pub(in crate::group) fn evict_for_low_watermarks(&mut self) {
        for level in 0..self.parents.len() {
            for _ in 0..MAX_STEPS_PER_CALL {
                if self.evict_step_for_low_watermark(level).is_none() {
                    break;
                }
            }
        }
    }

    /// Call it once per tick. While a notification is pending, it starts a census every `WAIVER_TICKS`, and waives the
    /// notifications once that has visited all queues.
    pub(in crate::group) fn waive_low_watermarks(&mut self) {
        if self.timer.now().is_multiple_of(WAIVER_TICKS)
            && self.parents.iter().any(|parent| parent.usage().low_watermark().is_some())
        {
            self.census.get_or_insert_default();
        }
        let Some(census) = &mut self.census else { return };
        let end = self.queues.count().min(census.next_slot + MAX_STEPS_PER_CALL);
        census.bytes +=
            self.queues.in_slots(census.next_slot..end).map(Queue::paging_bytes_at_parents).sum::<u64>();
        census.next_slot = end;
        let Some(census) = self.census.take_if(|_| end == self.queues.count()) else { return };
        for level in 0..self.parents.len() {
            let limit = u128::from(self.parents[level].limit().max(1));
            self.parents[level].paging_ppm =
                (u128::from(census.bytes) * MILLION).div_ceil(limit).min(2 * MILLION) as u32;
            if let Some((_, all)) = self.update_offer(level) {
                let paging_bytes =
                    (u128::from(all.paging_ppm) * limit / MILLION).try_into().unwrap_or(u64::MAX);
                self.parents[level].usage().waive_low_watermarks(paging_bytes);
            }
        }
    }

    /// Evicts from the next cache. Returns `None` if this group has nothing to do for the notifications at that parent.
    fn evict_step_for_low_watermark(&mut self, level: usize) -> Option<Evicted> {
        let (low_watermark, all) = self.update_offer(level)?;
        let limit = self.parents[level].limit();
        if low_watermark.missing_bytes == 0 || !can_reach_low_watermark(low_watermark, limit, all) {
            return None;
        }
        let bytes = low_watermark.missing_bytes.min(eviction_step(limit));
        if let Some(evicted) = self.evict_without_consumers(bytes) {
            return Some(evicted);
        }
        // The queues without consumers of other groups come first.
        if all.bytes_without_consumers >= low_watermark.missing_bytes
            || self.index.offer().bytes_with_consumers == 0
        {
            return None;
        }
        let queue = self.queues.at(self.index.caches().first()?)?;
        let evicted = queue.evict_for_low_watermark(bytes);
        self.index.count_eviction(queue, evicted);
        self.parents[level].quotas_until = self.timer.now() + LOW_WATERMARK_QUOTA_TICKS;
        Some(evicted)
    }

    /// Returns the notification that is pending at a parent, and the sum of all groups' offers.
    fn update_offer(&mut self, level: usize) -> Option<(LowWatermark, EvictionOffer)> {
        let (parent, now) = (&mut self.parents[level], self.timer.now());
        let Some(low_watermark) = parent.usage().low_watermark() else {
            parent.offer.withdraw();
            parent.paging_ppm = 0;
            return None;
        };
        parent.catch_up_period =
            parent.catch_up_period.updated(low_watermark, parent.is_below_quota_threshold(), now);
        let own = EvictionOffer {
            groups_done_waiting: parent.catch_up_period.is_over(now).into(),
            paging_ppm: parent.paging_ppm,
            ..self.index.offer()
        };
        Some((low_watermark, parent.offer.replace(own)))
    }
}
