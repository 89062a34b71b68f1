//! Starts a store read: chooses its range, reserves its memory and calls the store. `read_completion.rs` has the rest.
//!
//! A store that answers at once and one that answers in the background take the same path.

use super::accounting::borrowing;
use super::accounting::waiter::Memory;
use super::messages::backlog::Range;
use super::missing_messages::ledger::ReadKind;
use super::policy::page_size::{Bound, PageFacts};
use super::policy::{Demand, Wait};
use super::policy::{Need, own_limit, page_size};
use super::read_causes::diagnosis::ReadBounds;
use super::read_limit::QueuedRead;
use super::read_state::Read;
use super::store::{FETCH_STARTED, Fetch, Message, Store};
use super::{Cursor, ReadCause};
use crate::error::{Error, Result};
use crate::memory::reserve;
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
}
