//! When a queue reads from its store: rules 9 and 14.
//!
//! A read needs a slot at the store, and memory for its page. Queues wait for each in FIFO order.
//!
//! ```text
//!                      no slot                  no memory
//!   pull ──> Idle ─────────────────> InLine ─────────────────> Starved, AtOwnLimit
//!             │ ^                      │                            │
//!             │ └──────────────────────│────────────────────────────┘ reserves a page, and is reported
//!             v                        v
//!           Running <──────────────────┘
//!             │
//!             └──> Idle, or Failed until a pull has reported the error
//! ```
//! A queue that gets a slot at once can also go straight from `Idle` to `Starved` or `AtOwnLimit`. One whose
//! store has left out its next message is `Paused` instead of `Idle` between its reads.
//!
//! # Why a waiting queue gets its page
//! - Only a read in progress holds a slot, and `next_ready` gives a free one to the first queue in line, whether or not
//!   its consumers are still there. A queue that lacks memory leaves its slot to the next.
//! - A queue that has waited for memory keeps what it then reserves while it waits for a slot, so it cannot alternate
//!   between the two lines forever. If no pull comes for that page, a tick releases it.

// | File | Purpose |
// |---|---|
// | this file | The states of a read, and the lines |
// | `page_size.rs` | How large a page may be, and where its memory comes from |
// | `fetch.rs` | Calling the store, and taking over its answer |
// | `ahead.rs` | Read-ahead |
// | `history.rs` | What a queue remembers of its reads, and the statistics derived from that |

mod ahead;
mod fetch;
mod history;
mod page_size;

pub use ahead::READ_AHEAD_PAUSE_TICKS;
pub use history::ReadHistory;

use super::Group;
use super::lists::{Lists, Slot};
use super::memory::Room;
use super::messages::Query;
use super::queue::{Queue, Report};
use super::scheduler::Scheduler;
use crate::cursor::{Message, ReadCause, Store};
use crate::error::{Error, Result};
use crate::memory::Heap;
use crate::sync;
use allocator_api2::vec::Vec;

const DEFAULT_PAGE_BYTES: u64 = 1 << 20;
/// The default limit allows this many reads even in a small broker, with smaller pages.
const MIN_DEFAULT_READS: u64 = 8;
/// If the line at the default limit has not moved for this many ticks, the reads in progress lose their slots.
const STALL_TICKS: u64 = 100;
/// While queues are ready, each page that arrives delays the next read in line by this many calls of `next_ready`,
/// which is enough to deliver a default page a dozen messages at a time.
const CALLS_PER_PAGE: u64 = 16;
/// A pull makes at most this many reads that find nothing to deliver.
const READS_PER_PULL: usize = 16;
/// A page that was reserved for a reported queue waits this many ticks for its pull.
const UNUSED_PAGE_TICKS: u64 = 2;

/// The lists of `Reads::lines`.
const FOR_SLOT: usize = 0;
const FOR_MEMORY: usize = 1;
/// For messages that exceed the first half of the reserve. They may never fit, so they must not hold up the others.
const OVERSIZED: usize = 2;

pub struct Running {
    pub query: Query,
    max_messages: usize,
    max_bytes: u64,
    /// The cause to report if the page reaches the end of its range.
    end_cause: ReadCause,
    /// The round in which the read has taken a slot. A retry takes none, so that unreadable queues delay nobody.
    round: Option<u32>,
}

#[repr(u8)]
pub enum Read {
    Idle,
    Failed(Error),
    InLine,
    Running(Running),
    /// The parents lack `bytes`. An oversized message has a ticket of `u64::MAX`.
    Starved {
        ticket: u64,
        bytes: i64,
    },
    AtOwnLimit,
    /// Between two reads of a gap.
    Paused,
}

impl Read {
    #[inline(always)]
    pub fn lacks_memory(&self) -> bool {
        matches!(self, Read::Starved { .. } | Read::AtOwnLimit)
    }

    pub fn running(&self) -> Option<&Running> {
        if let Read::Running(read) = self { Some(read) } else { None }
    }

    fn ticket(&self) -> u64 {
        if let Read::Starved { ticket, .. } = self { *ticket } else { u64::MAX }
    }

    fn line(&self) -> Option<usize> {
        match self {
            Read::InLine => Some(FOR_SLOT),
            Read::Starved { ticket: u64::MAX, .. } => Some(OVERSIZED),
            Read::Starved { .. } => Some(FOR_MEMORY),
            _ => None,
        }
    }
}

