//! A history's statistics, for monitoring.

use super::History;

/// A snapshot of a history's statistics.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Stats {
    /// The number of live messages.
    pub live: u64,
    /// The number of keys of erased messages that have not been removed yet.
    pub remembered: u64,
    /// The number of keys that were removed before their window ended, because of `max_remembered`.
    pub forgotten_early: u64,
    /// The largest number of records and index items that a single call has moved in memory.
    pub max_moved: u64,
}

impl History {
    #[inline(always)]
    pub(super) fn remembered(&self) -> u64 {
        u64::from(self.index.len()) - self.log.live_len
    }

    /// Returns the memory in use. If other objects share a heap that counts its bytes, theirs is included.
    pub fn bytes(&self) -> u64 {
        self.heap.bytes()
    }

    /// Returns how many insertions were rejected as duplicates.
    #[inline(always)]
    pub fn duplicates(&self) -> u64 {
        self.duplicates
    }

    /// Returns the history's statistics.
    #[inline(always)]
    pub fn stats(&self) -> Stats {
        Stats {
            live: self.log.live_len,
            remembered: self.remembered(),
            forgotten_early: self.forgotten_early,
            max_moved: self.moves.max.into(),
        }
    }
}
