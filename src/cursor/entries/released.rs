//! Marks the messages in flight whose bodies were released. They keep the state `InFlight`, so that an acknowledgement finds
//! them like any other, at no extra cost.
//!
//! # Invariant
//! The mark shares its bit with the pin of a ready message. Only uncommitted messages are pinned, and those are never
//! delivered, so the bit is clear when a message enters the state `InFlight`. `take_back` clears it again.

use super::State::{self, Evicted, InFlight, Ready};
use super::{Chunk, Entries, Message};

impl Entries {
    /// Marks an item in flight. Also returns whether it was marked before.
    #[inline(always)]
    pub fn mark_released(&mut self, sequence: u64) -> Option<(&mut Message, bool)> {
        let (at, place) = self.find(sequence, InFlight)?;
        let chunk = &mut self.chunks[at];
        let was_released = chunk.is_released(place);
        chunk.pinned |= 1 << place;
        Some((&mut chunk.items[place], was_released))
    }

    /// Whether an item is in flight and marked.
    pub fn is_released(&mut self, sequence: u64) -> bool {
        self.find(sequence, InFlight).is_some_and(|(at, place)| self.chunks[at].is_released(place))
    }

    /// Makes an item in flight ready, or evicted if it is marked. Also returns its new state.
    #[inline(always)]
    pub fn take_back(&mut self, sequence: u64) -> Option<(&mut Message, State)> {
        let (at, place) = self.find(sequence, InFlight)?;
        if !self.chunks[at].is_released(place) {
            return Some((self.move_item(at, place, InFlight, Ready), Ready));
        }
        self.chunks[at].pinned ^= 1 << place;
        Some((self.move_item(at, place, InFlight, Evicted), Evicted))
    }
}

impl Chunk {
    #[inline]
    pub(super) fn is_released(&self, place: usize) -> bool {
        self.bits[InFlight as usize] & self.pinned & 1 << place != 0
    }
}
