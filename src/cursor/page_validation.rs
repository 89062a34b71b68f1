//! Checks that a page from the store is in order, and within the range and the bounds of its read.

use super::{Fetch, Message};
use crate::error::{Error, Result, messages};

/// The rules for pages that are filled one message at a time. `page_bytes` includes the message in question.
impl Fetch {
    /// Whether the message fits after `previous`, the page's last sequence number. An error invalidates the whole page.
    #[inline]
    pub(crate) fn accepts(
        &self,
        previous: Option<u64>,
        sequence: u64,
        page_bytes: u64,
    ) -> crate::Result<bool> {
        if previous.map_or(sequence < self.first, |previous| sequence <= previous) {
            return Err(Error::BadPage(messages::BELOW_RANGE_OR_OUT_OF_ORDER));
        }
        Ok(sequence <= self.last && (previous.is_none() || page_bytes <= self.max_bytes))
    }

    /// Whether another message could follow this one.
    #[inline]
    pub(crate) fn has_room_after(&self, sequence: u64, page_bytes: u64) -> bool {
        sequence < self.last && page_bytes < self.max_bytes
    }
}

/// Checks a page for which the store has returned `count`.
pub(crate) fn check_page(fetch: &Fetch, max_messages: usize, count: usize, page: &[Message]) -> Result<()> {
    let bytes: u64 = page.iter().map(|message| u64::from(message.size_bytes)).sum();
    if count > max_messages {
        Err(Error::BadPage(messages::TOO_MANY_MESSAGES))
    } else if count > 1 && bytes > fetch.max_bytes {
        Err(Error::BadPage(messages::TOO_MANY_BYTES))
    } else if !page.iter().all(|message| (fetch.first..=fetch.last).contains(&message.sequence)) {
        Err(Error::BadPage(messages::OUTSIDE_RANGE))
    } else if !page.is_sorted_by(|one, next| one.sequence < next.sequence) {
        Err(Error::BadPage(messages::OUT_OF_ORDER))
    } else {
        Ok(())
    }
}
