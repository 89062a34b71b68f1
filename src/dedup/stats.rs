//! A deduplicator's statistics, for monitoring.

use super::Deduplicator;
#[cfg(doc)]
use super::{Options, Outcome};
use crate::sync;
use std::time::Duration;

/// A snapshot of a deduplicator's statistics.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Stats {
    /// IDs of stored messages, including expired ones that have not been removed yet.
    pub remembered: u64,
    /// How many more IDs fit under [`Options::max_ids`], or `u64::MAX` without that limit.
    pub room: u64,
    /// Publishes whose answers you have not taken yet.
    pub unanswered: u64,
    /// Writes that have begun, and whose outcome you have not reported.
    pub pending_writes: u64,
    /// The age of the oldest of those, to within a few milliseconds, or zero if there is none.
    pub oldest_write_age: Duration,
    /// Publishes that needed no write, because another copy was stored or being written.
    pub duplicates: u64,
    /// Publishes that were [refused](Outcome::Refused) at a limit.
    pub refused: u64,
    /// Stored messages whose IDs could not be remembered for lack of memory. Their retries are stored again.
    pub forgotten: u64,
    /// The memory in use. If other objects share a heap that counts its bytes, theirs is included.
    pub bytes: u64,
}

impl<R> Deduplicator<R> {
    /// Returns the statistics.
    #[inline]
    pub fn stats(&self) -> Stats {
        Stats { oldest_write_age: write_age(self.oldest_write()), bytes: self.heap.bytes(), ..self.counts() }
    }

    /// Returns the statistics that need neither the clock nor the heap.
    #[inline(always)]
    pub(crate) fn counts(&self) -> Stats {
        Stats {
            remembered: self.ids.stats().remembered,
            room: self.room(),
            unanswered: self.open.len(),
            pending_writes: self.open.writes(),
            duplicates: self.duplicates,
            refused: self.refused,
            forgotten: self.forgotten,
            ..Stats::default()
        }
    }

    /// Returns when the oldest pending write began, for [`write_age`].
    #[inline(always)]
    pub(crate) fn oldest_write(&self) -> Option<u32> {
        self.open.oldest_write()
    }
}

/// Returns the age of a write that began at this time of the coarse clock, or zero for `None`.
pub(crate) fn write_age(began: Option<u32>) -> Duration {
    began.map_or(Duration::ZERO, |began| {
        Duration::from_millis(sync::milliseconds().wrapping_sub(began).into())
    })
}
