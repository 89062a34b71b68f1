//! Public functions for brokers that implement their own cursors. **Our cursor does not use them.** Their results must
//! not change between releases, so this file defines its own thresholds.

use super::{Demand, Parent, bytes_below};

const WHOLE_PAGES_PERCENT: u32 = 90;
const UNKNOWN_SIZE_PERCENT: u32 = 98;
const LEAST_READ_DIVISOR: u64 = 8;
const MIN_READ_CAP_DIVISOR: u64 = 100;

impl Parent {
    /// Returns how many bytes a queue may read into the parent's free memory when `usage` bytes are in use, or 0 if it
    /// may not read. Whole pages may fill 90 % of the limit. Beyond that, a queue reads what its consumers ask for, or
    /// a fair share if that is more. This method is for brokers that implement their own cursors.
    pub fn read_from_free(self, usage: u64, queue: &Demand) -> u64 {
        let free_below = |percent| bytes_below(usage, self.limit, percent);
        let worthwhile =
            (queue.held_bytes / LEAST_READ_DIVISOR).min(queue.page_bytes).max(queue.message_bytes);
        let least = worthwhile.min(self.limit / MIN_READ_CAP_DIVISOR).max(1);
        if free_below(100) < least {
            return 0;
        }
        let wanted = match queue.wanted_bytes {
            Some(wanted) => wanted.max(self.share()),
            None if free_below(WHOLE_PAGES_PERCENT) > 0 => 0,
            None => free_below(UNKNOWN_SIZE_PERCENT),
        };
        let page = wanted.max(free_below(WHOLE_PAGES_PERCENT)).min(queue.page_bytes);
        page.max(least).min(free_below(100))
    }

    /// Returns how many bytes a queue may borrow for a read when no memory is free, or 0 if it must wait. The caller
    /// must keep all borrowed bytes within [`Parent::budget`]. Fair shares alone do not ensure that, because they
    /// shrink when queues are added.
    pub fn read_from_budget(self, queue: &Demand) -> u64 {
        // Wait until at least half of the fair share is unused, to avoid short pages.
        if queue.held_bytes > self.share() / 2 {
            return 0;
        }
        (self.share() - queue.held_bytes).min(queue.page_bytes)
    }
}
