//! Evictions. They cannot fail, because they have to work when memory has run out.

use super::Messages;
use super::entry::{Entry, Run, State};
use crate::cursor::Store;

impl<S: Store> Messages<S> {
    /// Evicts the newest committed messages until at most `most` bytes are cached, but leaves at least `least` bytes.
    /// It takes their number from `budget`.
    pub fn evict(&mut self, most: u64, least: u64, budget: &mut usize) {
        let mut evict_at = |messages: &mut Self, at: usize| {
            let (entry @ Entry { message, state, .. }, cached_bytes) =
                (messages.entries[at], messages.counts.cached_bytes);
            if cached_bytes <= most || cached_bytes - u64::from(message.size_bytes) < least || *budget == 0 {
                return false;
            }
            let without_body = match state {
                State::Requeued => Entry { state: State::RequeuedWithoutBody, ..entry },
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
                Some(state @ (State::Cached | State::Stored | State::Passed)) => {
                    // No consumer has got beyond this gap yet, so it simply becomes a part of the backlog again.
                    if state == State::Passed {
                        self.replace(at - 1, Entry { state: State::Stored, ..self.entries[at - 1] });
                    }
                    if !merged.is_some_and(|later| self.merge_runs(at - 1, later))
                        && let Some(later) = merged.replace(at - 1)
                    {
                        self.entries.close_gap(at..later);
                    }
                }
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
}
