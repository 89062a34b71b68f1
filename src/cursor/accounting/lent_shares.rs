//! Limits how much of the lent shares one queue uses.
//!
//! Lent shares allow busy queues larger pages when thousands of others are idle, but the group reclaims them at the
//! next tick if another queue needs the pool. Pages then grow back gradually, as in TCP's slow start, because a slow
//! consumer would otherwise keep reading large pages only to have them evicted.

use crate::cursor::policy::borrowing::FIFO_HALF_DIVISOR;
use crate::cursor::policy::borrowing::PoolUsage;

/// After lent shares were reclaimed, a queue restarts from its own share, and each page grows by at most this factor.
/// Otherwise a slow consumer would read a whole page per message, and have the rest evicted.
const LENT_PAGE_GROWTH_FACTOR: u64 = 2;

pub(crate) struct LentShares {
    /// Whether the cache may hold bytes that the queue could borrow only because other queues lent their shares.
    pub are_in_cache: bool,
    /// The size up to which lent shares may enlarge a page. A reclaim resets it to 0, and borrowed pages raise it.
    max_page_bytes: u64,
}

impl LentShares {
    pub fn new() -> LentShares {
        LentShares { are_in_cache: false, max_page_bytes: u64::MAX }
    }

    /// Returns the fair share for the next page, including lent shares. Twice the bytes in flight are subtracted, down
    /// to the queue's own fair share. The FIFO half has room for only half of each share, so a queue with that much in
    /// flight would otherwise use the room that other queues need for their turns.
    pub fn share_for_page(&self, pool: PoolUsage, in_flight_bytes: u64) -> u64 {
        let unused = pool.share_with_lent.saturating_sub(in_flight_bytes.saturating_mul(FIFO_HALF_DIVISOR));
        unused.min(self.max_page_bytes).max(pool.parent.fair_share())
    }

    pub fn note_borrowed_page(&mut self, bytes: u64) {
        self.max_page_bytes = self.max_page_bytes.max(bytes.saturating_mul(LENT_PAGE_GROWTH_FACTOR));
    }

    /// Restarts the gradual growth of pages, because the group is evicting what the queue borrowed with lent shares.
    pub fn note_reclaim(&mut self) {
        self.max_page_bytes = 0;
    }
}
