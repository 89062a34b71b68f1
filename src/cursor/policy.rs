//! The rules that decide what is in memory. They know no store, no tracker and no clock, so a broker that keeps its own
//! cursors can use them too.
//!
//! 1. New messages stay in memory while the parent is below 70 %. A queue with consumers may use free memory up to 95 %.
//! 2. Beyond that it borrows from the *budget*, a tenth of the limit. A queue's *share* is the budget divided by the queues.
//! 3. Queues take turns at the first half of the budget. Beyond that, a queue may borrow while enough is left for every queue
//!    to borrow half as much as its consumers hold.
//! 4. A queue whose consumers hold nothing always gets one message.
//!
//! The public methods of [`Parent`] are for brokers in which borrowed bytes count against the limit. Their marks are 70 % for
//! any queue, 90 % for consumers that are less than a page or a share behind, and 98 % for those within half a share.
//!
//! ```
//! use queuecore::cursor::policy::{Demand, Parent};
//!
//! let broker = Parent::new(1_000_000, 10);
//! let mut queue = Demand::default();
//! assert_eq!(broker.cache_mark(&queue), 70);
//! queue.has_consumers = true;
//! assert_eq!((broker.cache_mark(&queue), broker.share()), (98, 10_000));
//! ```

use crate::error::{Error, Result};
use crate::usage::BUDGETS;

const IDLE_MARK: u32 = 70;
const ACTIVE_MARK: u32 = 90;
const LAST_MARK: u32 = 98;

// A queue takes free memory while its parent is below the first mark, and up to the second one. Without the distance, single
// acknowledgements would cause short pages.
pub(super) const START_MARK: u32 = 94;
pub(super) const END_MARK: u32 = 95;

/// How a cursor uses memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Options {
    /// Memory takes new messages and pages until the queue's usage reaches this percentage of its limit.
    pub high_percent: u32,
    /// The most messages of a page.
    pub page_messages: usize,
    /// The most bytes of a page. A page has at least one message, whatever its size.
    pub page_bytes: u64,
    /// Load only as many messages as a pull asks for.
    pub lazy_dispatch: bool,
    /// Keep no new message in memory.
    pub bypass_cache: bool,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            high_percent: 70,
            page_messages: 200,
            page_bytes: 1 << 20,
            lazy_dispatch: false,
            bypass_cache: false,
        }
    }
}

impl Options {
    /// Checks the options, and limits pages to 65,536 messages and 1 TiB.
    pub(super) fn check(self) -> Result<Options> {
        let is_wrong = |argument, value, expected| Err(Error::Invalid { argument, value, expected });
        if !(1..=100).contains(&self.high_percent) {
            return is_wrong("high_percent", self.high_percent.into(), "from 1 to 100");
        }
        if self.page_messages == 0 {
            return is_wrong("page_messages", 0, "at least 1");
        }
        let (page_messages, page_bytes) = (self.page_messages.min(1 << 16), self.page_bytes.min(1 << 40));
        Ok(Options { page_messages, page_bytes, ..self })
    }

    /// The percentage from which a queue is full. One that was full gets memory again only below 7/8 of the high mark.
    /// Without the distance, a queue whose usage stays at the mark would load one message at a time.
    #[inline]
    pub(super) fn full_mark(&self, was_full: bool) -> u32 {
        self.high_percent - if was_full { self.high_percent / 8 } else { 0 }
    }

    /// Whether a message whose bytes are reserved stays in memory beyond the marks: an open write, since to drop it would
    /// free nothing, or one that an idle consumer takes at once. Not behind a backlog: more committed messages than `open` ones.
    pub(super) fn keeps_reserved(&self, queue: &Demand, is_open: bool, messages: u64, open: u64) -> bool {
        !self.bypass_cache
            && messages <= 2 * open
            && (is_open || queue.has_consumers && queue.held_bytes == 0)
    }

    /// Whether such a message stays after its commit, as far as the queue's limit (0: none) goes. Only `committed` bytes count.
    pub(super) fn keeps_committed(&self, committed: u64, limit: u64, queue: &Demand) -> bool {
        limit == 0 || room(committed, limit, self.high_percent) > 0 || queue.keeps_up(0)
    }

