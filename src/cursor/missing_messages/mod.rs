//! Keeps a queue from moving past messages that its store has left out of a page.
//!
//! A page is *incomplete* if it lacks a message that has an evicted entry, or if `ledger.rs` proves that it lacks some.
//! The queue uses the rows before the page's first gap, so the next read begins at that gap and asks for it again.
//!
//! If the page begins with the gap, the queue *holds* it for about 100 ticks, because a correct broker may be about to
//! report that it has deleted those rows. A held page counts as a read in progress, but takes no read slot. Dropping it
//! at once would not do: while old messages expire continuously, every page begins with rows that have just been
//! deleted.
//!
//! If the page is still incomplete after that, the queue drops it and reads the gap again. Only the second incomplete
//! page in a row fails its read, with [`Error::Missing`], and the queue has then *stopped*. That read is retried like
//! any other, so the queue resumes by itself if the rows reappear.
//!
//! A stop can last for days, so a stopped queue drops each incomplete page at once, and keeps no memory from other
//! queues. It still waits 100 ticks before it fails that read, which spares the store.

mod late_removals;
pub(super) mod ledger;

use super::call::Notify;
use super::policy::failed_reads::Outcome;
use super::read_state::Read;
use super::store::{END, Message, Store};
use super::{Cursor, ReadCause, ReadSummary};
use crate::error::{Error, Result};
use crate::memory::reserve;
use allocator_api2::vec::Vec;
use ledger::{ReadKind, Unread};
use std::iter::successors;
use std::ops::Range;

/// How often a group reviews a held page before the queue drops it. It does so every two ticks.
const MAX_REVIEWS: u8 = 50;

/// The messages that a page lacks.
struct Missing {
    messages: u64,
    /// The first sequence number of the page's first gap, or [`END`] if only earlier pages had gaps.
    first_gap: u64,
    /// The range of sequence numbers that contains the messages, including both ends.
    first: u64,
    last: u64,
}

impl<S: Store> Cursor<S> {
    /// Checks a page that covers `passed`, and of which the queue would cache `loaded`. If it is incomplete, returns
    /// the sequence number before which the queue may use it, or fails if it has no row before that.
    pub(super) fn find_gap(
        &mut self,
        kind: ReadKind,
        page: &[Message],
        passed: Range<u64>,
        loaded: &[Message],
    ) -> Result<Option<u64>> {
        if !self.ledger.checks_pages() {
            return Ok(None);
        }
        let missing = match kind {
            ReadKind::Reread => self.find_missing_entries(passed, loaded),
            ReadKind::Backlog => self.find_missing_in_backlog(passed, loaded),
        };
        let Some(Missing { messages, first_gap, first, last }) = missing else {
            self.ledger.note_complete_page(kind);
            return Ok(None);
        };
        if self.ledger.try_skip(first, messages) {
            return Ok(None);
        }
        if first_gap != END && page.first().is_some_and(|row| row.sequence < first_gap) {
            self.ledger.note_partial_page(kind);
            return Ok(Some(first_gap));
        }
        self.ledger.note_lacking(page, messages, first, last);
        Err(Error::Missing { first, last, messages })
    }

    fn find_missing_entries(&mut self, passed: Range<u64>, loaded: &[Message]) -> Option<Missing> {
        let next = |from| Some(self.cache.first_evicted_from(from)).filter(|next| *next < passed.end);
        let mut found = loaded.iter().peekable();
        let mut absent = successors(next(passed.start), |sequence| next(sequence + 1))
            .filter(|sequence| found.next_if(|message| message.sequence == *sequence).is_none())
            .filter(|sequence| !self.cache.is_doubtful(*sequence));
        let first = absent.next()?;
        let (messages, last) = absent.fold((1, first), |(count, _), sequence| (count + 1, sequence));
        Some(Missing { messages, first_gap: first, first, last })
    }

    fn find_missing_in_backlog(&self, passed: Range<u64>, loaded: &[Message]) -> Option<Missing> {
        let mut gaps = ledger::gaps(&passed, loaded, &self.withdrawn);
        let first_gap = gaps.next();
        // A page without a gap skips nothing, so it needs checking only as the last of its batch.
        if first_gap.is_none() && passed.end <= self.ledger.batch_last() {
            return None;
        }
        let unread = Unread { backlog: &self.backlog, withdrawn: &self.withdrawn };
        let messages = self.ledger.count_missing(passed.end, loaded, unread);
        (messages > 0).then(|| {
            let last = gaps.next_back().or(first_gap.clone()).map_or(passed.start, |gap| gap.end) - 1;
            let first_gap = first_gap.map_or(END, |gap| gap.start);
            Missing { messages, first_gap, first: self.ledger.first_gap().min(first_gap).min(last), last }
        })
    }

