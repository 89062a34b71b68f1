//! Decides whether a new message is cached. If not, it joins the backlog, and is read from the store later.
//!
//! Caching saves a store read, but if every queue cached up to the limit, queues without consumers would leave no
//! memory for the pages of other queues. A push therefore asks three questions:
//!
//! 1. Is the queue [caching at all](is_caching)? Mainly, it must be below its high-water mark, and have no backlog or
//!    have caught up with it.
//! 2. Is every parent below its [threshold](parent_threshold), which is higher for consumers that keep up? If not, a
//!    queue with consumers tries to borrow, as far as `policy::borrowing::may_borrow_to_cache` allows.
//! 3. With `push_reserved` only: [is the message cached](may_exceed_thresholds) although the answer to 1 or 2 is no? If
//!    its write is uncommitted, this is decided again at the commit.

use super::borrowing::{FREE_START_PERCENT, POOL_DIVISOR};
use super::own_limit::Fill;
use super::{Demand, Options, Parent, bytes_below};

/// Any queue may cache new messages below this parent usage. The rest is for queues whose consumers will soon free it.
const CACHE_ANY_PERCENT: u32 = 70;

/// `push_reserved` caches a message below this parent usage if consumers are less than a page or a fair share behind.
pub const RESERVED_BEHIND_PERCENT: u32 = 90;

/// `push_reserved` caches a message below this parent usage if the queue has consumers, and its cache holds at most
/// half of a fair share. The value may exceed `FREE_END_PERCENT`, because the producer has already reserved the
/// bytes.
pub const RESERVED_KEEPING_UP_PERCENT: u32 = 98;

/// Consumers count as keeping up while the cache holds at most this fraction of a fair share. They would read so small
/// a cache back at once, so it stays in memory at any usage. All such caches together fit into half of the pool.
pub const KEEPING_UP_DIVISOR: u64 = 2;

/// No message is cached behind a backlog of more than this many sequence ranges, because each costs a separate read.
const MAX_BACKLOG_RANGES: usize = 64;

/// With `push_reserved`, a message is cached beyond the thresholds only while the queue has at most this many
/// undelivered messages per uncommitted write. That shows that consumers are waiting for commits, and are not behind.
const MESSAGES_PER_UNCOMMITTED_WRITE: u64 = 2;

/// Writes commit in any order, so a queue counts as caught up with a page of unread messages plus this many per
/// uncommitted write. With more, its reads return enough messages even though each stops at an uncommitted write.
const TAIL_MESSAGES_PER_WRITE: u64 = 16;

/// Whether the trackers count a new message already.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Payment {
    /// The message is not counted yet, so the cursor has to reserve its bytes in order to cache it.
    Due,
    /// The producer has reserved the message's bytes. The cursor takes over the reservation if it caches the message.
    Reserved,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Write {
    Uncommitted,
    Committed,
}

/// Whether the queue's state and its parents' usage allow a new message to be cached.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Space {
    QueueIsNotCaching,
    ParentIsOverThreshold,
    Available,
}

/// Where the memory for caching a new message comes from. The trackers may still refuse free or borrowed bytes.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Keep {
    InFreeBytes,
    InFreeBytesOrBorrowed,
    Borrowed,
    Reserved,
    ReservedBeyondThresholds,
    No,
}

/// Decides whether and how a new message is cached. `may_exceed` evaluates [`may_exceed_thresholds`], which is
/// relatively expensive, so it is called only if the decision depends on it.
#[inline(always)]
pub fn keep(space: Space, payment: Payment, has_consumers: bool, may_exceed: impl FnOnce() -> bool) -> Keep {
    match (payment, space) {
        (Payment::Due, Space::Available) if has_consumers => Keep::InFreeBytesOrBorrowed,
        (Payment::Due, Space::Available) => Keep::InFreeBytes,
        (Payment::Due, Space::ParentIsOverThreshold) if has_consumers => Keep::Borrowed,
        (Payment::Due, _) => Keep::No,
        (Payment::Reserved, Space::Available) => Keep::Reserved,
        (Payment::Reserved, _) if may_exceed() => Keep::ReservedBeyondThresholds,
        (Payment::Reserved, _) => Keep::No,
    }
}

/// Whether the queue's own state allows it to cache a new message. An evicted entry prevents caching, because that
/// message has to be reread first. `follows_backlog` means that the queue's newest message is in the backlog. Only then
/// is `may_resume_caching` called, since it is relatively expensive.
#[inline(always)]
pub fn is_caching(
    options: &Options,
    fill: Fill,
    has_evicted: bool,
    follows_backlog: bool,
    may_resume_caching: impl FnOnce() -> bool,
) -> bool {
    if fill == Fill::Full || options.bypass_cache || has_evicted {
        return false;
    }
    !follows_backlog || may_resume_caching()
}

