//! Tracks the cursor's store read, of which at most one is in progress, and the estimates for sizing the next one.
//!
//! The broker can delete messages while the store is reading them, so a read records those deletions and filters them
//! out of its page. A page's memory is reserved before its size is known, so this file also estimates that size from
//! recent messages.

use super::messages::backlog::Position;
use super::missing_messages::ledger::ReadKind;
use super::policy::failed_reads;
use super::policy::failed_reads::{LastRead, Outcome};
use super::read_causes::ReadCause;
use super::read_causes::diagnosis::ReadBounds;
use super::read_limit::{QueuedRead, ReadGate};
use super::read_summary::ReadSummary;
use super::store::{Fetch, Message};
use crate::error::{Error, Result, messages};
use crate::memory::{Empty, Heap, OnDemand, reserve};
use allocator_api2::vec::Vec;
use std::mem::replace;
use std::num::NonZeroU64;

/// A read in progress records up to this many removals from its range, which can be far longer than a page. With more
/// removals, it is cheaper to discard the page and read again.
const MAX_REMOVED_DURING_READ: usize = 1 << 16;

/// One store read: the requested range and bounds, and the messages deleted from that range since the read began.
pub(super) struct Read {
    fetch: Fetch,
    bounds: ReadBounds,
    /// The position before the oldest uncommitted write when the read began, or else the end of the queue at that time.
    end_of_committed: Position,
    deleted: Deleted,
    /// Set only for a read-ahead. A page above this size is dropped, unless it has the next message to deliver.
    spare_bytes: Option<u64>,
    /// How often the group has reviewed the held page (`missing_messages/mod.rs`).
    pub reviews: u8,
    /// The store's answer, if it was incomplete and the queue holds it.
    held: Option<Vec<Message, Heap>>,
    /// The error of a stopped queue's retry, whose page has been dropped already.
    pub postponed_failure: Option<Error>,
}

/// The messages that the broker has deleted during a read. The page may still contain them.
enum Deleted {
    These(Vec<u64, Heap>),
    /// Any message of the range may have been deleted, so the page is dropped and what remains is read again.
    Unknown,
}

impl Read {
    pub fn new(fetch: Fetch, bounds: ReadBounds, end_of_committed: Position, heap: &Heap) -> Read {
        let deleted = Deleted::These(Vec::new_in(heap.clone()));
        Read {
            fetch,
            bounds,
            end_of_committed,
            deleted,
            spare_bytes: None,
            reviews: 0,
            held: None,
            postponed_failure: None,
        }
    }

    /// Marks this read as a read-ahead, whose page may use up to `spare_bytes`.
    pub fn ahead(self, spare_bytes: u64) -> Read {
        Read { spare_bytes: Some(spare_bytes), ..self }
    }

    pub fn spare_bytes(&self) -> Option<u64> {
        self.spare_bytes
    }

    pub fn fetch(&self) -> &Fetch {
        &self.fetch
    }

    pub fn kind(&self) -> ReadKind {
        if self.bounds.is_reread { ReadKind::Reread } else { ReadKind::Backlog }
    }

    pub fn max_messages(&self) -> usize {
        self.bounds.messages.max as usize
    }

    pub fn bounds(&self) -> &ReadBounds {
        &self.bounds
    }

    pub fn end_of_committed(&self) -> Position {
        self.end_of_committed
    }

    /// Whether the page must be dropped, because the queue was purged during the read or a deletion went unrecorded.
    pub fn is_stale(&self) -> bool {
        matches!(self.deleted, Deleted::Unknown)
    }

    /// Returns the sequence numbers deleted from the range during this read, or `None` if they are unknown.
    pub fn deleted(&self) -> Option<&[u64]> {
        match &self.deleted {
            Deleted::These(sequences) => Some(sequences),
            Deleted::Unknown => None,
        }
    }

    /// Returns the messages of `page` that the broker has not deleted during this read.
    pub fn not_deleted<'a>(&'a mut self, page: &'a [Message]) -> impl Iterator<Item = &'a Message> {
        let (page, deleted): (&[Message], &[u64]) = match &mut self.deleted {
            Deleted::These(sequences) => {
                sequences.sort_unstable();
                (page, sequences)
            }
            Deleted::Unknown => (&[], &[]),
        };
        page.iter().filter(|message| deleted.binary_search(&message.sequence).is_err())
    }

