//! Finds the messages that a page leaves out, and keeps those that the queue passes. `missing.rs` has the rules.
//!
//! ```text
//!   Stored ──page──> Passed ──reviews──> Overdue ──read──> Requeued, and `LATE`
//!   RequeuedWithoutBody ──page──> RequeuedPassed ──reviews──> RequeuedWithoutBody, and `LATE`
//! ```
//! A passed message keeps an entry in its place, so a removal finds it like any other, and a read for it cannot bring
//! back a neighbour that has been acknowledged since.

use super::Messages;
use super::entry::{EXCUSED, Entry, LATE, Run, State};
use super::ledger::{Lack, Stage};
use super::pages::Page;
use super::queries::Query;
use crate::cursor::{Message, Store};
use crate::error::Result;
use std::iter::once;

/// The queue returns to a passed message at this review, which is 200 to 300 ticks later.
const OVERDUE_REVIEWS: u8 = 3;

/// What the queue does with the rows that a page has for some of its messages.
#[derive(Clone, Copy)]
pub(super) enum Verdict {
    /// It uses them, and stops expecting this many absent messages, which the broker has given up.
    Use { skipped: u64 },
    /// It uses them, and keeps the absent messages as passed entries.
    Pass(Lack),
    /// It uses only those before the first gap.
    Wait(Lack),
}

impl<S: Store> Messages<S> {
    /// Returns the ranges from `first` to `last` that lie between the rows, and that are not withdrawn altogether.
    pub(super) fn gaps(&self, rows: &[Message], first: u64, last: u64) -> impl Iterator<Item = (u64, u64)> {
        let places = if last + 1 - first == rows.len() as u64 { 0 } else { rows.len() + 1 };
        let starts = once(first).chain(rows.iter().map(|row| row.sequence + 1));
        let ends = rows.iter().map(|row| row.sequence - 1).chain(once(last));
        starts.zip(ends).take(places).filter_map(|(first, last)| self.gap(first, last))
    }

    pub(super) fn gap(&self, first: u64, last: u64) -> Option<(u64, u64)> {
        (first <= last).then(|| (self.withdrawn.skip(first), last)).filter(|(first, last)| first <= last)
    }

    /// Whether a run has no number left after `through`.
    pub(super) fn ends_by(&self, run: &Run, through: u64) -> bool {
        through >= run.last || self.withdrawn.skip(through + 1) > run.last
    }

    /// Returns how many of the rows are still messages of the queue.
    pub(super) fn count_wanted(&self, query: &Query, rows: &[Message]) -> u64 {
        match self.withdrawn.is_empty() && !query.has_removals() {
            true => rows.len() as u64,
            false => rows.iter().filter(|row| self.wants(query, row)).count() as u64,
        }
    }

    /// Returns the messages that a run provably lacks, if `rows` are all that the store has of it up to `through`.
    fn lack_of_run(&self, query: &Query, run: &Run, rows: &[Message], through: u64) -> Option<Lack> {
        if !self.checks_pages {
            return None;
        }
        let (end, is_end) = (through.min(run.last), self.ends_by(run, through));
        let gaps = || self.gaps(rows, run.first, end);
        let first_gap = gaps().next().map(|(first, _)| first);
        let messages = if run.is_exact {
            gaps().map(|(first, last)| self.withdrawn.count_others(first, last)).sum()
        } else if first_gap.is_some() || is_end {
            let room = if is_end { 0 } else { run.last - end };
            let lacks_last = is_end && run.has_last && rows.last().is_none_or(|row| row.sequence < run.last);
            u64::from(run.known).saturating_sub(self.count_wanted(query, rows) + room).max(lacks_last.into())
        } else {
            0
        };
        (messages > 0).then(|| {
            // If only earlier pages had gaps, the queue needs something to wait for, and so holds back the last row.
            let at = first_gap.unwrap_or(rows.last().map_or(run.first, |row| row.sequence));
            let doubt = self.ledger.as_ref().and_then(|ledger| ledger.doubt_of(run));
            let last = gaps().last().map_or(at, |(_, last)| last);
            Lack { at, first: doubt.unwrap_or(at).min(at), last, messages }
        })
    }

    /// Likewise for all runs of a page from a position on.
    pub(super) fn lack_of_runs(&self, from: usize, query: &Query, page: &Page<'_>) -> Option<Lack> {
        let entries = from..self.entries.first_above(page.through).min(self.entries.oldest_write);
        let runs =
            entries.map(|at| &self.entries[at]).filter(|it| it.state != State::Passed).filter_map(Entry::run);
        let lacks = runs.filter_map(|run| {
            let rows = page.rows_through(run.last.min(page.through));
            self.lack_of_run(
                query,
                &run,
                &rows[rows.partition_point(|row| row.sequence < run.first)..],
                page.through,
            )
        });
        lacks.reduce(|all, lack| Lack { last: lack.last, messages: all.messages + lack.messages, ..all })
    }

