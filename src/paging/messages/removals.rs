//! Evictions, removals and purges. None of them can fail, because they have to work when memory has run out.

use super::Messages;
use super::entries::Entries;
use super::entry::{Entry, Run, State};
use crate::cursor::{Message, Store};
use crate::error::Result;

/// The removal of an undelivered message lets a queue forget the withdrawn ranges before it, down to this many in
/// total. Reads normally pass them, but a queue whose messages expire unread would collect them indefinitely.
const KEPT_WITHDRAWN: usize = 4096;

impl<S: Store> Messages<S> {
    /// Evicts the newest committed messages until at most `most` bytes are cached, but leaves at least `least` bytes.
    /// It takes their number from `budget`.
    pub fn evict(&mut self, most: u64, least: u64, budget: &mut usize) {
        let mut evict_at = |messages: &mut Self, at: usize| {
            let (Entry { message, state }, cached_bytes) =
                (messages.entries[at], messages.counts.cached_bytes);
            if cached_bytes <= most || cached_bytes - u64::from(message.size_bytes) < least || *budget == 0 {
                return false;
            }
            let without_body = match state {
                State::Requeued => Entry { message, state: State::RequeuedWithoutBody },
                _ => Entry::stored(Run::of(&message)),
            };
            (messages.evictions, *budget) = (messages.evictions + 1, *budget - 1);
            messages.replace_and_discard(at, without_body);
            true
        };
        if self.counts.cached_bytes <= most.max(least) {
            return;
        }
        if self.evict_waiting(&mut evict_at) && self.counts.requeued > 0 {
            let requeued = self.entries.first_above(self.first_requeued - 1)
                ..self.entries.first_above(self.last_requeued);
            _ = requeued.rev().all(|at| self.entries[at].state != State::Requeued || evict_at(self, at));
        }
    }

    /// Evicts undelivered messages from the end, and merges the resulting runs. Returns whether none is left.
    fn evict_waiting(&mut self, evict_at: &mut impl FnMut(&mut Self, usize) -> bool) -> bool {
        let (oldest_write, end) = (self.entries.oldest_write, self.entries.end);
        // A slow disk can have very many writes in progress.
        let mut at = if (end - oldest_write) as u64 == self.counts.uncommitted { oldest_write } else { end };
        let mut merged = None;
        let is_complete = loop {
            let state = (at > self.entries.next).then(|| self.entries[at - 1].state);
            match state {
                None => break true,
                Some(State::Cached) if !evict_at(self, at - 1) => break false,
                Some(State::Cached | State::Stored) => match merged {
                    Some(later) => _ = self.merge_runs(at - 1, later),
                    None => merged = Some(at - 1),
                },
                Some(State::Gone) => {}
                Some(_) => {
                    if let Some(run) = merged.take() {
                        self.entries.close_gap(at..run);
                    }
                }
            }
            at -= 1;
        };
        if let Some(run) = merged {
            self.entries.close_gap(at..run);
        }
        self.entries.tidy();
        is_complete
    }

    /// Removes a message wherever it is. Returns the state that it had, and the message if its body is the broker's.
    pub fn remove(&mut self, sequence: u64) -> (State, Option<Message>) {
        let Some(at) = self.entries.find(sequence) else { return (State::Gone, None) };
        let Entry { message, state } = self.entries[at];
        let rest = match self.entries[at].run() {
            Some(run) => self.run_without(run, sequence).map(Entry::stored),
            None => state.is_uncommitted().then_some(Entry { message, state: State::WritingRemoved }),
        };
        self.replace_and_discard(at, rest.unwrap_or(Entry::tombstone(message.sequence)));
        if state.is_requeued() {
            self.find_next_requeued(at);
        }
        self.entries.tidy();
        self.forget_withdrawn();
        if matches!(state, State::Stored | State::Cached) {
            self.withdrawn.forget(sequence, KEPT_WITHDRAWN);
        }
        (state, (state == State::Unsent).then_some(message))
    }

    fn run_without(&self, mut run: Run, sequence: u64) -> Option<Run> {
        if sequence == run.first {
            (run.first, run.first_bytes) = (self.withdrawn.skip(sequence + 1), 0);
        } else if sequence == run.last {
            run.last -= 1;
        }
        (run.first <= run.last)
            .then(|| Run { count: (run.count - 1).clamp(1, run.last - run.first + 1), ..run })
    }

    /// Removes all messages that are neither in flight nor uncommitted.
    pub fn clear(&mut self) {
        let first = if self.counts.requeued > 0 { self.entries.start } else { self.entries.next };
        for at in first..self.entries.end {
            let state = self.entries[at].state;
            if state != State::Gone && !state.is_in_flight() && !state.is_uncommitted() {
                self.remove_and_withdraw(at, self.entries.oldest_write);
            }
        }
        self.entries.tidy();
        self.forget_withdrawn();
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

    pub(super) fn forget_withdrawn(&mut self) {
        if !self.withdrawn.is_empty() {
            let next = (self.entries.next..self.entries.end).next();
            self.withdrawn.forget(next.map_or(u64::MAX, |at| self.entries[at].first()), 0);
        }
    }

    /// Discards every body that belongs to the group, and forgets all messages.
    pub fn discard_all(&mut self) {
        for at in self.entries.start..self.entries.end {
            self.replace_and_discard(at, Entry::default());
        }
        self.entries = Entries::new(self.entries.heap());
    }
}
