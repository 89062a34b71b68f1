//! The rules that decide what is in memory. They know no store, no tracker and no clock, so a broker that keeps its own
//! cursors can use them too.
//!
//! The less urgent a use of memory is, the earlier a parent refuses it:
//!
//! | up to | of a parent's limit may be filled with |
//! |---|---|
//! | 70 % | new messages of any queue |
//! | 90 % | new messages of queues whose consumers keep up, and whole pages |
//! | 98 % | half a share of such new messages, and room for a read of unknown size |
//! | 100 % | what consumers ask for, or a share if that is more |
//! | 110 % | the guaranteed shares, which are borrowed from the parent's budget |
//!
//! ```
//! use queuecore::cursor::policy::{Demand, Parent};
//!
//! let broker = Parent::new(1_000_000, 10);
//! let mut queue = Demand::default();
//! assert_eq!(broker.cache_mark(&queue), 70);
//! queue.wanted_bytes = Some(30_000);
//! assert_eq!(broker.read_from_free(950_000, &queue), 30_000);
//! assert_eq!(broker.read_from_free(1_000_000, &queue), 0);
//! assert_eq!(broker.read_from_budget(&queue), 10_000);
//! ```

use crate::error::{Error, Result};

const IDLE_MARK: u32 = 70;
const ACTIVE_MARK: u32 = 90;
const LAST_MARK: u32 = 98;
/// A limit is so many times its budget.
const BUDGETS: u64 = 10;

/// A parent at or above this percentage of its limit gives memory only to queues that use less than their share.
pub(super) const PARENT_MARK: u32 = 90;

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

    /// A queue that was full gets memory again below this percentage. Without the distance, a queue whose usage stays at
    /// the high mark would load one message at a time.
    pub(super) fn resume_percent(&self) -> u32 {
        self.high_percent - self.high_percent / 8
    }
}

/// The usage of a tracker and its limit, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Level {
    pub usage: u64,
    pub limit: u64,
}

impl Level {
    pub fn is_below(self, percent: u32) -> bool {
        u128::from(self.usage) * 100 < u128::from(self.limit) * u128::from(percent)
    }

    fn free(self) -> u64 {
        self.limit.saturating_sub(self.usage)
    }
}

/// What a pull that returned nothing waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wait {
    /// A new message. Consumers hold all others.
    Messages,
    /// The next message is not committed yet.
    Commit,
    /// The queue's usage reached the high mark, and is not yet below 7/8 of it.
    Memory,
    /// A parent's usage is at or above 90 %, and consumers hold more than half of the queue's share.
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

/// A limit that several queues share. Where a queue has more than one, the strictest answer counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Parent {
    limit: u64,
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
        // This runs for each message, so it compares with the share without a division.
        let scaled = queue.cached_bytes.saturating_mul(self.queues).saturating_mul(BUDGETS);
        let mark = match queue.has_consumers {
            true if scaled <= self.limit / 2 => LAST_MARK,
            true if scaled <= self.limit || queue.cached_bytes < queue.page_bytes => ACTIVE_MARK,
            _ => IDLE_MARK,
        };
        // No message takes the usage more than 1 % beyond the mark.
        match queue.message_bytes.saturating_mul(100) {
            size if size <= self.limit => mark,
            size => u64::from(mark).saturating_sub(size / self.limit) as u32,
        }
    }

    /// How many bytes a queue may read into the free memory, if `usage` bytes are in use; 0: none.
    pub fn read_from_free(self, usage: u64, queue: &Demand) -> u64 {
        let room = |percent| room(usage, self.limit, percent);
        let least = self.least_read(queue);
        if room(100) < least {
            return 0;
        }
        let wanted = queue.wanted_bytes.map_or(room(LAST_MARK), |wanted| wanted.max(self.share()));
        wanted.max(room(ACTIVE_MARK)).min(queue.page_bytes).max(least).min(room(100))
    }

    /// How many bytes a queue may read although no memory is free; 0: none. The caller keeps the sum of what is borrowed
    /// within [`Parent::budget`]: shares shrink when queues are added, so they alone are no bound.
    pub fn read_from_budget(self, queue: &Demand) -> u64 {
        // Half a share at least, to avoid short pages.
        if queue.held_bytes > self.share() / 2 {
            return 0;
        }
        (self.share() - queue.held_bytes).min(queue.page_bytes)
    }

    /// The fewest bytes that are worth a read. Without the part of what consumers hold, each acknowledgement at a full
    /// parent would cause a read of one message. A guess never keeps a queue from more than 1 % of the limit.
    pub(super) fn least_read(self, queue: &Demand) -> u64 {
        (queue.held_bytes / 8).min(queue.page_bytes).max(queue.message_bytes).min(self.limit / 100).max(1)
    }
}

/// The bytes from a usage up to a percentage of a limit.
fn room(usage: u64, limit: u64, percent: u32) -> u64 {
    let mark = u128::from(limit) * u128::from(percent) / 100;
    u64::try_from(mark).unwrap_or(u64::MAX).saturating_sub(usage)
}

/// The size of a page.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct PageSize {
    pub bytes: u64,
    /// The queue gets this page even if the trackers have no free memory.
    pub is_guaranteed: bool,
}

#[derive(Default, Debug)]
pub(super) struct Policy {
    /// New messages stay in memory.
    is_caching: bool,
    /// The usage has reached the high mark, and has not been below [`Options::resume_percent`] since.
    is_full: bool,
}

impl Policy {
    /// `is_below`: whether the queue's usage is below a percentage of its limit.
    fn update(&mut self, options: &Options, is_below: impl Fn(u32) -> bool) {
        self.is_full = !is_below(if self.is_full { options.resume_percent() } else { options.high_percent });
    }

