//! The steps after a store has answered a read: filtering its page, charging it to the trackers, and caching it.

use super::accounting::borrowing;
use super::missing_messages::ledger::{ReadKind, Unread};
use super::page_validation::check_page;
use super::policy::borrowing::unpaid_messages;
use super::policy::caching;
use super::policy::failed_reads::Outcome;
use super::read_causes::diagnosis::{Arrival, FullPage};
use super::read_state::Read;
use super::store::{Fetch, Message, Store};
use super::{Cursor, ReadCause};
use crate::error::{Error, Result};
use crate::memory::{Heap, reserve};
use allocator_api2::vec::Vec;

/// The part of a page that the queue has kept.
struct Cached {
    messages: Vec<Message, Heap>,
    /// Why the next message of the page did not fit, if there was one.
    cut_by: Option<ReadCause>,
}

impl<S: Store> Cursor<S> {
    /// Completes a background read, for which the store has returned [`FETCH_STARTED`](super::FETCH_STARTED), with its
    /// messages or its error code. See [`group::Group::fetched`](crate::group::Group::fetched).
    pub fn fetched(&mut self, page: std::result::Result<&[Message], i32>) -> Result<()> {
        self.complete_read(page.map_err(Error::Store)).map(drop)
    }

    /// Completes the read that the store has run in the background.
    pub(super) fn finish_background_read(&mut self, page: Result<&[Message]>) -> Result<()> {
        let read = self.read_state.take_read()?;
        Ok(self.finish_taken_read(read, page))
    }

    pub(super) fn finish_taken_read(&mut self, read: Read, page: Result<&[Message]>) {
        let is_stale = read.is_stale();
        let result = match page {
            _ if !is_stale && read.postponed_failure.is_some() => self.fail_when_due(read),
            Ok(page) => self.finish_read(read, Ok(page.len()), page),
            Err(error) => self.finish_read(read, Err(error), &[]),
        };
        if let Err(error) = result
            && !is_stale
        {
            self.read_state.keep_failure(error);
        }
        if self.read_state.current().is_none() {
            self.cut_backlog();
        }
        if self.consumers.have_left() {
            self.evict_after_departure();
        }
    }

    /// Caches or discards each message of a page, for which the store has returned `count`.
    pub(super) fn finish_read(
        &mut self,
        mut read: Read,
        count: Result<usize>,
        page: &[Message],
    ) -> Result<()> {
        let checked = count.and_then(|count| check_page(read.fetch(), read.max_messages(), count, page));
        match checked.and_then(|()| self.cache_page(&mut read, page)) {
            Ok(Cached { messages: cached, cut_by }) => {
                self.discard_others(page, &cached);
                let arrival = Arrival { rows: page, loaded: cached.len(), cut_by };
                let cause = self.diagnose(&read, &arrival);
                self.note_outcome(Outcome::Loaded { messages: cached.len() }, cause);
                self.note_used_page(&read);
                Ok(())
            }
            Err(error @ Error::Missing { .. }) => self.hold_or_drop(read, page, error),
            Err(error) => {
                self.discard_others(page, &[]);
                self.note_outcome(
                    Outcome::Failed { asked_messages: read.max_messages() },
                    ReadCause::ReadFailure,
                );
                Err(error)
            }
        }
    }

    /// Returns the cause of a successful read, after its page has been cached.
    fn diagnose(&mut self, read: &Read, arrival: &Arrival<'_>) -> ReadCause {
        let full = FullPage { messages: self.options.page_messages, bytes: self.options.page_bytes };
        let cause = self.diagnosis.diagnose(read.bounds(), arrival, full);
        self.backlog.lacked_memory_to_cache &= cause == read.bounds().end_of_range;
        if let Some(deleted) = read.deleted() {
            deleted.iter().for_each(|sequence| self.diagnosis.note_deleted(*sequence, &self.backlog));
        } else {
            self.diagnosis.forget_previous_page();
        }
        cause
    }

    pub(super) fn note_outcome(&mut self, outcome: Outcome, cause: ReadCause) {
        self.read_state.note_outcome(outcome, cause);
        self.diagnosis.last_cause = Some(cause);
    }

    /// Discards the messages of `page` that are not in `cached`, which must be in the same order.
    pub(super) fn discard_others(&mut self, page: &[Message], cached: &[Message]) {
        if cached.len() == page.len() {
            return;
        }
        let mut cached = cached.iter().peekable();
        for message in page {
            let is_cached = cached.next_if_eq(&message).is_some();
            // If the store has written fewer messages than it reported, the other entries are empty and have no body.
            if !is_cached && message.sequence > 0 {
                self.store.discard(message);
            }
        }
    }

