//! Decides whether a new message is cached. If not, it joins the backlog, and is read from the store later.
//!
//! Caching saves a store read, but if every queue cached until the limit, those without consumers would leave no memory
//! for the others' pages. So there are three questions:
//!
//! 1. Is the queue [caching at all](is_caching)? Mainly, it must be below its high-water mark, and have no backlog or
//!    have caught up with it.
//! 2. Is every parent below its [threshold](parent_threshold), which is higher for consumers that keep up? If not, a
//!    queue with consumers tries to borrow, as far as `lending::may_borrow_to_cache` allows.
//! 3. With `push_reserved` only: [may the message stay](may_exceed_thresholds) although the answer to 1 or 2 is no? If
//!    its write is uncommitted, this is decided again at the commit.

use super::reading::Fill;
use super::thresholds::{
    CACHE_ANY_PERCENT, FREE_START_PERCENT, KEEPING_UP_DIVISOR, MAX_BACKLOG_RANGES,
    MESSAGES_PER_UNCOMMITTED_WRITE, POOL_DIVISOR, TAIL_MESSAGES_PER_WRITE,
};
use super::{Demand, Options, Parent, bytes_below};

/// Whether the trackers count a new message already.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Payment {
    /// No: the cursor has to reserve its bytes.
    Due,
    /// Its producer has reserved them. The cursor takes them over if the message stays.
    Reserved,
}

/// The state of a new message's write to the store.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Write {
    Uncommitted,
    Committed,
}

/// The answers to questions 1 and 2.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Space {
    QueueIsNotCaching,
    ParentIsOverThreshold,
    Available,
}

/// How a new message stays. Those that need bytes stay only if the trackers grant them.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Keep {
    InFreeBytes,
    InFreeBytesOrBorrowed,
    Borrowed,
    Reserved,
    ReservedBeyondThresholds,
    No,
}

/// `may_exceed` answers question 3. It costs more than the others, so it is asked only if it matters.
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

/// Question 1. An evicted entry stops the cache, since a read for it has to come first. `follows_backlog`: the queue's
/// last message is in the backlog. `may_resume_caching` costs more than the rest, so it is asked only if it matters.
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

/// Whether a message may be cached behind a backlog of this many ranges. The next uncached message would begin another
/// one.
pub fn allows_another_range(ranges: usize) -> bool {
    ranges <= MAX_BACKLOG_RANGES
}

/// Whether a queue resumes caching although its last message is in the backlog. The backlog must be less than a page,
/// and `is_only_delayed`: it is behind an uncommitted write, or the read in progress will fetch all of it. Without this
/// rule, a busy queue that always has such a write or read would never cache again.
pub fn may_resume_caching(options: &Options, max_backlog_messages: u64, is_only_delayed: bool) -> bool {
    max_backlog_messages < options.page_messages as u64 && is_only_delayed
}

/// Whether the `later_messages` that a read could not include are only the tail of a busy queue. Behind a long
/// transaction they can be a real backlog, and caching behind that would take the memory that its pages need.
pub fn is_only_tail(options: &Options, later_messages: u64, uncommitted: u64) -> bool {
    later_messages < options.page_messages as u64 + TAIL_MESSAGES_PER_WRITE * uncommitted
}

/// A new message is cached while the parent is below this percentage; 0: never.
#[inline(always)]
pub fn parent_threshold(parent: Parent, queue: &Demand, payment: Payment) -> u32 {
    match payment {
        Payment::Due => threshold_by_lag(parent, queue, FREE_START_PERCENT, FREE_START_PERCENT),
        Payment::Reserved => parent.cache_mark(queue),
    }
}

/// The threshold is higher for a queue whose consumers keep up, or are less than a page or a fair share behind.
#[inline]
pub(super) fn threshold_by_lag(parent: Parent, queue: &Demand, keeping_up: u32, little_behind: u32) -> u32 {
    // The limit at which this cache would be a fair share. This runs for each message, so it avoids a division.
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

    // A large message lowers the threshold by its size in whole percent, so that none overshoots it by more than 1 %.
    let hundredfold_size = queue.message_bytes.saturating_mul(100);
    if hundredfold_size <= parent.limit {
        return threshold;
    }
    std::hint::cold_path();
    u64::from(threshold).saturating_sub(hundredfold_size / parent.limit) as u32
}

/// This function and those below it are needed only for `push_reserved`.
///
/// Whether a reserved message is cached beyond the thresholds. An uncommitted one is, because dropping it would free
/// nothing, and so is one that consumers with nothing in flight will take at once. Neither is cached behind many
/// committed messages. `undelivered` includes the `uncommitted` ones.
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
    let has_unoccupied_consumers = queue.has_consumers && queue.held_bytes == 0;
    write == Write::Uncommitted || has_unoccupied_consumers
}

/// Whether such a message stays after its commit, as far as the queue's own limit (0: none) goes. `committed_bytes` is
/// the usage without the uncommitted writes.
pub fn queue_keeps_committed(options: &Options, committed_bytes: u64, limit: u64, queue: &Demand) -> bool {
    limit == 0 || bytes_below(committed_bytes, limit, options.high_percent) > 0 || is_at_most_behind(queue, 0)
}

/// The same at a parent.
pub fn parent_keeps_committed(parent: Parent, committed_bytes: u64, queue: &Demand) -> bool {
    let is_below_threshold = bytes_below(committed_bytes, parent.limit, parent.cache_mark(queue)) > 0;
    is_below_threshold || is_at_most_behind(queue, parent.share() / KEEPING_UP_DIVISOR)
}

/// Whether the queue has consumers, and at most `bytes` in flight and in its cache.
fn is_at_most_behind(queue: &Demand, bytes: u64) -> bool {
    queue.has_consumers && queue.held_bytes + queue.cached_bytes <= bytes
}
