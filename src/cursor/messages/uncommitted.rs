//! The messages whose write to the store is still in progress.
//!
//! An uncommitted write can still fail, and a read would not find its row. So no uncommitted message is evicted, and
//! deliveries and reads stop before the oldest one. Each is also in the cache or the backlog, unless it was removed.

use super::backlog::Position;
use super::entries::{Entries, State::Cached as InProgress};
use crate::cursor::not_found;
use crate::cursor::store::{END, Message};
use crate::error::Result;
use crate::memory::{Heap, OnDemand};

const NO_WRITE: Message = Message { sequence: END, user: 0, size_bytes: 0, redeliveries: 0 };

pub(crate) struct Uncommitted {
    /// The oldest uncommitted write, or `NO_WRITE`. It is stored inline because most calls need its sequence number,
    /// and so that a queue with only one write at a time allocates no list.
    ///
    /// A write is encoded as a `Message`: `size_bytes` is 0 unless the message was cached, and `user` and
    /// `redeliveries` hold the [`Position`] before the message.
    oldest: Message,
    /// The writes after `oldest`, encoded like it and all in the state `InProgress`. Empty if `oldest` is `NO_WRITE`.
    later: OnDemand<Entries>,
    /// The total size of the uncommitted messages that were cached when they were pushed.
    cached_bytes: u64,
    /// The sequence number of the last message that `push_reserved` cached beyond the usual thresholds. When a message
    /// up to this number is committed, the cursor checks again whether it may stay cached.
    last_beyond_thresholds: u64,
}

impl Uncommitted {
    pub fn new() -> Uncommitted {
        Uncommitted {
            oldest: NO_WRITE,
            later: OnDemand::default(),
            cached_bytes: 0,
            last_beyond_thresholds: 0,
        }
    }

    /// Returns the sequence number of the oldest uncommitted write, or [`END`] if there is none.
    #[inline]
    pub fn first_sequence(&self) -> u64 {
        self.oldest.sequence
    }

    #[inline]
    fn is_empty(&self) -> bool {
        self.oldest.sequence == END
    }

    #[inline]
    fn is_oldest(&self, sequence: u64) -> bool {
        sequence == self.oldest.sequence && !self.is_empty()
    }

    /// Returns the position in the queue just before the oldest uncommitted write, if there is one.
    pub fn first_position(&self) -> Option<Position> {
        (!self.is_empty()).then(|| position_before(&self.oldest))
    }

    /// Returns the position in the queue just before the message `sequence`, or `None` unless it is uncommitted.
    pub fn position_of(&self, sequence: u64) -> Option<Position> {
        if self.is_oldest(sequence) {
            return self.first_position();
        }
        let write = self.later.last_before(sequence.checked_add(1)?, InProgress)?;
        (write.sequence == sequence).then(|| position_before(&write))
    }

    /// Returns the next uncommitted write after `sequence`, or [`END`] if none. `sequence` must itself be uncommitted.
    pub fn next_after(&self, sequence: u64) -> u64 {
        self.later.first_from(sequence + 1, InProgress)
    }

    #[inline]
    pub fn count(&self) -> usize {
        usize::from(!self.is_empty()) + self.later.len(InProgress)
    }

    pub fn cached_bytes(&self) -> u64 {
        self.cached_bytes
    }

    pub fn contains(&mut self, sequence: u64) -> bool {
        self.is_oldest(sequence)
            || self.later.get_mut().is_some_and(|writes| writes.contains(sequence, InProgress))
    }

    /// Allocates in advance, so that the next `push` cannot fail.
    #[inline]
    pub fn prepare_push(&mut self, heap: &Heap) -> Result<()> {
        if self.is_empty() { Ok(()) } else { self.later.get_or_allocate(heap)?.reserve(0) }
    }

    #[inline(always)]
    pub fn push(&mut self, sequence: u64, cached_bytes: u32, position: Position) {
        debug_assert!(self.is_empty() || self.later.is_allocated(), "`prepare_push` must precede `push`");
        let Position { previous: user, not_cached: redeliveries } = position;
        let write = Message { sequence, size_bytes: cached_bytes, user, redeliveries };
        if self.is_empty() {
            self.oldest = write;
        } else if let Some(later) = self.later.get_mut() {
            later.push(write);
        }
        self.cached_bytes += u64::from(cached_bytes);
    }

    /// Forgets a write that was committed or aborted. Fails if no write with this sequence number is in progress.
    #[inline(always)]
    pub fn finish(&mut self, sequence: u64) -> Result<()> {
        let write = if self.is_oldest(sequence) {
            let next = self.later.get_mut().and_then(Entries::remove_front);
            std::mem::replace(&mut self.oldest, next.unwrap_or(NO_WRITE))
        } else {
            let later = self.later.get_mut().ok_or(not_found(sequence))?;
            later.remove(sequence, InProgress).ok_or(not_found(sequence))?
        };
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

    pub fn trim(&mut self) {
        self.later.take_if_empty();
    }

    pub fn check_invariants(&self) {
        let second = self.later.front();
        assert!(
            second.is_none_or(|write| write.sequence > self.oldest.sequence),
            "`oldest` must precede all other uncommitted writes"
        );
        if let Some(bytes) = self.later.bytes_if_few(InProgress) {
            let bytes = bytes + u64::from(self.oldest.size_bytes);
            assert_eq!(self.cached_bytes, bytes, "`cached_bytes` must equal the sum of the writes' sizes");
        }
    }
}

fn position_before(write: &Message) -> Position {
    Position { previous: write.user, not_cached: write.redeliveries }
}
