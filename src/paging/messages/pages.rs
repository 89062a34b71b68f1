//! Takes over the page of a read.
//!
//! The queue can change during a read. It keeps a row only if it still lacks that message, so neither a purge nor an
//! eviction needs to know about the read. Only a removal does, because a run does not always record which messages it
//! has lost.

use super::Messages;
use super::entry::{EXCUSED, Entry, LATE, Run, State};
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
    /// How many ranges the queue may use to remember rows for such reports.
    pub most_ranges: usize,
}

impl<'a> Page<'a> {
    fn take_rows(&mut self, count: usize) -> &'a [Message] {
        self.rows.split_off(..count).unwrap_or_default()
    }

    fn rows_through(&self, sequence: u64) -> &'a [Message] {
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
        if let Ok(lack) = result {
            self.has_cut_page = lack.is_some();
            if let Some(ledger) = self.ledger.as_mut().filter(|_| page.through >= query.first) {
                ledger.note_progress(page.through);
            }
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
        let from = self.first_position(query);
        let lacks = (from..self.entries.first_above(page.through).min(self.entries.oldest_write))
            .filter(|at| !query.is_reread && self.entries[*at].state != State::Passed)
            .filter_map(|at| self.lack_of_run(query, &self.entries[at].run()?, &[], page.through));
        let lack =
            lacks.reduce(|all, it| Lack { last: it.last, messages: all.messages + it.messages, ..all });
        page.through = page.through.min(*previous.end());
        let is_given_up = |lack: &Lack| self.wait().is_some_and(|wait| wait.gives_up(lack));
        Ok(lack.filter(|lack| !is_given_up(lack)).map(|lack| Lack { at: query.first, ..lack }))
    }

    fn first_position(&self, query: &Query) -> usize {
        self.entries.find(query.first).unwrap_or_else(|| self.entries.first_above(query.first))
    }

    fn load_runs(&mut self, query: &Query, page: &mut Page<'_>) -> Result<Option<Lack>> {
        let mut at = self.first_position(query);
        while at < self.entries.oldest_write && self.entries[at].first() <= page.through {
            let entry = self.entries[at];
            match entry.run().filter(|_| entry.state != State::Passed) {
                // The messages before a page that was read ahead have been evicted.
                Some(run) if run.first < query.first => page.through = query.first - 1,
                Some(run) => {
                    self.discard_below(run.first, page);
                    let rows = page.rows_through(run.last.min(page.through));
                    let lack = self.lack_of_run(query, &run, rows, page.through);
                    let can_pass = lack.is_some() && self.can_pass(&entry, &run, rows, page.through);
                    let verdict = self.judge(lack, page, can_pass)?;
                    at = self.fill_run(at, run, verdict, query, page)?;
                    if let Verdict::Wait(lack) = verdict {
                        return Ok(Some(lack));
                    }
                }
                None => {}
            }
            at += 1;
        }
        Ok(None)
    }

    fn discard_below(&mut self, sequence: u64, page: &mut Page<'_>) {
        while let Some(row) = page.rows.first().filter(|row| row.sequence < sequence) {
            page.take_rows(1);
            self.store.discard(row);
        }
    }

    pub(super) fn wants(&self, query: &Query, row: &Message) -> bool {
        !self.withdrawn.contains(row.sequence) && !query.removed.contains(row.sequence)
    }

    /// Replaces a run with its rows, the gaps that the queue passes, and what is left of the run. Returns the last
    /// position of those.
    fn fill_run(
        &mut self,
        at: usize,
        run: Run,
        verdict: Verdict,
        query: &Query,
        page: &mut Page<'_>,
    ) -> Result<usize> {
        if let Verdict::Wait(lack) = verdict {
            page.through = lack.at - 1;
        }
        let (entry, end) = (self.entries[at], run.last.min(page.through));
        let rows = page.rows_through(end);
        let mut rest = self.rest_of(&run, verdict, query, rows, page.through);
        let (passed_from, passed_count) = match verdict {
            Verdict::Pass(_) if run.is_exact => (run.first, self.gaps(rows, run.first, end).count()),
            Verdict::Pass(_) if rest.is_none() => {
                (self.gaps(rows, run.first, end).last().map_or(0, |it| it.0), 1)
            }
            _ => (u64::MAX, 0),
        };
        let doubt = match verdict {
            _ if run.is_exact || !self.checks_pages => None,
            Verdict::Pass(lack) if rest.is_none() => Some((lack.first, lack.last)),
            _ => rest.filter(|rest| rest.known > 0).and_then(|_| self.doubt_after(&run, rows, end)),
        };
        if doubt.is_some() {
            self.open_ledger()?;
        }
        let entries = rows.len() + passed_count + usize::from(rest.is_some());
        let last = self.entries.open_gap(at, entries.saturating_sub(1))?;

        self.replace(last, Entry::tombstone(run.first));
        let has_doubt = self.ledger.as_mut().is_some_and(|ledger| {
            let matters = doubt.is_some() && page.may_pass;
            ledger.note_found(&run, if matters { rows } else { &[] }, page.most_ranges);
            ledger.set_doubt(&run, doubt)
        });
        if let Some(rest) = &mut rest {
            // A count proves little before the end of its run, which a busy queue would otherwise never reach.
            rest.is_sealed |= doubt.is_some() || !run.is_exact && matches!(verdict, Verdict::Wait(_));
            rest.known = if doubt.is_none() || has_doubt { rest.known } else { 0 };
            self.replace(last, entry.with_run(*rest));
        }
        let (mut to, mut expected) = (last + 1 - entries, run.first);
        for row in page.take_rows(rows.len()).iter().map(Some).chain([None]) {
            let gap_end = row.map_or(end, |row| row.sequence - 1);
            if let Verdict::Pass(lack) = verdict
                && let Some((first, last)) = self.gap(expected, gap_end).filter(|gap| gap.0 >= passed_from)
            {
                self.replace(to, Entry::passed(self.passed_run(&run, &lack, first, last)));
                to += 1;
            }
            let Some(row) = row else { break };
            self.place_row(to, row, entry.state, query);
            (to, expected) = (to + 1, row.sequence + 1);
        }
        self.find_next_requeued(at, run.first);
        Ok(last)
    }

    #[inline(always)]
    fn place_row(&mut self, at: usize, row: &Message, run_state: State, query: &Query) {
        if !self.wants(query, row) {
            self.entries.replace(at, Entry::tombstone(row.sequence));
            self.store.discard(row);
        } else if run_state == State::Overdue {
            self.put_in_front(at, Entry { flags: LATE, ..Entry::new(*row, State::Requeued) });
        } else {
            self.entries.replace(at, Entry::new(*row, State::Cached));
            self.counts.add(State::Cached, row);
        }
    }

    /// Returns what is left of a run after its rows up to `through`.
    fn rest_of(
        &self,
        run: &Run,
        verdict: Verdict,
        query: &Query,
        rows: &[Message],
        through: u64,
    ) -> Option<Run> {
        let (first, absent) = match verdict {
            Verdict::Wait(lack) => (lack.at, 0),
            _ if self.ends_by(run, through) => return None,
            Verdict::Use { skipped } => (self.withdrawn.skip(through + 1), skipped),
            Verdict::Pass(lack) => {
                (self.withdrawn.skip(through + 1), u64::from(run.is_exact) * lack.messages)
            }
        };
        let mut rest = Run { first, count: run.last - first + 1, first_bytes: 0, ..*run };
        rest.lower_known(self.count_wanted(query, rows) + absent);
        // The estimate for a range that was read to its end no longer matters, and one that was too low is worthless.
        let is_complete = through == query.last && run.first == query.first;
        let passed = if is_complete { query.rows } else { rows.len() as u64 };
        if run.count > passed {
            rest.count = rest.count.min(run.count - passed);
        }
        Some(rest)
    }

    /// Returns the doubtful range of a run once the queue has used its rows up to `end`.
    fn doubt_after(&self, run: &Run, rows: &[Message], end: u64) -> Option<(u64, u64)> {
        let earlier = self.ledger.as_ref().and_then(|ledger| ledger.doubt_of(run));
        let gap = self.gaps(rows, run.first, end).next().map(|(first, _)| first);
        Some((earlier.into_iter().chain(gap).min()?, run.last))
    }

    fn passed_run(&self, run: &Run, lack: &Lack, first: u64, last: u64) -> Run {
        let messages = if run.is_exact { self.withdrawn.count_others(first, last) } else { lack.messages };
        let has_last = run.has_last && last == run.last;
        Run { is_exact: run.is_exact, has_last, ..Run::counted(first, last, messages) }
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
