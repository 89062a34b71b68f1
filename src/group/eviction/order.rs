//! Keeps the caches in eviction order.
//!
//! Sorting them by exact size would cost a reordering for every message. Caches of about the same size therefore share
//! a rank, with one FIFO list per rank. Finding the next cache to evict takes constant time, and most calls leave a
//! queue's rank unchanged.

use crate::error::Result;
use crate::group::lists::{Lists, Slot};
use crate::group::quotas::Weight;
use crate::memory::Heap;

/// The highest rank is evicted first.
///
/// | Rank | Queues |
/// |---|---|
/// | 192 to 255 | Without consumers, with one rank for each doubling of the cache |
/// | 2 to 191 | With consumers and a cache larger than their prefetch window, with four ranks for each doubling |
/// | 1 | With a cache that fits within their prefetch window |
/// | 0 | With nothing to evict, or temporarily unlisted |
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

    /// A cache whose rank is above that of a quota is larger than the quota. Conversely, a cache that is a quarter
    /// larger always has a higher rank.
    #[inline]
    pub fn beyond_window(bytes: u64) -> Rank {
        let doublings = bytes.max(4).ilog2();
        let quarter = bytes.max(4) >> (doublings - 2) & 3;
        Rank((u64::from(doublings) * 4 + quarter).min(Rank::LAST_WITH_CONSUMERS.0.into()) as u8)
    }
}

/// Queues without consumers rank highest, because nobody will miss their caches. Among the others, the largest cache
/// comes first, because its newest messages are needed last. Its size is divided by its weight.
#[inline(always)]
pub fn rank(
    evictable_bytes: u64,
    eviction_leftover_bytes: u64,
    window: u64,
    has_consumers: bool,
    weight: Weight,
) -> Rank {
    if evictable_bytes == 0 {
        return Rank::UNLISTED;
    }
    let bytes = evictable_bytes.saturating_sub(eviction_leftover_bytes);
    if bytes <= window {
        Rank::WITHIN_WINDOW
    } else if has_consumers {
        Rank::beyond_window(weight.per_unit(bytes))
    } else {
        Rank::without_consumers(bytes)
    }
}

/// Whether a cache of this rank exceeds its quota. Ranks are coarse, so an excess of up to a quarter goes unnoticed.
pub fn exceeds_quota(rank: Rank, base_quota: u64) -> bool {
    rank > Rank::beyond_window(base_quota)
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

    /// Returns the rank of the next cache to evict, or `WITHIN_WINDOW` if there is none.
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