    /// Whether a page may have more messages than consumers ask for. Where memory is short, the first one may not: after
    /// a restart, thousands of queues would fill the rest with messages that nobody takes.
    pub(super) fn prefetches(&self, queue: &Demand, is_parent_below: impl Fn(u32) -> bool) -> bool {
        !self.lazy_dispatch && (queue.wanted_bytes.is_some() || is_parent_below(ACTIVE_MARK))
    }
}

/// What a pull that returned nothing waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wait {
    /// A new message. Consumers hold all others.
    Messages,
    /// The store: the next message is not committed yet, or an asynchronous read has not finished.
    Commit,
    /// The queue's usage reached the high mark, and is not yet below 7/8 of it; or the next message does not fit.
    Memory,
    /// A parent has no memory for pages, and the queue cannot borrow from its budget.
    Parent,
}

/// What a queue has, and what it asks for. Start from the default.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Demand {
    /// Somebody takes messages from the queue.
    pub has_consumers: bool,
    /// The messages in memory that no consumer holds.
    pub cached_bytes: u64,
    /// The messages that consumers hold.
    pub held_bytes: u64,
    /// The message that is to be cached, or the likely size of the next one to be read; 0: unknown.
    pub message_bytes: u64,
    /// The messages that consumers ask for now; `None`: their size is unknown.
    pub wanted_bytes: Option<u64>,
    /// A whole page; 1 MiB by default.
    pub page_bytes: u64,
}

impl Default for Demand {
    #[inline]
    fn default() -> Self {
        Demand {
            has_consumers: false,
            cached_bytes: 0,
            held_bytes: 0,
            message_bytes: 0,
            wanted_bytes: None,
            page_bytes: Options::default().page_bytes,
        }
    }
}

impl Demand {
    /// Whether consumers are at most so many bytes behind. What they would read back at once stays in memory at any fill.
    fn keeps_up(&self, bytes: u64) -> bool {
        self.has_consumers && self.held_bytes + self.cached_bytes <= bytes
    }
}

/// A limit that several queues share. Where a queue has more than one, the strictest answer counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Parent {
    pub(super) limit: u64,
    queues: u64,
}

impl Parent {
    /// A limit in bytes (0: unlimited), and the number of queues below it.
    #[inline]
    pub fn new(limit: u64, queues: u64) -> Parent {
        Parent { limit: if limit == 0 { u64::MAX } else { limit }, queues: queues.max(1) }
    }

    /// How many bytes all queues together may borrow beyond the limit.
    pub fn budget(self) -> u64 {
        self.limit / BUDGETS
    }

    /// One queue's part of the budget.
    pub fn share(self) -> u64 {
        self.budget() / self.queues
    }

    /// A new message may be cached while the usage is below this percentage of the limit; 0: never.
    #[inline]
    pub fn cache_mark(self, queue: &Demand) -> u32 {
        self.mark_by_lag(queue, LAST_MARK, ACTIVE_MARK)
    }

    /// The same by rule 1, for a message that no producer has reserved.
    #[inline]
    pub(super) fn free_mark(self, queue: &Demand) -> u32 {
        self.mark_by_lag(queue, START_MARK, START_MARK)
    }

    #[inline]
    fn mark_by_lag(self, queue: &Demand, within_half_a_share: u32, within_a_page: u32) -> u32 {
        // This runs for each message, so it compares with the share without a division.
        let scaled = queue.cached_bytes.saturating_mul(self.queues).saturating_mul(BUDGETS);
        let mark = match queue.has_consumers {
            true if scaled <= self.limit / 2 => within_half_a_share,
            true if scaled <= self.limit || queue.cached_bytes < queue.page_bytes => within_a_page,
            _ => IDLE_MARK,
        };
        // No message takes the usage more than 1 % beyond the mark.
        match queue.message_bytes.saturating_mul(100) {
            size if size <= self.limit => mark,
            size => u64::from(mark).saturating_sub(size / self.limit) as u32,
        }
    }

