//! The steps of a store read: choosing its range, reserving its memory, calling the store, and caching the page.
//!
//! A store that answers at once and one that answers in the background take the same path.

use super::accounting::borrowing;
use super::accounting::waiter::Memory;
use super::messages::backlog::Range;
use super::missing_messages::ledger::{ReadKind, Unread};
use super::page_validation::check_page;
use super::policy::borrowing::unpaid_messages;
use super::policy::failed_reads::Outcome;
use super::policy::page_size::{Bound, PageFacts};
use super::policy::{Demand, Wait, caching};
use super::policy::{Need, own_limit, page_size};
use super::read_causes::diagnosis::{Arrival, FullPage, ReadBounds};
use super::read_limit::QueuedRead;
use super::read_state::Read;
use super::store::{FETCH_STARTED, Fetch, Message, Store};
use super::{Cursor, ReadCause};
use crate::error::{Error, Result};
use crate::memory::{Heap, reserve};
use crate::usage::ReservedBytes;
use allocator_api2::vec::Vec;

/// What a pull can read if the cache lacks the next message.
pub(super) enum NextRange {
    /// No message in this range has a body in memory, unless the queue releases bodies (see `Cache::evicted_range`).
    Readable(Range),
    /// There is nothing to read until the broker pushes, commits or completes a read, or a queued read gets its turn.
    None(Wait),
}

/// The result of one step towards having the next message in the cache.
pub(super) enum Step {
    Made,
    MustWait(Wait),
}

/// The part of a page that the queue has kept.
struct Cached {
    messages: Vec<Message, Heap>,
    /// Why the next message of the page did not fit, if there was one.
    cut_by: Option<ReadCause>,
}

impl<S: Store> Cursor<S> {
    /// Returns the oldest messages that are only in the store. If there are none to read, the reason for waiting is
    /// valid only while the cache lacks the next message.
    #[inline(always)]
    pub(super) fn next_range(&self) -> NextRange {
        let (first_evicted, first_of_backlog) = (self.cache.first_evicted(), self.backlog.first_sequence());
        let range = if first_evicted < first_of_backlog {
            self.cache.evicted_range(first_evicted, first_of_backlog)
        } else if let Some(range) = self.backlog.first_range() {
            range
        } else if self.cache.cached_count() > 0 {
            return NextRange::None(Wait::Commit);
        } else {
            return NextRange::None(Wait::Messages);
        };
        let first_uncommitted = self.uncommitted.first_sequence();
        if first_uncommitted <= range.first || self.read_state.is_reading() || self.read_state.is_queued() {
            return NextRange::None(Wait::Commit);
        }
        NextRange::Readable(Range { last: range.last.min(first_uncommitted - 1), ..range })
    }

    /// Returns the state of a queue that has to read, as input for the rules in `policy/`.
    #[inline]
    pub(super) fn need(&self) -> Need {
        // Some of the uncommitted messages may be in the backlog. Then this misses a message that could be evicted.
        let can_evict = self.cache.cached_count() > self.uncommitted.count();
        Need {
            queue: self.demand(),
            refused_bytes: self.read_state.refused().map(|message| message.size_bytes.into()),
            smallest_bytes: self.read_state.smallest_bytes().unwrap_or(0),
            can_evict,
            has_hard_limit: self.has_hard_limit,
            is_behind_released: self.read_state.refused().is_some()
                && !self.has_hard_limit
                && self.cache.has_only_released_in_flight(),
            // Requeuing a released message can put it ahead of a cached overdraft, which then has to be evicted.
            has_overdraft: can_evict
                && self.account.borrowed_bytes() - self.account.debt() > self.cache.in_flight_bytes(),
        }
    }

    /// Reads for a pull of `credit` messages, or evicts to make that read possible.
    #[inline(never)]
    pub(super) fn load(&mut self, credit: usize) -> Result<Step> {
        let range = match self.next_range() {
            NextRange::Readable(range) => range,
            NextRange::None(reason) => return Ok(Step::MustWait(reason)),
        };
        self.read_state.report_failure()?;
        if self.must_queue_read() && self.try_queue_read_without_memory() {
            return Ok(Step::MustWait(Wait::Commit));
        }
        // Returning consumers may need the bytes that their last pull has abandoned. A queue with a request gets them
        // in its turn instead.
        if !self.waiter.has_request() {
            self.account.adopt_abandoned();
        }

        let need = self.need();
        match self.waiter.reserve_or_request(&mut self.account, &mut self.fill, &self.options, &need)? {
            Memory::Reserved if self.must_queue_read() => self.read_state.queued = QueuedRead::InLine,
            Memory::Reserved => self.start_read(range, credit, &need)?,
            // Later messages must not keep the memory that the next ones need. On the turn of a queued read, consumers
            // may have returned the next ones.
            Memory::Requested(_) if need.can_evict && !self.has_next() => {
                let bytes = page_size::bytes_to_evict(
                    self.quota_bytes,
                    self.read_state.largest_bytes(),
                    range.max_messages,
                );
                let freed = self.evict_newest(bytes, 0);
                self.account.uncharge_to_reserved(freed);
            }
            Memory::Requested(reason) => return Ok(Step::MustWait(reason)),
        }
        Ok(Step::Made)
    }

