//! Does a new message stay in memory? If not, it joins the backlog, and is read from the store when its turn has come.
//!
//! 1. The queue must [be caching](is_caching): above all, it is not full, and has no backlog or has caught up.
//! 2. Each parent must be below its [threshold](parent_threshold) for this message. Otherwise a queue with consumers tries
//!    to borrow, as far as `lending::lends_to_cache` allows.
//! 3. A message that its producer has reserved [may stay](may_exceed_thresholds) although 1 or 2 says no. If its write is
//!    uncommitted, the question comes again at the commit.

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

/// Question 1. An evicted entry stops the cache, since a read for it has to come first. `follows_backlog`: the queue's last message is
/// in the backlog. `has_caught_up` costs more than the rest, so it is asked only if it matters.
#[inline(always)]
pub fn is_caching(
    options: &Options,
    fill: Fill,
    has_evicted: bool,
    follows_backlog: bool,
    has_caught_up: impl FnOnce() -> bool,
) -> bool {
    if fill == Fill::Full || options.bypass_cache || has_evicted {
        return false;
    }
    !follows_backlog || has_caught_up()
}

/// Whether a message may be cached behind a backlog of so many ranges. The next one that is not cached begins another range.
pub fn allows_another_range(ranges: usize) -> bool {
    ranges <= MAX_BACKLOG_RANGES
}

/// Whether a queue caches again although its last message is in the backlog. That needs a backlog of less than a page, which
/// `is_only_delayed`: it is behind an uncommitted write, or the read in progress will bring all of it. A queue that always has
/// such a write or read never has an empty backlog, and would never cache again.
pub fn has_caught_up(options: &Options, max_backlog_messages: u64, is_only_delayed: bool) -> bool {
    max_backlog_messages < options.page_messages as u64 && is_only_delayed
}

/// Whether the `later_messages` that a read could not have are only the tail of a busy queue. Behind a long transaction they can be a
/// real backlog, and messages that are cached behind that would take the memory of its pages.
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

    // A message above 1 % of the limit lowers the threshold by its whole percents. So none goes more than 1 % beyond it.
    let hundredfold_size = queue.message_bytes.saturating_mul(100);
    if hundredfold_size <= parent.limit {
        return threshold;
    }
    std::hint::cold_path();
    u64::from(threshold).saturating_sub(hundredfold_size / parent.limit) as u32
}

/// Whether a reserved message stays beyond the thresholds: an uncommitted one, since to drop it would free nothing, or one that
/// an idle consumer takes at once. Neither stays behind many committed messages. `undelivered` includes the `uncommitted` ones.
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
    let has_waiting_consumer = queue.has_consumers && queue.held_bytes == 0;
    write == Write::Uncommitted || has_waiting_consumer
}

/// Whether such a message stays after its commit, as far as the queue's own limit (0: none) goes. `committed_bytes` is the
/// usage without the uncommitted writes.
pub fn queue_keeps_committed(options: &Options, committed_bytes: u64, limit: u64, queue: &Demand) -> bool {
    limit == 0 || bytes_below(committed_bytes, limit, options.high_percent) > 0 || is_at_most_behind(queue, 0)
}

/// The same at a parent.
pub fn parent_keeps_committed(parent: Parent, committed_bytes: u64, queue: &Demand) -> bool {
    let is_below_threshold = bytes_below(committed_bytes, parent.limit, parent.cache_mark(queue)) > 0;
    is_below_threshold || is_at_most_behind(queue, parent.share() / KEEPING_UP_DIVISOR)
}

/// Whether the queue has consumers, and these have at most so many bytes in flight and in the cache.
fn is_at_most_behind(queue: &Demand, bytes: u64) -> bool {
    queue.has_consumers && queue.held_bytes + queue.cached_bytes <= bytes
}
