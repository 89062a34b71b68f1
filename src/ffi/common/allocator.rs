//! The allocator that a C broker can pass to the library.

use crate::error::Error;
use crate::memory::{Heap, HostAllocator};
use std::ffi::c_void;

/// Your allocator, for all memory that grows with use. Set both functions or neither. The library may call them on any
/// thread.
///
/// alloc must return a block that is aligned to align, which can be up to 128 bytes, so malloc alone is not enough. It
/// may also return NULL, and the call that needed the memory then fails with QC_ERR_NO_MEMORY. The functions and ctx
/// must stay valid until the object, and everything that keeps it alive, is destroyed. They must not throw, and must
/// not use the deduplicator, history, cursor or group that calls them.
///
/// To count these bytes in a tracker, use qc_usage_increase(). Do not use qc_usage_try_reserve(), which the tracker can
/// refuse at its limit. Each refusal triggers evictions, and the failed allocation can make a read, a push or a wait
/// fail, even a wait at a child of a queue's tracker. A tracker's allocator may count in that same tracker, but not
/// while it holds its own lock, because counting can allocate.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_allocator {
    pub alloc: Option<unsafe extern "C" fn(ctx: *mut c_void, size: usize, align: usize) -> *mut c_void>,
    pub free: Option<unsafe extern "C" fn(ctx: *mut c_void, block: *mut c_void, size: usize, align: usize)>,
    pub ctx: *mut c_void,
}

impl qc_allocator {
    /// Returns the broker's allocator, or `None` if the broker has not set one.
    pub(crate) fn broker_allocator(&self) -> Result<Option<HostAllocator>, Error> {
        match (self.alloc, self.free) {
            (Some(alloc), Some(free)) => Ok(Some(HostAllocator { alloc, free, ctx: self.ctx })),
            (None, None) => Ok(None),
            _ => Err(Error::Misuse(
                "allocator",
                "has only one of its two functions; set both alloc and free, or neither",
            )),
        }
    }

    /// Returns a heap that uses this allocator, or else the system's, and that counts the bytes it has allocated.
    pub(crate) fn heap(&self) -> Result<Heap, Error> {
        // SAFETY: the header places the requirements of `with_host` on every `qc_allocator`.
        self.broker_allocator()?.map_or_else(Heap::system, |allocator| unsafe { Heap::with_host(allocator) })
    }
}
