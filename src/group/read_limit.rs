//! The read limit, and the line in which queues wait for their turn at the store.
//!
//! A read reserves the memory for its page when it starts. If thousands of reads wait for a few database connections,
//! their reserved bytes fill the broker, and all later pages shrink. With a read limit, a pull that finds no free *read
//! slot* puts its queue in a FIFO line instead. To its consumers, a queue in line looks like one whose read is in
//! progress. When its turn comes, `next_ready` sizes the page and starts the read.
//!
//! A queue that lacks memory on its turn leaves the read slot to the next one, because hung consumers could otherwise
//! occupy them all. If it has to join the line again once a parent has granted it memory, it keeps that grant: the
//! minimum for a read, not a page.
//!
//! A retry of a failed read is outside the limit: it neither waits nor takes a slot. The store may hold it back for its
//! backoff, so a few unreadable queues would otherwise delay all others. A read that could not even start on its turn
//! has failed too, so the next pull reports the error instead of joining the line again.
//!
//! # The default limit
//! Unless the broker sets a limit, the reads in progress share a quarter of the memory limit (`read_budget`).
//! That applies only from the usage at which quotas do, because reads have whole pages below it anyway.
//!
//! Such a broker has not prepared for a line, so two things must not stop it:
//!
//! - If the line has not moved for 100 ticks, the reads in progress lose their slots, and all queues in line get their
//!   turn. Otherwise, the reads of a hung store would delay all others by one timeout after another.
//! - Until `next_ready` has served the line for the first time, any queue in it takes a free slot in its next pull,
//!   because a broker that pulls on a timer may never call `next_ready`.
//!
//! # Invariants
//! 1. `running` is the number of reads in progress, not counting retries, held pages and reads that have lost their
//!    slots. No such read starts while it has reached a limit that the broker has set.
//! 2. A queue is in the line exactly while its cursor has a queued read. It then has no read in progress and no request
//!    for memory. It has reserved nothing, except for such a grant.
//! 3. Once `next_ready` has served the line, no read that takes a slot starts ahead of a queue in it.
//!
//! # Why a waiting queue always gets its turn
//! Suppose that every read ends, and that the broker keeps calling `next_ready`.
//!
//! - **Slots become free.** Only a read in progress holds one, and both ways in which a read ends, `fetched` and the
//!   removal of its queue, free it. Lowering the limit only means that more reads have to end first.
//! - **A free slot is used.** `next_ready` takes the first queue out of the line, and starts its read there and then.
//!   That does not depend on the consumers, which may have left, lost their credit or stopped pulling. If the queue has
//!   been purged, lacks memory, or its store answers at once, the slot stays free for the next queue.
//! - **Only finitely many turns come first.** Every queue joins at the back, and stays until its turn or its removal.
//! - **Memory and turn coincide.** A queue that lacks memory on its turn waits for it as it would without a limit
//!   (`cursor/accounting/borrowing.rs`). It keeps what a parent grants, so others cannot take that away before its next
//!   turn.

use super::Group;
use super::call::MAX_STEPS_PER_CALL;
use super::idle_queues::IDLE_TICKS;
use super::lists::{Lists, Slot, grow_to};
use super::parent::Parent;
use super::queue::Queue;
use super::quotas::{NO_QUOTA, QUOTAS_DIVISOR};
use super::stats::Counters;
use crate::cursor::{ReadGate, Store, Wait};
use crate::error::Result;
use crate::memory::Heap;
use allocator_api2::vec::Vec;
use std::num::NonZeroU32;

/// However small the memory limit, this many reads may run at once, with smaller pages. That keeps four connections
/// busy.
const MIN_DEFAULT_READS: u64 = 8;

/// Enough calls of `next_ready` to deliver a default page a dozen messages at a time.
const CALLS_PER_PAGE: u64 = 16;

/// The memory for one group's reads in progress at a parent: its part of a quarter of the limit.
fn read_budget(limit: u64, groups: u64) -> u64 {
    limit / QUOTAS_DIVISOR / groups.max(1)
}

/// As many reads as the budget has room for, if each reserves a default page of 1 MiB.
fn default_max_reads(budget: u64) -> u64 {
    (budget >> 20).max(MIN_DEFAULT_READS)
}

/// The largest page while `other_reads` are running or in line. A read without competition is not limited, so neither
/// is a store that answers at once.
fn page_share(budget: u64, other_reads: u64) -> u64 {
    if other_reads == 0 { NO_QUOTA } else { (budget / default_max_reads(budget).min(other_reads + 1)).max(1) }
}

pub struct ReadLimit {
    /// 0 means no limit, or that the default limit does not apply now.
    max_reads: u64,
    /// `None` once the broker has set the limit.
    default_limit: Option<DefaultLimit>,
    /// Counted even without a limit, because the broker may set one while reads are in progress.
    running: u64,
    /// Only the reads that have begun in this round have slots. A stall of the line begins a new round.
    round: NonZeroU32,
    queues: Lists<1>,
    /// For each queue in line, the messages that its last pull has asked for.
    credits: Vec<u32, Heap>,
    /// For how many calls of `next_ready` the ready queues still come before the waiting reads.
    delay: u64,
}