    fn note_deleted(&mut self, sequence: u64) {
        let Deleted::These(sequences) = &mut self.deleted else { return };
        if sequence < self.fetch.first || sequence > self.fetch.last {
            return;
        }
        if sequences.len() < MAX_REMOVED_DURING_READ && reserve(sequences, 1).is_ok() {
            sequences.push(sequence);
        } else {
            self.deleted = Deleted::Unknown;
        }
    }
}

enum State {
    /// No asynchronous read is in progress, and no error is waiting to be reported.
    NoRead,
    /// An asynchronous read is in progress: the store has returned `FETCH_STARTED`.
    Reading(Read),
    /// A read has failed, and no pull has reported that yet. The next pull that needs a read returns the error.
    Failed(Error),
}

/// State that is allocated by the first read. A group frees it when the queue becomes idle.
struct Activity {
    state: State,
    /// What the reads have done since `take_summary`.
    summary: ReadSummary,
}

const NO_ACTIVITY: Activity = Activity { state: State::NoRead, summary: ReadSummary::NONE };

impl Empty for Activity {
    const EMPTY: &Activity = &NO_ACTIVITY;

    fn empty_in(_: &Heap) -> Activity {
        NO_ACTIVITY
    }

    fn is_empty(&self) -> bool {
        matches!(self.state, State::NoRead)
    }
}

/// The range of message sizes from which the next page is estimated. It covers the last page, and the messages that
/// have since joined the backlog, been evicted or had their bodies released.
#[derive(Clone, Copy)]
struct Sizes {
    smallest: u32,
    largest: u32,
}

/// A message that a read has returned, but that was dropped because it did not fit into memory.
#[derive(Clone, Copy)]
pub(super) struct Refused {
    pub sequence: NonZeroU64,
    pub size_bytes: u32,
}

impl Refused {
    /// Returns `None` if the message has the sequence number 0, which no valid page contains.
    fn of(message: Message) -> Option<Refused> {
        Some(Refused { sequence: NonZeroU64::new(message.sequence)?, size_bytes: message.size_bytes })
    }
}

/// The cumulative statistics of a cursor's store reads.
#[derive(Clone, Copy, Default)]
pub(super) struct ReadTotals {
    pub reads: u64,
    pub failed_reads: u64,
    pub loaded: u64,
}

pub(super) struct ReadState {
    activity: OnDemand<Activity>,
    sizes: Option<Sizes>,
    /// The queue's next message, if a read has returned it and it did not fit into memory. The next read waits until
    /// there is room for that message's exact size.
    refused: Option<Refused>,
    /// The cap on a page's messages, which failed reads lower. Successful reads raise it, far beyond any page size.
    max_retry_messages: u32,
    last_read: LastRead,
    // A group with a read limit sets `gate`, `queued` and `detects_outages` (`read_limit.rs`).
    pub gate: ReadGate,
    pub queued: QueuedRead,
    pub detects_outages: bool,
    /// Whether the queue may hold an incomplete page (`missing_messages/mod.rs`).
    pub may_hold: bool,
    /// Whether the last read of the backlog reached the last sequence number that it had requested.
    has_reached_end: bool,
    was_opened: bool,
    /// Whether the first one or two reads after `open` have loaded the whole backlog. Once set, the flag stays set.
    has_loaded_recovered_backlog: bool,
    totals: ReadTotals,
    /// Incremented when a read begins (`begin_read`) or completes (`note_outcome`), for `Cursor::paging_revision`.
    revision: u64,
}

/// Methods that track a read from its start to its completion.
impl ReadState {
    pub fn new() -> ReadState {
        ReadState {
            activity: OnDemand::default(),
            sizes: None,
            refused: None,
            max_retry_messages: u32::MAX,
            last_read: LastRead::Succeeded,
            gate: ReadGate::Open,
            queued: QueuedRead::None,
            detects_outages: false,
            may_hold: false,
            has_reached_end: false,
            was_opened: false,
            has_loaded_recovered_backlog: false,
            totals: ReadTotals::default(),
            revision: 0,
        }
    }

    /// Returns the range and byte limit of the read in progress, if there is one.
    #[inline]
    pub fn current(&self) -> Option<&Fetch> {
        match &self.activity.if_allocated()?.state {
            State::Reading(read) => Some(&read.fetch),
            State::NoRead | State::Failed(_) => None,
        }
    }

    #[inline]
    pub fn is_reading(&self) -> bool {
        self.current().is_some()
    }

