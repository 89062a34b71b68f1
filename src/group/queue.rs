//! One queue of a group: its cursor, and what the group knows of its consumers.

use super::caches::Rank;
use super::consumers::Consumers;
use super::inbox::{Inbox, Post};
use super::ledger::Standing;
use super::options::QueueOptions;
use super::rules;
use super::slots::QueueId;
use super::timer::{Deadline, Timer};
use crate::cursor::{Cursor, Directive, Evicted, Message, Pull, Store, Wait};
use crate::error::Result;
use crate::memory::{Heap, Shared};
use crate::usage::{self, Usage, Watch};

/// What makes the queue ready, after a pull. If that pull has returned nothing, its cursor's `on_ready` does.
#[derive(Clone, Copy, PartialEq)]
pub enum Report {
    NotDue,
    /// The last pull has delivered messages, so its cursor will not call back.
    WhenNotEmpty,
    /// The last pull has failed. A reminder follows.
    AfterFailure,
}

pub struct Queue<S: Store> {
    pub id: QueueId,
    pub cursor: Cursor<S>,
    consumers: Consumers,
    pub report: Report,
    /// The group has posted that the queue is ready, and has not taken that post yet.
    pub is_posted: bool,
    /// What the ledger has for it.
    pub standing: Standing,
    /// The option. The cursor's own may be smaller.
    page_bytes: u64,
    /// What consumers held and asked for at the last pull.
    window_bytes: u64,
    /// The part of the cache that the last eviction had to leave beyond the page, since it takes only whole messages.
    overhang_bytes: u64,
    /// The tick of its last pull, or of the end of its last read.
    pub used_at: u64,
    /// That was `QUIET_TICKS` ago, or more.
    pub is_quiet: bool,
    /// Its reminder is also for the reservations at its own limit.
    pub watches_own_limit: bool,
    /// The tick at which the host has learnt that the queue is ready, if bytes are reserved for a pull that has not come since.
    pub grant_handed_out_at: Option<u64>,
    /// It is dropped after the cursor.
    tracker: Tracker,
}

/// The queue's tracker, which posts each reservation that begins to wait there, or is refused.
struct Tracker(Watch);

impl Drop for Tracker {
    /// The host may free its allocator next, so this waits for other threads that still work at the tracker.
    fn drop(&mut self) {
        self.0.usage().close();
    }
}

impl<S: Store> Queue<S> {
    pub fn new(
        id: QueueId,
        store: S,
        options: QueueOptions,
        parent: &Shared<Usage>,
        inbox: &Shared<Inbox>,
        heap: &Heap,
    ) -> Result<Queue<S>> {
        let tracker = usage::Options { parent: Some(parent.clone()), limit: options.limit, percent_step: 0 };
        let usage = Usage::new(tracker, heap)?;
        let (slot, for_requests, for_ready) = (id.slot(), inbox.clone(), inbox.clone());
        let requests = Watch::new(&usage, move |usage, _| {
            if usage.limit() > 0 {
                for_requests.post(Post::Request(slot));
            }
        })?;
        let mut cursor = Cursor::new(usage, store, options.cursor, heap)?;
        cursor.follow(Directive::Join);
        cursor.set_hard_limit(options.has_hard_limit);
        cursor.on_ready(move || for_ready.post(Post::Ready(slot)))?;
        Ok(Queue {
            id,
            page_bytes: cursor.page_bytes(),
            cursor,
            consumers: Consumers::default(),
            report: Report::NotDue,
            is_posted: false,
            standing: Standing::default(),
            window_bytes: 0,
            overhang_bytes: 0,
            used_at: 0,
            is_quiet: false,
            watches_own_limit: false,
            grant_handed_out_at: None,
            tracker: Tracker(requests),
        })
    }

    pub fn watch(&self) -> &Watch {
        &self.tracker.0
    }

    /// Ends the waits at its tracker, and refuses new ones.
    pub fn stop_producers(&self) {
        self.tracker.0.usage().stop();
    }

    #[inline]
    pub fn has_consumers(&self) -> bool {
        self.consumers.are_present()
    }

    /// This is what "has consumers" means in the two rules.
    #[inline]
    pub fn expects_consumers(&self) -> bool {
        self.consumers.are_expected()
    }

