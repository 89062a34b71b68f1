//! Decides whether a read may start, how large its page is, and how much of it fits when it arrives.
//!
//! Large pages amortize the cost of a read, but their memory is reserved before the store answers, so pages that are
//! larger than necessary would block other queues. This file applies the queue's options and its own limit.
//! `lending.rs` has what the parents allow.
//!
//! # Why a page has fewer messages than `page_messages`
//! The store gets a range, a maximum number of messages and a maximum number of bytes. `Cursor::start_read` combines
//! these bounds, and the smallest wins. Each has a [`ReadCause`], which `cursor/read_diagnosis.rs` reports if the page
//! reaches that bound.
//!
//! | Bound | Applies | Cause | Where |
//! |---|---|---|---|
//! | The next message that is in memory or uncommitted | Always. A queue that releases bodies may read up to a page past those in memory | `EndOfBacklog`, `NotCached` or `Reread` | `Cursor::next_range` |
//! | A quarter of what a failed read requested, multiplied by 4 after each success | Until that reaches a whole page, or with a read limit, until [`ends_outage`] | `ReadFailure` | [`next_max_retry_messages`] |
//! | The pull's credit | With `lazy_dispatch` | `FullPage` | [`plan_page`] |
//! | The pull's credit | From 90 % while the message size is unknown, as after a restart | `Memory` | [`plan_page`] |
//! | The option `page_bytes` | Always | `FullPage` | [`plan_page`] |
//! | The quota or four weighted quotas, but at least the prefetch window | In a group, from 70 %, and at any usage for 1,000 ticks after a queue with consumers has evicted for a low-watermark notification (`Parent::limits_pages`). The group lowers `page_bytes` to it beforehand | `Quota` | `Queue::apply_quota` |
//! | Twice the expected bytes | If messages have grown | That of the number of messages | [`plan_page`] |
//! | `page_bytes`, reduced like the number of messages | In a group, after a failed read, while the message size is unknown | `ReadFailure` | [`plan_page`] |
//! | The free bytes within the queue's own limit | If it has one | `QueueLimit` | [`queue_free_bytes`] |
//! | What the parents have free or can lend | If the page does not fit below 95 % | `Memory` | `lending::borrowed_page_bytes`, which has examples |
//! | `page_messages` times the largest recent message | To a read-ahead. Its only other bounds are the range and the two options, because it does not start unless a whole page fits | `FullPage` | `Cursor::next_page` |
//!
//! The store may return less. When the page arrives, [`fit_page`] cuts it if producers have used the queue's bytes
//! meanwhile, and the statistic `loaded` counts only what is left.

use super::thresholds::{
    FILLED_BY_PRODUCERS_PERCENT, FILLED_QUEUE_READ_PERCENT, FIRST_PAGE_PERCENT, PAGE_HEADROOM_FACTOR,
    RESUME_GAP_DIVISOR, RETRY_PAGE_DIVISOR,
};
use super::{Demand, Options, bytes_below, percent_to_fit};
use crate::cursor::{Message, ReadCause};

/// Whether a queue is full, with hysteresis.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Fill {
    NotFull,
    /// It has reached its high-water mark, and has not fallen below 7/8 of that since. Or its next message does not
    /// fit.
    Full,
}

impl Fill {
    /// The percentage of the queue's limit from which it is full now.
    #[inline]
    pub fn full_from_percent(self, options: &Options) -> u32 {
        match self {
            Fill::NotFull => options.high_percent,
            Fill::Full => options.high_percent - options.high_percent / RESUME_GAP_DIVISOR,
        }
    }

    /// The next state. `is_below` compares the queue's usage with a percentage.
    #[inline(always)]
    pub fn next(self, options: &Options, is_below: impl FnOnce(u32) -> bool) -> Fill {
        if is_below(self.full_from_percent(options)) { Fill::NotFull } else { Fill::Full }
    }
}

/// A queue that has to read.
#[derive(Clone, Copy, Debug)]
pub struct Need {
    pub queue: Demand,
    /// The size of the next message, if a read has brought it and it did not fit.
    pub refused_bytes: Option<u64>,
    /// The smallest of the messages that were seen recently; 0: unknown.
    pub smallest_bytes: u64,
    /// The cache has a committed message that is not in flight.
    pub can_evict: bool,
    pub has_hard_limit: bool,
}