    #[inline]
    pub fn is_queued(&self) -> bool {
        self.queued != QueuedRead::None
    }

    /// Whether the last attempt to read has failed, which makes the current or next read a retry.
    #[inline]
    pub fn is_retry(&self) -> bool {
        self.last_read != LastRead::Succeeded
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.activity.state, State::Failed(_))
    }

    #[inline]
    pub fn totals(&self) -> ReadTotals {
        self.totals
    }

    /// Whether a read has started since `take_summary`.
    #[inline(always)]
    pub fn has_started_read(&self) -> bool {
        self.activity.if_allocated().is_some_and(|activity| activity.summary.started > 0)
    }

    /// Returns what the reads have done since the last call of this method.
    #[inline]
    pub fn take_summary(&mut self) -> ReadSummary {
        self.activity
            .get_mut()
            .map_or(ReadSummary::NONE, |activity| replace(&mut activity.summary, ReadSummary::NONE))
    }

    #[cfg(all(feature = "capi", not(loom)))]
    #[inline]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Counts a read that is about to start, and allocates its state so that `keep` and `keep_failure` cannot fail.
    pub fn begin_read(&mut self, heap: &Heap) -> Result<()> {
        self.activity.get_or_allocate(heap)?.summary.note_start();
        self.totals.reads += 1;
        self.revision += 1;
        Ok(())
    }

    /// Saves a read that the store will complete asynchronously.
    pub fn keep(&mut self, read: Read) {
        self.replace_state(State::Reading(read));
    }

    /// Removes and returns the asynchronous read that the store has completed. Fails if no read is in progress.
    pub fn take_read(&mut self) -> Result<Read> {
        match self.replace_state(State::NoRead) {
            State::Reading(read) if read.held.is_none() => Ok(read),
            other => {
                self.replace_state(other);
                Err(messages::NO_READ_IN_PROGRESS)
            }
        }
    }

    /// Keeps a read in progress although the store has answered it, because its page is incomplete.
    pub fn hold(&mut self, read: Read, page: Vec<Message, Heap>) {
        self.keep(Read { held: Some(page), ..read });
    }

    #[inline]
    pub fn held_page(&self) -> Option<&[Message]> {
        match &self.activity.if_allocated()?.state {
            State::Reading(read) => read.held.as_deref(),
            State::NoRead | State::Failed(_) => None,
        }
    }

    pub fn take_held(&mut self) -> Option<(Read, Vec<Message, Heap>)> {
        let Some(State::Reading(read)) = self.state_mut() else { return None };
        let page = read.held.take()?;
        Some((self.take_read().ok()?, page))
    }

    pub fn note_outcome(&mut self, outcome: Outcome, cause: ReadCause) {
        if let Some(activity) = self.activity.get_mut() {
            activity.summary.note_outcome(outcome, cause);
        }
        match outcome {
            Outcome::Loaded { messages } => self.totals.loaded += messages as u64,
            Outcome::Failed { .. } => self.totals.failed_reads += 1,
        }
        let max_retry_messages = if self.detects_outages && failed_reads::ends_outage(self.last_read, outcome)
        {
            usize::MAX
        } else {
            failed_reads::next_max_retry_messages(self.max_retry_messages(), outcome)
        };
        self.max_retry_messages = max_retry_messages.try_into().unwrap_or(u32::MAX);
        self.last_read = outcome.into();
        self.revision += 1;
    }

    /// Saves the error of a failed read, so that the next pull that has to read can return it.
    pub fn keep_failure(&mut self, error: Error) {
        self.replace_state(State::Failed(error));
    }

    /// Records that a queued read failed to start. The next attempt counts as a retry, but its page does not shrink.
    pub fn note_failed_turn(&mut self) {
        if !self.is_retry() {
            self.last_read = LastRead::Failed;
        }
    }

    /// Returns the error that `keep_failure` has saved, if any, and clears it.
    #[inline]
    pub fn report_failure(&mut self) -> Result<()> {
        let State::Failed(error) = self.activity.state else { return Ok(()) };
        self.replace_state(State::NoRead);
        Err(error)
    }

    /// Records that the broker has deleted a message, so that the read in progress does not cache it.
    #[inline]
    pub fn note_deleted(&mut self, sequence: u64) {
        if let Some(State::Reading(read)) = self.state_mut() {
            read.note_deleted(sequence);
        }
    }

    /// Invalidates the page of the read in progress and clears any unreported read error, as after a purge.
    pub fn invalidate(&mut self) {
        let Some(state) = self.state_mut() else { return };
        match state {
            State::Reading(read) => read.deleted = Deleted::Unknown,
            State::Failed(_) => *state = State::NoRead,
            State::NoRead => {}
        }
    }

    /// Frees the allocated state, unless a read is in progress or its failure has yet to be reported.
    pub fn trim(&mut self) {
        self.activity.take_if_empty();
    }

    #[inline]
    fn state_mut(&mut self) -> Option<&mut State> {
        self.activity.get_mut().map(|activity| &mut activity.state)
    }

    #[inline]
    fn replace_state(&mut self, new: State) -> State {
        debug_assert!(
            self.activity.is_allocated() || matches!(new, State::NoRead),
            "`begin_read` must be called before a read or its error is saved"
        );
        self.state_mut().map_or(State::NoRead, |state| replace(state, new))
    }
}

