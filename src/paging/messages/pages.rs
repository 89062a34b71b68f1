//! Chooses the range of a read, and takes over its page.
//!
//! The queue can change during a read. It keeps a row only if it still lacks that message, so neither a purge nor an
//! eviction needs to know about the read. Only a removal does, because a run does not record which messages it has
//! lost.

use super::Messages;
use super::entry::{Entry, Run, State};
use super::ranges::Ranges;
use crate::cursor::{Message, Store};
use crate::error::Result;

/// A read remembers at most this many ranges of removed messages.
const MAX_REMOVED: usize = 4096;

/// The messages that one read is for.
pub struct Query {
    /// Its `count` includes the rows in the range that the queue does not need.
    pub range: Run,
    /// Whether the range is of requeued messages instead of the backlog.
    pub is_reread: bool,
    /// The messages in the range that were removed during the read.
    removed: Ranges,
    /// `removed` is complete up to this sequence number, so later rows cannot be trusted.
    trusted_through: u64,
}

impl Query {
    pub fn note_removal(&mut self, sequence: u64) {
        if self.is_reread || !(self.range.first..=self.trusted_through).contains(&sequence) {
            return;
        }
        let forgotten = match self.removed.insert(sequence, sequence) {
            Ok(()) if self.removed.len() <= MAX_REMOVED => None,
            Ok(()) => self.removed.pop(),
            Err(_) => Some(sequence),
        };
        self.trusted_through = forgotten.map_or(self.trusted_through, |it| self.trusted_through.min(it - 1));
    }

    pub fn has_removals(&self) -> bool {
        !self.removed.is_empty()
    }
}

impl<S: Store> Messages<S> {
    /// Returns the next read, unless a page or more of cached messages comes before it.
    pub fn next_query(&self, page_messages: usize) -> Option<Query> {
        let at = self.next_position()?;
        if self.entries[at].state != State::RequeuedWithoutBody {
            let mut waiting = (self.entries.next..self.entries.oldest_write).take(page_messages);
            return self
                .backlog_query(waiting.find(|at| self.entries[*at].state == State::Stored)?, page_messages);
        }
        let end = self.entries.first_above(self.last_requeued).min(at + page_messages);
        let last = (at..end).rfind(|at| self.entries[*at].state == State::RequeuedWithoutBody)?;
        let (last, count) = (self.entries[last].first(), (last - at + 1) as u64);
        Some(self.query(Run { last, count, ..Run::of(&self.entries[at].message) }, true))
    }

    /// The range includes the later runs within a page, because one read with some needless rows is cheaper than
    /// several.
    fn backlog_query(&self, at: usize, page_messages: usize) -> Option<Query> {
        let mut range = self.entries[at].run()?;
        let (mut rows, mut stored) = (range.count, range.count);
        for entry in (at + 1..self.entries.oldest_write).map(|at| &self.entries[at]) {
            if rows >= page_messages as u64 || stored >= self.counts.backlog {
                break;
            }
            rows += entry.run().map_or((entry.state == State::Cached).into(), |run| run.count);
            if let Some(run) = entry.run() {
                (range.last, range.count, stored) = (run.last, rows, stored + run.count);
            }
        }
        Some(self.query(range, false))
    }

    fn query(&self, range: Run, is_reread: bool) -> Query {
        Query { range, is_reread, removed: Ranges::new(self.entries.heap()), trusted_through: range.last }
    }

    /// Takes over valid rows, which are all that the store has from the start of the query's range up to `through`.
    /// If an allocation fails, it discards the rows that it has no entries for, which are then read again.
    pub fn load(&mut self, query: &Query, mut rows: &[Message], through: u64) -> Result<()> {
        let through = through.min(query.trusted_through);
        let result = if query.is_reread {
            Ok(self.restore_bodies(query.range.first, through, &mut rows))
        } else {
            self.load_runs(query, through, &mut rows)
        };
        rows.iter().for_each(|row| self.store.discard(row));
        self.entries.tidy();
        self.forget_withdrawn();
        result
    }

