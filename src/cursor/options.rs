//! The options of a queue, with their defaults and valid ranges.

use crate::error::{Error, Result};

/// Upper bounds for the options `page_messages` and `page_bytes`. The cursor allocates an entry for each message of a
/// page, and sums of page sizes must not overflow.
const MAX_PAGE_MESSAGES: usize = 1 << 16;
const MAX_PAGE_BYTES: u64 = 1 << 40;

/// The settings for how a queue caches and reads messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Options {
    /// The high-water mark: the queue caches and reads messages until its usage reaches this percentage of its limit.
    pub high_percent: u32,
    /// The maximum number of messages in a page.
    pub page_messages: usize,
    /// The maximum size of a page in bytes. A page has at least one message, whatever its size.
    pub page_bytes: u64,
    /// Whether a read loads only as many messages as the pull asks for.
    pub lazy_dispatch: bool,
    /// Whether every new message goes to the backlog instead of the cache.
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
    /// Checks the options, and limits the size of a page.
    pub(crate) fn check(self) -> Result<Options> {
        if !(1..=100).contains(&self.high_percent) {
            return Err(Error::Invalid {
                argument: "high_percent",
                value: self.high_percent.into(),
                expected: "from 1 to 100",
            });
        }
        if self.page_messages == 0 {
            return Err(Error::Invalid { argument: "page_messages", value: 0, expected: "at least 1" });
        }
        Ok(Options {
            page_messages: self.page_messages.min(MAX_PAGE_MESSAGES),
            page_bytes: self.page_bytes.min(MAX_PAGE_BYTES),
            ..self
        })
    }
}
