//! The cursor's side of the read limit. `group/read_limit.rs` explains the limit, and decides when a queue's turn at
//! the store comes.
//!
//! If a read has to wait for the read limit, the group closes the cursor's [`ReadGate`] before the pull, which then
//! queues the read instead of starting it. On its turn at the store, the cursor reads without another pull, because
//! holding capacity under the read limit until a consumer returns could block all other queues.

use super::call::Notify;
use super::read::Step;
use super::{Cursor, ReadSummary, Store};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// Whether the read limit lets a pull start a read, or makes it queue the read. Retries of failed reads always start.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ReadGate {
    Open,
    /// The pull queues its read at the group's read limit, and reserves no memory for it.
    Closed,
    /// Like `Closed`, for a queue that has been waiting for a parent's memory. The pull queues its read only once that
    /// memory is granted, and keeps the granted bytes.
    ClosedAfterGrant,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum QueuedRead {
    None,
    InLine,
    /// The read's turn at the store has come, and the group is sizing its page. This state ends within that group call.
    OnTurn,
}

/// The methods with which a group enforces its read limit.
impl<S: Store> Cursor<S> {
    /// Whether a read is in progress that counts against the read limit, which a retry of a failed read does not.
    #[inline]
    pub(crate) fn is_reading_first_attempt(&self) -> bool {
        self.read_state.is_reading() && !self.read_state.is_retry() && !self.holds_page()
    }

    #[inline]
    pub(crate) fn has_queued_read(&self) -> bool {
        self.read_state.queued == QueuedRead::InLine
    }

    /// Sets whether the queue returns to whole pages as soon as a store outage is over (`failed_reads::ends_outage`).
    #[inline]
    pub(crate) fn set_detects_outages(&mut self, detects_outages: bool) {
        self.read_state.detects_outages = detects_outages;
    }

    /// Begins a queued read's turn at the store. The group may then evict, but must call `read_on_turn` before
    /// returning.
    pub(crate) fn begin_turn(&mut self) {
        self.read_state.queued = QueuedRead::OnTurn;
    }

    /// Starts the queued read as a pull of `credit` messages would, but delivers nothing. A pull that is still waiting
    /// is woken up if it can continue now, and otherwise waits for the read or for memory.
    pub(crate) fn read_on_turn(&mut self, credit: usize) -> ReadSummary {
        self.call(Notify::IfReady, |cursor| {
            (cursor.read_state.queued, cursor.read_state.gate) = (QueuedRead::None, ReadGate::Open);
            // If the store panics, wake this queue's pull, because the broker cannot tell which queue it has to retry.
            if let Err(panic) = catch_unwind(AssertUnwindSafe(|| cursor.load_next(credit))) {
                cursor.end_wait();
                resume_unwind(panic);
            }
            if cursor.consumers.have_left() && !cursor.read_state.is_reading() {
                cursor.evict_after_departure();
            }
        });
        self.read_state.take_summary()
    }

    /// Reads until the next message is cached, or the queue has to wait. One read is attempted even if a requeue has
    /// put that message in the cache meanwhile, because a queue whose consumer keeps requeuing would otherwise never
    /// read.
    fn load_next(&mut self, credit: usize) {
        loop {
            let reads_before = self.read_state.totals().reads;
            match self.load(credit) {
                Ok(Step::Made) if !self.has_next() => {}
                Err(error) if self.read_state.totals().reads > reads_before => {
                    return self.read_state.keep_failure(error);
                }
                // The error occurred before the store was called, so there may be no memory to save it, and the next
                // pull has to reproduce it. That pull must bypass the read limit as a retry, because two such queues
                // would otherwise keep lining up behind each other without ever reporting their errors.
                Err(_) => return self.read_state.note_failed_turn(),
                Ok(_) => return,
            }
        }
    }
}

/// The methods with which a pull obeys the read limit.
impl<S: Store> Cursor<S> {
    #[inline]
    pub(super) fn must_queue_read(&self) -> bool {
        self.read_state.gate != ReadGate::Open && !self.read_state.is_retry()
    }

    /// Queues the read at the group's read limit without reserving memory, and returns true. Returns false if the queue
    /// has to wait for memory first: either its own limit forbids a read, so that it could not use its turn at the
    /// store, or it is already waiting for a parent's memory, and would lose its place in that line.
    #[cold]
    pub(super) fn try_queue_read_without_memory(&mut self) -> bool {
        if self.read_state.gate == ReadGate::ClosedAfterGrant || !self.does_own_limit_allow_read() {
            return false;
        }
        self.waiter.end_all_requests(&mut self.account);
        self.release_or_abandon_reserved();
        self.read_state.queued = QueuedRead::InLine;
        true
    }

    /// Whether the reserved bytes must be kept for a read that is in progress or queued. A queued read loses its bytes
    /// when the consumers leave, as a waiting pull does without a read limit. A held page needs none if it is empty.
    #[inline]
    pub(super) fn has_read_for_reserved(&self) -> bool {
        self.read_state.is_reading() && self.read_state.held_page().is_none_or(|page| !page.is_empty())
            || self.read_state.is_queued() && !self.consumers.have_left()
    }
}
