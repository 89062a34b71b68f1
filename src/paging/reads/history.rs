//! What a queue remembers of its reads, and the statistics that it derives from that.
//!
//! # Pages that reach no bound
//! A store does not say why it ends a page. If the page has no room for another message as large as its largest, we
//! assume that the byte limit has ended it. Otherwise there are three explanations, and only the next page shows which
//! was right. A metric cannot be corrected later, so the queue assumes the one that was right the last time. Initially,
//! that is the harmless one, because blaming the store would send operators looking for a fault that may not exist.

use super::super::messages::Query;
use super::super::queue::Queue;
use super::super::stats::Counters;
use super::Running;
use super::fetch::bytes_of;
use crate::cursor::{Message, ReadCause, Store};

/// A failed read divides the next page by this number, which isolates a corrupt message. A successful one multiplies
/// it.
const FAILURE_DIVISOR: usize = 4;

/// Failures leave a read at least 4,095 sequence numbers, which no store takes long to scan.
const MIN_SPAN_BITS: u32 = 12;

/// Why a store has returned a page that seemed to have room for more.
#[derive(Clone, Copy, PartialEq)]
enum Explanation {
    StoreStopped,
    NextMessageWasLarger,
    /// The broker has deleted the last rows of the range, or has passed too wide a range to `open`.
    NoMoreRows,
}

/// How far a queue is with the reads that `Stats::catch_up_fetches` may count.
#[derive(Clone, Copy, PartialEq)]
enum CatchUp {
    NotOpened,
    Opened,
    AfterFirstRead { loaded: u32, has_reached_end: bool },
    Over,
}

pub struct ReadHistory {
    /// The most messages for the next read, which failures lower.
    pub page_messages: usize,
    /// How often the range of the next read is halved, starting from all sequence numbers.
    halvings: u8,
    has_failed: bool,
    /// Whether a review has found the queue waiting for memory. It then asks the parents for a larger page, and at its
    /// own limit, it resumes as soon as one message fits.
    pub is_overdue: bool,
    /// The tick in which the queue last asked for the bytes of an oversized message.
    pub asked_at: u64,
    /// What has limited the bytes that are reserved for the next page, and the tick from which they are unused.
    pub bytes_cause: ReadCause,
    pub page_expires_at: u64,
    pub last_cause: Option<ReadCause>,
    /// Whether the backlog exists only because the parents had no room to cache messages for consumers that keep up.
    lacked_memory_to_cache: bool,
    /// The bytes that the previous page left unused for an unknown reason, and the last row that can show that reason.
    unexplained_bytes: u32,
    unexplained_through: u64,
    explanation: Explanation,
    catch_up: CatchUp,
}

impl ReadHistory {
    pub fn new(page_messages: usize) -> ReadHistory {
        ReadHistory {
            page_messages,
            halvings: 0,
            has_failed: false,
            is_overdue: false,
            asked_at: 0,
            bytes_cause: ReadCause::FullPage,
            page_expires_at: 0,
            last_cause: None,
            lacked_memory_to_cache: false,
            unexplained_bytes: 0,
            unexplained_through: 0,
            explanation: Explanation::NoMoreRows,
            catch_up: CatchUp::NotOpened,
        }
    }

    pub fn is_retry(&self) -> bool {
        self.has_failed
    }

    /// Returns the most sequence numbers that the next read may cover.
    pub fn span(&self) -> u64 {
        u64::MAX >> self.halvings
    }

    pub fn note_failure(&mut self, query: &Query, max_messages: usize) {
        // If even one row takes too long, the store may be scanning deleted ones, and only a shorter range ends that.
        if !query.is_reread && (self.page_messages == 1 || self.halvings > 0) {
            self.halvings =
                ((query.last - query.first).leading_zeros() + 1).min(u64::BITS - MIN_SPAN_BITS) as u8;
        }
        let asked_messages = query.rows.min(max_messages as u64) as usize;
        (self.page_messages, self.has_failed) = ((asked_messages / FAILURE_DIVISOR).max(1), true);
    }

    /// Failures down to a single message suggest an outage, and not a store that cannot read large pages.
    pub fn note_success(&mut self, whole_page: usize, has_rows: bool, has_advanced: bool) {
        let raised = if self.page_messages == 1 { whole_page } else { self.page_messages * FAILURE_DIVISOR };
        (self.page_messages, self.has_failed) = (raised.min(whole_page), false);
        self.halvings = if has_rows { 0 } else { self.halvings.saturating_sub(has_advanced.into()) };
    }

    pub fn note_open(&mut self) {
        self.lacked_memory_to_cache = false;
        if self.catch_up == CatchUp::NotOpened {
            self.catch_up = CatchUp::Opened;
        }
    }

