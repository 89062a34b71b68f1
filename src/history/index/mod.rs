//! The hash index, which maps a key's hash to its record number. A lookup reads one cache line, and the index grows and
//! shrinks by one bucket at a time.
//!
//! # How it works
//! This is linear hashing (Litwin 1980) with an exponential instead of a uniform hash, as in spiral storage
//! (Martin 1979). The buckets in use have the numbers `first .. 2 * first`. The hash gives each key a 32-bit
//! path that begins with a 1. The key's bucket is the prefix of the path that lies in that range:
//!
//! ```text
//!                  low level, 2^k .. 2^(k+1)              high level, 2^(k+1) .. 2^(k+2)
//!   numbers   2^k ....... first ========= 2^(k+1) | 2^(k+1) ============ 2*first ....... 2^(k+2)
//!                          \  in use              |  in use             /
//!
//!   grow:     bucket `first` is split into 2*first and 2*first + 1, and first += 1
//!   shrink:   the last two buckets are merged into first - 1, and first -= 1
//! ```
//!
//! With a uniform path, every bucket of the low level would hold twice as many items as one of the high level. With
//! path = 2^x, x uniform, the expected number of items falls smoothly from the first bucket (1.4 times the average) to
//! the last (0.7 times). So the fullest bucket is the next one to be split, the emptiest two are the next ones to be
//! merged, and the fill is the same at every size. The index is never rehashed, and neither its memory nor its latency
//! jumps at any size.
//!
//! # Cache lines and memory
//! A lookup reads the cache line of one bucket, and reads a key only if the tag matches. An insert or a removal writes
//! the same line. A split reads the keys of one bucket, which the previous split has prefetched, and a merge reads no
//! key. The index uses 10.2 bytes per item: a bucket of 64 bytes holds 6.6 items on average, overflow buckets add 3 %,
//! and the unused parts of segments 2 %.
//!
//! `lookup.rs` finds, inserts and removes items. `bucket.rs` has the layout of a bucket, `level.rs` and `overflow.rs`
//! store the buckets, and `resize.rs` splits and merges them.

mod bucket;
mod level;
mod lookup;
mod overflow;
mod resize;

use crate::memory::Heap;
use bucket::Bucket;
use level::Level;
use overflow::Overflow;

/// Gives the index access to the key of a record, which it does not store itself.
pub(super) trait Keys {
    fn hash_of(&self, record: u32) -> u64;
    fn prefetch(&self, record: u32);
}

/// Counts the index items and records that a call moves in memory, in order to bound its latency.
#[derive(Default)]
pub(super) struct Moves {
    /// The moves of the current call.
    now: u32,
    /// The most moves that any call has made.
    pub(super) max: u32,
}

impl Moves {
    /// The maximum number of moves in one call. It is exceeded only if many keys have the same hash.
    const LIMIT: u32 = 256;

    /// Resets the count at the start of a call.
    #[inline(always)]
    pub(super) fn restart(&mut self) {
        self.now = 0;
    }

    pub(super) fn add(&mut self, items: u32) {
        self.now += items;
        self.max = self.max.max(self.now);
    }

    /// Whether the current call may move this many more items.
    #[inline(always)]
    pub(super) fn allow(&self, items: u32) -> bool {
        self.now + items <= Self::LIMIT
    }
}

#[repr(C)]
pub(super) struct Index {
    /// The buckets in use are first .. 2 * first.
    first: u32,
    /// A path shifted right by this is a number in the low level.
    shift: u32,
    len: u32,
    /// The index grows once it has this many items.
    grow_from: u32,
    shrink_below: u32,
    /// The low and the high level.
    levels: [Level; 2],
    overflow: Overflow,
}

/// The number of the bucket for a hash, and the hash's tag.
#[derive(Clone, Copy)]
pub(super) struct Home {
    /// A split or a merge can move the hash to another bucket. This number remains correct as long as its bucket is in
    /// use.
    bucket: u32,
    tag: u8,
}

/// Mutable access to the items of one bucket and its overflow chain.
pub(super) struct Items<'a> {
    bucket: &'a mut Bucket,
    overflow: &'a mut Overflow,
    len: &'a mut u32,
    tag: u8,
}

impl Index {
    /// Creates an empty index without allocating.
    pub(super) fn new(heap: &Heap) -> Index {
        Index {
            first: 1,
            shift: 31,
            len: 0,
            grow_from: 0,
            shrink_below: 0,
            levels: [0, 1].map(|log2| Level::new(log2, heap.clone())),
            overflow: Overflow::new(heap.clone()),
        }
    }

    #[inline(always)]
    pub(super) fn len(&self) -> u32 {
        self.len
    }

    /// Frees some memory of an index that is no longer needed. Returns whether there may be more.
    pub(super) fn free_some(&mut self) -> bool {
        self.levels.iter_mut().any(Level::free_one) || self.overflow.free_one()
    }
}

/// Tells the CPU that this cache line will be needed soon.
#[inline(always)]
pub(super) fn prefetch<T>(address: *const T) {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        // SAFETY: a prefetch of any address is harmless, and SSE is part of every x86_64.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(address.cast()) };
    }
    #[cfg(target_arch = "aarch64")]
    // SAFETY: a prefetch of any address is harmless, and changes no register.
    unsafe {
        std::arch::asm!("prfm pldl1keep, [{}]", in(reg) address, options(nostack, readonly, preserves_flags));
    }
    #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
    let _ = address;
}