    /// Chooses the size of a page, reserves its bytes, and asks the store. `policy/page_size.rs` lists all that bounds
    /// that size.
    fn start_read(&mut self, range: Range, credit: usize, need: &Need) -> Result<()> {
        let usage = self.account.usage();
        let facts = PageFacts {
            credit: credit as u64,
            range_sequences: range.sequences(),
            range_max_messages: range.max_messages,
            max_retry_messages: self.read_state.max_retry_messages(),
            largest_bytes: self.read_state.largest_bytes(),
            queue_free_bytes: own_limit::queue_free_bytes(usage.used(), usage.limit(), need.can_free_bytes()),
            is_in_group: self.account.is_in_group(),
            quota_bytes: self.quota_bytes,
        };
        let are_parents_below = |percent| self.account.parents().all(|(usage, _)| usage.is_below(percent));
        let plan = page_size::plan_page(&self.options, &facts, are_parents_below);

        let reserved_before = self.account.reserved();
        let queue = Demand { wanted_bytes: plan.wanted_bytes, ..need.queue };
        let reserved_bytes = borrowing::reserve_page(
            &mut self.account,
            &queue,
            plan.bytes.max,
            &self.consumers,
            self.has_hard_limit,
        );
        let bytes = plan.bytes.at_most(reserved_bytes, ReadCause::Memory);
        let reserved_for_page = self.account.reserved().without(reserved_before);
        self.ask_store(self.new_read(range, plan.messages, bytes), reserved_for_page)
    }

    #[inline(always)]
    pub(super) fn new_read(&self, range: Range, messages: Bound, bytes: Bound) -> Read {
        // Some stores would interpret 0 bytes as "no limit".
        let fetch = Fetch { first: range.first, last: range.last, max_bytes: bytes.max.max(1) };
        let end_of_committed = self.uncommitted.first_position().unwrap_or(self.backlog.end());
        let is_reread = range.first < self.backlog.first_sequence();
        let bounds = ReadBounds {
            last_sequence: range.last.min(end_of_committed.previous),
            is_reread,
            end_of_range: match (is_reread, self.backlog.lacked_memory_to_cache) {
                (true, _) => ReadCause::Reread,
                (false, true) => ReadCause::NotCached,
                (false, false) => ReadCause::EndOfBacklog,
            },
            messages,
            bytes,
        };
        Read::new(fetch, bounds, end_of_committed, &self.heap)
    }

    /// Begins a read whose bytes are reserved, and finishes it if the store answers at once.
    #[inline(always)]
    pub(super) fn ask_store(&mut self, read: Read, reserved_for_page: ReservedBytes) -> Result<()> {
        let mut page = Vec::new_in(self.heap.for_one_call());
        reserve(&mut page, read.max_messages())?;
        page.resize(read.max_messages(), Message::default());

        self.read_state.begin_read(&self.heap)?;
        if read.kind() == ReadKind::Backlog {
            self.ledger.begin_read(read.fetch().first, &self.backlog);
        }
        let count = self.store.fetch(read.fetch(), &mut page).map_err(Error::Store);
        if count == Ok(FETCH_STARTED) {
            self.read_state.keep(read);
            return Ok(());
        }
        page.truncate(count.unwrap_or(0));
        let result = self.finish_read(read, count, &page);
        // This pull could reserve these bytes, so nobody was waiting for them. Releasing them therefore runs no
        // callback, unless another thread has made a request since.
        if !self.holds_page() {
            self.account.release_reserved_up_to(reserved_for_page);
        }
        result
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
        if self.consumers.have_left() {
            self.evict_after_departure();
        }
    }

    /// Caches or discards each message of a page, for which the store has returned `count`.
    fn finish_read(&mut self, mut read: Read, count: Result<usize>, page: &[Message]) -> Result<()> {
        let checked = count.and_then(|count| check_page(read.fetch(), read.max_messages(), count, page));
        match checked.and_then(|()| self.cache_page(&mut read, page)) {
            Ok(Cached { messages: cached, cut_by }) => {
                self.discard_others(page, &cached);
                let arrival = Arrival { rows: page, loaded: cached.len(), cut_by };
                let cause = self.diagnose(&read, &arrival);
                self.note_outcome(Outcome::Loaded { messages: cached.len() }, cause);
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
