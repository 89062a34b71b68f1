//! The wrapper around every call that changes a group.
//!
//! A call that forgot to disarm the wake-up callback could invoke it from inside the group, and one that forgot to
//! update the index would hide a cache from evictions. `call` therefore disarms the callback, and `change` also updates
//! the index. Debug builds also check the invariants of `mod.rs` here.

use super::Group;
use super::deadlines::{Deadline, Reminder};
use super::eviction::order::Rank;
use super::queue::Queue;
use super::queue_ids::QueueId;
use crate::cursor::{Cursor, Store};
use crate::error::Result;
use std::mem::take;

/// A call takes at most this many steps for one job, so that the event loop does not pause. The next call or tick
/// continues it. `EvictionScope::max_steps` is the one exception.
pub const MAX_STEPS_PER_CALL: usize = 1024;

/// Each call checks at most this many queues, in rotation. Otherwise debug builds would take quadratic time.
const MAX_CHECKED_SLOTS: usize = 16;

#[derive(Clone, Copy, PartialEq)]
pub enum Evictions {
    Allowed,
    Forbidden,
}

/// What the checks of debug builds remember.
#[derive(Default)]
pub struct Checks {
    /// Stays above 0 if a panic in the broker's code interrupts a call. The invariants need not hold after that.
    unfinished_calls: u64,
    next_slot: usize,
}

impl<S: Store> Group<S> {
    #[inline(always)]
    pub(super) fn call<T>(&mut self, evictions: Evictions, work: impl FnOnce(&mut Self) -> T) -> T {
        self.disarm_wake_up();
        if !cfg!(debug_assertions) {
            return work(self);
        }
        let evicted_before = self.stats().evicted;
        self.checks.unfinished_calls += 1;
        let result = work(self);
        self.checks.unfinished_calls -= 1;
        assert!(
            evictions == Evictions::Allowed || self.stats().evicted == evicted_before,
            "a group may evict only before a read, and in next_ready, tick and consumers_left"
        );
        if self.checks.unfinished_calls == 0 {
            self.check_invariants();
        }
        result
    }

    /// Runs a call of a queue's cursor.
    #[inline(always)]
    pub(crate) fn change<T>(
        &mut self,
        id: QueueId,
        work: impl FnOnce(&mut Cursor<S>) -> Result<T>,
    ) -> Result<T> {
        self.call(
            Evictions::Forbidden,
            #[inline(always)]
            |group| {
                let queue = group.queues.get_mut(id)?;
                let result = work(&mut queue.cursor)?;
                queue.clear_eviction_leftover();
                queue.post_if_ready(&group.inbox);
                group.index.update(queue);
                Ok(result)
            },
        )
    }

    /// Must come first in every call that can post to the inbox. The calling thread is awake, so it needs no wake-up.
    #[inline(always)]
    pub(crate) fn disarm_wake_up(&mut self) {
        if self.inbox.is_armed() {
            self.inbox.disarm();
            if take(&mut self.has_future) {
                self.inbox.complete_futures();
            }
        }
    }

    fn check_invariants(&mut self) {
        let (first, slots) = (self.checks.next_slot, self.queues.count());
        let end = slots.min(first + MAX_CHECKED_SLOTS);
        self.queues.in_slots(first..end).for_each(|queue| self.check_queue(queue));
        self.checks.next_slot = end;
        if end == slots {
            self.checks.next_slot = 0;
            self.index.check_invariants(self.queues.iter());
            self.read_limit.check_invariants(self.queues.iter(), self.index.counters());
        }
    }

    /// The numbers are those of the list in `mod.rs`.
    fn check_queue(&self, queue: &Queue<S>) {
        let (slot, recorded, actual) = (queue.id.slot(), queue.entry.roles, queue.roles());
        let is_running = |deadline| self.timer.is_running(deadline, slot);
        let has_reminder =
            |reminder| is_running(Deadline::Reminder) && self.timer.reminders(slot).contains(reminder);
        // 1
        if queue.entry.rank != Rank::UNLISTED || !has_reminder(Reminder::Relist) {
            assert_eq!(queue.entry.rank, queue.rank(), "the index has the rank");
        }
        assert_eq!(recorded.claim, actual.claim, "the index counts each claim");
        assert_eq!(recorded.is_waiting, actual.is_waiting, "the index counts each queue that waits");
        if actual.borrows_without_consumers && !queue.cursor.has_uncommitted() {
            assert!(recorded.borrows_without_consumers, "a borrower without consumers is not listed");
        }
        // 2
        queue.check_readiness(&self.inbox, has_reminder);
        // 5
        assert_eq!(
            is_running(Deadline::PollTimeout),
            queue.consumers.are_between_polls(),
            "a queue between polls has a deadline"
        );
        assert_eq!(is_running(Deadline::Idle), !queue.is_idle, "a queue that is not idle has a deadline");
        assert_eq!(
            queue.cursor.lends_share(),
            queue.should_lend_share(),
            "the parents know who lends a share"
        );
        // The second invariant of `reclaim/mod.rs`
        let is_swept = self.reclaim.will_sweep(slot);
        assert!(is_swept || queue.cursor.first_kept().is_none(), "a kept body is forgotten");
        // The first invariant of `reclaim/requeue_allowance.rs`
        assert!(is_swept || !queue.is_counting_sweeps(), "a requeue never expires");
    }
}