    /// Whether a reserved message stays after its commit. Only `committed` bytes count.
    pub(super) fn keeps_committed(self, committed: u64, queue: &Demand) -> bool {
        room(committed, self.limit, self.cache_mark(queue)) > 0 || queue.keeps_up(self.share() / 2)
    }

    /// For a broker with its own cursors: how many bytes a queue may read into the free memory, if `usage` bytes are in
    /// use; 0: none. Whole pages up to 90 %, then what consumers ask for or a share.
    pub fn read_from_free(self, usage: u64, queue: &Demand) -> u64 {
        let room = |percent| room(usage, self.limit, percent);
        let least = self.least_read(queue);
        if room(100) < least {
            return 0;
        }
        let unknown = if room(ACTIVE_MARK) > 0 { 0 } else { room(LAST_MARK) };
        let wanted = queue.wanted_bytes.map_or(unknown, |wanted| wanted.max(self.share()));
        wanted.max(room(ACTIVE_MARK)).min(queue.page_bytes).max(least).min(room(100))
    }

    /// How many bytes a queue may read although no memory is free; 0: none. The caller keeps the sum of
    /// what is borrowed within [`Parent::budget`]: shares shrink when queues are added, so they alone are no bound.
    pub fn read_from_budget(self, queue: &Demand) -> u64 {
        // Half a share at least, to avoid short pages.
        if queue.held_bytes > self.share() / 2 {
            return 0;
        }
        (self.share() - queue.held_bytes).min(queue.page_bytes)
    }

    /// A parent with the lower limit and the smaller share of the two.
    pub(super) fn stricter(self, other: Parent) -> Parent {
        let limit = self.limit.min(other.limit);
        Parent::new(limit, limit / (self.limit / self.queues).min(other.limit / other.queues).max(1))
    }

    /// Only such a message may take the last free memory.
    pub(super) fn is_too_large_to_borrow(self, bytes: u64) -> bool {
        bytes > self.budget() / 2
    }

    /// How much of the budget must be left for a queue to borrow out of turn. A fixed part of its share would not do: shares
    /// shrink when queues are added, so the first few queues could take everything.
    pub(super) fn rest_to_borrow(self, queue: &Demand) -> u64 {
        queue.held_bytes.saturating_mul(self.queues) / 2 + self.least_read(queue)
    }

    /// Whether a new message is worth a loan, since consumers would soon read it back.
    pub(super) fn lends_to_cache(self, queue: &Demand) -> bool {
        queue.message_bytes <= queue.page_bytes
            && queue.cached_bytes + queue.message_bytes <= self.share() / 2
    }

    /// The bytes of a borrowed page, if so many are `lent`, and so many of them from the `first_half`. There it is a share, or
    /// what consumers want. Beyond it, pages shrink with the rest of the budget.
    pub(super) fn loan(self, lent: u64, first_half: u64, queue: &Demand) -> u64 {
        let on_turn =
            queue.wanted_bytes.unwrap_or(0).max(self.share()).min(room(first_half, self.budget(), 50));
        let rest = room(lent, self.budget(), 100);
        let out_of_turn =
            if rest >= self.rest_to_borrow(queue) { rest / self.queues.div_ceil(2).max(2) } else { 0 };
        on_turn.max(out_of_turn.min(self.share())).max(self.least_read(queue))
    }

    /// What a queue may keep when its consumers leave, while `others` have so much of the second half of the budget. A tenth
    /// of the budget stays free for the claim of a read.
    pub(super) fn idle_loan(self, others: u64) -> u64 {
        (self.share() / 2).min(room(others, self.budget(), 40))
    }

    /// The fewest bytes that are worth a read. Without the part of what consumers hold, each acknowledgement at a mark
    /// would cause a read of one message.
    pub(super) fn least_read(self, queue: &Demand) -> u64 {
        (queue.held_bytes / 8).min(queue.page_bytes).max(queue.message_bytes).min(self.limit / 100).max(1)
    }

