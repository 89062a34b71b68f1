//! Marks the messages in flight whose bodies were released. They keep the state `InFlight`, so that an acknowledgement
//! finds them like any other, at no extra cost.
//!
//! # Invariant
//! The mark shares its bit with the pin of a cached message. Only uncommitted messages are pinned, and those are never
//! delivered, so the bit is clear when a message enters the state `InFlight`. `return_to_queue` clears it again.

use super::State::{self, Cached, Evicted, InFlight};
use super::{Chunk, END, Entries, Message};

/// About one page. It bounds the rows that a reread fetches only to discard them.
const REREAD_SPAN: usize = 200;

impl Entries {
    /// Marks an item in flight, and also as sent if `marks_sent`. Also returns whether it was released before.
    #[inline(always)]
    pub fn mark_released(&mut self, sequence: u64, marks_sent: bool) -> Option<(&mut Message, bool)> {
        let (at, place) = self.find(sequence, InFlight)?;
        self.has_released = true;
        let chunk = &mut self.chunks[at];
        let was_released = chunk.is_released(place);
        chunk.pinned |= 1 << place;
        if chunk.is_sent(place) {
            self.unindex_if_none_kept(at);
        } else {
            chunk.sent |= u64::from(marks_sent) << place;
        }
        Some((&mut self.chunks[at].items[place], was_released))
    }

    /// Whether an item is in flight and marked.
    pub fn is_released(&mut self, sequence: u64) -> bool {
        self.find(sequence, InFlight).is_some_and(|(at, place)| self.chunks[at].is_released(place))
    }

    /// A reread from `first` may include items of any state before the returned sequence.
    ///
    /// Evictions take runs of messages, so a reread need not span others unless bodies were released. But released
    /// messages alternate with kept ones near the broker's threshold, and with those of competing consumers. A returned
    /// window would then take one read per message.
    pub fn end_of_reread_span(&self, first: u64) -> u64 {
        if !self.has_released {
            return first;
        }
        let mut items = 0;
        for chunk in self.chunks[self.split(first).0 + 1..].iter() {
            if items >= REREAD_SPAN {
                return chunk.first;
            }
            // An empty chunk counts too, which bounds the search.
            items += chunk.items.len().max(1);
        }
        END
    }

    /// Makes an item in flight cached, or evicted if it is marked. Also returns its new state.
    #[inline(always)]
    pub fn return_to_queue(&mut self, sequence: u64) -> Option<(&mut Message, State)> {
        let (at, place) = self.find(sequence, InFlight)?;
        if !self.chunks[at].is_released(place) {
            return Some((self.move_item(at, place, InFlight, Cached), Cached));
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