#[derive(Default)]
struct DefaultLimit {
    /// The memory for the reads in progress. It is `None` if all parents had memory to spare when the last page was
    /// sized, and the limit does not apply then.
    budget: Option<u64>,
    /// For how many ticks queues have been in line, although none has had its turn and no read has ended.
    stalled_ticks: u64,
    /// How many queues get their turn without a free slot, because they were in line when it stalled.
    free_turns: usize,
    /// Whether `next_ready` has ever given a queue its turn.
    is_served: bool,
}

/// The [`ReadLimit::round`] in which a queue's read in progress has taken a slot, unless that read is a retry or a held
/// page.
#[derive(Default)]
pub struct ReadSlot(Option<NonZeroU32>);

impl ReadLimit {
    pub fn new(heap: &Heap) -> ReadLimit {
        ReadLimit {
            max_reads: 0,
            default_limit: Some(DefaultLimit::default()),
            running: 0,
            round: NonZeroU32::MIN,
            queues: Lists::new(heap),
            credits: Vec::new_in(heap.clone()),
            delay: 0,
        }
    }

    /// Makes room for at least this many queues.
    pub fn grow(&mut self, slots: usize) -> Result<()> {
        grow_to(&mut self.credits, slots, 0)?;
        self.queues.grow(slots)
    }

    /// Derives the default read limit from the parents' current limits and usage.
    #[inline]
    pub fn follow_parents(&mut self, parents: &[Parent]) {
        let Some(default_limit) = &mut self.default_limit else { return };
        default_limit.budget = None;
        if !parents.iter().all(Parent::is_below_quota_threshold) {
            let limited = parents.iter().filter(|parent| parent.limit() > 0);
            default_limit.budget =
                limited.map(|parent| read_budget(parent.limit(), parent.usage().group_count())).min();
        }
        self.max_reads = default_limit.budget.map_or(0, default_max_reads);
    }

    /// The largest page that the default read limit allows for the next read.
    pub fn page_share(&self) -> u64 {
        let budget = self.default_limit.as_ref().and_then(|limit| limit.budget);
        budget.map_or(NO_QUOTA, |budget| page_share(budget, self.running + self.queues.listed() as u64))
    }

    /// Call it once per tick. It ends a stall at the default limit.
    pub fn tick(&mut self) {
        self.delay = 0;
        let Some(limit) = &mut self.default_limit else { return };
        limit.stalled_ticks = if self.queues.listed() == 0 { 0 } else { limit.stalled_ticks + 1 };
        if limit.stalled_ticks >= IDLE_TICKS {
            limit.free_turns = self.queues.listed();
            (self.round, self.running) = (self.round.checked_add(1).unwrap_or(NonZeroU32::MIN), 0);
        }
    }

    fn has_slot<S: Store>(&self, queue: &Queue<S>) -> bool {
        queue.read_slot.0 == Some(self.round)
    }

    pub fn has_limit(&self) -> bool {
        self.max_reads > 0 || self.default_limit.is_some()
    }

    #[inline]
    fn is_empty(&self) -> bool {
        self.queues.listed() == 0
    }

    #[inline]
    fn has_free_read_slot(&self) -> bool {
        self.max_reads == 0
            || self.running < self.max_reads
            || self.default_limit.as_ref().is_some_and(|limit| limit.free_turns > 0)
    }

    /// Whether a read may start without waiting in line.
    #[inline]
    pub fn is_open(&self) -> bool {
        self.is_empty() && self.has_free_read_slot()
    }

    /// Whether `next_ready` has a read to start.
    #[inline]
    pub fn is_turn_due(&self) -> bool {
        !self.is_empty() && self.has_free_read_slot()
    }

    /// Decides whether the pull that is about to begin at this queue may start a read.
    pub fn gate_for<S: Store>(&self, queue: &Queue<S>) -> ReadGate {
        if self.is_open() {
            ReadGate::Open
        } else if queue.cursor.last_wait() == Some(Wait::Parent) {
            ReadGate::ClosedAfterGrant
        } else {
            ReadGate::Closed
        }
    }

    /// Follows a pull that had to read, and puts the queue in line if its read was queued.
    pub fn note_pull<S: Store>(&mut self, queue: &Queue<S>, credit: usize, counters: &Counters) {
        if !queue.cursor.has_queued_read() {
            return;
        }
        let slot = queue.id.slot();
        self.credits[slot as usize] = credit.try_into().unwrap_or(u32::MAX);
        if !self.queues.contains(slot) {
            self.queues.push(0, slot);
            counters.queued_reads.add(1);
        }
    }

