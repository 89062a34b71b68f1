//! Rule 13: reviews, which notice that consumers have slowed down, hung or left.

use super::Group;
use super::queue::{Queue, Report};
use super::reads::Read;
use super::scheduler::{MAX_STEPS, Scheduler};
use crate::cursor::Store;

/// A queue that is in use or holds memory is reviewed at this interval.
const REVIEW_TICKS: u64 = 100;
/// A requeue counts as recent for this many reviews.
pub const REQUEUE_REVIEWS: u8 = 10;

impl<S: Store> Group<S> {
    pub(super) fn review_queues(&mut self) {
        let scheduler = &mut self.scheduler;
        for _ in 0..MAX_STEPS {
            let first = scheduler.reviews.first(0).and_then(|slot| self.queues.at(slot));
            let Some(queue) = first.filter(|queue| queue.review_at <= scheduler.now) else { return };
            if !scheduler.reclaim(queue) {
                return;
            }
            scheduler.review(queue);
        }
    }
}

impl Scheduler {
    #[inline(always)]
    pub fn note_pull<S: Store>(&mut self, queue: &mut Queue<S>) {
        if !queue.consumers.have_pulled {
            self.note_first_pull(queue);
        }
    }

    /// Call it after the first pull after a review or a departure.
    #[cold]
    #[inline(never)]
    fn note_first_pull<S: Store>(&mut self, queue: &mut Queue<S>) {
        let consumers = &mut queue.consumers;
        (consumers.have_pulled, consumers.are_present) = (true, true);
        consumers.pull_on_timer = std::mem::take(&mut consumers.has_ignored_report);
        if !std::mem::replace(&mut consumers.have_ever_pulled, true) {
            queue.weight.start(self.now, self.least_weight());
        }
        self.update_reading(queue);
        self.plan_review(queue);
    }

    pub fn plan_review<S: Store>(&mut self, queue: &mut Queue<S>) {
        if !self.reviews.contains(queue.slot()) {
            queue.review_at = self.now + REVIEW_TICKS;
            self.reviews.push(0, queue.slot());
        }
    }

    /// The part of a review that frees memory. Returns false if the next tick has to continue it.
    fn reclaim<S: Store>(&mut self, queue: &mut Queue<S>) -> bool {
        let consumers = &mut queue.consumers;
        let is_idle = !consumers.have_pulled;
        if is_idle && consumers.report == Report::No && consumers.credit > 0 {
            consumers.has_ignored_report = true;
            consumers.keep_credit_for_one_message();
        }
        if queue.messages.counts.sent_bytes > 0
            && (self.memory.has_reservation || self.wants_sent_bodies(queue))
        {
            self.release_sent(queue);
        }
        if queue.account.debt() > 0 {
            self.memory.refinance(&mut queue.account);
        }
        let cached_bytes = queue.messages.counts.cached_bytes;
        if is_idle
            && cached_bytes > 0
            && self.memory.is_in_the_way(&queue.account, cached_bytes, queue.consumers.are_present)
        {
            self.clear_the_way(queue);
        }
        self.budget.bodies > 0
    }

    /// Evicts an idle cache. A consumer that has asked for a message in vain keeps one, or short polls would never
    /// receive any. That message becomes the queue's overdraft.
    fn clear_the_way<S: Store>(&mut self, queue: &mut Queue<S>) {
        let counts = &queue.messages.counts;
        let keeps_one = queue.awaited_bytes() > 0 && !queue.has_hard_limit && counts.unsent_bytes == 0;
        self.evict_bytes(queue, u64::MAX, keeps_one.into());
        if keeps_one {
            self.release_sent(queue);
        }
        if keeps_one && self.budget.bodies > 0 {
            self.memory.move_to_overdraft(&mut queue.account, queue.messages.counts.cached_bytes);
        }
        if self.memory.has_producer {
            self.memory.ask_producers(false);
        }
    }

    fn review<S: Store>(&mut self, queue: &mut Queue<S>) {
        let have_pulled = std::mem::take(&mut queue.consumers.have_pulled);
        queue.measure_weight(self.now, if have_pulled { self.least_weight() } else { 1 });
        queue.consumers.requeue_reviews = queue.consumers.requeue_reviews.saturating_sub(1);
        let is_in_use = have_pulled && (queue.account.message_bytes > 0 || queue.messages.has_next());
        if !is_in_use {
            self.release_unused_page(queue);
            queue.messages.trim();
            if queue.account.has_own_tracker {
                queue.account.usage.trim();
            }
        }
        if !queue.messages.checks_pages {
            // The queue may be waiting for the memory of a message that no longer exists.
            queue.messages.forget_next_size();
        }
        self.review_gaps(queue);
        queue.history.is_overdue = queue.read.lacks_memory();
        self.retry_soon(queue);
        self.reviews.remove(queue.slot());
        self.update_rank(queue);
        let holds_memory = queue.messages.counts.reclaimable_bytes() + queue.account.debt() > 0;
        let has_gaps = queue.messages.counts.gaps > 0 || matches!(queue.read, Read::Paused);
        let is_waiting = has_gaps || queue.read.lacks_memory();
        if is_in_use || holds_memory || queue.consumers.requeue_reviews > 0 || is_waiting {
            self.plan_review(queue);
        } else {
            queue.rank.expire();
        }
    }
}