pub struct Reads {
    pub lines: Lists<3>,
    /// The broker's limit, where 0 means none, or `None` for the default limit.
    pub max_reads: Option<u64>,
    /// The number of queues that lack memory, at a parent or at their own limit.
    pub lack_memory: u64,
    /// The reads that have a slot, which are those of this round. A stall of the line begins the next one.
    running: u64,
    round: u32,
    moved_at: u64,
    /// How many queues may read without a slot, because they were in line when it stalled.
    free_turns: u64,
    /// Whether `next_ready` has ever started a read in line. A broker that only pulls on a timer may never call it.
    is_line_served: bool,
    /// For how many calls of `next_ready` the ready queues still come before the waiting reads.
    pub delay: u64,
    /// The average size in the last page, for queues that have not seen a message yet.
    usual_bytes: u64,
    /// The reads with a slot that have failed since the last success.
    failed_in_a_row: u64,
    /// What the stores fill. The rows that they report are blanked after each read.
    page: Vec<Message, Heap>,
}

impl Reads {
    pub fn new(heap: &Heap) -> Reads {
        Reads {
            lines: Lists::new(heap),
            max_reads: None,
            lack_memory: 0,
            running: 0,
            round: 0,
            moved_at: 0,
            free_turns: 0,
            is_line_served: false,
            delay: 0,
            usual_bytes: 0,
            failed_in_a_row: 0,
            page: Vec::new_in(heap.clone()),
        }
    }

    pub fn has_starved(&self) -> bool {
        self.lines.first(FOR_MEMORY).or(self.lines.first(OVERSIZED)).is_some()
    }

    /// As many reads as the budget has room for, if each reserves a default page.
    fn default_max_reads(room: &Room) -> u64 {
        (room.read_budget / DEFAULT_PAGE_BYTES).max(MIN_DEFAULT_READS)
    }

    pub fn check_invariants<'a, S: Store + 'a>(&self, queues: impl Iterator<Item = &'a Queue<S>>) {
        let (mut running, mut lack_memory) = (0, 0);
        for queue in queues {
            assert_eq!(self.lines.contains(queue.slot()), queue.read.line().is_some());
            running += u64::from(queue.read.running().is_some_and(|read| read.round == Some(self.round)));
            lack_memory += u64::from(queue.read.lacks_memory());
        }
        assert_eq!((running, lack_memory), (self.running, self.lack_memory));
    }
}

impl Scheduler {
    fn has_free_slot(&self) -> bool {
        let reads = &self.reads;
        match reads.max_reads {
            Some(max_reads) => max_reads == 0 || reads.running < max_reads,
            None if reads.running < MIN_DEFAULT_READS || reads.free_turns > 0 => true,
            // During an outage, each further read would only cut another queue's next page.
            None if reads.failed_in_a_row >= MIN_DEFAULT_READS => false,
            None => {
                let room = self.memory.room();
                reads.running < Reads::default_max_reads(&room) || room.calm > 0
            }
        }
    }

    /// Whether a queue may start a read without waiting in line, or without waiting any longer.
    fn may_take_slot<S: Store>(&self, queue: &Queue<S>) -> bool {
        let is_unserved = self.reads.max_reads.is_none() && !self.reads.is_line_served;
        let is_its_turn =
            self.reads.lines.first(FOR_SLOT).is_none() || is_unserved && matches!(queue.read, Read::InLine);
        queue.history.is_retry() || is_its_turn && self.has_free_slot()
    }

    /// Changes the state of a queue's read, keeps the lines and counts up to date, and returns the old state.
    fn set_read<S: Store>(&mut self, queue: &mut Queue<S>, read: Read) -> Read {
        let (old, new) = (&queue.read, &read);
        self.reads.lack_memory =
            self.reads.lack_memory + u64::from(new.lacks_memory()) - u64::from(old.lacks_memory());
        if old.line() != new.line() {
            self.counters.queued_reads.count_role(old.line() == Some(FOR_SLOT), new.line() == Some(FOR_SLOT));
            self.reads.lines.remove(queue.slot());
            if let Some(line) = new.line() {
                self.reads.lines.push(line, queue.slot());
            }
            if old.line() == Some(FOR_SLOT) {
                (self.reads.moved_at, self.reads.free_turns) =
                    (self.now, self.reads.free_turns.saturating_sub(1));
            }
            if old.line() == Some(FOR_MEMORY) {
                self.memory.give_up_turn(old.ticket());
            }
            if old.line() == Some(OVERSIZED) {
                self.memory.end_hold(queue.account.reserved_bytes > 0);
            }
            self.has_work |= self.reads.has_starved();
        }
        std::mem::replace(&mut queue.read, read)
    }

