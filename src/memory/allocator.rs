//! [`Heap`], which allocates from the broker's allocator or from the system, and counts the bytes in use.

use super::mmap_regions::{BLOCK_ALIGN, Regions};
use crate::error::{Error, Result};
use crate::sync::Ordering::*;
use crate::sync::{Mutex, Tally, lock};
use crate::wake_up::cursor_call::interrupt;
use allocator_api2::alloc::{AllocError, Allocator, Global};
use allocator_api2::vec::Vec;
use std::alloc::Layout;
use std::ffi::c_void;
use std::ptr::NonNull;

/// A custom allocator that your broker (the *host*) supplies: two functions, and a context pointer for them. Any thread
/// may call the functions.
#[derive(Clone, Copy, Debug)]
pub struct HostAllocator {
    /// Returns a block of `size` bytes that is aligned to `align`, which can be up to 128, or else NULL.
    pub alloc: unsafe extern "C" fn(ctx: *mut c_void, size: usize, align: usize) -> *mut c_void,
    /// Frees a block that `alloc` returned for the same size and alignment.
    pub free: unsafe extern "C" fn(ctx: *mut c_void, block: *mut c_void, size: usize, align: usize),
    /// The context, which is passed to both functions as their first argument.
    pub ctx: *mut c_void,
}

/// The allocator that an object of this library uses. Clones refer to the same allocator.
///
/// The default is Rust's global allocator, and does not count its bytes. A [deduplicator](crate::dedup) or a
/// [history](crate::history) uses a [`Heap::system`] in its place, because the global allocator tends to keep the
/// memory of a burst resident after the IDs have expired.
///
/// A custom allocator that counts its bytes in a tracker should use `increase`, because `try_reserve` can be refused.
/// Each refusal triggers evictions, and the failed allocation can make a read, a push or a wait fail. A tracker's
/// allocator may count in that same tracker, but not while it holds its own lock, because counting can allocate. The
/// global allocator must not count at all, since the library's locks use it.
#[derive(Default)]
pub struct Heap(Option<NonNull<Source>>);

/// The state that a heap and its clones share.
struct Source {
    heaps: Tally,
    bytes: Tally,
    backend: Backend,
}

// A heap can be used inside `catch_unwind`: nothing panics under its lock.
impl std::panic::RefUnwindSafe for Source {}

enum Backend {
    /// Rust's global allocator, except that the large blocks of a large heap are mapped.
    System(Mutex<Regions>),
    Broker(HostAllocator),
}

// SAFETY: a `Source` is immutable, apart from its atomics and the state behind its lock. The broker's functions accept
// calls from any thread.
unsafe impl Send for Heap {}
// SAFETY: as above.
unsafe impl Sync for Heap {}

impl Heap {
    /// The default heap, for constants.
    pub(crate) const DEFAULT: Heap = Heap(None);

    /// Creates a heap that counts its bytes, and returns large blocks to the system when they are freed.
    ///
    /// ```
    /// assert_eq!(queuecore::Heap::system()?.bytes(), 0);
    /// # Ok::<(), queuecore::Error>(())
    /// ```
    pub fn system() -> Result<Heap> {
        Heap::with_backend(Backend::System(Mutex::new(Regions::default())))
    }

    /// Creates a heap that uses your broker's allocator, and counts its bytes.
    ///
    /// # Safety
    /// Until the heap, its clones and all objects made with them are dropped, it must be safe to call both functions
    /// with `ctx` from any thread, including concurrently. `alloc` must return NULL, or a block of the requested size
    /// and alignment that nothing else uses until it is passed to `free`.
    pub unsafe fn with_host(allocator: HostAllocator) -> Result<Heap> {
        Heap::with_backend(Backend::Broker(allocator))
    }

    /// Returns this heap if it counts its bytes, or else a new system heap.
    pub(crate) fn counting(&self) -> Result<Heap> {
        if self.0.is_some() { Ok(self.clone()) } else { Heap::system() }
    }

    /// Returns a heap for temporary blocks that are freed before the current call returns. It never maps memory,
    /// because mapping and unmapping in every call would be slow.
    pub(crate) fn for_one_call(&self) -> Heap {
        let is_mapping = self.source().is_some_and(|source| matches!(source.backend, Backend::System(_)));
        if is_mapping { Heap::default() } else { self.clone() }
    }

    fn with_backend(backend: Backend) -> Result<Heap> {
        let source = Source { heaps: Tally::new(1), bytes: Tally::new(0), backend };
        let layout = Layout::new::<Source>();
        let block = source.allocate(layout).ok_or(Error::NoMemory)?.cast();
        // SAFETY: the block is new and has the layout of a `Source`.
        unsafe { block.write(source) };
        Ok(Heap(Some(block)))
    }