    pub fn note_arrival(&mut self, now: u64) {
        self.consumers.arrive(now);
    }

    pub fn stop_expecting_consumers(&mut self) {
        self.consumers.stop_expecting();
        self.cursor.follow(Directive::ExpectPoll(false));
        self.overhang_bytes = 0;
    }

    #[inline(always)]
    pub fn post_if_ready(&mut self, inbox: &Inbox) {
        if self.report == Report::WhenNotEmpty && (self.cursor.has_cached() || self.cursor.has_stored()) {
            self.report = Report::NotDue;
            if !self.is_posted {
                self.is_posted = true;
                inbox.post(Post::Ready(self.id.slot()));
            }
        }
    }

    /// The queue pulls, or has finished a read.
    #[inline(always)]
    pub fn note_use(&mut self, timer: &mut Timer) {
        if self.used_at != timer.now() {
            self.note_first_use_of_tick(timer);
        }
    }

    #[cold]
    fn note_first_use_of_tick(&mut self, timer: &mut Timer) {
        self.used_at = timer.now();
        self.is_quiet = false;
        self.cursor.follow(Directive::Rest(false));
        timer.cancel(Deadline::Quiet, self.id.slot());
        timer.start(Deadline::Quiet, self.id.slot());
    }

    /// Begins or ends the rest of a quiet queue, after a change.
    #[inline(always)]
    pub fn review_rest(&mut self) {
        if self.is_quiet {
            std::hint::cold_path();
            let needs_share =
                self.cursor.has_in_flight() || self.cursor.borrowed_bytes() > 0 || self.is_reader();
            self.cursor.follow(Directive::Rest(!needs_share));
        }
    }

    #[inline(always)]
    fn is_reader(&self) -> bool {
        self.cursor.has_stored() && self.expects_consumers()
    }

    /// What the ledger should have for it.
    #[inline(always)]
    pub fn actual_standing(&self) -> Standing {
        let rank = self.rank();
        Standing {
            rank,
            window_bytes: self.window_bytes,
            surplus_bytes: if rank > Rank::WITHIN_WINDOW { self.surplus_bytes() } else { 0 },
            is_reader: self.is_reader(),
            is_debtor: self.cursor.has_lent_shares(),
            is_waiting: matches!(self.cursor.last_wait(), Some(Wait::Memory | Wait::Parent)),
            is_idle_debtor: !self.expects_consumers() && self.cursor.has_debt(),
        }
    }

    #[inline(always)]
    fn surplus_bytes(&self) -> u64 {
        let kept = if self.consumers.are_owed_a_message() {
            self.cursor.expected_message_bytes()
        } else {
            self.window_bytes
        };
        self.cursor
            .evictable_bytes()
            .saturating_sub(self.overhang_bytes + kept + self.cursor.borrowed_bytes())
    }

    /// What an eviction leaves in the cache.
    pub fn quota(&self, fair_page: u64) -> u64 {
        if self.expects_consumers() { rules::page(fair_page, self.window_bytes) } else { 0 }
    }

    #[inline(always)]
    fn rank(&self) -> Rank {
        let evictable = self.cursor.evictable_bytes();
        if evictable == 0 {
            return Rank::NO_CACHE;
        }
        let bytes = evictable.saturating_sub(self.overhang_bytes);
        if bytes <= self.window_bytes {
            Rank::WITHIN_WINDOW
        } else if self.expects_consumers() {
            Rank::beyond_window(bytes)
        } else {
            Rank::without_consumers(bytes)
        }
    }

    /// The cache has changed, so the last eviction says nothing about it any more.
    #[inline]
    pub fn forget_overhang(&mut self) {
        self.overhang_bytes = 0;
    }

    /// Rule 1, for the next read.
    pub fn set_fair_page(&mut self, fair_page: u64) {
        let bytes = rules::page(fair_page, self.window_bytes).min(self.page_bytes);
        self.cursor.follow(Directive::Quota { bytes });
    }

