//! Marks the messages in flight that the broker has reported as sent, and finds those that have *kept* their bodies.
//!
//! The index has a bit for each chunk in which a sent message still has its body. Otherwise every search for a body to
//! release would walk over all unsent and already released messages, of which a stalled consumer can have millions.
//!
//! # Invariants
//! 1. Only messages in flight are marked as sent, so the mark never carries over to a redelivery.
//! 2. The index has the `KEPT` bit for exactly those chunks in which a sent message still has its body.
//! 3. `kept_bytes` is the size of those messages.

use super::State::InFlight;
use super::chunk_index::KEPT;
use super::{Chunk, Entries};

/// Who has the body of a message in flight.
pub enum Body {
    /// The broker has it.
    Unsent,
    /// The broker has handed it to the group.
    Sent,
    /// It has been discarded.
    Released,
}

impl Entries {
    /// Marks a message as sent without releasing its body. Returns `None` if the message is not in flight.
    #[inline(always)]
    pub fn mark_sent(&mut self, sequence: u64) -> Option<()> {
        let (at, place) = self.find(sequence, InFlight)?;
        let chunk = &mut self.chunks[at];
        if (chunk.sent | chunk.pinned) & 1 << place == 0 {
            self.kept_bytes += u64::from(chunk.items[place].size_bytes);
        }
        chunk.sent |= 1 << place;
        if chunk.kept() == 1 << place {
            self.index.set(at, KEPT, true);
        }
        Some(())
    }

    /// Returns `None` if the message is not in flight.
    pub fn body_in_flight(&mut self, sequence: u64) -> Option<Body> {
        let (at, place) = self.find(sequence, InFlight)?;
        Some(match &self.chunks[at] {
            chunk if chunk.is_released(place) => Body::Released,
            chunk if chunk.is_sent(place) => Body::Sent,
            _ => Body::Unsent,
        })
    }

    /// Returns the sequence number of the first sent message that still has its body.
    pub fn first_kept(&self) -> Option<u64> {
        let chunk = &self.chunks[self.index.first_from(0, KEPT)?];
        Some(chunk.items[chunk.kept().trailing_zeros() as usize].sequence)
    }

    pub fn kept_bytes(&self) -> u64 {
        self.kept_bytes
    }

    /// Call it before a message has its body released, or loses its `sent` bit.
    #[inline(always)]
    pub(super) fn stop_keeping(&mut self, at: usize, place: usize) {
        let chunk = &self.chunks[at];
        if chunk.kept() & 1 << place != 0 {
            self.kept_bytes -= u64::from(chunk.items[place].size_bytes);
        }
    }

    /// Clears a message's `sent` bit. Call it whenever a message stops being in flight.
    #[inline(always)]
    pub(super) fn clear_sent(&mut self, at: usize, place: usize) {
        if self.chunks[at].is_sent(place) {
            self.stop_keeping(at, place);
            self.chunks[at].sent ^= 1 << place;
            self.unindex_if_none_kept(at);
        }
    }

    /// Clears the `KEPT` index bit of chunk `at` if none of its sent messages has a body any more. Call it whenever a
    /// sent message in that chunk has its body released, or loses its `sent` bit.
    #[inline(always)]
    pub(super) fn unindex_if_none_kept(&mut self, at: usize) {
        if self.chunks[at].kept() == 0 {
            self.index.set(at, KEPT, false);
        }
    }
}

impl Chunk {
    #[inline]
    pub(super) fn is_sent(&self, place: usize) -> bool {
        self.sent & 1 << place != 0
    }

    /// Returns a bit mask of the chunk's sent messages that still have their bodies.
    #[inline]
    pub(super) fn kept(&self) -> u64 {
        self.sent & !self.pinned
    }
}
