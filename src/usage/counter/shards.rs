//! One number per processor, each in a cache line of its own.
//!
//! # Invariants
//! 1. The shards are allocated at most once, for all processors of the machine, and stay until they are dropped.
//! 2. `mask` only grows, and is less than their number. It covers the processors that the process has used, so that a
//!    small container on a large machine does not divide its credit among shards that stay idle.

use crate::memory::Heap;
use crate::sync::{self, AtomicI64, AtomicPtr, AtomicU8, Ordering::*};
use allocator_api2::alloc::Allocator;
use crossbeam_utils::CachePadded;
use std::alloc::Layout;
use std::ptr::{NonNull, null_mut};

pub(in crate::usage) type Shard = CachePadded<AtomicI64>;

pub(in crate::usage) struct Shards {
    /// Null until they are allocated.
    pub(in crate::usage) first: AtomicPtr<Shard>,
    /// The highest index in use: a power of two, minus 1.
    pub(in crate::usage) mask: AtomicU8,
    /// The highest index that exists.
    last: AtomicU8,
    heap: Heap,
}

/// The mask for so many processors. Beyond 256, they share shards.
fn mask_for(processors: usize) -> u8 {
    u8::try_from(processors.next_power_of_two() - 1).unwrap_or(u8::MAX)
}

fn layout(last: u8) -> Layout {
    // SAFETY: the alignment is that of a type, and the size a small multiple of it.
    unsafe {
        Layout::from_size_align_unchecked(size_of::<Shard>() * (usize::from(last) + 1), align_of::<Shard>())
    }
}

impl Shards {
    pub(in crate::usage) fn new(heap: &Heap) -> Shards {
        let (mask, last) = (AtomicU8::new(0), AtomicU8::new(0));
        Shards { first: AtomicPtr::new(null_mut()), mask, last, heap: heap.clone() }
    }

    pub(in crate::usage) fn exist(&self) -> bool {
        !self.first.load(Acquire).is_null()
    }

    /// Allocates the shards, unless they exist or there is no memory. Runs the host's allocator.
    pub(in crate::usage) fn allocate(&self) {
        let last = mask_for(sync::processors_of_machine());
        let Ok(block) = self.heap.allocate(layout(last)) else { return };
        let first = block.cast::<Shard>();
        for index in 0..=usize::from(last) {
            // SAFETY: the block is new, and has room for a shard with this index.
            unsafe { first.add(index).write(Shard::new(AtomicI64::new(0))) };
        }
        match self.first.compare_exchange(null_mut(), first.as_ptr(), AcqRel, Relaxed) {
            Ok(_) => self.last.store(last, Release),
            // SAFETY: the block is from this heap, has this layout, and no other thread has seen it.
            Err(_) => unsafe { self.heap.deallocate(first.cast(), layout(last)) },
        }
    }

    /// Puts shards to use for processors that the process has reached since the last call. One thread at a time.
    pub(in crate::usage) fn widen(&self) {
        let mask = mask_for(sync::processors_in_use()).min(self.last.load(Acquire));
        if mask > self.mask.load(Relaxed) {
            self.mask.store(mask, Release);
        }
    }

    /// How many are in use.
    pub(in crate::usage) fn len(&self) -> usize {
        usize::from(self.mask.load(Relaxed)) + 1
    }

    /// `None` also for a processor that `widen` has yet to make room for.
    #[inline(always)]
    pub(in crate::usage) fn get(&self, processor: usize) -> Option<&AtomicI64> {
        let first = NonNull::new(self.first.load(Acquire))?;
        let mask = self.mask.load(Acquire);
        if processor > mask.into() && mask < self.last.load(Relaxed) {
            return None;
        }
        // SAFETY: invariants 1 and 2.
        Some(unsafe { first.add(processor & usize::from(mask)).as_ref() })
    }

    pub(in crate::usage) fn iter(&self) -> impl Iterator<Item = &AtomicI64> {
        (0..self.len()).filter_map(|processor| self.get(processor))
    }
}

impl Drop for Shards {
    fn drop(&mut self) {
        if let Some(first) = NonNull::new(self.first.load(Relaxed)) {
            // SAFETY: `allocate` got the block from this heap with this layout, and no reference to a shard is left.
            unsafe { self.heap.deallocate(first.cast(), layout(self.last.load(Relaxed))) };
        }
    }
}
