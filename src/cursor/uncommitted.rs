//! The messages whose write to the store is still in progress. The public API calls such a write *open*.
//!
//! Such a write can still fail, and a read would not find its row. So nothing from the oldest one on is delivered or
//! read, and none is evicted. Each is also in the cache or in the backlog, unless the broker has removed it.

use super::backlog::Position;
use super::entries::{Entries, State::Cached as InProgress};
use super::store::{END, Message};
use crate::error::Result;
use crate::memory::{Heap, OnDemand};

pub(super) struct Uncommitted {
    /// All are `InProgress`. An uncached message has the size 0 here. `user` and `redeliveries` hold its [`Position`].
    writes: OnDemand<Entries>,
    /// The sum of those sizes.
    cached_bytes: u64,
    /// The last message that stayed beyond the thresholds. The commit of each one up to it asks again whether it stays.
    last_beyond_thresholds: u64,
}

impl Uncommitted {
    pub fn new() -> Uncommitted {
        Uncommitted { writes: OnDemand::default(), cached_bytes: 0, last_beyond_thresholds: 0 }
    }

    /// [`END`] if there is none.
    #[inline]
    pub fn first_sequence(&self) -> u64 {
        self.writes.if_allocated().and_then(Entries::front).map_or(END, |write| write.sequence)
    }

    /// The position before the oldest write.
    pub fn first_position(&self) -> Option<Position> {
        self.writes.front().map(position_before)
    }

    /// The position before a write, or `None` if no such write is in progress.
    pub fn position_of(&self, sequence: u64) -> Option<Position> {
        let write = self.writes.last_before(sequence.checked_add(1)?, InProgress)?;
        (write.sequence == sequence).then(|| position_before(&write))
    }

    /// The oldest write after this one, or [`END`].
    pub fn next_after(&self, sequence: u64) -> u64 {
        self.writes.first_from(sequence + 1, InProgress)
    }

    #[inline]
    pub fn count(&self) -> usize {
        self.writes.len(InProgress)
    }

    pub fn cached_bytes(&self) -> u64 {
        self.cached_bytes
    }

    pub fn contains(&mut self, sequence: u64) -> bool {
        self.writes.get_mut().is_some_and(|writes| writes.contains(sequence, InProgress))
    }

    /// Makes sure that the next `push` needs no memory.
    #[inline]
    pub fn prepare_push(&mut self, heap: &Heap) -> Result<()> {
        self.writes.get_or_allocate(heap)?.reserve(0)
    }

    #[inline]
    pub fn push(&mut self, sequence: u64, cached_bytes: u32, position: Position) {
        debug_assert!(self.writes.is_allocated(), "`prepare_push` comes first");
        let Some(writes) = self.writes.get_mut() else { return };
        writes.push(Message {
            sequence,
            size_bytes: cached_bytes,
            user: position.previous,
            redeliveries: position.not_cached,
        });
        self.cached_bytes += u64::from(cached_bytes);
    }

    /// A write is committed or aborted.
    #[inline]
    pub fn finish(&mut self, sequence: u64) -> Result<()> {
        let writes = self.writes.get_mut().ok_or(super::not_found(sequence))?;
        let write = writes.remove(sequence, InProgress).ok_or(super::not_found(sequence))?;
        self.cached_bytes -= u64::from(write.size_bytes);
        Ok(())
    }

    pub fn note_beyond_thresholds(&mut self, sequence: u64) {
        self.last_beyond_thresholds = sequence;
    }

    #[inline]
    pub fn may_be_beyond_thresholds(&self, sequence: u64) -> bool {
        sequence <= self.last_beyond_thresholds
    }

    /// Frees the list of writes if it is empty.
    pub fn trim(&mut self) {
        self.writes.take_if_empty();
    }

    pub fn check_invariants(&self) {
        if let Some(bytes) = self.writes.bytes_if_few(InProgress) {
            assert_eq!(self.cached_bytes, bytes, "the bytes of the uncommitted writes");
        }
    }
}

fn position_before(write: &Message) -> Position {
    Position { previous: write.user, not_cached: write.redeliveries }
}