/// Whether a new message may be cached behind a backlog that is split into this many sequence ranges. Caching the
/// message closes the last range, so the next uncached message would add another.
pub fn allows_another_range(ranges: usize) -> bool {
    ranges <= MAX_BACKLOG_RANGES
}

/// Whether a queue resumes caching although its last message is in the backlog. The backlog must be less than a page,
/// and `is_only_delayed`: it is behind an uncommitted write, or the read in progress will fetch all of it. Without this
/// rule, a busy queue that always has such a write or read would never cache again.
pub fn may_resume_caching(options: &Options, max_backlog_messages: u64, is_only_delayed: bool) -> bool {
    max_backlog_messages < options.page_messages as u64 && is_only_delayed
}

/// Whether the `later_messages` that a read could not include are few enough for the queue to count as caught up.
/// Behind a long transaction they can be a large backlog, and caching newer messages would use memory that its pages
/// need.
pub fn is_only_tail(options: &Options, later_messages: u64, uncommitted: u64) -> bool {
    later_messages < options.page_messages as u64 + TAIL_MESSAGES_PER_WRITE * uncommitted
}

/// Returns the percentage of the parent's limit below which a new message is cached without borrowing, or 0 for never.
#[inline(always)]
pub fn parent_threshold(parent: Parent, queue: &Demand, payment: Payment) -> u32 {
    match payment {
        Payment::Due => threshold_by_lag(parent, queue, FREE_START_PERCENT, FREE_START_PERCENT),
        Payment::Reserved => parent.caching_threshold(queue),
    }
}

/// Returns a parent's caching threshold in percent: `keeping_up` if the cache holds at most half of a fair share, and
/// `little_behind` up to a fair share or a page. Larger caches and queues without consumers get [`CACHE_ANY_PERCENT`].
#[inline]
pub(super) fn threshold_by_lag(parent: Parent, queue: &Demand, keeping_up: u32, little_behind: u32) -> u32 {
    // Compute the parent limit at which the cache would equal a fair share. Comparing limits saves a division per push.
    let limit_for_cache = queue.cached_bytes.saturating_mul(parent.queues).saturating_mul(POOL_DIVISOR);
    let threshold = if !queue.has_consumers {
        CACHE_ANY_PERCENT
    } else if limit_for_cache <= parent.limit / KEEPING_UP_DIVISOR {
        keeping_up
    } else if limit_for_cache <= parent.limit || queue.cached_bytes < queue.page_bytes {
        little_behind
    } else {
        CACHE_ANY_PERCENT
    };

    // Subtract the message's size in whole percent, so that a large message overshoots the threshold by at most 1 %.
    let hundredfold_size = queue.message_bytes.saturating_mul(100);
    if hundredfold_size <= parent.limit {
        return threshold;
    }
    std::hint::cold_path();
    u64::from(threshold).saturating_sub(hundredfold_size / parent.limit) as u32
}

/// Whether `push_reserved` caches a message that the usual thresholds reject. It caches an uncommitted message, because
/// dropping that would free nothing, and any message that consumers with nothing in flight will take at once. Neither
/// is cached behind many committed messages. The count `undelivered` includes the `uncommitted` writes.
pub fn may_exceed_thresholds(
    options: &Options,
    queue: &Demand,
    write: Write,
    undelivered: u64,
    uncommitted: u64,
) -> bool {
    if options.bypass_cache || undelivered > MESSAGES_PER_UNCOMMITTED_WRITE * uncommitted {
        return false;
    }
    let has_unoccupied_consumers = queue.has_consumers && queue.in_flight_bytes == 0;
    write == Write::Uncommitted || has_unoccupied_consumers
}

/// Whether the queue's own `limit` lets a message that `push_reserved` cached beyond the thresholds stay cached after
/// its commit. A `limit` of 0 means unlimited. `committed_bytes` is the usage without the queue's uncommitted writes.
pub fn queue_keeps_committed(options: &Options, committed_bytes: u64, limit: u64, queue: &Demand) -> bool {
    limit == 0 || bytes_below(committed_bytes, limit, options.high_percent) > 0 || is_at_most_behind(queue, 0)
}

/// Whether a parent lets a message that `push_reserved` cached beyond the thresholds stay cached after its commit.
pub fn parent_keeps_committed(parent: Parent, committed_bytes: u64, queue: &Demand) -> bool {
    let is_below_threshold = bytes_below(committed_bytes, parent.limit, parent.caching_threshold(queue)) > 0;
    is_below_threshold || is_at_most_behind(queue, parent.fair_share() / KEEPING_UP_DIVISOR)
}

fn is_at_most_behind(queue: &Demand, bytes: u64) -> bool {
    queue.has_consumers && queue.in_flight_bytes + queue.cached_bytes <= bytes
}