    /// Lets a queue wait for memory at the parents. It keeps its place if it is waiting already.
    fn starve<S: Store>(&mut self, queue: &mut Queue<S>, bytes: i64, is_oversized: bool) {
        let ticket = match queue.read.ticket() {
            _ if is_oversized => u64::MAX,
            u64::MAX => sync::next_number(),
            ticket => ticket,
        };
        self.set_read(queue, Read::Starved { ticket, bytes });
    }

    /// Takes a read out of progress, and frees its slot. The caller settles its reserved bytes.
    fn take_running<S: Store>(&mut self, queue: &mut Queue<S>) -> Option<Running> {
        let Read::Running(read) = self.set_read(queue, Read::Idle) else { return None };
        if read.round == Some(self.reads.round) {
            (self.reads.running, self.reads.moved_at) = (self.reads.running - 1, self.now);
            self.memory.reading_bytes -= queue.account.reserved_bytes;
        }
        self.has_work |= self.reads.lines.listed() > 0;
        Some(read)
    }

    /// Ends a queue's read or its wait for one.
    pub fn cancel_read<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.take_running(queue);
        self.release_unused_page(queue);
    }

    /// Releases the bytes that a queue has reserved, unless it is reading or in line.
    pub fn release_unused_page<S: Store>(&mut self, queue: &mut Queue<S>) {
        if let bytes @ 1.. = queue.account.reserved_bytes
            && !matches!(queue.read, Read::Running(_) | Read::InLine)
        {
            self.memory.release_reserved(&mut queue.account, bytes);
            self.has_work |= self.reads.has_starved();
        }
    }

    /// Call it after the report of a queue for which a page is reserved.
    #[cold]
    pub fn await_pull<S: Store>(&mut self, queue: &mut Queue<S>) {
        queue.history.page_expires_at = self.now + UNUSED_PAGE_TICKS;
        self.reminders.push(0, queue.slot());
    }

    /// Releases a page that no pull has come for, and returns whether the next tick has to check again.
    pub fn expire_unused_page<S: Store>(&mut self, queue: &mut Queue<S>) -> bool {
        let is_unused = queue.account.reserved_bytes > 0 && queue.consumers.report == Report::No;
        if is_unused && self.now >= queue.history.page_expires_at {
            self.release_unused_page(queue);
        }
        is_unused && self.now < queue.history.page_expires_at
    }
}

impl<S: Store> Group<S> {
    /// Starts the read that a pull needs, or lets the queue wait for it. Returns the error of a failed read.
    #[inline(never)]
    pub(super) fn read_for_pull(&mut self, slot: Slot) -> Result<()> {
        for _ in 0..READS_PER_PULL {
            if self.queues.at(slot).is_some_and(|queue| queue.read.lacks_memory()) {
                self.reserve_page(slot);
            }
            let (scheduler, Some(queue)) = (&mut self.scheduler, self.queues.at(slot)) else { break };
            if matches!(queue.read, Read::Idle | Read::Paused) {
                scheduler.pause_or_resume(queue);
            }
            match queue.read {
                _ if !queue.messages.must_read() => break,
                Read::Idle | Read::InLine if scheduler.may_take_slot(queue) => self.start_read(slot),
                Read::Idle => _ = scheduler.set_read(queue, Read::InLine),
                _ => {}
            }
            let (scheduler, Some(queue)) = (&mut self.scheduler, self.queues.at(slot)) else { break };
            match queue.read {
                Read::Idle => {}
                Read::Failed(error) => {
                    scheduler.set_read(queue, Read::Idle);
                    scheduler.note_failed_pull(queue);
                    return Err(error);
                }
                _ => break,
            }
        }
        Ok(())
    }

    fn start_read(&mut self, slot: Slot) {
        if self.queues.at(slot).is_some_and(|queue| queue.account.reserved_bytes == 0) {
            self.reserve_page(slot);
        }
        let (scheduler, Some(queue)) = (&mut self.scheduler, self.queues.at(slot)) else { return };
        if matches!(queue.read, Read::Idle | Read::InLine) {
            match queue.next_query() {
                Some(query) => scheduler.fetch(queue, query),
                None => scheduler.cancel_read(queue),
            }
        }
        scheduler.note_new_state(queue);
    }

