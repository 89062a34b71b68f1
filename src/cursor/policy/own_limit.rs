//! Decides when a queue's own limit stops its caching and reading, and how much of a page fits within that limit.

use super::{Need, Options, bytes_below, percent_to_fit};
use crate::cursor::Message;

/// A full queue resumes once it is this fraction below its high-water mark. Without the gap, a queue whose usage stays
/// at the mark would read one message after each acknowledgement.
const RESUME_GAP_DIVISOR: u32 = 8;

/// From this percentage of its own limit, a queue with nothing to acknowledge or evict counts as filled by its
/// producers. It may then read beyond its limit, because the remaining bytes would allow only tiny pages.
const FILLED_BY_PRODUCERS_PERCENT: u32 = 98;

/// A queue that its producers have filled may read up to this percentage of its own limit. The producers may be waiting
/// for the consumers, so a read that waited for the producers could deadlock.
const FILLED_QUEUE_READ_PERCENT: u32 = 110;

/// Whether a queue is so close to its own limit that it stops caching, and delays reads while it has messages in
/// flight. The state has hysteresis.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Fill {
    NotFull,
    /// The queue has reached its high-water mark, or its next message did not fit within its own limit. It stays full
    /// until its usage is below 7/8 of the high-water mark.
    Full,
}

impl Fill {
    /// Returns the percentage of its own limit from which a queue in this state counts as full.
    #[inline]
    pub fn full_from_percent(self, options: &Options) -> u32 {
        match self {
            Fill::NotFull => options.high_percent,
            Fill::Full => options.high_percent - options.high_percent / RESUME_GAP_DIVISOR,
        }
    }

    /// Returns the updated state. `is_below` tests whether the queue's usage is below a percentage of its own limit.
    #[inline(always)]
    pub fn next(self, options: &Options, is_below: impl FnOnce(u32) -> bool) -> Fill {
        if is_below(self.full_from_percent(options)) { Fill::NotFull } else { Fill::Full }
    }
}

/// Whether the queue's own limit allows a read.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Start {
    Now,
    WhenBelow { percent: u32 },
}

/// Decides whether the queue's own limit allows a read now, and also returns the updated [`Fill`]. A full queue waits
/// if it has messages in flight. A queue whose next message does not fit waits if an acknowledgement or an eviction can
/// make room. `limit` and `is_below` refer to the queue's own tracker.
pub fn may_start(
    options: &Options,
    need: &Need,
    fill: Fill,
    limit: u64,
    is_below: impl Fn(u32) -> bool,
) -> (Start, Fill) {
    let mut resume_percent = Fill::Full.full_from_percent(options);
    // Only one message may exceed the limit, so a later one that does is evicted before a requeued one is read.
    if limit > 0 && need.queue.cached_bytes > limit && need.can_evict {
        return (Start::WhenBelow { percent: resume_percent }, Fill::Full);
    }
    if let Some(fits_below) = need.refused_bytes.and_then(|bytes| percent_to_fit(bytes, limit)) {
        resume_percent = resume_percent.min(fits_below);
        if !is_below(fits_below) && need.can_free_bytes() {
            return (Start::WhenBelow { percent: resume_percent }, Fill::Full);
        }
    }
    let fill = fill.next(options, is_below);
    if fill == Fill::Full && need.queue.in_flight_bytes > 0 {
        return (Start::WhenBelow { percent: resume_percent }, fill);
    }
    (Start::Now, fill)
}

/// Returns how many bytes the queue's own limit leaves for a page. A `limit` of 0 means unlimited.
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

/// The length and size of the prefix of a page that the queue's own limit admits.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Fit {
    pub messages: usize,
    pub bytes: u64,
}

/// Returns the prefix of `page` that fits within the queue's own `limit`, where 0 means unlimited. The first message is
/// accepted at any size, unless an acknowledgement or an eviction could make room for it.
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
