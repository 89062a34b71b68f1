//! Removals and purges. None of them can fail, because they have to work when memory has run out.

use super::Messages;
use super::entries::Entries;
use super::entry::{Entry, Run, State};
use crate::cursor::{Message, Store};
use crate::error::Result;

/// The removal of an undelivered message lets a queue forget the withdrawn ranges before it, down to this many in
/// total. Reads normally pass them, but a queue whose messages expire unread would collect them indefinitely.
const KEPT_WITHDRAWN: usize = 4096;
/// Among sequence numbers with gaps, `remove_through` voids the count of the run that it cuts. It therefore splits the
/// backlog into about this many runs.
const RUNS_PER_BACKLOG: u64 = 16;

impl<S: Store> Messages<S> {
    /// Removes a message wherever it is. The queue remembers that number if it matters, and if that takes no more than
    /// `most_ranges`. Returns the state that the message had, and the message if its body is the broker's.
    pub fn remove(&mut self, sequence: u64, most_ranges: usize) -> (State, Option<Message>) {
        if self.withdrawn.contains(sequence) {
            return (State::Gone, None);
        }
        let Some(at) = self.entries.find(sequence).or_else(|| self.find_doubt(sequence)) else {
            return (State::Gone, None);
        };
        let entry @ Entry { message, state, .. } = self.entries[at];
        let run = entry.run();
        let is_in_a_gap = sequence > entry.first() || at > self.entries.next;
        let matters =
            is_in_a_gap && self.checks_pages && run.map_or(state == State::Cached, |it| it.is_exact);
        let is_remembered = matters && self.withdrawn.insert_within(sequence, sequence, most_ranges);
        match run {
            Some(run) => self.shrink_run(at, self.run_without(run, sequence, is_remembered)),
            None => self.remove_entry(at),
        }
        if !state.is_in_flight() {
            self.explain(sequence);
        }
        self.entries.tidy();
        self.forget_withdrawn();
        if matches!(state, State::Stored | State::Cached) && self.withdrawn.forget(sequence, KEPT_WITHDRAWN) {
            self.lose_exactness(sequence);
        }
        (state, (state == State::Unsent).then_some(message))
    }

    fn run_without(&self, mut run: Run, sequence: u64, is_remembered: bool) -> Run {
        run.lower_known(1);
        run.count -= u64::from(sequence >= run.first);
        run.has_last &= sequence != run.last;
        if sequence == run.first {
            (run.first, run.first_bytes) = (self.withdrawn.skip(sequence + 1), 0);
        } else {
            run.is_exact &= is_remembered;
        }
        run
    }

    /// Replaces a run with what a removal has left of it, which may be nothing.
    fn shrink_run(&mut self, at: usize, mut run: Run) {
        let entry = self.entries[at];
        // A gap needs no read if it expects nothing, whereas the backlog may have messages that nobody has counted.
        let is_empty = match run.is_exact {
            true => run.first > run.last,
            false => run.known == 0 && (run.first > run.last || entry.state.is_gap() && !run.has_last),
        };
        // A run outlives its last number while it counts messages in its doubtful range.
        run.first = run.first.min(run.last);
        run.count = run.count.clamp(1, run.last - run.first + 1);
        self.replace(at, if is_empty { Entry::tombstone(entry.first()) } else { entry.with_run(run) });
        self.find_next_requeued(at, entry.first());
    }

    /// An uncommitted message keeps its entry until the broker reports the outcome of its write.
    fn remove_entry(&mut self, at: usize) {
        let Entry { message, state, .. } = self.entries[at];
        let rest = if state.is_uncommitted() { State::WritingRemoved } else { State::Gone };
        self.replace_and_discard(at, Entry::new(message, rest));
        self.find_next_requeued(at, message.sequence);
    }

    /// Call it when the queue has forgotten withdrawn numbers below `sequence`, which now look like messages.
    fn lose_exactness(&mut self, sequence: u64) {
        for at in self.entries.start..self.entries.first_above(sequence) {
            if let Some(run) = self.entries[at].run() {
                self.entries[at] = self.entries[at].with_run(Run { is_exact: false, ..run });
            }
        }
    }

