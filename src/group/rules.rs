//! The two rules of a group, as pure functions, and each of their numbers with its reason.

/// Rule 1 applies from this percentage of a parent's limit on. Below it, any cursor may cache what it likes.
pub const SHARED_PAGES_PERCENT: u32 = 70;

/// The pages of all readers together take this part of the limit. The rest is for the messages in flight, which earn the rate.
const PAGES_DIVISOR: u64 = 4;

/// Rule 2 applies from here on. It leaves a tenth of the limit for reads, before cursors have to borrow and their pages shrink.
pub const EVICTION_PERCENT: u32 = 85;

/// One step of rule 2 evicts this part of the limit: enough for many reads, and little to read again.
const STEP_DIVISOR: u64 = 100;

/// But no more than a default page, so that a large broker does not pause.
const MOST_STEP_BYTES: u64 = 1 << 20;

/// A call looks at no more queues than these for one job. What is left goes on in the next call, or the next tick. `eviction.rs` has
/// the one exception.
pub const MOST_VISITS: usize = 1024;

/// The longest pause after evictions that were in vain. A reservation that they can help by then waits no longer than this.
const MOST_PAUSE_TICKS: u64 = 256;

/// Consumers that have come back within so many ticks are expected for as long after their next departure. Otherwise each poll at a
/// full broker would read a whole page, and have it evicted. For slower polls, that costs little.
pub const POLLING_TICKS: u64 = 1000;

/// A queue is *quiet* after so many ticks in which it has neither pulled nor finished a read: 1 to 10 s. Consumers that work pull more
/// often, so fair shares do not change with each message.
pub const QUIET_TICKS: u64 = 100;

/// A quiet queue keeps this part of its window when others wait for the pool: the smallest page that it could have borrowed.
const QUIET_WINDOW_DIVISOR: u64 = 8;

/// After a queue with consumers has evicted for a notice, quotas apply for so many ticks. Otherwise a host that renews its notice
/// would have each new page evicted.
pub const NOTICE_QUOTA_TICKS: u64 = 1000;

/// The cache that a debtor keeps while others wait for the pool. The window of a quiet queue is in flight, or nobody wants it. If it
/// kept a second one, stalled consumers would block twice as much of the pool as without resting queues.
pub fn cache_of_debtor(share_among_all: u64, window: u64, is_quiet: bool) -> u64 {
    share_among_all.max(if is_quiet { window / QUIET_WINDOW_DIVISOR } else { window })
}

/// The fair page while a notice waits for a usage below `percent`. Fair pages take a quarter of the limit together, so for a mark
/// within that, short pages would cost reads and not reach it.
pub fn fair_page_for_notice(fair_page: u64, percent: u32) -> u64 {
    if u64::from(percent) * PAGES_DIVISOR > 100 {
        fair_page
    } else {
        fair_page.max(crate::cursor::Options::default().page_bytes)
    }
}

/// A reader's part of a limit.
pub fn fair_page(limit: u64, readers: u64) -> u64 {
    limit / PAGES_DIVISOR / readers.max(1)
}

/// What a queue's consumers hold and ask for, up to the option `page_bytes`.
#[inline]
pub fn window(in_flight_bytes: u64, asked_bytes: u64, option_bytes: u64) -> u64 {
    in_flight_bytes.saturating_add(asked_bytes).min(option_bytes)
}

/// The size of a page by rule 1, before the option `page_bytes`. It is also what rule 2 leaves in the cache. That is never nothing:
/// an asynchronous read would otherwise be evicted before its pull, again and again.
pub fn page(fair_page: u64, window: u64) -> u64 {
    fair_page.max(window).max(1)
}

pub fn eviction_step(limit: u64) -> u64 {
    (limit / STEP_DIVISOR).clamp(1, MOST_STEP_BYTES)
}

/// After evictions that could not make a reservation fit, queues with consumers evict for none as large. Otherwise a reservation that
/// cannot fit, or a producer that tries again and again, would have each page read again at each tick.
#[derive(Clone, Copy, Default)]
pub struct Pause {
    bytes: u64,
    ticks: u64,
    end: u64,
}

impl Pause {
    pub fn applies(self, bytes: u64, now: u64) -> bool {
        bytes >= self.bytes && now < self.end
    }

    /// That evictions have helped a smaller reservation says nothing of the larger ones.
    pub fn after_success(self, bytes: u64) -> Pause {
        if bytes >= self.bytes { Pause::default() } else { self }
    }

    /// It is twice as long as this one, unless that is long over.
    pub fn after_failure(self, bytes: u64, now: u64) -> Pause {
        let ticks =
            if now < self.end + MOST_PAUSE_TICKS { (2 * self.ticks).clamp(1, MOST_PAUSE_TICKS) } else { 1 };
        Pause { bytes, ticks, end: now + ticks }
    }
}
