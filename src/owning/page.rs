//! What a store fills.

use super::PullError;
use super::bodies::checked_size;
use super::mailbox::Mailbox;
use crate::cursor::{Fetch, Message};
use crate::error::{Error, Result};
use crate::group::QueueId;
use crate::memory::Shared;
use std::mem::replace;
use std::ops::RangeInclusive;

/// Names a read among all of the process.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct ReadId {
    pub queue: QueueId,
    pub number: u64,
}

/// The messages that a store has read, or why it could not.
pub(super) type Rows<B, E> = std::result::Result<Vec<(Message, B)>, PullError<E>>;
pub(super) type PageMailbox<B, E> = Shared<Mailbox<(ReadId, Rows<B, E>)>>;

/// One read from a store, with bodies of type `B` and the store's error `E`.
///
/// [`add`](Page::add) the queue's messages of its [`range`](Page::range), in order, until that returns false or the store has no more.
/// You may stop early, but do not skip a message. A page that stays empty says that the store has none in the range.
pub struct Page<B, E> {
    id: ReadId,
    fetch: Fetch,
    max_messages: usize,
    rows: Rows<B, E>,
    bytes: u64,
    wants_more: bool,
    /// False once `defer` has moved the read to another page.
    is_open: bool,
    /// `None` once the read is no longer this page's, and in a draft.
    mailbox: Option<PageMailbox<B, E>>,
}

impl<B, E> Page<B, E> {
    /// The queue to read from.
    pub fn queue(&self) -> QueueId {
        self.id.queue
    }

    /// The sequences to read from.
    pub fn range(&self) -> RangeInclusive<u64> {
        self.fetch.first..=self.fetch.last
    }

    /// The most messages that the page takes, for a query's `LIMIT`.
    pub fn max_messages(&self) -> usize {
        self.max_messages
    }

    /// The most bytes that the page takes. Its first message may be larger.
    pub fn max_bytes(&self) -> u64 {
        self.fetch.max_bytes
    }

    /// Adds the next message, and returns whether the page wants more. A message that does not fit or is beyond the range is dropped,
    /// and so is each later one: another read will ask for them.
    ///
    /// A sequence below the range or out of order makes the read fail with [`Error::BadPage`].
    ///
    /// # Panics
    /// If the read has moved to another page with [`defer`](Page::defer).
    pub fn add(&mut self, sequence: u64, size_bytes: usize, body: B) -> bool {
        assert!(self.is_open, "the page was deferred: fill the one that `defer` has returned");
        if self.wants_more {
            self.wants_more = self.append(sequence, size_bytes as u64, body).unwrap_or_else(|error| {
                self.rows = Err(error.into());
                false
            });
        }
        self.wants_more
    }

    /// For a store that must not block: moves the read to a page that you can fill later, on any thread, and then
    /// [`finish`](Page::finish). If that page is dropped instead, the read has failed. It may outlive its queue and its group.
    #[must_use = "a page that is dropped is a failed read"]
    pub fn defer(&mut self) -> Page<B, E> {
        let is_open = replace(&mut self.is_open, false);
        Page { rows: self.take_rows(), is_open, mailbox: self.mailbox.take(), ..*self }
    }

    /// Ends a deferred read, on any thread. This gives the group's signal, and `next_ready` takes the result. After an error, the
    /// next pull that needs the page returns it.
    pub fn finish(mut self, result: std::result::Result<(), E>) {
        let rows = result.map_err(PullError::Store).and(self.take_rows());
        self.post(rows);
    }
}

impl<B, E> Page<B, E> {
    pub(super) fn new(
        id: ReadId,
        fetch: Fetch,
        max_messages: usize,
        mailbox: &PageMailbox<B, E>,
    ) -> Result<Self> {
        mailbox.expect_result()?;
        let mailbox = Some(mailbox.clone());
        Ok(Page {
            id,
            fetch,
            max_messages,
            rows: Ok(Vec::new()),
            bytes: 0,
            wants_more: true,
            is_open: true,
            mailbox,
        })
    }

    /// Ends the read `id` when the store has returned. `None`: the store has deferred it, or has swapped this page for another.
    pub(super) fn into_rows(mut self, id: ReadId) -> Option<Rows<B, E>> {
        self.mailbox.take_if(|_| self.id == id)?.stop_expecting();
        Some(self.take_rows())
    }

    /// Moves the messages added so far to a draft: a page with the same bounds that reports nothing to the group.
    pub(super) fn draft(&mut self) -> Page<B, E> {
        assert!(self.is_open, "the page has already been deferred or submitted");
        Page { rows: self.take_rows(), mailbox: None, ..*self }
    }

    /// Lets `query` fill a draft, and returns the result. The read fails if the query defers or replaces the draft.
    pub(super) fn fill_draft(
        mut self,
        query: impl FnOnce(&mut Self) -> std::result::Result<(), E>,
    ) -> Rows<B, E> {
        let id = self.id;
        query(&mut self).map_err(PullError::Store)?;
        if self.id == id { self.take_rows() } else { Err(PullError::PageDropped) }
    }

    #[inline]
    fn append(&mut self, sequence: u64, size_bytes: u64, body: B) -> Result<bool> {
        let Ok(rows) = &mut self.rows else { return Ok(false) };
        let Fetch { first, last, max_bytes } = self.fetch;
        if sequence < rows.last().map_or(first, |(previous, _)| previous.sequence + 1) {
            return Err(Error::BadPage("a message below the range, or out of order"));
        }
        let bytes = self.bytes.saturating_add(size_bytes);
        if sequence > last || (!rows.is_empty() && bytes > max_bytes) {
            return Ok(false);
        }
        rows.try_reserve(1).map_err(|_| Error::NoMemory)?;
        rows.push((Message { sequence, size_bytes: checked_size(size_bytes)?, ..Message::default() }, body));
        self.bytes = bytes;
        Ok(sequence < last && rows.len() < self.max_messages && bytes < max_bytes)
    }

    fn take_rows(&mut self) -> Rows<B, E> {
        replace(&mut self.rows, Err(PullError::PageDropped))
    }

    pub(super) fn post(&mut self, rows: Rows<B, E>) {
        if let Some(mailbox) = self.mailbox.take() {
            mailbox.post((self.id, rows));
        }
    }
}

impl<B, E> Drop for Page<B, E> {
    fn drop(&mut self) {
        self.post(Err(PullError::PageDropped));
    }
}

impl<B, E> std::fmt::Debug for Page<B, E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Page")
            .field("queue", &self.queue())
            .field("range", &self.range())
            .finish_non_exhaustive()
    }
}
