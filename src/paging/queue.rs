//! The state of one queue.

use super::eviction::Rank;
use super::lists::Slot;
use super::memory::{Account, Producers};
use super::messages::{Messages, Query};
use super::missing::Remembered;
use super::reads::{Read, ReadHistory};
use super::weight::Weight;
use super::{QueueId, QueueOptions};
use crate::cursor::{self, DeliveryStats, Store, Wait};
use crate::error::Result;
use crate::memory::Heap;

/// A queue that lacked memory at its last pull stays visible for this many ticks, as its consumer may only poll.
const POLL_TICKS: u64 = 1000;

/// Whether `next_ready` owes the broker a report of a queue.
#[derive(Clone, Copy, PartialEq, Default)]
pub enum Report {
    #[default]
    No,
    /// The last pull has failed, and the next tick makes this `Wanted`.
    AfterTick,
    /// As soon as a pull may deliver something.
    Wanted,
    /// The queue is in the ready list.
    Due,
}

/// What the group knows about a queue's consumers.
#[derive(Default)]
pub struct Consumers {
    /// The credit that the last pull has left.
    pub credit: usize,
    pub report: Report,
    /// Whether the last pull delivered nothing, and why, unless the consumers have left since.
    pub was_empty: bool,
    pub wait: Option<Wait>,
    /// The tick of the last pull, if that found no memory.
    pub lacked_memory_at: Option<u64>,
    pub are_present: bool,
    pub have_ever_pulled: bool,
    /// Whether they have pulled since the last review or departure.
    pub have_pulled: bool,
    /// Whether the broker has ignored a report since the last pull, and whether it did so before that pull.
    pub has_ignored_report: bool,
    pub pull_on_timer: bool,
    /// For how many more reviews their last requeue counts as recent.
    pub requeue_reviews: u8,
}

/// The statistics of one queue that nothing else records.
#[derive(Default)]
pub struct Totals {
    pub not_cached: u64,
    pub loaded: u64,
    pub reads: u64,
    pub failed_reads: u64,
    pub acknowledged: u64,
    pub removed_in_flight: u64,
    pub requeued: u64,
    pub put_back: u64,
}

pub struct Queue<S: Store> {
    pub id: QueueId,
    pub messages: Messages<S>,
    pub account: Account,
    /// The registration at the queue's own tracker, if it has one.
    pub producers: Option<Producers>,
    pub options: cursor::Options,
    pub has_hard_limit: bool,
    pub reads_ahead: bool,
    pub consumers: Consumers,
    pub weight: Weight,
    pub rank: Rank,
    pub read: Read,
    pub history: ReadHistory,
    /// The tick of the next review, if one is planned.
    pub review_at: u64,
    /// The queue does not read ahead before this tick.
    pub read_ahead_at: u64,
    /// The queue passes gaps before this tick, because the broker has recently removed a message.
    pub passes_until: u64,
    /// What the queue has added to the group's sums.
    pub remembered: Remembered<u32>,
    /// Whether `Stats::reading` counts the queue.
    pub is_reading: bool,
    pub totals: Totals,
}

impl<S: Store> Queue<S> {
    pub fn new(
        id: QueueId,
        store: S,
        options: QueueOptions,
        account: Account,
        heap: &Heap,
    ) -> Result<Queue<S>> {
        let checked = options.for_cursor().check()?;
        Ok(Queue {
            id,
            messages: Messages::new(store, !options.store_expires_rows, heap),
            account,
            producers: None,
            options: checked,
            has_hard_limit: options.has_hard_limit,
            reads_ahead: false,
            consumers: Consumers::default(),
            weight: Weight::WITHOUT_CONSUMERS,
            rank: Rank::default(),
            read: Read::Idle,
            history: ReadHistory::new(checked.page_messages),
            review_at: 0,
            read_ahead_at: 0,
            passes_until: 0,
            remembered: Remembered::default(),
            is_reading: false,
            totals: Totals::default(),
        })
    }

    #[inline(always)]
    pub fn slot(&self) -> Slot {
        self.id.slot()
    }

    /// Returns the bytes that the consumers are waiting for, up to a page.
    pub fn demand(&self, message_bytes: u64) -> u64 {
        let most = if self.consumers.pull_on_timer { 1 } else { self.options.page_messages };
        (self.consumers.credit.min(most) as u64 * message_bytes).min(self.options.page_bytes)
    }

    /// Whether a pull may deliver something, report an error, or learn that the queue lacks memory.
    #[inline(always)]
    pub fn is_worth_a_pull(&self) -> bool {
        self.messages.has_next()
            && (matches!(self.read, Read::Idle | Read::Failed(_))
                || !self.messages.must_read()
                || self.read.lacks_memory() && self.consumers.wait.is_none()
                || matches!(self.read, Read::Paused) && self.messages.wait_ahead().is_none())
    }

    pub fn next_query(&self) -> Option<Query> {
        self.messages.next_query(self.history.page_messages, self.history.span())
    }

    /// Returns why a pull that delivers nothing has to wait.
    #[inline(always)]
    pub fn reason_to_wait(&self) -> Wait {
        let counts = &self.messages.counts;
        match self.read {
            // A passed message may still turn up, so the queue is not empty yet.
            _ if !self.messages.has_next() && counts.uncommitted | counts.gaps == 0 => Wait::Messages,
            Read::AtOwnLimit => Wait::Memory,
            Read::Starved { .. } => Wait::Parent,
            _ => Wait::Commit,
        }
    }

    pub fn waits_for_memory(&self, now: u64) -> bool {
        let is_waiting = self.read.lacks_memory() && !self.may_overdraw();
        self.consumers.lacked_memory_at.is_some_and(|at| is_waiting || now - at < POLL_TICKS)
    }

    /// Fails the requests that wait at the queue's own tracker, and refuses new ones.
    pub fn stop_producers(&mut self) {
        if self.producers.take().is_some() {
            self.account.usage.stop();
        }
    }

    pub fn stats(&self) -> cursor::Stats {
        let counts = &self.messages.counts;
        let Totals { acknowledged, removed_in_flight, requeued, put_back, .. } = self.totals;
        let delivered = counts.in_flight + acknowledged + removed_in_flight + requeued + put_back;
        cursor::Stats {
            in_memory: counts.cached,
            held: counts.in_flight,
            bytes: counts.bytes(),
            not_kept: self.totals.not_cached,
            loaded: self.totals.loaded,
            fetches: self.totals.reads,
            failed_fetches: self.totals.failed_reads,
            evicted: self.messages.evictions,
            only_stored: self.messages.to_read(),
            pending_read: self.read.running().map(|read| read.query.first),
            oldest_open_write: self.messages.oldest_write(),
            last_wait: self.consumers.wait,
            deliveries: DeliveryStats { delivered, acknowledged, requeued, put_back },
        }
    }
}

impl Consumers {
    /// For consumers that have left or hung. If their last pull got nothing, it still protects one message.
    pub fn keep_credit_for_one_message(&mut self) {
        self.credit = self.credit.min(self.was_empty.into());
    }
}