    /// Records that the queue has used a page. If it keeps waiting for late removals and has not caught up, the next
    /// pull that has to read fails.
    #[inline]
    pub(super) fn note_used_page(&mut self, read: &Read) {
        if !read.is_stale() && self.ledger.late_removals.note_page(read.reviews) && !self.backlog.is_empty() {
            self.read_state.keep_failure(Error::LateRemovals);
        }
    }

    /// Holds or drops a page of which the queue can use nothing. Returns `error` if that fails the read.
    #[cold]
    pub(super) fn hold_or_drop(&mut self, mut read: Read, page: &[Message], error: Error) -> Result<()> {
        if self.ledger.is_stopped() {
            self.discard_others(page, &[]);
            read.postponed_failure = Some(error);
            return self.fail_when_due(read);
        }
        let is_second_attempt = self.ledger.has_gap_to_read_again();
        // An empty page is often a busy database's answer, and dropping it wastes no rows.
        let max_reviews = if page.is_empty() && !is_second_attempt { 1 } else { MAX_REVIEWS };
        let mut held = Vec::new_in(self.heap.clone());
        if self.read_state.may_hold && read.reviews < max_reviews && reserve(&mut held, page.len()).is_ok() {
            held.extend_from_slice(page);
            return Ok(self.read_state.hold(read, held));
        }
        self.discard_others(page, &[]);
        self.ledger.note_gap_to_read_again(read.kind());
        if is_second_attempt { self.stop(error) } else { Ok(self.end_read_without_rows()) }
    }

    /// Continues a retry whose page was dropped. If the broker's removals have explained the gap, it ends at once.
    #[cold]
    pub(super) fn fail_when_due(&mut self, read: Read) -> Result<()> {
        match read.postponed_failure.filter(|_| self.ledger.is_page_lacking()) {
            None => Ok(self.end_read_without_rows()),
            Some(_) if self.read_state.may_hold && read.reviews < MAX_REVIEWS => {
                Ok(self.read_state.hold(read, Vec::new_in(self.heap.clone())))
            }
            Some(error) => self.stop(error),
        }
    }

    fn end_read_without_rows(&mut self) {
        self.note_outcome(Outcome::Loaded { messages: 0 }, ReadCause::ReadFailure);
    }

    fn stop(&mut self, error: Error) -> Result<()> {
        self.ledger.note_stop();
        // The retry must not shrink as it does after other failures, because a shorter page could pass the same gap
        // without proof.
        self.note_outcome(Outcome::Failed { asked_messages: usize::MAX }, ReadCause::ReadFailure);
        Err(error)
    }

    /// Sets whether the queue may hold an incomplete page. Without ticks, nothing would end that.
    #[inline]
    pub(crate) fn set_may_hold(&mut self, may_hold: bool) {
        self.read_state.may_hold = may_hold;
    }

    #[inline]
    pub(crate) fn holds_page(&self) -> bool {
        self.read_state.held_page().is_some()
    }

    /// Whether the queue holds a page that the broker's calls may have made complete.
    #[inline]
    pub(crate) fn is_review_due(&self) -> bool {
        self.holds_page() && !self.ledger.is_page_lacking()
    }

    /// Checks a held page again, and then caches it, holds it further or drops it.
    pub(crate) fn review_held_page(&mut self, has_waited: bool) -> ReadSummary {
        self.call(Notify::IfReady, |cursor| {
            if let Some((mut read, page)) = cursor.read_state.take_held() {
                read.reviews += u8::from(has_waited);
                cursor.finish_taken_read(read, Ok(&page));
            }
        });
        self.read_state.take_summary()
    }

    /// Records that the broker has tried to acknowledge a message that is not in flight. If the message was
    /// requeued, the broker may delete its row regardless, so a reread need not find it.
    pub(crate) fn note_late_acknowledgement(&mut self, sequence: u64) {
        if sequence <= self.cache.last_delivered() && self.cache.mark_doubtful(sequence) {
            self.ledger.note_possible_explanation(sequence);
        }
    }

    /// The skip applies only to a new read, because the operator may have restored some of the rows.
    pub(crate) fn skip_missing(&mut self) {
        self.call(Notify::IfReady, |cursor| {
            if cursor.ledger.is_stopped() {
                cursor.ledger.give_up_missing();
                cursor.read_state.invalidate();
            }
        });
    }
}
