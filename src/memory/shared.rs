//! A reference-counted pointer whose allocation can fail.

use super::Heap;
use crate::error::{Error, Result};
use crate::sync::{Ordering::*, References, tsan};
use allocator_api2::alloc::Allocator;
use std::alloc::Layout;
use std::marker::PhantomData;
use std::mem::ManuallyDrop;
use std::ops::Deref;
use std::ptr::NonNull;

/// A reference-counted pointer like `std::sync::Arc`, but a full heap is an error and does not end the process.
///
/// Most methods on this page are those of a tracker. [`Usage`](crate::usage::Usage) lists them by task.
pub struct Shared<T>(NonNull<Counted<T>>, PhantomData<Counted<T>>);

/// Keeps a value alive like a [`Shared`], but does not prevent its last call. The value itself may own such a pointer, if that
/// call breaks the cycle.
pub(crate) struct Keeper<T>(ManuallyDrop<Shared<T>>);

#[repr(C)]
struct Counted<T> {
    value: T,
    /// The lower half counts each `Shared`. The upper half counts each `Keeper`, and all `Shared` together as one more.
    references: References,
    /// Runs when the last `Shared` is dropped and a `Keeper` is left.
    drop_hook: fn(&Shared<T>),
    heap: Heap,
}

impl<T> Counted<T> {
    /// A large value starts at a cache line. If its type asked for that alignment instead, the value would be padded to
    /// whole lines, and the other fields would need a line of their own.
    const LAYOUT: Layout = match Layout::new::<Self>().align_to(64) {
        Ok(aligned) if size_of::<T>() >= ALIGNED_SIZE => aligned.pad_to_align(),
        _ => Layout::new::<Self>(),
    };
}

/// A shared value of at least this size is aligned to 64 bytes.
pub(crate) const ALIGNED_SIZE: usize = 512;

const KEEPER: u64 = 1 << 32;

// SAFETY: as for `Arc`: all threads get `&T`, and the last one drops the value.
unsafe impl<T: Send + Sync> Send for Shared<T> {}
// SAFETY: as above.
unsafe impl<T: Send + Sync> Sync for Shared<T> {}

impl<T> Shared<T> {
    /// Moves a value into memory from a heap.
    pub fn new(value: T, heap: &Heap) -> Result<Shared<T>> {
        Shared::with_drop_hook(value, |_| (), heap)
    }

    #[inline]
    pub(crate) fn with_drop_hook(value: T, drop_hook: fn(&Shared<T>), heap: &Heap) -> Result<Shared<T>> {
        let block = heap.allocate(Counted::<T>::LAYOUT).map_err(|_| Error::NoMemory)?.cast();
        let counted =
            Counted { references: References::new(KEEPER + 1), drop_hook, heap: heap.clone(), value };
        // SAFETY: the block is new and has at least the size and alignment of a `Counted<T>`.
        unsafe { block.write(counted) };
        Ok(Shared(block, PhantomData))
    }

    /// Where the value lies.
    pub(crate) fn heap(&self) -> &Heap {
        // SAFETY: as in `deref`.
        unsafe { &self.0.as_ref().heap }
    }

    /// Returns the value's address. The value lives until `from_raw` has made a pointer of it again.
    pub fn into_raw(self) -> *const T {
        // SAFETY: as in `deref`. A pointer made from a `&T` would not permit `from_raw` to reach the count.
        let value = unsafe { &raw const (*self.0.as_ptr()).value };
        std::mem::forget(self);
        value
    }

    /// The pointer that `into_raw` has taken.
    ///
    /// # Safety
    /// `value` is from `into_raw`. Each call of that permits one call of this.
    pub unsafe fn from_raw(value: *const T) -> Shared<T> {
        // SAFETY: the value is part of a `Counted<T>`.
        let counted = unsafe { value.byte_sub(std::mem::offset_of!(Counted<T>, value)) };
        // SAFETY: no value has the address 0.
        Shared(unsafe { NonNull::new_unchecked(counted.cast_mut().cast()) }, PhantomData)
    }

    /// Drops this pointer if another `Shared` is left, and returns it otherwise.
    pub(crate) fn drop_unless_last(self) -> Option<Shared<T>> {
        tsan::release(self.references());
        let one_less = |references| (references % KEEPER > 1).then(|| references - 1);
        if self.references().try_update(AcqRel, Relaxed, one_less).is_err() {
            return Some(self);
        }
        std::mem::forget(self);
        None
    }

    #[inline]
    fn references(&self) -> &References {
        // SAFETY: as in `deref`. Only the count is borrowed: once it has dropped, another thread may free the rest.
        unsafe { &(*self.0.as_ptr()).references }
    }

    /// Takes an amount from the references, and returns the rest.
    #[inline]
    fn release(&self, amount: u64) -> u64 {
        tsan::release(self.references());
        self.references().fetch_sub(amount, AcqRel) - amount
    }

    /// # Safety
    /// No other pointer is left, and this one is not used again.
    #[inline(never)]
    unsafe fn free(&self) {
        tsan::acquire(self.references());
        let counted = self.0.as_ptr();
        // SAFETY: as the caller promises. The value is dropped where it lies, which avoids a copy on the stack.
        let heap = unsafe {
            std::ptr::drop_in_place(&raw mut (*counted).value);
            (&raw const (*counted).heap).read()
        };
        // SAFETY: `new` allocated the block from this heap with this layout.
        unsafe { heap.deallocate(self.0.cast(), Counted::<T>::LAYOUT) };
    }

    /// The last `Shared` is gone, and leaves the reference that all of them had together.
    #[cold]
    fn drop_before_keepers(&self) {
        let keeper = Keeper(ManuallyDrop::new(Shared(self.0, PhantomData)));
        // SAFETY: that reference keeps the block.
        (unsafe { self.0.as_ref() }.drop_hook)(&keeper);
    }

    /// Whether two pointers refer to the same value.
    pub fn is_same(&self, other: &Shared<T>) -> bool {
        self.0 == other.0
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        // SAFETY: the value lives until the last pointer is dropped.
        unsafe { &self.0.as_ref().value }
    }
}

impl<T: std::fmt::Debug> std::fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        T::fmt(self, f)
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Shared<T> {
        // The first one again, cloned from a `Keeper`.
        if self.references().fetch_add(1, Relaxed).is_multiple_of(KEEPER) {
            self.references().fetch_add(KEEPER, Relaxed);
        }
        Shared(self.0, PhantomData)
    }
}

impl<T> Drop for Shared<T> {
    #[inline]
    fn drop(&mut self) {
        match self.release(1) {
            // SAFETY: only the reference of all `Shared` together is left, and this was the last of them.
            KEEPER => unsafe { self.free() },
            rest if rest.is_multiple_of(KEEPER) => self.drop_before_keepers(),
            _ => {}
        }
    }
}

impl<T> Keeper<T> {
    pub fn new(shared: &Shared<T>) -> Keeper<T> {
        shared.references().fetch_add(KEEPER, Relaxed);
        Keeper(ManuallyDrop::new(Shared(shared.0, PhantomData)))
    }
}

impl<T> Deref for Keeper<T> {
    type Target = Shared<T>;

    fn deref(&self) -> &Shared<T> {
        &self.0
    }
}

impl<T> Drop for Keeper<T> {
    fn drop(&mut self) {
        if self.0.release(KEEPER) == 0 {
            // SAFETY: this was the last reference.
            unsafe { self.0.free() };
        }
    }
}
