//! The cursor's side of the read limit. `group/read_line.rs` explains the limit, and decides when a queue's turn at the
//! store comes.
//!
//! If a read has to wait, the group closes the cursor's gate before the pull, which then queues the read instead of
//! starting it. On its turn, the cursor reads without another pull, because a read slot that waited for a consumer
//! could block all other queues.

use super::end_of_call::Notify;
use super::pull::Step;
use super::{Cursor, Store};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// Whether a pull may start a read, or has to queue it. A retry of a failed read passes any gate.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ReadGate {
    Open,
    /// The pull queues its read, and reserves nothing.
    Closed,
    /// The queue has been waiting for a parent's memory. The pull first completes that wait, and then queues its read
    /// with the bytes that it was granted.
    ClosedAfterGrant,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum QueuedRead {
    None,
    InLine,
    /// The group is sizing its page. This state does not outlast that call.
    OnTurn,
}

/// Methods for the group.
impl<S: Store> Cursor<S> {
    /// Whether a read is in progress that is no retry of a failed one.
    #[inline]
    pub(crate) fn is_reading_first_attempt(&self) -> bool {
        self.reader.is_reading() && !self.reader.is_retry()
    }

    #[inline]
    pub(crate) fn has_queued_read(&self) -> bool {
        self.reader.queued == QueuedRead::InLine
    }

    /// Applies to the next pull that has to read.
    #[inline]
    pub(crate) fn set_read_gate(&mut self, gate: ReadGate) {
        self.reader.gate = gate;
    }

    /// Whether the queue returns to whole pages as soon as an outage is over: see `reading::ends_outage`.
    #[inline]
    pub(crate) fn set_detects_outages(&mut self, detects_outages: bool) {
        self.reader.detects_outages = detects_outages;
    }

    /// `read_on_turn` must follow in the same call of the group, which may evict in between.
    pub(crate) fn begin_turn(&mut self) {
        self.reader.queued = QueuedRead::OnTurn;
    }

    /// Does what the pull of `credit` messages would have done if its gate had been open, but delivers nothing. A pull
    /// that still waits is woken up if it can continue now, and otherwise waits for the read or for memory.
    pub(crate) fn read_on_turn(&mut self, credit: usize) {
        self.call(Notify::IfReady, |cursor| {
            (cursor.reader.queued, cursor.reader.gate) = (QueuedRead::None, ReadGate::Open);
            // The broker cannot tell whose store has panicked, so it would not know to pull at this queue again.
            if let Err(panic) = catch_unwind(AssertUnwindSafe(|| cursor.load_next(credit))) {
                cursor.end_wait();
                resume_unwind(panic);
            }
            if cursor.consumers.have_left() && !cursor.reader.is_reading() {
                cursor.evict_after_departure();
            }
        });
    }

    /// Reads until the cache has the next message, or the queue has to wait. It reads once even if consumers have
    /// returned that message meanwhile, or a consumer that always returns one would lose every turn.
    fn load_next(&mut self, credit: usize) {
        loop {
            let reads_before = self.reader.totals().reads;
            match self.load(credit) {
                Ok(Step::Made) if !self.has_next() => {}
                Err(error) if self.reader.totals().reads > reads_before => {
                    return self.reader.keep_failure(error);
                }
                // There may be no memory to keep an error from before the store was asked, so the next pull has to run
                // into it. That pull must pass the gate, or two such queues would rejoin the line behind each other
                // indefinitely.
                Err(_) => return self.reader.note_failed_turn(),
                Ok(_) => return,
            }
        }
    }
}

/// The steps of a pull.
impl<S: Store> Cursor<S> {
    #[inline]
    pub(super) fn must_queue_read(&self) -> bool {
        self.reader.gate != ReadGate::Open && !self.reader.is_retry()
    }

    /// Queues the read without reserving anything, unless the queue has to wait for memory first: at its own limit,
    /// where a turn would be of no use, or because it has a place in a parent's line. Returns whether the read is
    /// queued.
    #[cold]
    pub(super) fn try_queue_read_without_memory(&mut self) -> bool {
        if self.reader.gate == ReadGate::ClosedAfterGrant || !self.does_own_limit_allow_read() {
            return false;
        }
        self.waiter.end_all_requests(&mut self.account);
        self.release_or_abandon_reserved();
        self.reader.queued = QueuedRead::InLine;
        true
    }

    /// Whether the reserved bytes belong to a read that is in progress or queued. Consumers that leave give up a grant,
    /// as they do without a read limit.
    #[inline]
    pub(super) fn has_read_for_reserved(&self) -> bool {
        self.reader.is_reading() || self.reader.is_queued() && !self.consumers.have_left()
    }
}