    /// Lets a queue that lacks memory try again, and reports it if it succeeds.
    pub(super) fn retry(&mut self, slot: Slot) {
        let Some(queue) = self.queues.at(slot).filter(|queue| queue.read.lacks_memory()) else { return };
        if queue.consumers.report == Report::No {
            // The broker has not answered the last report, so nobody would pull the page.
            self.scheduler.cancel_read(queue);
        } else {
            self.reserve_page(slot);
        }
        if let Some(queue) = self.queues.at(slot) {
            self.scheduler.note_new_state(queue);
        }
    }

    /// Gives memory and slots to the first queues that wait for them, until one of those is ready.
    pub(super) fn serve_lines(&mut self) {
        self.serve_starved(true);
        let ready = self.scheduler.ready.listed();
        while let Some(slot) = self.scheduler.reads.lines.first(FOR_SLOT)
            && self.scheduler.has_free_slot()
        {
            // A store that answers at once takes no slot. Its pages must be delivered before they fill the broker.
            if self.scheduler.ready.listed() > ready || self.scheduler.budget.reads == 0 {
                return self.scheduler.has_work = true;
            }
            (self.scheduler.reads.is_line_served, self.scheduler.budget.reads) =
                (true, self.scheduler.budget.reads - 1);
            self.start_read(slot);
        }
    }

    /// Lets starved queues reserve their pages in FIFO order, and arranges a wake-up for the first one that cannot.
    fn serve_starved(&mut self, stops_at_first: bool) {
        for line in [FOR_MEMORY, OVERSIZED] {
            while let Some(slot) = self.scheduler.reads.lines.first(line)
                && self.scheduler.budget.reads > 0
            {
                self.scheduler.budget.reads -= 1;
                let room = self.scheduler.memory.room();
                self.retry(slot);
                let memory = &mut self.scheduler.memory;
                match self.queues.at(slot).map(|queue| &queue.read) {
                    Some(read @ Read::Starved { ticket, bytes }) if read.line() == Some(line) => {
                        if line == FOR_MEMORY {
                            memory.claim_turn(*ticket, *bytes);
                        }
                        memory.wake_when_free(*bytes);
                        // Another thread may have made room before it could know of this queue.
                        let later = memory.room();
                        if later.free <= room.free.max(0) && later.first_half <= room.first_half.max(0) {
                            break;
                        }
                    }
                    _ if stops_at_first => return self.scheduler.has_work = true,
                    _ => {}
                }
            }
        }
    }

    pub(super) fn tick_reads(&mut self) {
        let reads = &mut self.scheduler.reads;
        if let Some(queue) = reads.lines.first(OVERSIZED).and_then(|slot| self.queues.at(slot))
            && let Read::Starved { bytes, .. } = queue.read
        {
            reads.lines.move_to_back(OVERSIZED, queue.slot());
            self.scheduler.memory.hold(bytes, self.scheduler.now);
        }
        self.serve_starved(false);

        let scheduler = &mut self.scheduler;
        let (reads, in_line) = (&mut scheduler.reads, scheduler.counters.queued_reads.get());
        if in_line == 0 {
            reads.moved_at = scheduler.now;
        } else if reads.max_reads.is_none() && scheduler.now - reads.moved_at >= STALL_TICKS {
            (reads.round, reads.running, reads.free_turns) = (reads.round.wrapping_add(1), 0, in_line);
            scheduler.memory.reading_bytes = 0;
        }
        reads.delay = 0;
        scheduler.has_work |= in_line > 0;
    }
}

impl Scheduler {
    /// Call it after a change of a queue's read outside a pull.
    pub fn note_new_state<S: Store>(&mut self, queue: &mut Queue<S>) {
        if queue.consumers.wait.is_some_and(|wait| wait != queue.reason_to_wait())
            && queue.read.lacks_memory()
        {
            self.set_wait(queue, Some(queue.reason_to_wait()));
        }
        self.report(queue);
    }

    /// The next tick reports the queue again, because a retry without a pause would be a busy loop.
    pub fn note_failed_pull<S: Store>(&mut self, queue: &mut Queue<S>) {
        (queue.consumers.report, queue.consumers.was_empty) = (Report::AfterTick, true);
        self.set_wait(queue, None);
        self.reminders.push(0, queue.slot());
    }
}
