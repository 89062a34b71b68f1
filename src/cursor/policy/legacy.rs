//! Released functions for brokers that keep their own cursors. **Our cursor does not use them.** Their results are
//! frozen, so they have their own thresholds.

use super::{Demand, Parent, bytes_below};

const WHOLE_PAGES_PERCENT: u32 = 90;
const UNKNOWN_SIZE_PERCENT: u32 = 98;
const LEAST_READ_DIVISOR: u64 = 8;
const MIN_READ_CAP_DIVISOR: u64 = 100;

impl Parent {
    /// For a broker with its own cursors: how many bytes a queue may read into the free memory, if `usage` bytes are in
    /// use; 0: none. Whole pages up to 90 %, then what consumers ask for or a share.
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

    /// How many bytes a queue may read although no memory is free; 0: none. The caller keeps the sum of
    /// what is borrowed within [`Parent::budget`]: shares shrink when queues are added, so they alone are no bound.
    pub fn read_from_budget(self, queue: &Demand) -> u64 {
        // Half a share at least, to avoid short pages.
        if queue.held_bytes > self.share() / 2 {
            return 0;
        }
        (self.share() - queue.held_bytes).min(queue.page_bytes)
    }
}
