//! A heap whose allocations fail on demand.

use queuecore::{Heap, HostAllocator};
use std::alloc::Layout;
use std::cell::Cell;
use std::ffi::c_void;

thread_local! {
    /// The allocator fails after so many more allocations.
    static ALLOCATIONS: Cell<u64> = const { Cell::new(u64::MAX) };
}

unsafe extern "C" fn alloc(_: *mut c_void, size: usize, align: usize) -> *mut c_void {
    let left = ALLOCATIONS.get();
    if left == 0 {
        return std::ptr::null_mut();
    }
    ALLOCATIONS.set(left - 1);
    // SAFETY: the heap asks for valid layouts of at least one byte.
    unsafe { std::alloc::alloc(Layout::from_size_align(size, align).unwrap()) }.cast()
}

unsafe extern "C" fn free(_: *mut c_void, block: *mut c_void, size: usize, align: usize) {
    // SAFETY: `alloc` has allocated the block with the same layout.
    unsafe { std::alloc::dealloc(block.cast(), Layout::from_size_align(size, align).unwrap()) };
}

/// Runs a call that fails if it needs more than a few allocations.
pub fn with_little_memory<T>(allocations: u64, call: impl FnOnce() -> T) -> T {
    ALLOCATIONS.set(allocations);
    let result = call();
    ALLOCATIONS.set(u64::MAX);
    result
}

/// Returns a heap that [`with_little_memory`] controls.
pub fn fallible_heap() -> Heap {
    // SAFETY: the functions use the global allocator.
    unsafe { Heap::with_host(HostAllocator { alloc, free, ctx: std::ptr::null_mut() }) }.unwrap()
}
