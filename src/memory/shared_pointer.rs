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

/// A reference-counted pointer like `std::sync::Arc`, except that a failed allocation returns an error instead of
/// aborting the process.
///
/// Most methods on this page are those of a tracker. [`Usage`](crate::usage::Usage) lists them by task.
pub struct Shared<T>(NonNull<Counted<T>>, PhantomData<Counted<T>>);

/// A pointer that keeps a value alive like a [`Shared`], but does not keep its drop hook from running. The value itself
/// may own such a pointer, provided that the hook breaks the cycle.
pub(crate) struct Keeper<T>(ManuallyDrop<Shared<T>>);

#[repr(C)]
struct Counted<T> {
    value: T,
    /// The lower half counts the `Shared` pointers. The upper half counts the `Keeper` pointers, plus one collective
    /// reference that is held as long as any `Shared` exists.
    references: References,
    /// Runs when the last `Shared` is dropped, if a `Keeper` remains.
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
    /// Moves a value into a new allocation from `heap`.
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

    /// Returns the heap from which the value was allocated.
    pub(crate) fn heap(&self) -> &Heap {
        // SAFETY: as in `deref`.
        unsafe { &self.0.as_ref().heap }
    }

    /// Consumes the pointer, and returns the value's address. The value stays alive until you convert the address back
    /// with [`from_raw`](Self::from_raw).
    pub fn into_raw(self) -> *const T {
        // SAFETY: as in `deref`. A pointer made from a `&T` would not permit `from_raw` to reach the count.
        let value = unsafe { &raw const (*self.0.as_ptr()).value };
        std::mem::forget(self);
        value
    }

    /// Recovers the pointer that [`into_raw`](Self::into_raw) has consumed.
    ///
    /// # Safety
    /// `value` must come from `into_raw`, and each result of that method may be passed here only once.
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
        // SAFETY: as in `deref`. Only the count is borrowed, because another thread may free the block once the count
        // has been decremented.
        unsafe { &(*self.0.as_ptr()).references }
    }

    /// Subtracts `amount` from the reference count, and returns the new count.
    #[inline]
    fn release(&self, amount: u64) -> u64 {
        tsan::release(self.references());
        self.references().fetch_sub(amount, AcqRel) - amount
    }

    /// # Safety
    /// No other pointer to the value may exist, and this one must not be used again.
    #[inline(never)]
    unsafe fn free(&self) {
        tsan::acquire(self.references());
        let counted = self.0.as_ptr();
        // SAFETY: as the caller promises. The value is dropped in place, which avoids a copy on the stack.
        let heap = unsafe {
            std::ptr::drop_in_place(&raw mut (*counted).value);
            (&raw const (*counted).heap).read()
        };
        // SAFETY: `new` allocated the block from this heap with this layout.
        unsafe { heap.deallocate(self.0.cast(), Counted::<T>::LAYOUT) };
    }

    /// Runs the drop hook after the last `Shared` has been dropped, and then releases the collective reference.
    #[cold]
    fn drop_before_keepers(&self) {
        let keeper = Keeper(ManuallyDrop::new(Shared(self.0, PhantomData)));
        // SAFETY: the collective reference, which `keeper` now owns, keeps the block alive.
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
        // If no `Shared` existed, this one is cloned from a `Keeper`, and has to restore the collective reference.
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
            // SAFETY: this was the last `Shared`, and only the collective reference is left, so there is no `Keeper`.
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
