//! The page that a store fills for one read, either inside `Store::read` or later on any thread.

use super::PullError;
use super::bodies::checked_size;
use crate::cursor::{Fetch, Message};
use crate::error::{Error, Result};
use crate::group::QueueId;
use crate::memory::Shared;
use crate::read_pool::mailbox::Mailbox;
use crate::usage::call_broker;
use std::mem::replace;
use std::ops::RangeInclusive;

/// Identifies a read uniquely within the process.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct ReadId {
    pub queue: QueueId,
    pub number: u64,
}

/// A body in a page. If several destructors panic while a page is dropped, the first panic reaches the caller. The
/// others are contained, because a panic that leaves a destructor during unwinding aborts the process.
pub(super) struct PageBody<B>(Option<B>);

impl<B> PageBody<B> {
    #[inline]
    pub fn into_inner(mut self) -> Option<B> {
        self.0.take()
    }
}

impl<B> Drop for PageBody<B> {
    #[inline]
    fn drop(&mut self) {
        if self.0.is_some() && std::thread::panicking() {
            call_broker(|| drop(self.0.take()));
        }
    }
}

/// The messages that a store has read, or why it could not.
pub(super) type Rows<B, E> = std::result::Result<Vec<(Message, PageBody<B>)>, PullError<E>>;
pub(super) type PageMailbox<B, E> = Shared<Mailbox<(ReadId, Rows<B, E>)>>;

/// One store read: the range of sequence numbers that the group asks for, and the messages that you add to it.
///
/// [`Store::read`](super::Store::read) receives a page, whose `B` and `E` are the store's body and error types.
/// [`add`](Page::add) the queue's messages in the page's [`range`](Page::range), in ascending order, until `add`
/// returns false or the range has no more. You may stop early, but never skip a message. The queue
/// [stops](super::Group::skip_missing) if it can prove a skip, and otherwise takes the message for a deleted one.
///
/// # Threads
/// A page is `Send` if `B` and `E` are `Send`, and `Sync` if they are also `Sync`. To fill it after `read` has
/// returned, or on another thread, call [`defer`](Page::defer). A deferred page does not borrow the group, which stays
/// fully usable, and it may outlive both its queue and its group.
///
/// Finishing or dropping a deferred page can run the group's [wake-up callback](super::Group::on_signal) on the current
/// thread, so do not hold a lock that the callback takes.
pub struct Page<B, E> {
    id: ReadId,
    fetch: Fetch,
    max_messages: usize,
    rows: Rows<B, E>,
    bytes: u64,
    wants_more: bool,
    /// False once `defer` has moved the read to another page.
    is_open: bool,
    /// Receives the result. It is `None` in a draft, and once the read has completed or moved to another page.
    mailbox: Option<PageMailbox<B, E>>,
}

impl<B, E> Page<B, E> {
    /// Returns the ID of the queue whose messages this page asks for.
    pub fn queue(&self) -> QueueId {
        self.id.queue
    }

    /// Returns the inclusive range of sequence numbers to read.
    ///
    /// The range is never empty, and contains no uncommitted message. It may have gaps, and may cover far more messages
    /// than fit in the page.
    pub fn range(&self) -> RangeInclusive<u64> {
        self.fetch.first..=self.fetch.last
    }

    /// Returns the maximum number of messages that the page accepts, which you can use as your query's `LIMIT`.
    ///
    /// It is at least 1, and at most the queue's [`page_messages`](crate::cursor::Options::page_messages) option. It
    /// can differ between reads, and is lower after a failed one.
    pub fn max_messages(&self) -> usize {
        self.max_messages
    }

    /// Returns the maximum total size of the page's messages, in bytes as passed to [`add`](Page::add).
    ///
    /// `add` enforces this limit, but accepts a first message that exceeds it, so that a large message cannot block its
    /// queue. If your query applies the limit itself, it must likewise return at least one message.
    pub fn max_bytes(&self) -> u64 {
        self.fetch.max_bytes
    }

