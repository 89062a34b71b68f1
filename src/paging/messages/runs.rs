//! Replaces runs with the rows of a page.

use super::Messages;
use super::entry::{Entry, LATE, Run, State};
use super::gaps::Verdict;
use super::ledger::Lack;
use super::pages::Page;
use super::queries::Query;
use crate::cursor::{Message, Store};
use crate::error::Result;

/// What a page leaves of a run, besides its rows.
struct Remains {
    /// The gaps from this number on get passed entries, and there are `passed` of them.
    passed_from: u64,
    passed: usize,
    rest: Option<Run>,
    /// The doubtful range of `rest`, or of the only passed entry.
    doubt: Option<(u64, u64)>,
}

impl<S: Store> Messages<S> {
    pub(super) fn load_runs(&mut self, query: &Query, page: &mut Page<'_>) -> Result<Option<Lack>> {
        let mut at = self.first_position(query);
        while at < self.entries.oldest_write && self.entries[at].first() <= page.through {
            match self.entries[at].run().filter(|_| self.entries[at].state != State::Passed) {
                // The messages before a page that was read ahead have been evicted.
                Some(run) if run.first < query.first => page.through = query.first - 1,
                Some(run) => {
                    self.discard_below(run.first, page);
                    let verdict = self.judge_run(at, &run, query, page)?;
                    if let Verdict::Wait(lack) = verdict {
                        // With the later runs, one `skip_missing` covers all that the page lacks.
                        let lack = self.lack_of_runs(at, query, page).unwrap_or(lack);
                        page.through = lack.at - 1;
                        return self.fill_run(at, run, verdict, query, page).map(|_| Some(lack));
                    }
                    at = self.fill_run(at, run, verdict, query, page)?;
                }
                None => {}
            }
            at += 1;
        }
        Ok(None)
    }

    /// Replaces a run with its rows and its remains, and returns the last position of those.
    fn fill_run(
        &mut self,
        at: usize,
        run: Run,
        verdict: Verdict,
        query: &Query,
        page: &mut Page<'_>,
    ) -> Result<usize> {
        let (entry, end) = (self.entries[at], run.last.min(page.through));
        let rows = page.rows_through(end);
        let Remains { passed_from, passed, rest, doubt } =
            self.remains(&run, verdict, query, rows, page.through);
        if doubt.is_some() {
            self.open_ledger()?.reserve_doubt()?;
        }
        let entries = rows.len() + passed + usize::from(rest.is_some());
        let last = self.entries.open_gap(at, entries.saturating_sub(1))?;

        if let Some(ledger) = &mut self.ledger {
            ledger.note_found(
                &run,
                if doubt.is_some() && page.may_pass { rows } else { &[] },
                page.most_ranges,
            );
            ledger.set_doubt(&run, doubt);
        }
        self.replace(last, rest.map_or(Entry::tombstone(run.first), |rest| entry.with_run(rest)));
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
        page.most_gaps -= passed;
        self.find_next_requeued(at, run.first);
        Ok(last)
    }

    fn remains(&self, run: &Run, verdict: Verdict, query: &Query, rows: &[Message], through: u64) -> Remains {
        let (rest, end) = (self.rest_of(run, verdict, query, rows, through), run.last.min(through));
        let only_rest = Remains { passed_from: u64::MAX, passed: 0, rest, doubt: None };
        match (verdict, rest) {
            (Verdict::Pass(_), _) if run.is_exact => Remains {
                passed_from: run.first,
                passed: self.gaps(rows, run.first, end).count(),
                ..only_rest
            },
            (Verdict::Pass(lack), None) => {
                let passed_from = self.gaps(rows, run.first, end).last().map_or(0, |(first, _)| first);
                Remains { passed_from, passed: 1, rest, doubt: Some((lack.first, lack.last)) }
            }
            (_, Some(rest)) if !run.is_exact && self.checks_pages => {
                let doubt = self.doubt_after(run, rows, end).filter(|_| rest.known > 0);
                // A count proves little before the end of its run, which a busy queue would otherwise never reach.
                let is_sealed = rest.is_sealed || doubt.is_some() || matches!(verdict, Verdict::Wait(_));
                Remains { rest: Some(Run { is_sealed, ..rest }), doubt, ..only_rest }
            }
            _ => only_rest,
        }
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
}
