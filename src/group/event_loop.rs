//! The three calls of the broker's event loop: `pull`, `next_ready` and `tick`.
//!
//! A group has no thread, so it does its background work inside these calls. Jobs that span many queues stop after
//! `MAX_STEPS_PER_CALL` steps and continue in a later call, because they would otherwise pause deliveries.
//! `EvictionScope::max_steps` explains the exception.

use super::Group;
use super::lists::Slot;
use super::policy::{self, EvictionScope, MAX_STEPS_PER_CALL};
use super::queue::Report;
use super::queue_ids::QueueId;
use super::quotas;
use super::timer::{Deadline, Reminder};
use super::wake_up::Event;
use crate::cursor::{Message, Store};
use crate::error::Result;

impl<S: Store> Group<S> {
    /// A pull of one message or more.
    #[inline(always)]
    pub(super) fn pull_messages(
        &mut self,
        id: QueueId,
        max: usize,
        mut deliver: impl FnMut(Message),
    ) -> Result<usize> {
        let mut queue = self.queues.get_mut(id)?;
        if !queue.consumers.are_present() {
            queue.consumers.arrive(self.timer.now());
            self.timer.cancel(Deadline::PollTimeout, id.slot());
        }
        queue.note_use(&mut self.timer, &mut self.index);
        let mut before_read = None;
        if queue.cursor.has_to_read() {
            if self.read_limit.take_unserved_turn(id.slot(), self.index.counters()) {
                self.start_queued_read(id.slot(), max);
            }
            self.size_page(id.slot(), max);
            queue = self.queues.get_mut(id)?;
            queue.cursor.set_read_gate(self.read_limit.gate_for(queue));
            before_read = Some(queue.watch_reads());
        }

        let in_flight_before = queue.cursor.in_flight_bytes();
        let delivered = &self.index.counters().delivered;
        let pulled = queue.pull(max, move |message| {
            // Count first, so that the total stays right if the consumer panics.
            delivered.add(1);
            deliver(message);
        });
        queue.report = match pulled {
            Ok(0) => Report::NotDue,
            Ok(_) => Report::WhenNotEmpty,
            Err(_) => {
                self.timer.remind(Reminder::FailedPull, id.slot());
                Report::AfterFailure
            }
        };
        if let Some(before) = before_read {
            if queue.has_read_since(before) {
                self.read_limit.count_reads(queue, before, self.index.counters(), &mut self.timer);
            }
            self.read_limit.note_pull(queue, max, self.index.counters());
            queue.cursor.release_abandoned();
        }
        queue.post_if_ready(&self.inbox);
        self.index.update(queue);
        if queue.reads_ahead {
            self.read_ahead(id.slot(), in_flight_before);
        }
        pulled
    }

    /// Evicts to make room for a page, and limits the page by the queue's quota. `cursor/policy/reading.rs` lists the
    /// other limits.
    #[inline(never)]
    pub(super) fn size_page(&mut self, slot: Slot, credit: usize) {
        self.read_limit.follow_parents(&self.parents);
        // Update the index first, so that the queue has its claim, and is not evicted as a queue without consumers.
        let Some(queue) = self.queues.at(slot) else { return };
        if queue.cursor.accepts_quota() {
            queue.detect_batch();
        }
        queue.note_window(credit);
        queue.has_read_ahead = false;
        queue.cursor.set_may_hold(self.timer.now() > 0);
        queue.cursor.set_detects_outages(self.read_limit.has_limit());
        self.index.update(queue);

        self.evict_above_threshold();
        self.ask_other_groups();
        if self.queues.at(slot).is_some_and(|queue| queue.cursor.accepts_quota()) {
            let base_quota = self.base_quota();
            let page_share = self.read_limit.page_share();
            let Some(queue) = self.queues.at(slot) else { return };
            queue.limit_page(quotas::page_bytes(queue.weight.quota(base_quota), &self.parents), page_share);
        }
    }

    /// A second copy of `next_ready`, for C groups with a read pool, which have no futures. If they shared the first,
    /// it would no longer be inlined for the groups without a pool.
    #[cfg(all(feature = "capi", any(test, not(loom))))]
    pub(crate) fn next_ready_beside_pool(&mut self) -> Option<QueueId> {
        self.call(super::Evictions::Allowed, |group| group.take_ready())
    }

    /// Handles the events in the inbox up to the first ready queue.
    #[inline(always)]
    pub(super) fn take_ready(&mut self) -> Option<QueueId> {
        if self.read_limit.is_turn_due() {
            self.start_queued_reads();
        }
        let mut steps = 0;
        loop {
            // A reservation may have begun to wait before there was a cache to evict for it, so check without an event
            // too.
            if self.may_have_shortage && self.has_cache_beyond_quota() {
                self.evict_for_reservations();
            }
            self.evict_above_threshold();
            // Other threads may post events faster than this one handles them, so ready queues eventually get priority.
            match self.inbox.take_or_arm(self.rank_for_wake_up(), steps >= MAX_STEPS_PER_CALL)? {
                Event::Shortage => {
                    self.may_have_shortage = true;
                    self.evict_for_low_watermarks();
                    self.release_postponed_for_reservations();
                }
                Event::Request(slot) => {
                    self.evict_for_own_reservations(slot, EvictionScope::BeyondQuotas);
                    self.evict_for_own_low_watermarks(slot);
                }
                Event::Ready(slot) => {
                    if let Some(id) = self.hand_out(slot) {
                        return Some(id);
                    }
                }
            }
            steps += 1;
        }
    }