impl Need {
    /// Whether an acknowledgement or an eviction can free bytes of this queue.
    pub fn can_free_bytes(&self) -> bool {
        self.queue.held_bytes > 0 || self.can_evict
    }

    /// Whether the queue may load one message that no parent has bytes for. No acknowledgement of its own would free
    /// any.
    pub fn may_overdraw(&self) -> bool {
        self.queue.held_bytes == 0 && !self.has_hard_limit
    }
}

/// Whether the queue's own limit allows a read.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Start {
    Now,
    WhenBelow { percent: u32 },
}

/// A full queue waits for its consumers, if they have anything in flight. So does a queue whose next message does not
/// fit, if it can free bytes. `limit` and `is_below` are those of the queue's tracker. Also returns the next [`Fill`].
pub fn may_start(
    options: &Options,
    need: &Need,
    fill: Fill,
    limit: u64,
    is_below: impl Fn(u32) -> bool,
) -> (Start, Fill) {
    let mut resume_percent = Fill::Full.full_from_percent(options);
    if let Some(fits_below) = need.refused_bytes.and_then(|bytes| percent_to_fit(bytes, limit)) {
        resume_percent = resume_percent.min(fits_below);
        if !is_below(fits_below) && need.can_free_bytes() {
            return (Start::WhenBelow { percent: resume_percent }, Fill::Full);
        }
    }
    let fill = fill.next(options, is_below);
    if fill == Fill::Full && need.queue.held_bytes > 0 {
        return (Start::WhenBelow { percent: resume_percent }, fill);
    }
    (Start::Now, fill)
}

/// What is known of a read before it starts.
#[derive(Clone, Copy, Debug)]
pub struct PageFacts {
    /// How many messages the pull asks for.
    pub credit: u64,
    /// The sequences of the range, and how many messages it has at most.
    pub range_sequences: u64,
    pub range_max_messages: u64,
    /// See [`next_max_retry_messages`].
    pub max_retry_messages: usize,
    /// The largest of the messages that were seen recently. `None`: none was read, evicted or left to the store yet.
    pub largest_bytes: Option<u64>,
    /// See [`queue_free_bytes`].
    pub queue_free_bytes: u64,
    pub is_in_group: bool,
    /// The group has lowered the option `page_bytes` to a quota.
    pub has_quota: bool,
}

/// The most messages or bytes that a page may have, and why.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Bound {
    pub max: u64,
    pub cause: ReadCause,
}

impl Bound {
    /// A bound that follows from the queue's options.
    pub fn full_page(max: u64) -> Bound {
        Bound { max, cause: ReadCause::FullPage }
    }

    /// Applies another bound. In a tie, the earlier one keeps its cause, since lifting the later would gain nothing.
    #[must_use]
    pub fn at_most(self, max: u64, cause: ReadCause) -> Bound {
        if max < self.max { Bound { max, cause } } else { self }
    }
}

/// A page, before the parents have been asked for its bytes.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct PagePlan {
    pub messages: Bound,
    pub bytes: Bound,
    /// The part that consumers ask for now. `None`: it is unknown. `u64::MAX`: all of it, whatever its size.
    pub wanted_bytes: Option<u64>,
}

/// `are_parents_below` compares the usage of all parents with a percentage.
pub fn plan_page(
    options: &Options,
    facts: &PageFacts,
    are_parents_below: impl FnOnce(u32) -> bool,
) -> PagePlan {
    let prefetches =
        !options.lazy_dispatch && (facts.largest_bytes.is_some() || are_parents_below(FIRST_PAGE_PERCENT));
    // The range needs no cause here, because a page with that many messages has reached its end.
    let mut messages = Bound::full_page(facts.range_sequences.min(options.page_messages as u64));
    if !prefetches {
        let cause = if options.lazy_dispatch { ReadCause::FullPage } else { ReadCause::Memory };
        messages = messages.at_most(facts.credit, cause);
    }
    messages = messages.at_most(facts.max_retry_messages as u64, ReadCause::ReadFailure);

    let cause = if facts.has_quota { ReadCause::Quota } else { ReadCause::FullPage };
    let mut bytes =
        Bound { max: options.page_bytes, cause }.at_most(facts.queue_free_bytes, ReadCause::QueueLimit);
    if let Some(largest) = facts.largest_bytes {
        let expected = messages.at_most(facts.range_max_messages, ReadCause::FullPage);
        bytes = bytes.at_most(largest.saturating_mul(PAGE_HEADROOM_FACTOR * expected.max), expected.cause);
    } else if facts.is_in_group && facts.max_retry_messages < options.page_messages {
        // Otherwise the retries at a store that times out would fill the broker with empty pages.
        let message_bytes = options.page_bytes.div_ceil(options.page_messages as u64);
        bytes = bytes.at_most(message_bytes * facts.max_retry_messages as u64, ReadCause::ReadFailure);
    }

    let wanted_bytes = match facts.largest_bytes {
        Some(largest) => Some(largest.saturating_mul(facts.credit)),
        None if prefetches => None,
        None => Some(u64::MAX),
    };
    PagePlan { messages, bytes, wanted_bytes }
}

