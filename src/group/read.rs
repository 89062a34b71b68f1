//! The group's steps around a store read: making room for the page before it, and recording its outcome afterwards.
//! `cursor/read.rs` and `cursor/read_completion.rs` have the read itself.

use super::deadlines::{Reminder, Timer};
use super::lists::Slot;
use super::queue::Queue;
use super::read_limit::ReadLimit;
use super::stats::Counters;
use super::{Group, quotas};
use crate::cursor::{Directive, Evicted, ReadSummary, Store};

impl<S: Store> Group<S> {
    /// Evicts to make room for a page, and limits the page by the queue's quota. `cursor/policy/page_size.rs` lists the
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
        queue.read_ahead.note_other_read();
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
}

impl<S: Store> Queue<S> {
    /// Limits the next page to the quota. Consumers have asked for that page, even if they have left while it was
    /// queued.
    fn limit_page(&mut self, bytes: u64, page_share: u64) {
        let quota = quotas::quota(bytes, self.window_bytes(), true).min(page_share);
        self.cursor.follow(Directive::Quota { bytes: quota });
    }

    /// Follows each call that may have started or ended a read. Updates the queue, the read limit and the statistics.
    #[inline]
    pub(super) fn note_reads(
        &mut self,
        reads: &ReadSummary,
        limit: &mut ReadLimit,
        counters: &Counters,
        timer: &mut Timer,
    ) {
        if self.cursor.holds_page() {
            timer.remind(Reminder::HeldPage, self.id.slot());
        }
        if reads.started > 0 {
            self.note_read_start();
        }
        limit.update_slot(self);
        counters.count_reads(reads);
        counters.missing.adjust(self.cursor.publish_missing());
    }
}

impl Counters {
    #[inline]
    pub fn count_eviction(&self, evicted: Evicted) {
        self.evicted.add(evicted.messages);
        self.evicted_bytes.add(evicted.bytes);
    }

    /// Adds what the reads of one queue have done in a call.
    #[inline]
    pub fn count_reads(&self, reads: &ReadSummary) {
        // First, for invariant 2 of `stats.rs`.
        self.reads.add(reads.started.into());
        self.failed_reads.add(reads.failed.into());
        self.loaded.add(reads.loaded.into());
        if reads.catch_up_reads > 0 {
            self.catch_up_reads.add(reads.catch_up_reads.into());
            self.catch_up_loaded.add(reads.catch_up_loaded.into());
        }
        reads.causes.for_each(|cause, reads| self.read_causes[cause].add(reads.into()));
    }
}
