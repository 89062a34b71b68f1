//! An allocator that interrupts a call of the library at a chosen point, so that a race happens in each run.

use queuecore::{Heap, HostAllocator};
use std::alloc::{self, Layout};
use std::cell::Cell;
use std::ffi::c_void;

type Action = Box<dyn FnOnce()>;

thread_local! {
    static INTERRUPTION: Cell<Option<(u32, Action)>> = const { Cell::new(None) };
}

/// Runs the action inside the allocator, after this thread has called the allocator so often.
pub fn interrupt_after(calls: u32, action: impl FnOnce() + 'static) {
    INTERRUPTION.set(Some((calls, Box::new(action))));
}

/// Returns whether the action has run. If not, drops the action.
pub fn was_interrupted() -> bool {
    INTERRUPTION.take().is_none()
}

fn count_call() {
    match INTERRUPTION.take() {
        Some((0, action)) => action(),
        later => INTERRUPTION.set(later.map(|(calls, action)| (calls - 1, action))),
    }
}

unsafe extern "C" fn allocate(_: *mut c_void, size: usize, align: usize) -> *mut c_void {
    count_call();
    // SAFETY: the size is not 0.
    unsafe { alloc::alloc(Layout::from_size_align(size.max(1), align).unwrap()).cast() }
}

unsafe extern "C" fn free(_: *mut c_void, block: *mut c_void, size: usize, align: usize) {
    count_call();
    // SAFETY: `allocate` has returned the block for this layout.
    unsafe { alloc::dealloc(block.cast(), Layout::from_size_align(size.max(1), align).unwrap()) }
}

pub fn interrupting_heap() -> Heap {
    // SAFETY: any thread may call both functions at any time.
    unsafe { Heap::with_host(HostAllocator { alloc: allocate, free, ctx: std::ptr::null_mut() }) }.unwrap()
}
