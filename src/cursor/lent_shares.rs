//! What a queue in a group has got of the fair shares that resting queues lend.

use super::policy::lending::PoolUsage;
use super::policy::thresholds::{FIFO_HALF_DIVISOR, LENT_PAGE_GROWTH_FACTOR};

pub(super) struct LentShares {
    /// The cache may have bytes that the queue could borrow only because others rested.
    pub are_in_cache: bool,
    /// Lent shares make no page larger than this.
    max_page_bytes: u64,
}

impl LentShares {
    pub fn new() -> LentShares {
        LentShares { are_in_cache: false, max_page_bytes: u64::MAX }
    }

    /// The fair share for the next page. A queue that has its part of the FIFO half in flight gets no lent shares: its page would take
    /// the parts of others.
    pub fn share_for_page(&self, pool: PoolUsage, in_flight_bytes: u64) -> u64 {
        let unused = pool.fair_share.saturating_sub(in_flight_bytes.saturating_mul(FIFO_HALF_DIVISOR));
        unused.min(self.max_page_bytes).max(pool.parent.share())
    }

    pub fn note_borrowed_page(&mut self, bytes: u64) {
        self.max_page_bytes = self.max_page_bytes.max(bytes.saturating_mul(LENT_PAGE_GROWTH_FACTOR));
    }

    /// The group has evicted them, since another queue needed the pool.
    pub fn note_reclaim(&mut self) {
        self.max_page_bytes = 0;
    }
}