    /// Likewise for the requeued messages in a range. Also returns whether the queue has passed any of them before.
    pub(super) fn lack_of_requeued(
        &self,
        first: u64,
        through: u64,
        rows: &[Message],
    ) -> Option<(Lack, bool)> {
        let entries = self.entries.first_above(first - 1)..self.entries.first_above(through);
        let mut absent = entries.map(|at| &self.entries[at]).filter(|entry| {
            entry.state == State::RequeuedWithoutBody
                && !entry.has(EXCUSED)
                && rows.binary_search_by_key(&entry.first(), |row| row.sequence).is_err()
        });
        let oldest = absent.next().filter(|_| self.checks_pages)?;
        let lack = Lack { at: oldest.first(), first: oldest.first(), last: oldest.first(), messages: 1 };
        Some(absent.fold((lack, oldest.has(LATE)), |(lack, is_late), entry| {
            (Lack { last: entry.first(), messages: lack.messages + 1, ..lack }, is_late || entry.has(LATE))
        }))
    }

    /// Decides about the messages that a page lacks. `can_pass` is false if only a wait can bring them back.
    pub(super) fn judge(&mut self, lack: Option<Lack>, page: &Page<'_>, can_pass: bool) -> Result<Verdict> {
        let Some(lack) = lack else { return Ok(Verdict::Use { skipped: 0 }) };
        let may_pass =
            page.may_pass && can_pass && self.wait().is_none_or(|wait| wait.stage == Stage::Retrying);
        if self.ledger.as_mut().is_some_and(|ledger| ledger.take_skip(&lack)) {
            Ok(Verdict::Use { skipped: lack.messages })
        } else if may_pass && !page.is_empty {
            Ok(Verdict::Pass(lack))
        } else {
            self.open_ledger().map(|_| Verdict::Wait(lack))
        }
    }

    /// Decides about the run at a position. It shortens a page that has more gaps than the queue may pass.
    pub(super) fn judge_run(
        &mut self,
        at: usize,
        run: &Run,
        query: &Query,
        page: &mut Page<'_>,
    ) -> Result<Verdict> {
        let mut end = run.last.min(page.through);
        let mut can_pass = self.entries[at].state == State::Stored && page.may_pass && page.most_gaps > 0;
        if can_pass && run.is_exact {
            if let Some((first, _)) = self.gaps(page.rows_through(end), run.first, end).nth(page.most_gaps) {
                (page.through, end) = (first - 1, first - 1);
            }
        } else if can_pass {
            // The queue cannot return to all gaps of such a run, as it would have to remember them. At the end of the
            // run, the last gap stands in for the others.
            can_pass = self.gaps(page.rows_through(end), run.first, end).next().is_some()
                && self.ledger.as_ref().is_none_or(|ledger| ledger.has_room_for_doubt());
        }
        self.judge(self.lack_of_run(query, run, page.rows_through(end), page.through), page, can_pass)
    }

    /// Call it in each review. Returns to the passed messages that no removal has explained in time.
    pub fn review_gaps(&mut self) {
        let (mut left, mut at) = (self.counts.gaps, self.entries.start);
        while left > 0 {
            let entry = &mut self.entries[at];
            left -= u64::from(entry.state.is_gap());
            entry.reviews += u8::from(matches!(entry.state, State::Passed | State::RequeuedPassed));
            if entry.reviews == OVERDUE_REVIEWS {
                let entry = Entry { reviews: 0, ..*entry };
                self.return_to(at, entry);
            }
            at += 1;
        }
    }

    fn return_to(&mut self, at: usize, entry: Entry) {
        if entry.state == State::RequeuedPassed {
            self.put_in_front(
                at,
                Entry { state: State::RequeuedWithoutBody, flags: entry.flags | LATE, ..entry },
            );
        } else if at < self.entries.next {
            self.put_in_front(at, Entry { state: State::Overdue, ..entry });
        } else {
            self.replace(at, Entry { state: State::Stored, ..entry });
        }
    }

    /// If the next message is late, returns the range and the number of the late ones that are in memory, and lets the
    /// queue deliver them.
    pub fn take_late(&mut self) -> Option<Lack> {
        let is_late = |entry: &Entry| entry.state == State::Requeued && entry.has(LATE);
        let next = self.next_position().filter(|at| is_late(&self.entries[*at]))?;
        let first = self.entries[next].first();
        let mut late = Lack { at: first, first, last: first, messages: 0 };
        for at in next..self.entries.first_above(self.last_requeued) {
            if is_late(&self.entries[at]) {
                self.entries[at].flags &= !LATE;
                (late.last, late.messages) = (self.entries[at].first(), late.messages + 1);
            }
        }
        Some(late)
    }
}