    /// The next page repeats earlier rows, which would look like rows that the store has left out.
    pub fn note_eviction(&mut self) {
        (self.lacked_memory_to_cache, self.unexplained_bytes) = (false, 0);
    }

    /// Call it after the removal of a message from the backlog, which may be the one that did not fit into the previous
    /// page.
    pub fn note_removal(&mut self, sequence: u64) {
        if self.explanation == Explanation::NoMoreRows {
            self.unexplained_through = self.unexplained_through.min(sequence);
        } else if sequence <= self.unexplained_through {
            self.unexplained_bytes = 0;
        }
    }

    /// Returns the cause of a read that reaches the end of its range. Pushes during the read do not change it.
    pub fn end_cause(&self, query: &Query) -> ReadCause {
        match (query.is_reread, self.lacked_memory_to_cache) {
            (true, _) => ReadCause::Reread,
            (false, true) => ReadCause::NotCached,
            (false, false) => ReadCause::EndOfBacklog,
        }
    }

    /// Call it instead of `count_catch_up` after an empty page that the queue will read again.
    pub fn count_unconfirmed_end(&self, counters: &Counters) {
        counters
            .catch_up_reads
            .add(matches!(self.catch_up, CatchUp::Opened | CatchUp::AfterFirstRead { .. }).into());
    }

    /// Call it after a successful read.
    pub fn count_catch_up(
        &mut self,
        loaded: u64,
        has_reached_end: bool,
        has_backlog: bool,
        counters: &Counters,
    ) {
        let (reads, earlier) = match std::mem::replace(&mut self.catch_up, CatchUp::Over) {
            CatchUp::Opened if has_backlog => {
                return self.catch_up = CatchUp::AfterFirstRead { loaded: loaded as u32, has_reached_end };
            }
            CatchUp::Opened => (1, 0),
            CatchUp::AfterFirstRead { loaded: first, has_reached_end }
                if !has_backlog && (has_reached_end || loaded == 0) =>
            {
                (2, first)
            }
            _ => return,
        };
        counters.catch_up_reads.add(reads);
        counters.catch_up_loaded.add(u64::from(earlier) + loaded);
    }
}

impl<S: Store> Queue<S> {
    /// Call it before a message joins the backlog.
    pub fn note_not_cached(&mut self, lacks_memory: bool) {
        let counts = &self.messages.counts;
        let keeps_up = self.consumers.are_present && counts.cached_bytes <= self.demand(self.page_bytes());
        if counts.to_read == 0 || self.read.running().is_some() && lacks_memory {
            self.history.lacked_memory_to_cache = lacks_memory && keeps_up;
        }
    }

    /// Returns why a successful read has not loaded more messages.
    pub(super) fn explain(
        &mut self,
        read: &Running,
        page: &[Message],
        loaded: u64,
        cut_by: Option<ReadCause>,
    ) -> ReadCause {
        let (history, query) = (&mut self.history, &read.query);
        if !query.is_reread
            && let unused @ 1.. = std::mem::take(&mut history.unexplained_bytes)
        {
            history.explanation =
                match page.first().filter(|next| next.sequence <= history.unexplained_through) {
                    Some(next) if next.size_bytes <= unused => Explanation::StoreStopped,
                    Some(_) => Explanation::NextMessageWasLarger,
                    None => Explanation::NoMoreRows,
                };
        }
        let has_reached_end = page.last().is_none_or(|row| row.sequence >= query.last);
        history.lacked_memory_to_cache &= has_reached_end;
        let (bytes, largest) = (bytes_of(page), page.iter().map(|row| row.size_bytes).max().unwrap_or(0));
        let is_cut_by_failure = history.page_messages < self.options.page_messages;
        match cut_by {
            Some(cause) => cause,
            None if loaded >= self.options.page_messages as u64 => ReadCause::FullPage,
            // A reread discards the rows between the messages that it is for.
            None if query.is_reread && 2 * loaded <= page.len() as u64 => ReadCause::Reread,
            None if has_reached_end => read.end_cause,
            None if page.len() >= history.page_messages && is_cut_by_failure => ReadCause::ReadFailure,
            None if page.len() >= read.max_messages => ReadCause::FullPage,
            None if bytes + bytes / page.len() as u64 > self.options.page_bytes => ReadCause::FullPage,
            None if bytes + u64::from(largest) > read.max_bytes => history.bytes_cause,
            None => {
                if !query.is_reread && !query.has_removals() {
                    history.unexplained_bytes = (read.max_bytes - bytes).try_into().unwrap_or(u32::MAX);
                    history.unexplained_through = query.last;
                }
                match history.explanation {
                    Explanation::StoreStopped => ReadCause::StoreStopped,
                    Explanation::NextMessageWasLarger => history.bytes_cause,
                    Explanation::NoMoreRows => read.end_cause,
                }
            }
        }
    }
}
