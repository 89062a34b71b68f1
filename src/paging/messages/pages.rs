//! Takes over the page of a read.
//!
//! The queue can change during a read. It keeps a row only if it still lacks that message, so neither a purge nor an
//! eviction needs to know about the read. Only a removal does, because a run does not always record which messages it
//! has lost.

use super::Messages;
use super::entry::{EXCUSED, Entry, State};
use super::gaps::Verdict;
use super::ledger::Lack;
use super::queries::Query;
use crate::cursor::{Message, Store};
use crate::error::Result;

/// The valid answer to a query.
pub struct Page<'a> {
    /// All that the store has from the start of the query's range up to `through`.
    pub rows: &'a [Message],
    pub through: u64,
    /// Whether the store has returned no row at all, as opposed to none that had room.
    pub is_empty: bool,
    /// Whether the broker may be about to report the removal of messages that the page leaves out.
    pub may_pass: bool,
    /// How many entries the queue may add for such gaps.
    pub most_gaps: usize,
    /// How many ranges the ledger may use to remember the rows that it has found.
    pub most_ranges: usize,
}

impl<'a> Page<'a> {
    pub(super) fn take_rows(&mut self, count: usize) -> &'a [Message] {
        self.rows.split_off(..count).unwrap_or_default()
    }

    pub(super) fn rows_through(&self, sequence: u64) -> &'a [Message] {
        &self.rows[..self.rows.partition_point(|row| row.sequence <= sequence)]
    }
}

impl<S: Store> Messages<S> {
    /// Takes over a page, and lowers its `through` to the last number that the queue has got past. Returns the messages
    /// that the queue has to wait for. It discards the rows that it does not use, even if an allocation fails.
    pub fn load(&mut self, query: &Query, page: &mut Page<'_>) -> Result<Option<Lack>> {
        page.through = page.through.min(query.trusted_through);
        let result = self.load_rows(query, page);
        page.take_rows(page.rows.len()).iter().for_each(|row| self.store.discard(row));
        if let Some(ledger) = self.ledger.as_mut().filter(|_| result.is_ok() && page.through >= query.first) {
            ledger.note_progress(page.through);
        }
        self.entries.tidy();
        self.forget_withdrawn();
        result
    }

    fn load_rows(&mut self, query: &Query, page: &mut Page<'_>) -> Result<Option<Lack>> {
        if page.is_empty {
            if let Some(lack) = self.check_empty_page(query, page)? {
                page.through = query.first - 1;
                return Ok(Some(lack));
            }
        } else if let Some(ledger) = &mut self.ledger {
            ledger.empty_range = None;
        }
        if query.is_reread { self.restore_bodies(query.first, page) } else { self.load_runs(query, page) }
    }

    /// An empty page is often a busy database's answer, and it would end the whole backlog. So the queue believes it
    /// only as far as the previous page was empty too, and not at all if any of its runs lacks a message.
    fn check_empty_page(&mut self, query: &Query, page: &mut Page<'_>) -> Result<Option<Lack>> {
        let previous = self.open_ledger()?.empty_range.replace(query.first..=page.through);
        let Some(previous) = previous.filter(|range| range.contains(&query.first)) else {
            page.through = query.first - 1;
            return Ok(None);
        };
        let lack = self.lack_of_runs(self.first_position(query), query, page).filter(|_| !query.is_reread);
        page.through = page.through.min(*previous.end());
        let is_given_up = |lack: &Lack| self.wait().is_some_and(|wait| wait.gives_up(lack));
        Ok(lack.filter(|lack| !is_given_up(lack)).map(|lack| Lack { at: query.first, ..lack }))
    }

    pub(super) fn first_position(&self, query: &Query) -> usize {
        self.entries.find(query.first).unwrap_or_else(|| self.entries.first_above(query.first))
    }

    pub(super) fn discard_below(&mut self, sequence: u64, page: &mut Page<'_>) {
        while let Some(row) = page.rows.first().filter(|row| row.sequence < sequence) {
            page.take_rows(1);
            self.store.discard(row);
        }
    }

    pub(super) fn wants(&self, query: &Query, row: &Message) -> bool {
        !self.withdrawn.contains(row.sequence) && !query.removed.contains(row.sequence)
    }

    fn restore_bodies(&mut self, first: u64, page: &mut Page<'_>) -> Result<Option<Lack>> {
        let (lack, is_late) = self.lack_of_requeued(first, page.through, page.rows).unzip();
        let verdict = self.judge(lack, page, is_late == Some(false))?;
        if let Verdict::Wait(lack) = verdict {
            page.through = lack.at - 1;
        }
        for at in self.entries.first_above(first - 1)..self.entries.first_above(page.through) {
            let entry = self.entries[at];
            if entry.state != State::RequeuedWithoutBody {
                continue;
            }
            self.discard_below(entry.first(), page);
            if let Some(row) = page.rows.first().filter(|row| row.sequence == entry.first()) {
                let message = Message { redeliveries: entry.message.redeliveries, ..*row };
                page.take_rows(1);
                self.replace(at, Entry { message, state: State::Requeued, ..entry });
            } else {
                let is_passed = matches!(verdict, Verdict::Pass(_)) && !entry.has(EXCUSED);
                self.replace(
                    at,
                    Entry { state: if is_passed { State::RequeuedPassed } else { State::Gone }, ..entry },
                );
                self.find_next_requeued(at, entry.first());
            }
        }
        Ok(lack.filter(|_| matches!(verdict, Verdict::Wait(_))))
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