    /// Removes all messages up to `sequence`. Those in flight stay until they are acknowledged or returned.
    pub fn remove_through(&mut self, sequence: u64) {
        let (first, last) = (self.removed_through + 1, sequence.min(self.last_sequence));
        if last < first {
            return;
        }
        self.removed_through = last;
        self.explain_through(last);
        let from = self.entries.find(first).unwrap_or_else(|| self.entries.first_above(first));
        for at in from..self.entries.first_above(last) {
            let entry = self.entries[at];
            match entry.run() {
                Some(run) if run.last > last => self.shrink_run(at, self.run_above(run, last)),
                _ if entry.state == State::Gone || entry.state.is_in_flight() => {}
                _ => self.remove_entry(at),
            }
        }
        self.entries.tidy();
        self.forget_withdrawn();
        let newest = (self.entries.next..self.entries.oldest_write).next_back();
        let is_long = |run: Run| run.count > self.counts.backlog / RUNS_PER_BACKLOG;
        if let Some(at) = newest.filter(|at| self.entries[*at].backlog().is_some_and(is_long)) {
            self.seal_unless_exact(at);
        }
    }

    /// Each of the numbers up to `sequence` may have been a message.
    fn run_above(&self, mut run: Run, sequence: u64) -> Run {
        let share = (run.last - sequence) as f64 / (run.last - run.first + 1) as f64;
        run.count = (run.count as f64 * share).round() as u64;
        run.lower_known(self.withdrawn.count_others(run.first, sequence));
        Run { first: self.withdrawn.skip(sequence + 1), first_bytes: 0, ..run }
    }

    /// Removes all messages that are neither in flight nor uncommitted.
    pub fn clear(&mut self) {
        let has_earlier = self.counts.requeued + self.counts.gaps > 0;
        for at in if has_earlier { self.entries.start } else { self.entries.next }..self.entries.end {
            let state = self.entries[at].state;
            if state != State::Gone && !state.is_in_flight() && !state.is_uncommitted() {
                self.remove_and_withdraw(at, self.entries.oldest_write);
            }
        }
        self.entries.tidy();
        self.forget_withdrawn();
        self.explain_through(self.last_sequence);
    }

    /// Removes an entry whose rows may stay in the store. No later read can reach those unless an undelivered entry
    /// remains before them, the first of which is at `first_remaining`.
    pub(super) fn remove_and_withdraw(&mut self, at: usize, first_remaining: usize) {
        let entry = self.entries[at];
        if at > first_remaining {
            // Including the unused numbers before the entry lets consecutive messages share one range.
            let first = self.entries[at - 1].last() + u64::from(self.entries.is_live(at - 1));
            // Without the record, the message can return until the broker has deleted its row.
            _ = self.withdraw(first, entry.last());
        }
        self.replace_and_discard(at, Entry::tombstone(entry.first()));
    }

    pub(super) fn withdraw(&mut self, first: u64, last: u64) -> Result<()> {
        self.forget_withdrawn();
        self.withdrawn.insert(first, last)
    }

    /// Frees the withdrawn ranges that no read can reach any more.
    pub fn forget_withdrawn(&mut self) {
        if !self.withdrawn.is_empty() {
            let first = if self.counts.gaps > 0 { self.entries.start } else { self.entries.next };
            let first = (first..self.entries.end).next();
            self.withdrawn.forget(first.map_or(u64::MAX, |at| self.entries[at].first()), 0);
        }
    }

    pub fn remembered_bytes(&self) -> usize {
        self.withdrawn.allocated_bytes() + self.ledger.as_ref().map_or(0, |ledger| ledger.allocated_bytes())
    }

    /// Discards every body that belongs to the group, and forgets all messages.
    pub fn discard_all(&mut self) {
        for at in self.entries.start..self.entries.end {
            self.replace_and_discard(at, Entry::default());
        }
        self.entries = Entries::new(self.entries.heap());
        self.forget_withdrawn();
    }
}