    /// Takes a slot for a read that has started, or frees the slot of one that has ended.
    #[inline]
    pub fn update_slot<S: Store>(&mut self, queue: &mut Queue<S>) {
        if !queue.cursor.is_reading_first_attempt() {
            if queue.read_slot.0.take() == Some(self.round) {
                self.running -= 1;
                self.delay += CALLS_PER_PAGE;
                self.note_movement();
            }
        } else if queue.read_slot.0.is_none() {
            (queue.read_slot.0, self.running) = (Some(self.round), self.running + 1);
        }
    }

    /// Forgets a queue that is being removed. Its read no longer counts, because the broker will not report its end.
    pub fn forget<S: Store>(&mut self, queue: &Queue<S>, counters: &Counters) {
        self.running -= u64::from(self.has_slot(queue));
        counters.queued_reads.subtract(queue.cursor.has_queued_read().into());
        counters.missing.subtract(queue.cursor.missing_messages());
        self.queues.remove(queue.id.slot());
        if let Some(limit) = &mut self.default_limit {
            limit.free_turns = limit.free_turns.min(self.queues.listed());
        }
    }

    fn note_movement(&mut self) {
        if let Some(limit) = &mut self.default_limit {
            limit.stalled_ticks = 0;
        }
    }

    /// Returns the queue whose turn it is, and its credit.
    fn take_turn(&mut self, counters: &Counters) -> Option<(Slot, usize)> {
        if !self.has_free_read_slot() {
            return None;
        }
        let slot = self.queues.first(0)?;
        if let Some(limit) = &mut self.default_limit {
            limit.is_served = true;
        }
        self.leave_for_turn(slot, counters);
        Some((slot, self.credits[slot as usize] as usize))
    }

    /// Gives a queue its turn during its own pull, if it is in a line that `next_ready` has never served and a slot is
    /// free. Returns whether the caller has to start its read.
    #[inline]
    pub fn take_unserved_turn(&mut self, slot: Slot, counters: &Counters) -> bool {
        let is_due = self.is_turn_due()
            && self.default_limit.as_ref().is_some_and(|limit| !limit.is_served)
            && self.queues.contains(slot);
        if is_due {
            self.leave_for_turn(slot, counters);
        }
        is_due
    }

    fn leave_for_turn(&mut self, slot: Slot, counters: &Counters) {
        self.queues.remove(slot);
        counters.queued_reads.subtract(1);
        self.note_movement();
        if let Some(limit) = &mut self.default_limit {
            limit.free_turns = limit.free_turns.saturating_sub(1);
        }
    }

    /// Checks the counts and the line against all queues.
    pub fn check_invariants<'a, S: Store + 'a>(
        &self,
        queues: impl Iterator<Item = &'a Queue<S>>,
        counters: &Counters,
    ) {
        let mut running = 0;
        for queue in queues {
            running += u64::from(self.has_slot(queue));
            assert_eq!(queue.read_slot.0.is_some(), queue.cursor.is_reading_first_attempt());
            assert_eq!(self.queues.contains(queue.id.slot()), queue.cursor.has_queued_read());
        }
        assert_eq!(self.running, running, "each slot belongs to a read in progress");
        assert_eq!(counters.queued_reads.get(), self.queues.listed() as u64);
    }
}

impl<S: Store> Group<S> {
    /// Replaces the default limit on the reads that the group has in progress at once. See
    /// [`owning::Group::set_max_reads`](crate::owning::Group::set_max_reads).
    pub fn set_max_reads(&mut self, max_reads: u64) -> Result<()> {
        self.call(super::Evictions::Forbidden, |group| {
            group.read_limit.default_limit = None;
            Ok(group.read_limit.max_reads = max_reads)
        })
    }

    /// Returns whether it has delayed the waiting reads. Ready queues come first, as undelivered pages shorten later ones.
    #[inline(never)]
    pub(super) fn start_or_delay_reads(&mut self) -> bool {
        self.read_limit.delay = self.read_limit.delay.saturating_sub(1);
        if self.read_limit.delay > 0 && self.inbox.has_any_ready() {
            return true;
        }
        self.start_queued_reads();
        false
    }

    /// Gives the free read slots to the first queues in line.
    #[inline(never)]
    pub(super) fn start_queued_reads(&mut self) {
        self.read_limit.delay = 0;
        for _ in 0..MAX_STEPS_PER_CALL {
            let Some((slot, credit)) = self.read_limit.take_turn(self.index.counters()) else { return };
            self.start_queued_read(slot, credit);
            // A store that answers at once takes no read slot. Its pages must be delivered before they fill the broker.
            if self.inbox.has_ready(slot) {
                return;
            }
        }
    }

    pub(super) fn start_queued_read(&mut self, slot: Slot, credit: usize) {
        let Some(queue) = self.queues.at(slot) else { return };
        queue.note_use(&mut self.timer, &mut self.index);
        queue.cursor.begin_turn();
        let window_before_turn = queue.window_bytes();
        self.size_page(slot, credit);

        let Some(queue) = self.queues.at(slot) else { return };
        let reads = queue.read_on_turn(credit, window_before_turn);
        queue.note_reads(&reads, &mut self.read_limit, self.index.counters(), &mut self.timer);
        self.index.update(queue);
    }
}
