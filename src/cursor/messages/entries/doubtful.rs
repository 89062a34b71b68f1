//! Marks the requeued messages that are *doubtful*: the broker has tried to acknowledge them since, and may have
//! deleted their rows.
//!
//! That happens when a consumer disconnects while the broker is moving one of its messages to another queue. The
//! message is still redelivered if its body or its row exists, but the queue must not stop if a reread finds no row.
//!
//! # Invariant
//! The mark stays until the entry is removed. A redelivery from the cache does not prove that the row exists.

use super::Entries;
use super::State::{Cached, Evicted};

impl Entries {
    /// Marks a cached or evicted message, and returns whether it is one that had no mark yet.
    pub fn mark_doubtful(&mut self, sequence: u64) -> bool {
        let Some((at, place)) = self.find(sequence, Evicted).or_else(|| self.find(sequence, Cached)) else {
            return false;
        };
        let marks = &mut self.chunks[at].doubtful;
        std::mem::replace(marks, *marks | 1 << place) & 1 << place == 0
    }

    /// Whether the entry with this sequence number has the mark. The entry must exist.
    pub fn is_doubtful(&self, sequence: u64) -> bool {
        let (at, through) = self.split(sequence + 1);
        through.checked_ilog2().is_some_and(|place| self.chunks[at].doubtful & 1 << place != 0)
    }
}
