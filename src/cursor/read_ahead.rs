//! The cursor's side of read-ahead, **needed only by brokers that turn it on.** `group/read_ahead.rs` decides when to
//! read.
//!
//! No pull is waiting for a page that is read ahead, so the page uses only free bytes, unless consumers need its first
//! message by the time it arrives. If it borrowed or waited for memory, it would compete with more urgent pages.

use super::call::Notify;
use super::messages::backlog::Range;
use super::policy::borrowing;
use super::policy::own_limit;
use super::policy::page_size::Bound;
use super::read::NextRange;
use super::{Cursor, Message, ReadCause, ReadSummary, Store};
use crate::usage::Source;

/// The page that the next read would request if memory were unlimited. Any change of the cursor invalidates it.
pub(crate) struct NextPage {
    /// The number of messages in a whole page, which is the option `page_messages`.
    pub messages: u64,
    /// The estimated size of a whole page, which is at least the size of one message.
    pub bytes: u64,
    /// The estimated size of all messages in the range to be read, assuming that the broker has deleted none.
    pub max_range_bytes: u64,
    /// Whether the previous read of the backlog reached the end of its range, so few messages are likely to follow.
    pub follows_end: bool,
    /// Whether a recent read has failed, or has returned a message that did not fit into memory.
    pub follows_setback: bool,
    range: Range,
    max_bytes: u64,
}

impl<S: Store> Cursor<S> {
    /// Returns the page that a read-ahead would fetch, or `None` if no read can start or no message size is known.
    pub(crate) fn next_page(&self) -> Option<NextPage> {
        let NextRange::Readable(range) = self.next_range() else { return None };
        let message_bytes = self.read_state.largest_bytes()?.max(1);
        let messages = self.options.page_messages as u64;
        let max_bytes = message_bytes.saturating_mul(messages).min(self.options.page_bytes);
        Some(NextPage {
            messages,
            bytes: max_bytes.max(message_bytes),
            max_range_bytes: range.sequences().min(range.max_messages).saturating_mul(message_bytes),
            follows_end: self.read_state.has_reached_end(),
            follows_setback: self.read_state.has_failed()
                || self.read_state.max_retry_messages() < self.options.page_messages
                || self.read_state.refused().is_some(),
            range,
            max_bytes,
        })
    }

    /// Reads `page` ahead if the queue is below its high-water mark and the whole page fits into free bytes. If the
    /// read fails, the next pull that has to read returns the error. Call this only after a pull that has delivered
    /// messages, because a read must not start while the cursor has requests for memory.
    ///
    /// A store returns the first message of a page whatever its size. If that message exceeds `spare_bytes`, the cursor
    /// drops it, unless it is the next message to deliver.
    pub(crate) fn read_if_free(&mut self, page: &NextPage, spare_bytes: u64) -> ReadSummary {
        self.call(Notify::IfReady, |cursor| {
            let usage = cursor.account.usage();
            let is_reserved = usage.is_below(cursor.fill.full_from_percent(&cursor.options))
                && page.bytes <= own_limit::queue_free_bytes(usage.used(), usage.limit(), true)
                && cursor.account.try_reserve(Source::Free, borrowing::free_page_goal(page.bytes));
            if !is_reserved {
                return;
            }
            let messages = Bound::full_page(page.messages.min(page.range.sequences()));
            let reads_before = cursor.read_state.totals().reads;
            let read =
                cursor.new_read(page.range, messages, Bound::full_page(page.max_bytes)).ahead(spare_bytes);
            // Keep only the error of an actual read. An allocation failure before the store was called is ignored.
            if let Err(error) = cursor.ask_store(read, cursor.account.reserved())
                && cursor.read_state.totals().reads > reads_before
            {
                cursor.read_state.keep_failure(error);
            }
        });
        self.read_state.take_summary()
    }

    /// Reserves free bytes for the part of a fetched read-ahead page that exceeds its reserved bytes, without
    /// borrowing. If that fails or the page exceeds `spare_bytes`, the caller must drop the page, and the error says
    /// why.
    pub(super) fn reserve_rest_if_free(
        &mut self,
        page: &[Message],
        spare_bytes: u64,
    ) -> Result<(), ReadCause> {
        let bytes: u64 = page.iter().map(|message| u64::from(message.size_bytes)).sum();
        let missing = bytes.saturating_sub(self.account.reserved().bytes());
        if bytes > spare_bytes {
            // A single message is larger than the whole planned page, so a lack of memory is not the cause.
            return Err(ReadCause::FullPage);
        }
        if missing > 0 && !self.account.try_reserve(Source::Free, borrowing::free_page_goal(missing)) {
            return Err(ReadCause::Memory);
        }
        Ok(())
    }
}