    /// Returns the bytes that are currently allocated. The default heap does not count them, and returns 0.
    pub fn bytes(&self) -> u64 {
        self.source().map_or(0, |source| source.bytes.load(Relaxed) as u64)
    }

    #[inline]
    fn source(&self) -> Option<&Source> {
        // SAFETY: the block holds a `Source` until the last heap is dropped.
        self.0.map(|source| unsafe { source.as_ref() })
    }
}

/// Reserves capacity for `count` more items.
#[inline]
pub(crate) fn reserve<T>(items: &mut Vec<T, Heap>, count: usize) -> Result<()> {
    #[cold]
    fn grow<T>(items: &mut Vec<T, Heap>, count: usize) -> Result<()> {
        items.try_reserve(count).map_err(|_| Error::NoMemory)
    }
    if items.capacity() - items.len() >= count { Ok(()) } else { grow(items, count) }
}

/// Reserves capacity for one more item in a list that usually has only one, so the first allocation has no spare
/// capacity.
pub(crate) fn reserve_one<T>(items: &mut Vec<T, Heap>) -> Result<()> {
    match items.capacity() {
        0 => items.try_reserve_exact(1).map_err(|_| Error::NoMemory),
        _ => reserve(items, 1),
    }
}

impl std::fmt::Debug for Heap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Heap").field("bytes", &self.bytes()).finish_non_exhaustive()
    }
}

impl Clone for Heap {
    fn clone(&self) -> Heap {
        self.source().inspect(|source| _ = source.heaps.fetch_add(1, Relaxed));
        Heap(self.0)
    }
}

impl Drop for Heap {
    #[inline]
    fn drop(&mut self) {
        let Some(block) = self.0 else { return };
        // SAFETY: as in `source`. Only the count is borrowed, because another thread may free the block once the count
        // has been decremented.
        if crate::sync::drop_reference(unsafe { &(*block.as_ptr()).heaps }) {
            // SAFETY: this was the last heap.
            unsafe { free_source(block) };
        }
    }
}

/// # Safety
/// `Heap::with_backend` has allocated the block, and no heap points to it any more.
#[cold]
#[inline(never)]
unsafe fn free_source(block: NonNull<Source>) {
    // SAFETY: as the caller promises. The source is moved out of its block, so that it can then free that block.
    let source = unsafe { block.read() };
    // SAFETY: `with_backend` allocated the block from this source with this layout.
    unsafe { source.deallocate(block.cast(), Layout::new::<Source>()) };
}

// SAFETY: a block stays valid until `deallocate`, even if the heap is moved or cloned, and all clones are the same
// allocator.
unsafe impl Allocator for Heap {
    fn allocate(&self, layout: Layout) -> std::result::Result<NonNull<[u8]>, AllocError> {
        // For an empty block, `Global` returns a dangling pointer without allocating.
        let Some(source) = self.source().filter(|_| layout.size() > 0) else {
            return Global.allocate(layout);
        };
        let block = source.allocate(layout).ok_or(AllocError)?;
        source.bytes.fetch_add(layout.size(), Relaxed);
        Ok(NonNull::slice_from_raw_parts(block, layout.size()))
    }

    unsafe fn deallocate(&self, block: NonNull<u8>, layout: Layout) {
        let Some(source) = self.source() else {
            // SAFETY: `allocate` got the block from `Global` with this layout.
            return unsafe { Global.deallocate(block, layout) };
        };
        if layout.size() > 0 {
            source.bytes.fetch_sub(layout.size(), Relaxed);
            // SAFETY: `allocate` got the block from this source with this layout.
            unsafe { source.deallocate(block, layout) };
        }
    }
}

/// A heap maps memory only from this total size on, so that thousands of small queues do not each need a mapping.
const MAP_FROM_HEAP_BYTES: usize = 2 << 20;
const MAP_FROM_BLOCK_BYTES: usize = 8 << 10;

fn may_be_mapped(layout: Layout) -> bool {
    layout.size() >= MAP_FROM_BLOCK_BYTES && layout.align() <= BLOCK_ALIGN && !cfg!(miri)
}

impl Source {
    /// The layout's size must not be 0.
    fn allocate(&self, layout: Layout) -> Option<NonNull<u8>> {
        match &self.backend {
            Backend::Broker(allocator) => {
                crate::sync::assert_locks(0);
                // SAFETY: the broker promises that `alloc` can be called with any size and alignment.
                let block =
                    interrupt(|| unsafe { (allocator.alloc)(allocator.ctx, layout.size(), layout.align()) });
                NonNull::new(block.cast())
            }
            Backend::System(regions)
                if may_be_mapped(layout)
                    && self.bytes.load(Relaxed) + layout.size() >= MAP_FROM_HEAP_BYTES =>
            {
                lock(regions).allocate(layout.size())
            }
            // SAFETY: the size is not 0.
            _ => NonNull::new(unsafe { std::alloc::alloc(layout) }),
        }
    }

