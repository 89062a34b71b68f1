//! Marks the messages in flight that the broker has reported as sent, and finds those that have *kept* their bodies.
//!
//! The index has a bit for each chunk with a kept body. Without it, every search would walk over all messages that are
//! unsent or already released, of which a hung consumer can have millions.
//!
//! # Invariants
//! 1. Only items in flight have the mark, so it never applies to a later delivery. It outlasts the release of the body,
//!    so that callers cannot tell the two apart.
//! 2. The index has the `KEPT` bit for exactly the chunks with an item that is sent but not released.

use super::State::InFlight;
use super::chunk_index::KEPT;
use super::{Chunk, Entries};

impl Entries {
    /// Marks an item as sent without releasing it. Returns `None` if it is not in flight.
    #[inline(always)]
    pub fn mark_sent(&mut self, sequence: u64) -> Option<()> {
        let (at, place) = self.find(sequence, InFlight)?;
        let chunk = &mut self.chunks[at];
        chunk.sent |= 1 << place;
        if chunk.kept() == 1 << place {
            self.index.set(at, KEPT, true);
        }
        Some(())
    }

    /// Whether an item is in flight and sent, with or without its body.
    pub fn is_sent(&mut self, sequence: u64) -> bool {
        self.find(sequence, InFlight).is_some_and(|(at, place)| self.chunks[at].is_sent(place))
    }

    /// The sequence of the first item that is sent but not released.
    pub fn first_kept(&self) -> Option<u64> {
        let chunk = &self.chunks[self.index.first_from(0, KEPT)?];
        Some(chunk.items[chunk.kept().trailing_zeros() as usize].sequence)
    }

    /// Call it when an item stops being in flight.
    #[inline(always)]
    pub(super) fn clear_sent(&mut self, at: usize, place: usize) {
        if self.chunks[at].is_sent(place) {
            self.chunks[at].sent ^= 1 << place;
            self.unindex_if_none_kept(at);
        }
    }

    /// Call it when a sent item of this chunk has been released, or has lost its mark.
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

    /// A bit for each item that is sent but not released.
    #[inline]
    pub(super) fn kept(&self) -> u64 {
        self.sent & !self.pinned
    }
}