    fn load_runs(&mut self, query: &Query, through: u64, rows: &mut &[Message]) -> Result<()> {
        let first = query.range.first;
        let mut at = self.entries.find(first).unwrap_or_else(|| self.entries.first_above(first));
        while at < self.entries.oldest_write && self.entries[at].first() <= through {
            match self.entries[at].run() {
                // The messages before a page that was read ahead have been evicted.
                Some(run) if run.first < first => break,
                Some(run) => {
                    self.discard_below(run.first, rows);
                    let count = rows.partition_point(|row| row.sequence <= run.last.min(through));
                    at = self.fill_run(at, run, &rows[..count], through, query)?;
                    *rows = &rows[count..];
                }
                None => {}
            }
            at += 1;
        }
        Ok(())
    }

    fn discard_below(&mut self, sequence: u64, rows: &mut &[Message]) {
        while let [row, rest @ ..] = *rows
            && row.sequence < sequence
        {
            *rows = rest;
            self.store.discard(row);
        }
    }

    /// Replaces a run with its rows, and with what is left of it after `through`. Returns the last position of those.
    fn fill_run(
        &mut self,
        at: usize,
        run: Run,
        rows: &[Message],
        through: u64,
        query: &Query,
    ) -> Result<usize> {
        let rest_start = Some(self.withdrawn.skip(through + 1)).filter(|first| *first <= run.last);
        let entries = rows.len() + usize::from(rest_start.is_some());
        let last = self.entries.open_gap(at, entries.saturating_sub(1))?;
        self.replace(last, Entry::tombstone(run.first));
        if let Some(first) = rest_start {
            let mut rest = Run::spanning(first, run.last);
            // The estimate for a range that was read to its end no longer matters, and one that was too low is
            // worthless.
            let is_complete = through == query.range.last && run.first == query.range.first;
            let passed = if is_complete { query.range.count } else { rows.len() as u64 };
            if run.count > passed {
                rest.count = rest.count.min(run.count - passed);
            }
            self.replace(last, Entry::stored(rest));
        }
        for (at, row) in (last + 1 - entries..).zip(rows) {
            if self.withdrawn.contains(row.sequence) || query.removed.contains(row.sequence) {
                self.entries.replace(at, Entry::tombstone(row.sequence));
                self.store.discard(row);
            } else {
                self.entries.replace(at, Entry { message: *row, state: State::Cached });
                self.counts.add(State::Cached, row);
            }
        }
        Ok(last)
    }

    /// A requeued message whose row is absent has been deleted from the store, and leaves the queue.
    fn restore_bodies(&mut self, first: u64, through: u64, rows: &mut &[Message]) {
        for at in self.entries.first_above(first - 1)..self.entries.first_above(through) {
            let Entry { message, state } = self.entries[at];
            if state != State::RequeuedWithoutBody {
                continue;
            }
            self.discard_below(message.sequence, rows);
            if rows.first().is_some_and(|row| row.sequence == message.sequence)
                && let Some(row) = rows.split_off_first()
            {
                let message = Message { redeliveries: message.redeliveries, ..*row };
                self.replace(at, Entry { message, state: State::Requeued });
            } else {
                self.replace(at, Entry::tombstone(message.sequence));
                self.find_next_requeued(at);
            }
        }
    }

    /// Remembers the size of a row that had no room, if the next read will begin with it.
    pub fn expect(&mut self, query: &Query, row: &Message) {
        let is_trusted = row.sequence <= query.trusted_through && !query.removed.contains(row.sequence);
        if let Some(at) = self.entries.find(row.sequence).filter(|_| is_trusted)
            && self.entries[at].first() == row.sequence
            && self.entries[at].state.needs_read()
        {
            self.entries[at].message.size_bytes = row.size_bytes;
        }
    }

    /// Forgets the size of the next message if it is only in the store.
    pub fn forget_next_size(&mut self) {
        if let Some(at) = self.next_position().filter(|_| self.must_read()) {
            self.entries[at].message.size_bytes = 0;
        }
    }
}