    /// Returns `None` for a stale event: another thread posted it while the consumers left or the queue was removed.
    #[inline(always)]
    fn hand_out(&mut self, slot: Slot) -> Option<QueueId> {
        let queue = self.queues.at(slot)?;
        queue.is_posted = false;
        if queue.cursor.has_unused_grant() {
            // The consumers may have lost their credit meanwhile, and then no pull follows.
            queue.grant_handed_out_at = Some(self.timer.now());
            self.timer.remind(Reminder::UnusedGrant, slot);
        }
        if queue.is_idle {
            std::hint::cold_path();
            self.timer.remind(Reminder::UnusedCredit, slot);
        }
        queue.consumers.are_present().then_some(queue.id)
    }

    #[inline(never)]
    pub(super) fn run_tick(&mut self) {
        self.timer.tick();
        self.index.counters().ticks.add(1);
        self.index.parent().tick();
        for deadline in Deadline::ALL {
            for _ in 0..MAX_STEPS_PER_CALL {
                let Some(slot) = self.timer.take_due(deadline) else { break };
                self.handle_deadline(deadline, slot);
            }
        }
        self.read_limit.tick();
        self.sweep_kept_bodies();
        self.evict_for_reservations_in_tick();
        self.pause_read_ahead_for_producers();
        self.evict_above_threshold();
        self.evict_for_low_watermarks();
        self.waive_low_watermarks();
        self.repay_short_pools();
        self.reclaim_lent_shares();
        self.ask_other_groups();
        self.trim_idle_queues();
    }

    /// Frees the unused buffers of idle queues, without evicting anything. Only ticks do this, so an idle queue that
    /// still receives overlapping writes reallocates its list of uncommitted writes at most once per tick.
    ///
    /// The index does not learn of a failed call or of a producer's wait, so what those allocate stays until the queue
    /// changes again. Searching all queues for it would slow down every tick of a group without work.
    fn trim_idle_queues(&mut self) {
        for _ in 0..policy::max_trims(self.index.untrimmed_count()) {
            let Some(slot) = self.index.take_untrimmed() else { return };
            if let Some(queue) = self.queues.at(slot).filter(|queue| queue.is_idle) {
                queue.cursor.trim();
            }
        }
    }

    fn handle_deadline(&mut self, deadline: Deadline, slot: Slot) {
        let Some(queue) = self.queues.at(slot) else { return };
        match deadline {
            Deadline::Reminder => self.follow_reminders(slot),
            Deadline::LowWatermark => {
                if self.timer.now() % policy::WAIVER_TICKS < policy::TWO_TICKS {
                    queue.cursor.usage().waive_low_watermarks(queue.paging_bytes());
                }
                self.evict_for_own_low_watermarks(slot);
            }
            Deadline::Idle => {
                queue.become_idle(&mut self.index);
                queue.expire_unused_credit(&self.inbox);
                self.index.update(queue);
            }
            Deadline::PollTimeout => {
                queue.stop_expecting_consumers();
                self.index.update(queue);
            }
        }
    }

    /// Each reminder checks that it is still needed, because a pull or `consumers_left` may have made it obsolete.
    fn follow_reminders(&mut self, slot: Slot) {
        let reminders = self.timer.reminders(slot);
        if reminders.contains(Reminder::HeldPage) {
            self.review_held_page(slot, true);
        }
        let Some(queue) = self.queues.at(slot) else { return };
        if reminders.contains(Reminder::FailedPull) && queue.report == Report::AfterFailure {
            queue.report = Report::WhenNotEmpty;
            queue.post_if_ready(&self.inbox);
        }
        if reminders.contains(Reminder::UnusedGrant)
            && let Some(tick) = queue.grant_handed_out_at
        {
            if policy::has_grant_expired(tick, self.timer.now()) {
                queue.grant_handed_out_at = None;
                queue.cursor.release_unused_grant();
            } else {
                self.timer.remind(Reminder::UnusedGrant, slot);
            }
        }
        if reminders.contains(Reminder::UnusedCredit) {
            queue.expire_unused_credit(&self.inbox);
        }
        // This is all that `Reminder::Relist` needs.
        self.index.update(queue);
        if reminders.contains(Reminder::OwnLimit) {
            if queue.cursor.usage().limit() > 0 {
                queue.cursor.usage().tick();
                self.evict_for_own_reservations(slot, EvictionScope::InactiveQueuesToo);
            } else {
                // The broker has removed the limit.
                queue.watch().forget_refusals();
            }
        }
    }
}
