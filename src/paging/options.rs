//! The settings of a queue.

use crate::cursor;

/// The options of a new queue, to pass to a group's `add_queue`.
///
/// The default suits most queues: no memory limit of their own, no hard limit, and pages of up to 200 messages or 1
/// MiB. The values are checked by `add_queue`, and only the memory limit can be changed afterwards.
///
/// ```
/// let options = queuecore::group::QueueOptions::default().with_limit(64 << 20).with_page_messages(1000);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[must_use]
pub struct QueueOptions {
    pub(super) limit: u64,
    cursor: cursor::Options,
    page_messages: Option<usize>,
    page_bytes: Option<u64>,
    pub(super) has_hard_limit: bool,
    pub(super) store_expires_rows: bool,
}

impl QueueOptions {
    /// Sets the queue's own memory limit, in bytes, up to 2^56. The default of 0 means that only the parents' limits
    /// apply.
    ///
    /// The limit covers cached and in-flight messages, and bytes that producers reserve on the queue's tracker. At its
    /// high-water mark, by default 70 % of the limit, the queue stops caching and reading until consumers acknowledge
    /// messages. To change the limit later, call `set_limit` on the queue's tracker.
    pub fn with_limit(self, bytes: u64) -> QueueOptions {
        QueueOptions { limit: bytes, ..self }
    }

    /// Sets the maximum number of messages in one store read. It must be at least 1, is capped at 65,536, and defaults
    /// to 200.
    pub fn with_page_messages(self, page_messages: usize) -> QueueOptions {
        QueueOptions { page_messages: Some(page_messages), ..self }
    }

    /// Sets the maximum size of one store read in bytes, although a read always has room for one message, even with 0.
    /// It is capped at 2^40, and defaults to 1 MiB. Under memory pressure, the group may read smaller pages.
    pub fn with_page_bytes(self, page_bytes: u64) -> QueueOptions {
        QueueOptions { page_bytes: Some(page_bytes), ..self }
    }

    /// Sets how the queue caches new messages and reads its backlog.
    ///
    /// - `high_percent` is the high-water mark, at which the queue stops caching and reading, as a percentage of [its
    ///   own limit](QueueOptions::with_limit). It must be between 1 and 100, and defaults to 70.
    /// - `page_messages` and `page_bytes` apply unless you also call their own setters, in any order.
    /// - `lazy_dispatch` reads only as many messages as a pull asks for, which rules out read-ahead. It is off by
    ///   default.
    /// - `bypass_cache` sends every new message to the backlog instead of caching it. It is off by default.
    pub fn with_cursor_options(self, options: cursor::Options) -> QueueOptions {
        QueueOptions { cursor: options, ..self }
    }

    /// Sets whether the queue waits for memory instead of taking a parent tracker beyond 110 % of its limit. It is off
    /// by default.
    ///
    /// Without a hard limit, a queue with nothing in flight may always load one message, so that it cannot starve, but
    /// those messages add up over many queues. With one, the queue waits for the reserve pool in FIFO order, so stalled
    /// consumers of other queues can block it, and a pull fails with [`Error::Full`](crate::Error::Full) if the next
    /// message is larger than a parent's limit. The bound of 110 % holds only if every queue has this option.
    ///
    /// Unlike a bare cursor, such a queue need not be pulled when it becomes ready, because `tick` releases memory that
    /// was reserved for a pull that never came.
    pub fn with_hard_limit(self, has_hard_limit: bool) -> QueueOptions {
        QueueOptions { has_hard_limit, ..self }
    }

    /// Declares that the queue's store deletes rows without telling the group, as with a TTL of its own. It is off by
    /// default.
    ///
    /// The queue then takes every absent row for an expired one, instead of failing with
    /// [`Error::Missing`](crate::Error::Missing). It therefore cannot notice a read that skips messages, so prefer to
    /// report each deleted row with `remove_message` if you can.
    pub fn with_store_expires_rows(self, store_expires_rows: bool) -> QueueOptions {
        QueueOptions { store_expires_rows, ..self }
    }

    pub(super) fn for_cursor(&self) -> cursor::Options {
        cursor::Options {
            page_messages: self.page_messages.unwrap_or(self.cursor.page_messages),
            page_bytes: self.page_bytes.unwrap_or(self.cursor.page_bytes),
            ..self.cursor
        }
    }
}