/// How many bytes a queue evicts, if later messages have the memory that the read of a range needs.
pub fn bytes_to_evict(options: &Options, largest_bytes: Option<u64>, range_max_messages: u64) -> u64 {
    let range_bytes = largest_bytes.map_or(u64::MAX, |largest| largest.saturating_mul(range_max_messages));
    range_bytes.min(options.page_bytes).max(1)
}

/// How a read has ended.
#[derive(Clone, Copy, Debug)]
pub enum Outcome {
    Loaded { messages: usize },
    Failed { asked_messages: usize },
}

/// The bound on the next read's messages, given the bound `most` for the last one.
pub fn next_max_retry_messages(most: usize, outcome: Outcome) -> usize {
    match outcome {
        Outcome::Loaded { .. } => most.saturating_mul(RETRY_PAGE_DIVISOR),
        Outcome::Failed { asked_messages } => (asked_messages / RETRY_PAGE_DIVISOR).max(1),
    }
}

/// How the previous read has ended.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum LastRead {
    Succeeded,
    Failed,
    /// It has asked for only one message.
    FailedAlone,
}

impl From<Outcome> for LastRead {
    fn from(outcome: Outcome) -> LastRead {
        match outcome {
            Outcome::Loaded { .. } => LastRead::Succeeded,
            Outcome::Failed { asked_messages: 1 } => LastRead::FailedAlone,
            Outcome::Failed { .. } => LastRead::Failed,
        }
    }
}

/// Whether a read shows that the size of the page was not at fault: a message that has failed on its own is readable
/// again, or has been removed. The next page can then be whole, so an outage costs one short read instead of four. Only
/// groups with a read limit apply this rule.
pub fn ends_outage(last_read: LastRead, outcome: Outcome) -> bool {
    last_read == LastRead::FailedAlone && matches!(outcome, Outcome::Loaded { .. })
}

/// How many bytes a queue's own limit (0: none) leaves for a page.
pub fn queue_free_bytes(usage: u64, limit: u64, can_free_bytes: bool) -> u64 {
    if limit == 0 {
        return u64::MAX;
    }
    let is_filled_by_producers =
        !can_free_bytes && bytes_below(usage, limit, FILLED_BY_PRODUCERS_PERCENT) == 0;
    if is_filled_by_producers {
        return bytes_below(usage.max(limit), limit, FILLED_QUEUE_READ_PERCENT);
    }
    bytes_below(usage, limit, 100)
}

/// How many messages of a page are accepted, as an overdraft, although the parents have no bytes for it. `is_next`
/// means that no cached message comes before it.
pub fn unpaid_messages(need: &Need, is_next: bool) -> usize {
    if is_next && need.may_overdraw() { 1 } else { 0 }
}

/// The first messages of a page.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Fit {
    pub messages: usize,
    pub bytes: u64,
}

/// The part of a page that fits within the queue's own limit, which is 0 if it has none. The first message is accepted
/// at any size, unless waiting could make it fit.
pub fn fit_page(page: &[Message], usage: u64, limit: u64, can_free_bytes: bool) -> Fit {
    let free_bytes = queue_free_bytes(usage, limit, can_free_bytes);
    let mut fit = Fit::default();
    for message in page {
        let size = u64::from(message.size_bytes);
        if fit.bytes + size > free_bytes {
            let can_wait = fit.messages > 0 || (can_free_bytes && percent_to_fit(size, limit).is_some());
            if can_wait {
                break;
            }
        }
        fit.messages += 1;
        fit.bytes += size;
    }
    fit
}
