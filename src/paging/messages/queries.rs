//! Chooses the range of a read, and records the removals that its page may not reflect.

use super::Messages;
use super::entry::{Run, State};
use super::ranges::Ranges;
use crate::cursor::Store;

/// The messages that one read is for.
pub struct Query {
    pub first: u64,
    pub last: u64,
    /// An estimate of the rows in the range, including those that the queue does not need.
    pub rows: u64,
    /// The size of the first message, or 0 if that is unknown.
    pub first_bytes: u32,
    /// Whether the range is of requeued messages instead of runs.
    pub is_reread: bool,
    /// The messages in the range that were removed during the read.
    pub(super) removed: Ranges,
    /// `removed` is complete up to this sequence number, so later rows cannot be trusted.
    pub(super) trusted_through: u64,
}

impl Query {
    /// Remembers the lowest removals, in at most `most_ranges`.
    pub fn note_removal(&mut self, sequence: u64, most_ranges: usize) {
        if self.is_reread || !(self.first..=self.trusted_through).contains(&sequence) {
            return;
        }
        while !self.removed.insert_within(sequence, sequence, most_ranges) {
            let forgotten = self.removed.pop_above(sequence).unwrap_or(sequence);
            self.trusted_through = forgotten - 1;
            if forgotten == sequence {
                return;
            }
        }
    }

    pub fn has_removals(&self) -> bool {
        !self.removed.is_empty()
    }

    pub fn allocated_bytes(&self) -> usize {
        self.removed.allocated_bytes()
    }

    /// Makes the queue discard the page, and read it again.
    pub fn distrust(&mut self) {
        self.trusted_through = self.first - 1;
    }
}

impl<S: Store> Messages<S> {
    /// Returns the next read, unless a page or more of cached messages comes before it. A read of runs covers at most
    /// `span` numbers.
    pub fn next_query(&self, page_messages: usize, span: u64) -> Option<Query> {
        let at = self.next_position()?;
        let range = match self.entries[at].state {
            State::RequeuedWithoutBody => {
                return Some(self.query(self.requeued_range(at, page_messages)?, true));
            }
            State::Overdue => self.overdue_range(at, page_messages)?,
            _ => {
                let mut waiting = (self.entries.next..self.entries.oldest_write).take(page_messages);
                self.backlog_range(
                    waiting.find(|at| self.entries[*at].state == State::Stored)?,
                    page_messages,
                )?
            }
        };
        let last = range.last.min(range.first.saturating_add(span - 1));
        Some(self.query(Run { last, count: range.count.min(span), ..range }, false))
    }

    fn requeued_range(&self, at: usize, page_messages: usize) -> Option<Run> {
        let end = self.entries.first_above(self.last_requeued).min(at + page_messages);
        let last = (at..end).rfind(|at| self.entries[*at].state == State::RequeuedWithoutBody)?;
        let (last, count) = (self.entries[last].first(), (last - at + 1) as u64);
        Some(Run { last, count, ..Run::of(&self.entries[at].message) })
    }

    /// The store may still have the rows of the delivered messages between the overdue ones.
    fn overdue_range(&self, at: usize, page_messages: usize) -> Option<Run> {
        let end = self.entries.first_above(self.last_requeued).min(at + page_messages);
        let last = self.entries[(at..end).rfind(|at| self.entries[*at].state == State::Overdue)?].last();
        let run = self.entries[at].run()?;
        Some(Run { last, count: last - run.first + 1, ..run })
    }

    /// The range includes the later runs within a page, because one read with some needless rows is cheaper than
    /// several. It also includes those that only a seal keeps apart, so that the end of a run costs no read of its own.
    fn backlog_range(&self, at: usize, page_messages: usize) -> Option<Run> {
        let mut range = self.entries[at].backlog()?;
        let (mut rows, mut stored) = (range.count, range.count);
        for entry in (at + 1..self.entries.oldest_write).map(|at| &self.entries[at]) {
            let is_adjacent = rows == stored && matches!(entry.state, State::Stored | State::Gone);
            if rows >= page_messages as u64 && !is_adjacent || stored >= self.counts.backlog {
                break;
            }
            rows += entry.backlog().map_or((entry.state == State::Cached).into(), |run| run.count);
            if let Some(run) = entry.backlog() {
                (range.last, range.count, stored) = (run.last, rows, stored + run.count);
            }
        }
        Some(range)
    }

    fn query(&self, Run { first, last, count, first_bytes, .. }: Run, is_reread: bool) -> Query {
        let removed = Ranges::new(self.entries.heap());
        Query { first, last, rows: count, first_bytes, is_reread, removed, trusted_through: last }
    }
}
