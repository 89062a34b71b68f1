//! Decides how large a page is.
//!
//! Large pages amortize the cost of a read, but their memory is reserved before the store answers, so pages that are
//! larger than necessary would block other queues. This file limits a page by the queue's options and its quota, and
//! applies the bounds from `own_limit.rs` and `failed_reads.rs`. `borrowing.rs` limits it by the memory that the
//! parents can provide.
//!
//! # Why a page has fewer messages than `page_messages`
//! The store gets a range, a maximum number of messages and a maximum number of bytes. `Cursor::start_read` combines
//! these bounds, and the smallest wins. Each has a [`ReadCause`], which `cursor/read_causes/diagnosis.rs` reports if
//! the page reaches that bound.
//!
//! | Bound | Applies | Cause | Where |
//! |---|---|---|---|
//! | The next message that is in memory or uncommitted | Always. A queue that releases bodies may read up to a page past messages in memory | `EndOfBacklog`, `NotCached` or `Reread` | `Cursor::next_range` |
//! | A quarter of what a failed read requested, multiplied by 4 after each success | Until the bound reaches a whole page, or with a read limit, until `failed_reads::ends_outage` | `ReadFailure` | `failed_reads::next_max_retry_messages` |
//! | The pull's credit | With `lazy_dispatch` | `FullPage` | [`plan_page`] |
//! | The pull's credit | From a parent usage of 90 % while the message size is unknown, as after a restart | `Memory` | [`plan_page`] |
//! | The option `page_bytes` | Always | `FullPage` | [`plan_page`] |
//! | One or four quotas (`group/quotas.rs`), but at least the prefetch window | In a group, from a parent usage of 70 %, and at any usage for 1,000 ticks after a queue with consumers has evicted for a low-watermark notification (`Parent::limits_pages`) | `Quota` | `Queue::limit_page` |
//! | Twice the expected bytes | If messages have grown | The cause of the bound on the number of messages | [`plan_page`] |
//! | `page_bytes`, reduced like the number of messages | In a group, after a failed read, while the message size is unknown | `ReadFailure` | [`plan_page`] |
//! | The free bytes within the queue's own limit | If the queue has a limit | `QueueLimit` | `own_limit::queue_free_bytes` |
//! | What the parents have free or can lend | If the page does not fit below 95 % of a parent's limit | `Memory` | `policy::borrowing::borrowed_page_bytes`, which has examples |
//! | `page_messages` times the largest recent message | To a read-ahead. Its only other bounds are the range and the two options, because it does not start unless a whole page fits | `FullPage` | `Cursor::next_page` |
//!
//! The store may return a shorter page than requested. If producers have used up the queue's own limit during the read,
//! `own_limit::fit_page` also truncates the page on arrival. The statistic `loaded` counts only the messages that
//! remain.

use super::Options;
use crate::cursor::ReadCause;

/// From this parent usage, a queue that knows no message size yet reads only what its consumers ask for. After a
/// restart, thousands of queues would otherwise fill the remaining memory with whole pages that nobody consumes.
const FIRST_PAGE_PERCENT: u32 = 90;

/// A page may use this multiple of its estimated bytes, so that it is not cut short when messages become larger.
const PAGE_HEADROOM_FACTOR: u64 = 2;

/// The inputs from which [`plan_page`] chooses the size of a page.
#[derive(Clone, Copy, Debug)]
pub struct PageFacts {
    /// How many messages the pull asks for.
    pub credit: u64,
    /// How many sequence numbers the range to be read spans. With gaps, `range_max_messages` can be lower.
    pub range_sequences: u64,
    pub range_max_messages: u64,
    /// The cap on the number of messages in a page after failed reads, from `failed_reads::next_max_retry_messages`.
    pub max_retry_messages: usize,
    /// The size of the largest message recently read or left to the store, or `None` if no size is known.
    pub largest_bytes: Option<u64>,
    /// The bytes that the queue's own limit leaves for the page, from `own_limit::queue_free_bytes`.
    pub queue_free_bytes: u64,
    pub is_in_group: bool,
    /// The queue's quota. It has no effect unless it is below the option `page_bytes`.
    pub quota_bytes: u64,
}

/// An upper bound on the messages or bytes of a page, with the cause to report if the page reaches that bound.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Bound {
    pub max: u64,
    pub cause: ReadCause,
}

impl Bound {
    pub fn full_page(max: u64) -> Bound {
        Bound { max, cause: ReadCause::FullPage }
    }

    /// Lowers the bound to `max`. A tie keeps the existing cause, since raising `max` alone would not enlarge the page.
    #[must_use]
    pub fn at_most(self, max: u64, cause: ReadCause) -> Bound {
        if max < self.max { Bound { max, cause } } else { self }
    }
}

/// The planned size of a page, before its memory is reserved at the parents.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct PagePlan {
    pub messages: Bound,
    pub bytes: Bound,
    /// The estimated size of the messages that the pull asks for. While no message size is known, the value is
    /// `u64::MAX` if the page is limited to the pull's credit, and `None` otherwise.
    pub wanted_bytes: Option<u64>,
}

/// Chooses the size of the next page. `are_parents_below` tests whether every parent's usage is below a percentage.
pub fn plan_page(
    options: &Options,
    facts: &PageFacts,
    are_parents_below: impl FnOnce(u32) -> bool,
) -> PagePlan {
    let prefetches =
        !options.lazy_dispatch && (facts.largest_bytes.is_some() || are_parents_below(FIRST_PAGE_PERCENT));
    // The range's length needs no cause of its own: `read_causes/diagnosis.rs` recognizes a page that has exhausted its
    // range.
    let mut messages = Bound::full_page(facts.range_sequences.min(options.page_messages as u64));
    if !prefetches {
        let cause = if options.lazy_dispatch { ReadCause::FullPage } else { ReadCause::Memory };
        messages = messages.at_most(facts.credit, cause);
    }
    messages = messages.at_most(facts.max_retry_messages as u64, ReadCause::ReadFailure);

    let whole_page = Bound::full_page(options.page_bytes).at_most(facts.quota_bytes, ReadCause::Quota);
    let mut bytes = whole_page.at_most(facts.queue_free_bytes, ReadCause::QueueLimit);
    if let Some(largest) = facts.largest_bytes {
        let expected = messages.at_most(facts.range_max_messages, ReadCause::FullPage);
        bytes = bytes.at_most(largest.saturating_mul(PAGE_HEADROOM_FACTOR * expected.max), expected.cause);
    } else if facts.is_in_group && facts.max_retry_messages < options.page_messages {
        // If every retry reserved a whole page, reads that keep timing out would fill the broker's memory.
        let message_bytes = whole_page.max.div_ceil(options.page_messages as u64);
        bytes = bytes.at_most(message_bytes * facts.max_retry_messages as u64, ReadCause::ReadFailure);
    }

    let wanted_bytes = match facts.largest_bytes {
        Some(largest) => Some(largest.saturating_mul(facts.credit)),
        None if prefetches => None,
        None => Some(u64::MAX),
    };
    PagePlan { messages, bytes, wanted_bytes }
}

/// Returns how many bytes of later messages a queue evicts to make room for reading an earlier range.
pub fn bytes_to_evict(page_bytes: u64, largest_bytes: Option<u64>, range_max_messages: u64) -> u64 {
    let range_bytes = largest_bytes.map_or(u64::MAX, |largest| largest.saturating_mul(range_max_messages));
    range_bytes.min(page_bytes).max(1)
}