    /// # Safety
    /// `allocate` returned the block for the same layout, and it is not used any more.
    unsafe fn deallocate(&self, block: NonNull<u8>, layout: Layout) {
        match &self.backend {
            // SAFETY: as the caller promises.
            Backend::Broker(allocator) => unsafe {
                crate::sync::assert_locks(0);
                interrupt(|| {
                    (allocator.free)(allocator.ctx, block.as_ptr().cast(), layout.size(), layout.align())
                })
            },
            // SAFETY: as the caller promises.
            Backend::System(regions) if may_be_mapped(layout) && unsafe { lock(regions).free(block) } => {}
            // SAFETY: as the caller promises.
            _ => unsafe { std::alloc::dealloc(block.as_ptr(), layout) },
        }
    }
}

#[cfg(all(test, not(loom)))]
#[allow(clippy::expect_used, reason = "these are tests")]
mod tests {
    use super::*;
    use crate::memory::{HUGE_PAGE, Shared};
    use crate::sync::AtomicU64;
    use allocator_api2::vec::Vec;

    unsafe extern "C" fn count_alloc(ctx: *mut c_void, size: usize, align: usize) -> *mut c_void {
        // SAFETY: the tests pass a counter as the context.
        unsafe { &*ctx.cast::<AtomicU64>() }.fetch_add(size as u64, Relaxed);
        // SAFETY: the heap asks for valid layouts of at least one byte.
        unsafe { std::alloc::alloc(Layout::from_size_align(size, align).expect("a valid layout")) }.cast()
    }

    unsafe extern "C" fn count_free(ctx: *mut c_void, block: *mut c_void, size: usize, align: usize) {
        // SAFETY: as above.
        unsafe { &*ctx.cast::<AtomicU64>() }.fetch_sub(size as u64, Relaxed);
        // SAFETY: `count_alloc` allocated the block with the same layout.
        unsafe {
            std::alloc::dealloc(block.cast(), Layout::from_size_align(size, align).expect("a valid layout"))
        };
    }

    #[test]
    fn all_memory_comes_from_the_brokers_allocator_and_returns_to_it() {
        let counter = AtomicU64::new(0);
        let ctx = (&raw const counter).cast_mut().cast();
        // SAFETY: the functions use the global allocator, and the counter outlives the heap.
        let heap = unsafe { Heap::with_host(HostAllocator { alloc: count_alloc, free: count_free, ctx }) }
            .expect("a heap");
        let shared = Shared::new([1_u64; 100], &heap).expect("memory");
        let mut numbers = Vec::new_in(heap.clone());
        numbers.try_reserve_exact(10_000).expect("memory");
        numbers.push(7_u64);
        assert!(heap.bytes() >= 80_800);
        // SAFETY: one pointer becomes one pointer.
        let second = unsafe { Shared::from_raw(shared.clone().into_raw()) };
        drop((shared, heap));
        assert_eq!((second[99], numbers[0]), (1, 7));
        assert!(counter.load(Relaxed) >= 80_800);
        drop((second, numbers));
        assert_eq!(counter.load(Relaxed), 0);
    }

    #[test]
    fn a_full_heap_is_an_error() {
        unsafe extern "C" fn refuse(_: *mut c_void, _: usize, _: usize) -> *mut c_void {
            std::ptr::null_mut()
        }
        let allocator = HostAllocator { alloc: refuse, free: count_free, ctx: std::ptr::null_mut() };
        // SAFETY: the allocator returns no block.
        assert_eq!(unsafe { Heap::with_host(allocator) }.err(), Some(Error::NoMemory));
    }

    #[test]
    #[cfg_attr(miri, ignore = "nothing is mapped under Miri")]
    fn large_blocks_of_the_system_are_mapped_and_unmapped() {
        let heap = Heap::system().expect("a heap");
        for size in [1 << 20, HUGE_PAGE, 3 << 20] {
            let mut large = Vec::new_in(heap.clone());
            large.resize(size, 3_u8);
            assert_eq!((large[0], large[size - 1], heap.bytes()), (3, 3, size as u64));
            assert!(size != HUGE_PAGE || cfg!(portable) || large.as_ptr().addr().is_multiple_of(HUGE_PAGE));
        }
        assert_eq!(heap.bytes(), 0);
    }
}
