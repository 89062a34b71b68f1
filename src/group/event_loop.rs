//! The two calls that drive a group from the broker's event loop: `next_ready` and `tick`.
//!
//! A group has no thread, so it does its background work inside these calls. Jobs that span many queues stop after
//! `MAX_STEPS_PER_CALL` steps and continue in a later call, because they would otherwise pause deliveries.
//! `EvictionScope::max_steps` explains the exception.

use super::Group;
use super::call::MAX_STEPS_PER_CALL;
use super::deadlines::TWO_TICKS;
use super::deadlines::{Deadline, Reminder};
use super::eviction::low_watermarks::WAIVER_TICKS;
use super::eviction::producers::EvictionScope;
use super::lists::Slot;
use super::queue_ids::QueueId;
use super::wake_up::Event;
use crate::cursor::Store;

impl<S: Store> Group<S> {
    /// Handles the events in the inbox up to the first ready queue.
    #[inline(always)]
    pub(super) fn take_ready(&mut self) -> Option<QueueId> {
        let mut has_delayed_reads = self.read_limit.is_turn_due() && self.start_or_delay_reads();
        let mut steps = 0;
        loop {
            // A reservation may have begun to wait before there was a cache to evict for it, so check without an event
            // too.
            if self.may_have_shortage && self.has_cache_beyond_quota() {
                self.evict_for_reservations();
            }
            self.evict_above_threshold();
            // Other threads may post events faster than this one handles them, so ready queues eventually get priority.
            let Some(event) = self.inbox.take_or_arm(self.rank_for_wake_up(), steps >= MAX_STEPS_PER_CALL)
            else {
                if !std::mem::take(&mut has_delayed_reads) {
                    return None;
                }
                self.disarm_wake_up();
                self.start_queued_reads();
                continue;
            };
            match event {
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
        queue.note_handed_out(&mut self.timer);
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

    fn handle_deadline(&mut self, deadline: Deadline, slot: Slot) {
        let Some(queue) = self.queues.at(slot) else { return };
        match deadline {
            Deadline::Reminder => self.follow_reminders(slot),
            Deadline::LowWatermark => {
                if self.timer.now() % WAIVER_TICKS < TWO_TICKS {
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
        if reminders.contains(Reminder::FailedPull) {
            queue.post_after_failure(&self.inbox);
        }
        if reminders.contains(Reminder::UnusedGrant) {
            queue.expire_unused_grant(&mut self.timer);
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
