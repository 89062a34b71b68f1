//! The settings of a queue.

use crate::cursor;

/// The settings of a new queue. The default suits most: no limit of its own, and the default options of a cursor.
///
/// ```
/// let options = queuecore::group::QueueOptions::default().with_limit(64 << 20);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[must_use]
pub struct QueueOptions {
    pub(super) limit: u64,
    pub(super) cursor: cursor::Options,
    pub(super) has_hard_limit: bool,
}

impl QueueOptions {
    /// The limit of the queue's tracker, in bytes; 0: none.
    pub fn with_limit(self, bytes: u64) -> QueueOptions {
        QueueOptions { limit: bytes, ..self }
    }

    /// The options of its cursor. The group may make a page smaller than these, but never larger.
    pub fn with_cursor_options(self, options: cursor::Options) -> QueueOptions {
        QueueOptions { cursor: options, ..self }
    }

    /// Without a hard limit, a queue with nothing in flight may always read one message. With it, the queue waits for its turn rather
    /// than take a parent beyond 110 % of its limit. The group gives back a turn that no pull uses.
    pub fn with_hard_limit(self, has_hard_limit: bool) -> QueueOptions {
        QueueOptions { has_hard_limit, ..self }
    }
}
