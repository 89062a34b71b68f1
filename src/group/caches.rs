//! The queues that have something to evict, in the order in which they give it up. Caches of about the same size share a *rank*, so
//! it takes constant time to find the next one, and most calls leave a queue's rank as it is.

use super::lists::{Lists, Slot};
use crate::error::Result;
use crate::memory::Heap;

/// The highest one is evicted first.
///
/// | rank | queues |
/// |---|---|
/// | 192 to 255 | without consumers; one rank for each doubling of the cache |
/// | 2 to 191 | with consumers, and a cache beyond their window; four ranks for each doubling |
/// | 1 | with a cache within their window |
/// | 0 | with nothing to evict, or passed over; they are on no list |
#[derive(Clone, Copy, PartialEq, PartialOrd, Debug, Default)]
pub struct Rank(u8);

impl Rank {
    pub const UNLISTED: Rank = Rank(0);
    pub const WITHIN_WINDOW: Rank = Rank(1);
    /// The highest rank of a queue with consumers.
    const LAST_WITH_CONSUMERS: Rank = Rank(191);

    pub fn without_consumers(bytes: u64) -> Rank {
        Rank(Rank::LAST_WITH_CONSUMERS.0 + 1 + bytes.max(1).ilog2() as u8)
    }

    /// A higher rank has more bytes. So a cache that outranks a quota is larger than that, and one that is a quarter larger does.
    #[inline]
    pub fn beyond_window(bytes: u64) -> Rank {
        let doublings = bytes.max(4).ilog2();
        let quarter = bytes.max(4) >> (doublings - 2) & 3;
        Rank((u64::from(doublings) * 4 + quarter).min(Rank::LAST_WITH_CONSUMERS.0.into()) as u8)
    }
}

const RANKS: usize = 256;

pub struct Caches {
    lists: Lists<RANKS>,
    /// One bit for each rank above `WITHIN_WINDOW` that has a queue.
    occupied: [u64; RANKS / 64],
}

impl Caches {
    pub fn new(heap: &Heap) -> Caches {
        Caches { lists: Lists::new(heap), occupied: [0; RANKS / 64] }
    }

    pub fn grow(&mut self, slots: usize) -> Result<()> {
        self.lists.grow(slots)
    }

    #[inline(always)]
    pub fn change(&mut self, slot: Slot, old: Rank, new: Rank) {
        if old != Rank::UNLISTED {
            self.lists.remove(slot);
            if old > Rank::WITHIN_WINDOW && self.lists.first(old.0.into()).is_none() {
                self.occupied[usize::from(old.0 / 64)] &= !(1 << (old.0 % 64));
            }
        }
        if new != Rank::UNLISTED {
            self.lists.push(new.0.into(), slot);
            if new > Rank::WITHIN_WINDOW {
                self.occupied[usize::from(new.0 / 64)] |= 1 << (new.0 % 64);
            }
        }
    }

    /// Whether any cache would exceed its quota if the base quota were 0.
    #[inline]
    pub fn has_any_beyond_window(&self) -> bool {
        self.occupied != [0; RANKS / 64]
    }

    /// The rank of the first cache to yield. It is `WITHIN_WINDOW` also if there is no cache at all.
    pub fn highest_rank(&self) -> Rank {
        match self.occupied.iter().rposition(|bits| *bits != 0) {
            Some(word) => Rank((word as u32 * 64 + self.occupied[word].ilog2()) as u8),
            None => Rank::WITHIN_WINDOW,
        }
    }

    /// The queue that has had the highest rank for longest.
    pub fn first(&self) -> Option<Slot> {
        self.lists.first(self.highest_rank().0.into())
    }
}
