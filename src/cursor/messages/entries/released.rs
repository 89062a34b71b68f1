//! Marks the messages in flight whose bodies were released. They keep the state `InFlight`, so that an acknowledgement
//! finds them like any other, at no extra cost.
//!
//! # Invariant
//! A bit in `Chunk::pinned` means "body released" for a message in flight, and "uncommitted" for a cached message.
//! Uncommitted messages are never delivered, so the bit is clear at delivery. `return_to_queue` clears it again.

use super::State::{self, Cached, Evicted, InFlight};
use super::{Chunk, END, Entries, Message};

/// Roughly how many entries a reread may span, which is one default page. This bounds the rows that a reread discards.
const REREAD_SPAN: usize = 200;

impl Entries {
    /// Marks the body of a message as released. Returns the message and whether its body was already released, or
    /// `None` if the message is not in flight.
    #[inline(always)]
    pub fn mark_released(&mut self, sequence: u64) -> Option<(&mut Message, bool)> {
        let (at, place) = self.find(sequence, InFlight)?;
        self.has_released = true;
        self.stop_keeping(at, place);
        let chunk = &mut self.chunks[at];
        let was_released = chunk.is_released(place);
        chunk.pinned |= 1 << place;
        if chunk.is_sent(place) {
            self.unindex_if_none_kept(at);
        }
        Some((&mut self.chunks[at].items[place], was_released))
    }

    /// Whether any body has been released, even if its message is gone by now.
    pub fn has_released(&self) -> bool {
        self.has_released
    }

    /// Returns the sequence number before which a reread from `first` may span messages that need no reloading.
    ///
    /// Evictions drop consecutive messages, so a reread has to span other messages only if bodies were released. Near
    /// the reclaim percentage, or with competing consumers, requeued messages without bodies alternate with other
    /// messages. If a reread stopped at each of those, a requeued prefetch window would cost one read per message.
    pub fn end_of_reread_span(&self, first: u64) -> u64 {
        if !self.has_released {
            return first;
        }
        let mut items = 0;
        for chunk in self.chunks[self.split(first).0 + 1..].iter() {
            if items >= REREAD_SPAN {
                return chunk.first;
            }
            // Count an empty chunk as one entry, so that a long run of empty chunks cannot prolong the loop.
            items += chunk.items.len().max(1);
        }
        END
    }

    /// Moves a message in flight to `Cached`, or to `Evicted` if its body was released. Returns it with its new state.
    #[inline(always)]
    pub fn return_to_queue(&mut self, sequence: u64) -> Option<(&mut Message, State)> {
        let (at, place) = self.find(sequence, InFlight)?;
        if !self.chunks[at].is_released(place) {
            return Some((self.move_item(at, place, InFlight, Cached), Cached));
        }
        // The message must still count as released while it loses its `sent` bit.
        self.move_item(at, place, InFlight, Evicted);
        self.chunks[at].pinned ^= 1 << place;
        Some((&mut self.chunks[at].items[place], Evicted))
    }
}

impl Chunk {
    #[inline]
    pub(super) fn is_released(&self, place: usize) -> bool {
        self.bits[InFlight as usize] & self.pinned & 1 << place != 0
    }
}
