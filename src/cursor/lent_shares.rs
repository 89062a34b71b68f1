//! Limits how much of the lent shares one queue uses.
//!
//! Lent shares allow larger pages beside thousands of idle queues, but the group reclaims them at the next tick if
//! another queue needs the pool. After that, pages grow back gradually, as in TCP's slow start, or a slow consumer
//! would keep reading large pages only to have them evicted.

use super::policy::lending::PoolUsage;
use super::policy::thresholds::{FIFO_HALF_DIVISOR, LENT_PAGE_GROWTH_FACTOR};

pub(super) struct LentShares {
    /// The cache may hold bytes that the queue could borrow only because others lent their shares.
    pub are_in_cache: bool,
    /// Lent shares make no page larger than this.
    max_page_bytes: u64,
}

impl LentShares {
    pub fn new() -> LentShares {
        LentShares { are_in_cache: false, max_page_bytes: u64::MAX }
    }

    /// The share for the next page, including lent shares. Each byte in flight reduces it by two, down to the queue's
    /// own fair share. Only half of the pool is borrowed in turns, so a queue with half of its share in flight would
    /// otherwise take the turns of others.
    pub fn share_for_page(&self, pool: PoolUsage, in_flight_bytes: u64) -> u64 {
        let unused = pool.share_with_lent.saturating_sub(in_flight_bytes.saturating_mul(FIFO_HALF_DIVISOR));
        unused.min(self.max_page_bytes).max(pool.parent.share())
    }

    pub fn note_borrowed_page(&mut self, bytes: u64) {
        self.max_page_bytes = self.max_page_bytes.max(bytes.saturating_mul(LENT_PAGE_GROWTH_FACTOR));
    }

    /// The group has evicted what the queue borrowed with lent shares.
    pub fn note_reclaim(&mut self) {
        self.max_page_bytes = 0;
    }
}
