//! The two rules of a group, as pure functions, and each of their numbers with its reason.

use crate::usage::{Notice, Offer};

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

/// After a queue with consumers has evicted for a notice, quotas apply for so many ticks. Otherwise a host that renews its notice
/// would have each new page evicted.
pub const NOTICE_QUOTA_TICKS: u64 = 1000;

/// Whether evictions can meet a notice. Queues with consumers keep a quarter of the limit together.
pub fn can_meet(notice: Notice, limit: u64, all: Offer) -> bool {
    let from_busy = if all.urgent_groups > 0 {
        all.busy_bytes.saturating_sub((limit / PAGES_DIVISOR).saturating_sub(all.window_bytes))
    } else {
        0
    };
    all.idle_bytes + from_busy >= notice.missing_bytes
}

/// How long a notice has waited for consumers.
#[derive(Clone, Copy, Default)]
pub struct Patience {
    ticket: Option<u64>,
    least_missing_bytes: u64,
    end: u64,
}

impl Patience {
    pub fn after_look(self, notice: Notice, is_calm: bool, now: u64) -> Patience {
        let is_new = Some(notice.ticket) != self.ticket;
        let has_progress = !self.is_over(now) && notice.missing_bytes < self.least_missing_bytes;
        if is_calm && !is_new && !has_progress {
            return self;
        }
        let end = if is_calm { now + QUIET_TICKS } else { now };
        Patience { ticket: Some(notice.ticket), least_missing_bytes: notice.missing_bytes, end }
    }

    pub fn is_over(self, now: u64) -> bool {
        now >= self.end
    }
}

/// What stalled queues yield at a time: enough to leave a whole step free.
pub fn stalled_bytes(limit: u64, shortage: crate::usage::Shortage) -> u64 {
    shortage.missing_bytes + eviction_step(limit).saturating_sub(shortage.bytes)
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
