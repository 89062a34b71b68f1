//! **Needed only by brokers that reserve, or call `notify_below`, at a queue's own limit.**
//!
//! The queue's cache could keep such a request waiting indefinitely, and no other queue can help. So the queue evicts,
//! but only if its cache can cover what is missing, because any other eviction would be wasted. For a reservation, it
//! keeps its quota until it is inactive. For a notification, it evicts only if it is idle or has no consumers, and
//! keeps its quota unless it holds an unused page from read-ahead.
//!
//! The first attempt is in `next_ready`. A tick does not visit all queues, so the timer repeats the attempt every
//! second tick while a request waits.

use crate::cursor::Store;
use crate::group::Group;
use crate::group::deadlines::{Deadline, Reminder};
use crate::group::eviction::low_watermarks::base_quota_for_own_low_watermark;
use crate::group::eviction::producers::{EvictionScope, bytes_from_inactive};
use crate::group::lists::Slot;
use crate::group::quotas::equal_part;

impl<S: Store> Group<S> {
    pub(in crate::group) fn evict_for_own_reservations(&mut self, slot: Slot, scope: EvictionScope) {
        let Some(queue) = self.queues.at(slot) else { return };
        queue.pause_read_ahead_for_own_producers(self.timer.now());
        // This also serves a new low-watermark notification. It releases one batch, and leaves any more to the sweep.
        if queue.give_up_allowance_if_awaited() {
            self.index.update(queue);
        }
        while let Some(shortage) = queue.watch().shortage_within(queue.cursor.evictable_bytes()) {
            let limit = queue.cursor.usage().limit();
            let evicted = if scope == EvictionScope::InactiveQueuesToo && queue.is_inactive(self.timer.now())
            {
                queue.evict_within_quota(bytes_from_inactive(limit, shortage))
            } else {
                queue.evict_beyond_quota(equal_part(limit, 1), shortage.missing_bytes)
            };
            self.index.count_eviction(queue, evicted);
            if evicted.bytes < shortage.missing_bytes {
                break;
            }
        }
        if scope == EvictionScope::InactiveQueuesToo {
            queue.watch().forget_refusals();
        }
        if queue.watch().has_request_or_refusal() {
            self.timer.remind(Reminder::OwnLimit, slot);
        }
    }

    pub(in crate::group) fn evict_for_own_low_watermarks(&mut self, slot: Slot) {
        let Some(queue) = self.queues.at(slot) else { return };
        loop {
            let Some(low_watermark) = queue.cursor.usage().low_watermark() else { return };
            let base_quota = base_quota_for_own_low_watermark(queue.cursor.usage().limit(), queue.is_idle);
            let evictable_bytes = queue.cursor.evictable_bytes();
            let evicted = if queue.has_unused_read_ahead() && evictable_bytes >= low_watermark.missing_bytes {
                queue.evict_within_quota(low_watermark.missing_bytes)
            } else if evictable_bytes.saturating_sub(queue.quota(base_quota)) >= low_watermark.missing_bytes {
                queue.evict_beyond_quota(base_quota, low_watermark.missing_bytes)
            } else {
                break;
            };
            queue.clear_eviction_leftover();
            self.index.count_eviction(queue, evicted);
            if evicted.messages == 0 {
                break;
            }
        }
        self.timer.start(Deadline::LowWatermark, slot);
    }
}