    /// Decides whether a new message stays in memory.
    pub fn keeps_new(
        &mut self,
        options: &Options,
        is_below: impl Fn(u32) -> bool,
        is_parent_full: bool,
        has_caught_up: bool,
    ) -> bool {
        self.update(options, is_below);
        let has_space = !options.bypass_cache && !self.is_full && !is_parent_full;
        self.is_caching = has_space && (self.is_caching || has_caught_up);
        self.is_caching
    }

    /// Decides how many bytes a pull may load when memory has no message for it. `parents` are the levels above the queue,
    /// with the number of cursors below each. `held` is what consumers hold.
    ///
    /// Each cursor has a guaranteed share of every parent: all shares together are 1/10 of its limit. So a queue goes on
    /// although others use up the parent. A queue of which consumers hold nothing always goes on, since no
    /// acknowledgement will ever free memory.
    pub fn page_size(
        &mut self,
        options: &Options,
        queue: Level,
        parents: impl Iterator<Item = (Level, u64)> + Clone,
        held: u64,
    ) -> std::result::Result<PageSize, Wait> {
        let share = parents.clone().map(|(parent, cursors)| parent.limit / 10 / cursors.max(1)).min();
        let share = share.unwrap_or(u64::MAX);
        let is_parent_short = parents.clone().any(|(parent, _)| !parent.is_below(PARENT_MARK));
        self.update(options, |percent| queue.is_below(percent));
        let (bytes, is_guaranteed) = if self.is_full {
            if held > 0 {
                return Err(Wait::Memory);
            }
            (share.min(queue.limit / 10), true)
        } else if is_parent_short {
            // Half a share at least, to avoid short pages.
            if held > share / 2 {
                return Err(Wait::Parent);
            }
            (share - held, true)
        } else {
            (parents.map(|(parent, _)| parent.free()).fold(queue.free(), u64::min), false)
        };
        Ok(PageSize { bytes: bytes.min(options.page_bytes), is_guaranteed })
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    const CACHED: Options = Options {
        high_percent: 70,
        page_messages: 200,
        page_bytes: 500,
        lazy_dispatch: false,
        bypass_cache: false,
    };
    const BYPASS: Options = Options { bypass_cache: true, ..CACHED };

    fn queue(usage: u64) -> Level {
        Level { usage, limit: 1_000 }
    }

    #[test]
    fn when_new_messages_stay_in_memory() {
        // caching before (if not, the queue was full), options, usage of the queue, parent full, caught up -> caching
        let rows = [
            (true, CACHED, 0, false, false, true),
            (true, CACHED, 699, false, false, true),
            (true, CACHED, 700, false, true, false),
            (true, CACHED, 0, true, true, false),
            (true, BYPASS, 0, false, true, false),
            (false, CACHED, 0, false, false, false),
            (false, CACHED, 619, false, true, true),
            (false, CACHED, 620, false, true, false),
            (false, CACHED, 700, false, true, false),
            (false, CACHED, 0, true, true, false),
            (false, BYPASS, 0, false, true, false),
        ];
        for (before, options, usage, is_parent_full, has_caught_up, after) in rows {
            let mut policy = Policy { is_caching: before, is_full: !before };
            let is_below = |percent| queue(usage).is_below(percent);
            let row = format!("{before} {usage} {is_parent_full} {has_caught_up}");
            assert_eq!(policy.keeps_new(&options, is_below, is_parent_full, has_caught_up), after, "{row}");
        }
    }

    #[test]
    fn how_much_a_pull_loads() {
        let page = |bytes| Ok(PageSize { bytes, is_guaranteed: false });
        let guaranteed = |bytes| Ok(PageSize { bytes, is_guaranteed: true });
        // full before, usage of the queue and of its parent (limit 4,000, 4 cursors), bytes that consumers hold -> page
        let rows = [
            (false, 0, 0, 0, page(500)),
            (false, 600, 600, 600, page(400)),
            (false, 0, 3_599, 0, page(401)),
            (false, 699, 699, 699, page(301)),
            (false, 700, 700, 700, Err(Wait::Memory)),
            (false, 700, 4_000, 1, Err(Wait::Memory)),
            (false, 700, 700, 0, guaranteed(100)),
            (true, 619, 619, 619, page(381)),
            (true, 620, 620, 620, Err(Wait::Memory)),
            (true, 620, 620, 0, guaranteed(100)),
            (false, 699, 3_600, 699, Err(Wait::Parent)),
            (false, 51, 3_600, 51, Err(Wait::Parent)),
            (false, 50, 3_600, 50, guaranteed(50)),
            (false, 0, 3_600, 0, guaranteed(100)),
            (false, 0, 9_000, 0, guaranteed(100)),
        ];
        for (is_full, usage, parent, held, expected) in rows {
            // The order of the parents makes no difference, and an empty one changes nothing.
            let parents = [(Level { usage: parent, limit: 4_000 }, 4), (Level { usage: 0, limit: 8_000 }, 8)];
            for parents in [&parents[..1], &parents, &[parents[1], parents[0]]] {
                let mut policy = Policy { is_caching: false, is_full };
                let size = policy.page_size(&CACHED, queue(usage), parents.iter().copied(), held);
                assert_eq!(size, expected, "{is_full} {usage} {parent} {held}");
            }
        }
    }

    #[test]
    fn a_queue_without_parents_has_only_its_own_limit() {
        let page_size =
            |usage, held| Policy::default().page_size(&CACHED, queue(usage), [].into_iter(), held);
        assert_eq!(page_size(699, 699), Ok(PageSize { bytes: 301, is_guaranteed: false }));
        assert_eq!(page_size(900, 0), Ok(PageSize { bytes: 100, is_guaranteed: true }));
        assert_eq!(page_size(900, 1), Err(Wait::Memory));
    }
}
