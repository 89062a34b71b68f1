//! The steps of the host's loop: a pull, the question which queue is next, and a tick.

use super::Group;
use super::eviction::Reach;
use super::inbox::Post;
use super::lists::Slot;
use super::queue::Report;
use super::rules::MOST_VISITS;
use super::slots::QueueId;
use super::timer::Deadline;
use crate::cursor::{Message, Store};
use crate::error::Result;

impl<S: Store> Group<S> {
    /// A pull of one message or more.
    #[inline(always)]
    pub(super) fn pull_messages(
        &mut self,
        id: QueueId,
        max: usize,
        deliver: impl FnMut(Message),
    ) -> Result<usize> {
        let mut queue = self.queues.get_mut(id)?;
        if !queue.has_consumers() {
            queue.note_arrival(self.timer.now());
            self.timer.cancel(Deadline::Absence, id.slot());
        }
        queue.note_use(&mut self.timer);
        let has_to_read = queue.cursor.has_to_read();
        if has_to_read {
            self.prepare_read(id, max)?;
            queue = self.queues.get_mut(id)?;
        }

        let pulled = queue.pull(max, deliver);
        queue.report = match pulled {
            Ok(0) => Report::NotDue,
            Ok(_) => Report::WhenNotEmpty,
            Err(_) => {
                self.timer.remind(id.slot());
                Report::AfterFailure
            }
        };
        if has_to_read {
            queue.cursor.hand_on_abandoned();
        }
        queue.post_if_ready(&self.inbox);
        self.ledger.update(queue);
        pulled
    }

    /// Makes room for a page, and chooses its size.
    #[inline(never)]
    fn prepare_read(&mut self, id: QueueId, max: usize) -> Result<()> {
        // First, so that the queue counts as a reader, and does not evict as one without consumers.
        let queue = self.queues.get_mut(id)?;
        queue.note_window(max);
        self.ledger.update(queue);

        self.evict_above_threshold();
        self.ask_other_groups();
        let fair_page = self.fair_page();
        self.queues.get_mut(id)?.set_fair_page(fair_page);
        Ok(())
    }

    /// Handles the posts up to the first ready queue.
    #[inline]
    pub(super) fn take_ready(&mut self) -> Option<QueueId> {
        let mut visits = 0;
        loop {
            // Also if the reservation is older than the caches that can help it.
            if self.may_have_shortage && self.has_cache_beyond_page() {
                self.evict_for_reservations();
            }
            self.evict_above_threshold();
            // Other threads may post faster than this one handles that. The ready queues must not wait for them.
            match self.inbox.take_or_arm(self.ledger.caches().highest_rank(), visits >= MOST_VISITS)? {
                Post::Shortage => {
                    self.may_have_shortage = true;
                    self.evict_for_notices();
                }
                Post::Request(slot) => {
                    self.evict_for_reservations_at(slot, Reach::BeyondPages);
                    self.watch_reservations(slot);
                    self.evict_for_notices_at(slot);
                }
                Post::Ready(slot) => {
                    if let Some(id) = self.hand_out(slot) {
                        return Some(id);
                    }
                }
            }
            visits += 1;
        }
    }

    /// `None`: the post is from another thread, and has crossed the departure of the consumers or the removal of the queue.
    #[inline]
    fn hand_out(&mut self, slot: Slot) -> Option<QueueId> {
        let queue = self.queues.at(slot)?;
        queue.is_posted = false;
        if queue.cursor.has_unused_grant() {
            // The consumers may have lost their credit meanwhile, and then no pull follows.
            queue.grant_handed_out_at = Some(self.timer.now());
            self.timer.remind(slot);
        }
        queue.has_consumers().then_some(queue.id)
    }

    /// A queue's tracker gets reminders for as long as reservations wait there.
    fn watch_reservations(&mut self, slot: Slot) {
        let Some(queue) = self.queues.at(slot) else { return };
        if queue.watch().has_request_or_refusal() {
            queue.watches_own_limit = true;
            self.timer.remind(slot);
        }
    }

    pub(super) fn run_tick(&mut self) {
        self.timer.tick();
        self.ledger.parent().tick();
        for deadline in Deadline::ALL {
            for _ in 0..MOST_VISITS {
                let Some(slot) = self.timer.take_due(deadline) else { break };
                self.handle_deadline(deadline, slot);
            }
        }
        self.evict_for_reservations_in_tick();
        self.evict_above_threshold();
        self.evict_for_notices();
        self.repay_short_pools();
        self.recall_lent_shares();
        self.ask_other_groups();
    }

    fn handle_deadline(&mut self, deadline: Deadline, slot: Slot) {
        let Some(queue) = self.queues.at(slot) else { return };
        match deadline {
            Deadline::Reminder => self.follow_reminder(slot),
            Deadline::Notice => self.evict_for_notices_at(slot),
            Deadline::Quiet => {
                queue.is_quiet = true;
                self.ledger.update(queue);
            }
            Deadline::Absence => {
                queue.stop_expecting_consumers();
                self.ledger.update(queue);
            }
        }
    }

    /// A reminder does not say why it was set, so this looks for each of the reasons.
    fn follow_reminder(&mut self, slot: Slot) {
        let Some(queue) = self.queues.at(slot) else { return };
        if queue.report == Report::AfterFailure {
            queue.report = Report::WhenNotEmpty;
            queue.post_if_ready(&self.inbox);
        }
        if let Some(tick) = queue.grant_handed_out_at {
            if self.timer.is_two_ticks_ago(tick) {
                queue.grant_handed_out_at = None;
                queue.cursor.give_back_unused_grant();
            } else {
                self.timer.remind(slot);
            }
        }
        // It may have been passed over.
        self.ledger.update(queue);
        if !std::mem::take(&mut queue.watches_own_limit) {
            return;
        }
        if queue.cursor.usage().limit() > 0 {
            queue.cursor.usage().tick();
            self.evict_for_reservations_at(slot, Reach::StalledPagesToo);
            self.watch_reservations(slot);
        } else {
            // The host may have lifted the limit since a refusal.
            queue.watch().forget_refusals();
        }
    }
}