    /// Caches those messages of a valid page that still exist and that fit. Returns them.
    fn cache_page(&mut self, read: &mut Read, mut page: &[Message]) -> Result<Cached> {
        let mut messages = Vec::new_in(self.heap.for_one_call());
        if read.is_stale() {
            return Ok(Cached { messages, cut_by: None });
        }
        let Fetch { first, last, .. } = *read.fetch();
        let is_for_evicted = first < self.backlog.first_sequence();
        reserve(&mut messages, page.len())?;
        let mut withdrawn_through = 0;
        if is_for_evicted {
            // The others are in memory or in flight, removed, or acknowledged and not yet deleted from the store.
            messages.extend(page.iter().filter(|message| self.cache.is_evicted(message.sequence)));
        } else {
            messages.extend(read.not_deleted(page));
            withdrawn_through = self.withdrawn.filter(&mut messages).min(last);
        }

        let passed =
            first..page.last().map_or(last, |last_read| last_read.sequence.max(withdrawn_through)) + 1;
        let kind = if is_for_evicted { ReadKind::Reread } else { ReadKind::Backlog };
        if let Some(gap) = self.find_gap(kind, page, passed, &messages)? {
            page = &page[..page.partition_point(|message| message.sequence < gap)];
            messages.retain(|message| message.sequence < gap);
            withdrawn_through = 0;
        }

        // During the read, consumers may have returned earlier messages, and those may have been evicted.
        let is_next_read = self.cache.first_evicted() >= first;
        let is_next_message = is_next_read && self.cache.first_cached() >= first;
        let need = self.need();
        let payment = match read.spare_bytes() {
            Some(spare_bytes) if !is_next_message => self.reserve_rest_if_free(&messages, spare_bytes),
            _ if borrowing::reserve_rest(&mut self.account, &need, &messages) => Ok(()),
            _ => Err(ReadCause::Memory),
        };
        let paid_for = if payment.is_ok() {
            &messages[..]
        } else {
            &messages[..unpaid_messages(&need, is_next_message)]
        };
        let fit = borrowing::charge_page(&mut self.account, &need, paid_for);

        let first_left_out = messages.get(fit.messages).copied();
        let cut_by = if fit.messages < paid_for.len() {
            Some(ReadCause::QueueLimit)
        } else {
            first_left_out.and(payment.err())
        };
        let refused = if fit.messages == 0 && is_next_read { first_left_out } else { None };
        self.read_state.note_page(page, refused);
        messages.truncate(fit.messages);

        // The read has dealt with all sequences before this one. An empty page says that the range has no messages.
        let end = match (first_left_out, page.last()) {
            (Some(left_out), _) => left_out.sequence,
            // Skipping the rest of a withdrawn span keeps a large rollback from costing a read for each page of its
            // rows.
            (None, Some(last_read)) => last_read.sequence.max(withdrawn_through) + 1,
            (None, None) => last + 1,
        };
        if is_for_evicted {
            self.cache.restore(&messages);
            self.cache.forget_evicted(first, end);
            return Ok(Cached { messages, cut_by });
        }
        if let Err(error) = self.cache.insert_page(&messages, &self.heap) {
            self.account.uncharge_to_reserved(fit.bytes);
            return Err(error);
        }
        self.backlog.remove_loaded(end, messages.len());
        if self.ledger.checks_pages() {
            if self.uncommitted.count() == 0 {
                self.ledger.set_has_forgotten_removal(false);
            }
            let unread = Unread { backlog: &self.backlog, withdrawn: &self.withdrawn };
            self.ledger.note_read(first..end, &messages, unread);
        }
        self.trim_withdrawn();
        if self.backlog.is_empty() {
            self.read_state.note_empty_backlog(messages.len());
        }
        self.read_state.note_read_of_backlog(end > last);
        if self.account.is_in_group() && self.has_read_all_committed(read, end) {
            self.backlog.note_read_all_committed();
        }
        Ok(Cached { messages, cut_by })
    }

    /// Whether a read that has dealt with all sequences before `end` has caught up with the writes. The length of its
    /// page does not tell, since a store may stop early.
    fn has_read_all_committed(&self, read: &Read, end: u64) -> bool {
        let position = read.end_of_committed();
        let later_messages = self.backlog.pushed_since(position);
        end > position.previous
            && self.backlog.range_count() == 1
            && caching::is_only_tail(&self.options, later_messages, self.uncommitted.count() as u64)
    }
}
