//! Tells a broker that it keeps reporting expired rows too late for the queue to catch up.
//!
//! A queue holds a page with a gap until the broker reports those rows as removed. If more than a page of messages
//! expires during that time, the next page has a gap too, so the queue delivers only one page per hold while its other
//! messages expire. No single hold lasts long enough to stop the queue, so this rule fails a pull instead. It misses a
//! queue in which few messages have a TTL, whose many short waits look like those of a broker that reports promptly.
//!
//! The queue cannot simply pass such gaps. It could not tell them from rows that the store has left out, and counting
//! them against later removals fails too, because such a broker also removes messages that it has just acknowledged.

/// A queue may wait this long per page, on average. A broker that reports each removal in the completion callback of
/// its delete takes less.
const ALLOWED_TICKS: u8 = 1;

/// One page counts for no more than this, so that a few long waits cause no error.
const MAX_TICKS_PER_PAGE: u8 = 8;

/// A pull fails each time that the excess has reached this many ticks.
const REPORTED_TICKS: u8 = 100;

#[derive(Default)]
pub(super) struct LateRemovals {
    /// How much longer than allowed the recent pages have waited.
    excess_ticks: u8,
}

impl LateRemovals {
    /// Records that the queue has used a page after this many reviews, which are two ticks apart. Returns whether a
    /// pull should fail.
    #[inline]
    pub fn note_page(&mut self, reviews: u8) -> bool {
        let waited_ticks = reviews.saturating_mul(2).min(MAX_TICKS_PER_PAGE);
        let excess_ticks = (self.excess_ticks + waited_ticks).saturating_sub(ALLOWED_TICKS);
        let is_due = excess_ticks >= REPORTED_TICKS;
        self.excess_ticks = if is_due { 0 } else { excess_ticks };
        is_due
    }
}
