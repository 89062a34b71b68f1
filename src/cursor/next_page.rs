//! The cursor's side of read-ahead, **needed only by brokers that turn it on.** `group/read_ahead.rs` decides when to
//! read.
//!
//! No pull waits for such a page, so it uses only free bytes, unless it holds the next message by the time it arrives.
//! If it borrowed or waited, it would compete with pages that consumers need now.

use super::backlog::Range;
use super::end_of_call::Notify;
use super::policy::lending;
use super::policy::reading::{self, Bound};
use super::pull::NextRange;
use super::{Cursor, Message, ReadCause, Store};
use crate::usage::Source;

/// What the next read would ask for, if memory were no concern. It holds until the cursor changes.
pub(crate) struct NextPage {
    /// The option `page_messages`.
    pub messages: u64,
    /// The likely size of a whole page. It has at least one message.
    pub bytes: u64,
    /// The likely size of all that the read could reach, if the broker has deleted none of it.
    pub max_range_bytes: u64,
    /// The last read has brought all that its range had.
    pub follows_end: bool,
    /// A recent read has failed, or has returned a message that did not fit.
    pub follows_setback: bool,
    range: Range,
    max_bytes: u64,
}

impl<S: Store> Cursor<S> {
    /// Returns `None` if no read can start, or the size of the messages is unknown.
    pub(crate) fn next_page(&self) -> Option<NextPage> {
        let NextRange::Readable(range) = self.next_range() else { return None };
        let message_bytes = self.reader.largest_bytes()?.max(1);
        let messages = self.options.page_messages as u64;
        let max_bytes = message_bytes.saturating_mul(messages).min(self.full_page_bytes);
        Some(NextPage {
            messages,
            bytes: max_bytes.max(message_bytes),
            max_range_bytes: range.sequences().min(range.max_messages).saturating_mul(message_bytes),
            follows_end: self.reader.has_reached_end(),
            follows_setback: self.reader.has_failed()
                || self.reader.max_retry_messages() < self.options.page_messages
                || self.reader.refused().is_some(),
            range,
            max_bytes,
        })
    }

    /// Reads the page if the queue is not full, and all its bytes are free now. An error waits for the next pull
    /// that has to read. Call it only after a pull that has delivered: the cursor has no requests then.
    ///
    /// A store returns its first message at any size. One above `spare_bytes` is dropped, unless it is the next.
    pub(crate) fn read_if_free(&mut self, page: &NextPage, spare_bytes: u64) {
        self.call(Notify::IfReady, |cursor| {
            let usage = cursor.account.usage();
            let is_reserved = usage.is_below(cursor.fill.full_from_percent(&cursor.options))
                && page.bytes <= reading::queue_free_bytes(usage.used(), usage.limit(), true)
                && cursor.account.try_reserve(Source::Free, lending::free_page_goal(page.bytes));
            if !is_reserved {
                return;
            }
            let messages = Bound::full_page(page.messages.min(page.range.sequences()));
            let reads_before = cursor.reader.totals().reads;
            let read =
                cursor.new_read(page.range, messages, Bound::full_page(page.max_bytes)).ahead(spare_bytes);
            // If an allocation has failed before the store was asked, there was no read.
            if let Err(error) = cursor.ask_store(read, cursor.account.reserved())
                && cursor.reader.totals().reads > reads_before
            {
                cursor.reader.keep_failure(error);
            }
        });
    }

    /// Pays for a page that nobody needs yet, or returns why it has to be dropped. It never borrows.
    pub(super) fn reserve_rest_if_free(
        &mut self,
        page: &[Message],
        spare_bytes: u64,
    ) -> Result<(), ReadCause> {
        let bytes: u64 = page.iter().map(|message| u64::from(message.size_bytes)).sum();
        let missing = bytes.saturating_sub(self.account.reserved().bytes());
        if bytes > spare_bytes {
            // One message has outgrown the whole page, which can happen at any usage.
            return Err(ReadCause::FullPage);
        }
        if missing > 0 && !self.account.try_reserve(Source::Free, lending::free_page_goal(missing)) {
            return Err(ReadCause::Memory);
        }
        Ok(())
    }
}