    /// Returns the number of messages. `max` is not 0.
    #[inline(always)]
    pub fn pull(&mut self, max: usize, deliver: impl FnMut(Message)) -> Result<usize> {
        self.overhang_bytes = 0;
        self.grant_handed_out_at = None;
        let count = match self.cursor.pull(max, deliver)? {
            Pull::Messages(count) => count,
            Pull::Nothing(_) => 0,
        };
        self.note_window(max - count);
        Ok(count)
    }

    /// Consumers ask for so many messages that they have not got yet.
    #[inline(always)]
    pub fn note_window(&mut self, asked_messages: usize) {
        let asked_bytes = self.cursor.expected_message_bytes().saturating_mul(asked_messages as u64);
        self.window_bytes = rules::window(self.cursor.in_flight_bytes(), asked_bytes, self.page_bytes);
    }

    pub fn note_departure(&mut self, now: u64) {
        let is_during_read = self.cursor.last_wait().is_some() && self.cursor.has_read_or_next();
        self.consumers.leave(now, is_during_read);
        self.report = Report::NotDue;
        self.grant_handed_out_at = None;
        self.window_bytes = 0;
        self.overhang_bytes = 0;
        self.cursor.requeue_all();
        // A pull of 0 messages cannot fail.
        _ = self.cursor.pull(0, |_| {});
        self.cursor.follow(Directive::ExpectPoll(self.expects_consumers()));
        self.cursor.hand_on_abandoned();
    }

    /// Rule 2: evicts about so many bytes, as far as they exceed the queue's page.
    pub fn evict_beyond_page(&mut self, fair_page: u64, bytes: u64) -> Evicted {
        let page_bytes = self.quota(fair_page);
        let keep_bytes = if self.consumers.are_owed_a_message() { page_bytes.max(1) } else { page_bytes };
        let evicted = self.cursor.evict_beyond(keep_bytes, bytes);
        if evicted.bytes < bytes {
            // Without this, the queue would keep its rank, and be asked again without end.
            self.overhang_bytes = self.cursor.evictable_bytes().saturating_sub(page_bytes);
        }
        evicted
    }

    /// Evicts about `bytes` for a notice, but only half of what exceeds the window.
    pub fn yield_to_notice(&mut self, bytes: u64) -> Evicted {
        let half = self.cursor.evictable_bytes().saturating_sub(self.window_bytes).div_ceil(2);
        let evicted = self.cursor.evict_beyond(self.consumers.are_owed_a_message().into(), bytes.min(half));
        self.overhang_bytes = if evicted.messages == 0 { self.cursor.evictable_bytes() } else { 0 };
        evicted
    }

    /// Gives back the cached bytes that the queue could borrow only because others rested.
    pub fn return_lent_shares(&mut self, is_stalled: bool) -> Evicted {
        if self.consumers.are_owed_a_message() && self.expects_consumers() {
            return Evicted::default();
        }
        let is_stalled = is_stalled && self.cursor.last_wait().is_none();
        let share = self.cursor.share_among_all();
        let cache_bytes = if is_stalled {
            share.saturating_sub(self.cursor.in_flight_bytes())
        } else {
            share.max(self.window_bytes)
        };
        let excess =
            self.cursor.evictable_bytes().saturating_sub(cache_bytes).min(self.cursor.borrowed_bytes());
        if excess == 0 || !self.cursor.has_debt() {
            return Evicted::default();
        }
        self.overhang_bytes = 0;
        // Only a stalled queue gives up a message that is in part within its share.
        let keep_bytes =
            if is_stalled { self.consumers.are_owed_a_message().into() } else { cache_bytes.max(1) };
        self.cursor.follow(Directive::SlowStart);
        self.cursor.evict_beyond(keep_bytes, excess)
    }

    /// Evicts at least so many bytes if there are, also those of the page.
    pub fn evict_page(&mut self, bytes: u64) -> Evicted {
        self.overhang_bytes = 0;
        self.cursor.evict_beyond(0, bytes)
    }

    /// The same for bytes that others lack at a parent or its pool. A message that consumers are owed stays, unless the queue
    /// has a hard limit.
    pub fn yield_to_others(&mut self, bytes: u64) -> Evicted {
        if !self.consumers.are_owed_a_message() {
            return self.evict_page(bytes);
        }
        self.overhang_bytes = 0;
        self.cursor.evict_or_overdraw(bytes)
    }
}