/// Methods that record earlier reads and message sizes, from which the next read is planned.
impl ReadState {
    pub fn max_retry_messages(&self) -> usize {
        self.max_retry_messages as usize
    }

    pub fn smallest_bytes(&self) -> Option<u64> {
        self.sizes.map(|sizes| sizes.smallest.into())
    }

    pub fn largest_bytes(&self) -> Option<u64> {
        self.sizes.map(|sizes| sizes.largest.into())
    }

    pub fn refused(&self) -> Option<Refused> {
        self.refused
    }

    pub fn has_reached_end(&self) -> bool {
        self.has_reached_end
    }

    pub fn note_read_of_backlog(&mut self, has_reached_end: bool) {
        self.has_reached_end = has_reached_end;
    }

    pub fn note_open(&mut self) {
        self.was_opened = true;
    }

    /// Records that the current read has emptied the backlog by loading `messages` messages. Call this before
    /// `note_read_of_backlog`, which overwrites the previous read's `has_reached_end`.
    pub fn note_empty_backlog(&mut self, messages: usize) {
        let reads = self.totals.reads - self.totals.failed_reads;
        let was_first_page_complete = match reads {
            1 => true,
            // The second read found only messages published during the first, or none because the range was too wide.
            2 => self.has_reached_end || messages == 0,
            _ => false,
        };
        if self.was_opened
            && was_first_page_complete
            && !replace(&mut self.has_loaded_recovered_backlog, true)
            && let Some(activity) = self.activity.get_mut()
        {
            activity.summary.catch_up_reads = reads as u32;
            activity.summary.catch_up_loaded = (self.totals.loaded + messages as u64) as u32;
        }
    }

    /// Whether a read is in progress whose byte limit has room for `messages` messages of the largest recent size.
    pub fn is_reading_at_least(&self, messages: u64) -> bool {
        match (self.current(), self.largest_bytes()) {
            (Some(fetch), Some(largest)) => largest.saturating_mul(messages) <= fetch.max_bytes,
            _ => false,
        }
    }

    /// Records the size of a message that will have to be read.
    #[inline]
    pub fn note_size(&mut self, message: &Message) {
        let size = message.size_bytes;
        let sizes = self.sizes.get_or_insert(Sizes { smallest: size, largest: size });
        sizes.smallest = sizes.smallest.min(size);
        sizes.largest = sizes.largest.max(size);
    }

    /// Records an evicted message's size. Also clears `refused`, because the evicted message may have to be read first.
    pub fn note_evicted(&mut self, message: &Message) {
        self.note_size(message);
        self.refused = None;
    }

    /// Forgets the message that did not fit, because a message requeued without its body may have to be read first.
    pub fn forget_refused(&mut self) {
        self.refused = None;
    }

    /// Takes the size estimates from a fetched page. `refused` is the queue's next message if it did not fit into
    /// memory.
    pub fn note_page(&mut self, page: &[Message], refused: Option<Message>) {
        self.refused = refused.and_then(Refused::of);
        let sizes = page.iter().map(|message| message.size_bytes);
        if let (Some(smallest), Some(largest)) = (sizes.clone().min(), sizes.max()) {
            self.sizes = Some(Sizes { smallest, largest });
        }
    }

    /// Clears the size estimates, after the messages that they were based on have been removed or purged.
    pub fn forget_sizes(&mut self) {
        self.sizes = None;
        self.refused = None;
    }
}