    /// The room without which no read starts. The store returns one message whatever its size, so a hard limit must expect
    /// a large one.
    pub(super) fn least_claim(self, queue: &Demand, has_hard_limit: bool) -> u64 {
        let page = queue.page_bytes.min(self.limit / 100).max(1);
        let (least, most) = if has_hard_limit { (page, self.budget()) } else { (1, page) };
        queue.message_bytes.min(most).max(least)
    }
}

/// The bytes from a usage up to a percentage of a limit.
pub(super) fn room(usage: u64, limit: u64, percent: u32) -> u64 {
    let mark = u128::from(limit) * u128::from(percent) / 100;
    u64::try_from(mark).unwrap_or(u64::MAX).saturating_sub(usage)
}

/// The percentage of a limit (0: none) below which there is room for so many bytes. `None`: no wait would help.
pub(super) fn mark_for(bytes: u64, limit: u64) -> Option<u32> {
    let needed = (limit > 0).then(|| bytes.saturating_mul(100).div_ceil(limit))?;
    (needed < 100).then(|| 100 - needed as u32)
}

/// How many bytes a queue's own limit (0: none) leaves for a page. If producers keep the queue full, and neither an
/// acknowledgement nor an eviction can make room, the queue may use a tenth more.
pub(super) fn queue_room(usage: u64, limit: u64, can_make_room: bool) -> u64 {
    match limit {
        0 => u64::MAX,
        _ if can_make_room || room(usage, limit, LAST_MARK) > 0 => room(usage, limit, 100),
        _ => room(usage.max(limit), limit, 110),
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    /// A share is 1,000 bytes.
    const PARENT: Parent = Parent { limit: 100_000, queues: 10 };

    fn queue() -> Demand {
        Demand { page_bytes: 5_000, ..Demand::default() }
    }

    #[test]
    fn a_full_queue_resumes_below_its_high_mark() {
        assert_eq!([false, true].map(|was_full| Options::default().full_mark(was_full)), [70, 62]);
    }

    #[test]
    fn the_stricter_parent_has_the_lower_limit_and_the_smaller_share() {
        let stricter = PARENT.stricter(Parent::new(1_000_000, 1_000));
        assert_eq!((stricter.limit, stricter.share()), (100_000, 100));
    }

    #[test]
    fn how_far_a_parent_caches() {
        let rows = [
            (false, 0, 1_000, 70),
            (false, 0, 30_000, 40),
            (false, 0, u64::MAX, 0),
            (true, 500, 10, 98),
            (true, 501, 10, 90),
            (true, 4_999, 10, 90),
            (true, 5_000, 10, 70),
        ];
        for row @ (has_consumers, cached_bytes, message_bytes, mark) in rows {
            let queue = Demand { has_consumers, cached_bytes, message_bytes, ..queue() };
            assert_eq!(PARENT.cache_mark(&queue), mark, "{row:?}");
        }
    }

    #[test]
    fn how_much_a_parent_lets_a_queue_read() {
        // usage, held, wanted -> from free memory, from the budget
        let rows = [
            (0, 0, Some(10), 5_000, 1_000),
            (88_000, 500, Some(10), 2_000, 500),
            (95_000, 501, Some(10), 1_000, 0),
            (95_000, 501, Some(4_000), 4_000, 0),
            (95_000, 0, None, 3_000, 1_000),
            (99_900, 800, Some(4_000), 100, 0),
            (99_901, 800, Some(4_000), 0, 0),
            (99_000, 90_000, Some(4_000), 1_000, 0),
            (u64::MAX, 0, Some(10), 0, 1_000),
        ];
        for row @ (usage, held_bytes, wanted_bytes, free, budget) in rows {
            let queue = Demand { held_bytes, wanted_bytes, ..queue() };
            assert_eq!(PARENT.read_from_free(usage, &queue), free, "{row:?}");
            assert_eq!(PARENT.read_from_budget(&queue), budget, "{row:?}");
        }
    }

    #[test]
    fn how_much_its_own_limit_lets_a_queue_read() {
        for (usage, held, room) in [(0, 0, 1_000), (950, 0, 50), (990, 1, 10), (990, 0, 100), (1_070, 0, 30)]
        {
            assert_eq!(queue_room(usage, 1_000, held > 0), room, "{usage} {held}");
        }
    }
}