    /// Adds the next message to the page, and returns whether the page accepts any more.
    ///
    /// `size_bytes` is what the memory trackers count for the message; calculate it as for
    /// [`Group::push`](super::Group::push).
    ///
    /// Stop reading when this returns false, which does not tell whether this message was accepted. A message that does
    /// not fit or lies beyond the range is dropped on the calling thread, as is every later one. None of them is lost,
    /// because another read will ask for them.
    ///
    /// The following also return false, and fail the whole read. The pull then reports [`PullError::Group`] with:
    /// - [`Error::BadPage`] if `sequence` is below the range, or not above the previous message's.
    /// - [`Error::Invalid`] if the page would accept the message, but `size_bytes` is 2^32 or more.
    /// - [`Error::NoMemory`] if an allocation fails.
    ///
    /// # Panics
    /// If this page has been [deferred](Page::defer) or submitted to a read pool; fill the page that `defer` returned,
    /// or the one that the query receives. Also if the destructor of a dropped body panics.
    pub fn add(&mut self, sequence: u64, size_bytes: usize, body: B) -> bool {
        let body = PageBody(Some(body));
        assert!(self.is_open, "the page was deferred: fill the one that `defer` has returned");
        if self.wants_more {
            self.wants_more = self.append(sequence, size_bytes as u64, body).unwrap_or_else(|error| {
                self.rows = Err(error.into());
                false
            });
        }
        self.wants_more
    }

    /// Moves the read to a new page, which you can fill after [`Store::read`](super::Store::read) has returned.
    ///
    /// Use this with an asynchronous database client: pass the returned page to your query, and return `Ok(())` from
    /// `read`. Any messages already added move to the new page, and the original accepts no more. Defer a read only
    /// once; a second call on the original returns a page that accepts no messages either. For a blocking client,
    /// prefer a [`read_pool`](super::read_pool), which also handles timeouts and backoff.
    ///
    /// Fill the new page on any thread, and then call [`finish`](Page::finish). Dropping it instead fails the read with
    /// [`PullError::PageDropped`]. Until one of these happens, the queue starts no other read and keeps the page's
    /// memory reserved, so enforce a timeout with [`Group::fail_read`](super::Group::fail_read).
    #[must_use = "a page that is dropped is a failed read"]
    pub fn defer(&mut self) -> Page<B, E> {
        let is_open = replace(&mut self.is_open, false);
        Page { rows: self.take_rows(), is_open, mailbox: self.mailbox.take(), ..*self }
    }

    /// Completes a deferred read: `Ok(())` hands the added messages to the group, and an error fails the read.
    ///
    /// Any thread may call this. It runs the group's [wake-up callback](super::Group::on_signal) on the calling thread
    /// if that is armed, and [`next_ready`](super::Group::next_ready) then collects the result. After an error, the
    /// added bodies are dropped on the calling thread, and the next pull that needs the page returns
    /// [`PullError::Store`].
    ///
    /// A late result is harmless. If the queue was removed or [`fail_read`](super::Group::fail_read) has failed the
    /// read, the group discards the result on its own thread. If the group is gone, this call drops it.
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

    /// Completes the read `id` after `Store::read` has returned. Returns `None` if the store has deferred the read, or
    /// has swapped this page for another.
    pub(super) fn into_rows(mut self, id: ReadId) -> Option<Rows<B, E>> {
        self.mailbox.take_if(|_| self.id == id)?.stop_expecting();
        Some(self.take_rows())
    }

    /// Moves the messages added so far to a draft: a page with the same bounds that reports nothing to the group.
    pub(super) fn draft(&mut self) -> Page<B, E> {
        assert!(
            self.is_open,
            "the page has already been deferred or submitted; do only one of those, once per read"
        );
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
    fn append(&mut self, sequence: u64, size_bytes: u64, body: PageBody<B>) -> Result<bool> {
        let Ok(rows) = &mut self.rows else { return Ok(false) };
        let bytes = self.bytes.saturating_add(size_bytes);
        if !self.fetch.accepts(rows.last().map(|(previous, _)| previous.sequence), sequence, bytes)? {
            return Ok(false);
        }
        rows.try_reserve(1).map_err(|_| Error::NoMemory)?;
        rows.push((Message { sequence, size_bytes: checked_size(size_bytes)?, ..Message::default() }, body));
        self.bytes = bytes;
        Ok(rows.len() < self.max_messages && self.fetch.has_room_after(sequence, bytes))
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
