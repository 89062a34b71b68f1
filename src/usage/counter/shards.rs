//! A counter's shards: one atomic integer per CPU, each in its own cache line to avoid false sharing.
//!
//! Unlike kernel code, a thread can be preempted or migrate after it has read its CPU number. The number is therefore
//! only a hint, and shards are updated atomically. Using another CPU's shard is slower, but still correct.
//!
//! # Invariants
//! 1. The array is published at most once, with a shard for every CPU of the machine, and is freed only by `drop`.
//! 2. `mask` only grows, and never exceeds the array's last index. It covers just the CPUs that the process has run on,
//!    so that a small container on a large machine does not divide its precharge among idle shards.

use crate::memory::Heap;
use crate::sync::{self, AtomicI64, AtomicPtr, AtomicU8, Ordering::*};
use allocator_api2::alloc::Allocator;
use crossbeam_utils::CachePadded;
use std::alloc::Layout;
use std::ptr::{NonNull, null_mut};

pub(in crate::usage) type Shard = CachePadded<AtomicI64>;

pub(in crate::usage) struct Shards {
    /// The start of the array, or null until `allocate` has succeeded.
    pub(in crate::usage) first: AtomicPtr<Shard>,
    /// The highest index in use: a power of two, minus 1.
    pub(in crate::usage) mask: AtomicU8,
    /// The array's last index.
    last: AtomicU8,
    heap: Heap,
}

/// Returns the index mask for this number of CPUs. With more than 256 CPUs, several share a shard.
fn mask_for(cpus: usize) -> u8 {
    u8::try_from(cpus.next_power_of_two() - 1).unwrap_or(u8::MAX)
}

fn layout(last: u8) -> Layout {
    // SAFETY: `align_of` returns a power of two, and the size of at most 256 shards cannot overflow an `isize`.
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

    /// Allocates the shards, unless another thread has done so. If the allocation fails, the counter stays in exact
    /// mode. This calls the broker's allocator, so the caller must hold no lock.
    pub(in crate::usage) fn allocate(&self) {
        let last = mask_for(sync::cpus_of_machine());
        let Ok(block) = self.heap.allocate(layout(last)) else { return };
        let first = block.cast::<Shard>();
        for index in 0..=usize::from(last) {
            // SAFETY: the block was just allocated with the size and alignment of `last + 1` shards, and
            // `index <= last`.
            unsafe { first.add(index).write(Shard::new(AtomicI64::new(0))) };
        }
        match self.first.compare_exchange(null_mut(), first.as_ptr(), AcqRel, Relaxed) {
            Ok(_) => self.last.store(last, Release),
            // SAFETY: the block is from this heap, has this layout, and no other thread has seen it.
            Err(_) => unsafe { self.heap.deallocate(first.cast(), layout(last)) },
        }
    }

    /// Extends `mask` to the CPUs that the process has started to use since the last call. The caller holds the
    /// counter's lock and has drained the shards, because the bounds of sharded mode depend on the number of shards in
    /// use.
    pub(in crate::usage) fn widen(&self) {
        let mask = mask_for(sync::cpus_in_use()).min(self.last.load(Acquire));
        if mask > self.mask.load(Relaxed) {
            self.mask.store(mask, Release);
        }
    }

    /// Returns the number of shards in use, or 1 if none are allocated.
    pub(in crate::usage) fn len(&self) -> usize {
        usize::from(self.mask.load(Relaxed)) + 1
    }

    /// Returns the shard of this CPU, or `None` if there are no shards or `widen` has yet to include the CPU.
    #[inline(always)]
    pub(in crate::usage) fn get(&self, cpu: usize) -> Option<&AtomicI64> {
        let first = NonNull::new(self.first.load(Acquire))?;
        let mask = self.mask.load(Acquire);
        let mut index = cpu;
        if index > mask.into() {
            std::hint::cold_path();
            if mask < self.last.load(Relaxed) {
                return None;
            }
            index &= usize::from(mask);
        }
        // SAFETY: the acquiring load of `first` makes the initialized array visible, and the array lives as long as
        // `self`. The index is at most `mask`, which `widen` never raises above the array's last index.
        Some(unsafe { first.add(index).as_ref() })
    }

    pub(in crate::usage) fn iter(&self) -> impl Iterator<Item = &AtomicI64> {
        (0..self.len()).filter_map(|cpu| self.get(cpu))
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
