//! A reference-counted pointer whose allocation can fail.

use super::Heap;
use crate::error::{Error, Result};
use crate::sync::{Count, Ordering::*, drop_reference};
use allocator_api2::alloc::Allocator;
use std::alloc::Layout;
use std::marker::PhantomData;
use std::ops::Deref;
use std::ptr::NonNull;

/// A reference-counted pointer like `std::sync::Arc`, but a full heap is an error and does not end the process.
pub struct Shared<T>(NonNull<Counted<T>>, PhantomData<Counted<T>>);

struct Counted<T> {
    pointers: Count,
    heap: Heap,
    value: T,
}

// SAFETY: as for `Arc`: all threads get `&T`, and the last one drops the value.
unsafe impl<T: Send + Sync> Send for Shared<T> {}
// SAFETY: as above.
unsafe impl<T: Send + Sync> Sync for Shared<T> {}

impl<T> Shared<T> {
    /// Moves a value into memory from a heap.
    pub fn new(value: T, heap: &Heap) -> Result<Shared<T>> {
        let block = heap.allocate(Layout::new::<Counted<T>>()).map_err(|_| Error::NoMemory)?.cast();
        let counted = Counted { pointers: Count::new(1), heap: heap.clone(), value };
        // SAFETY: the block is new and has the layout of a `Counted<T>`.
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

    /// Drops this pointer if that frees nothing, and returns it otherwise.
    pub(crate) fn drop_unless_last(self) -> Option<Shared<T>> {
        // SAFETY: as in `deref`. Only the count is borrowed: once it has dropped, another thread may free the rest.
        let pointers = unsafe { &(*self.0.as_ptr()).pointers };
        if drop_reference(pointers) {
            pointers.store(1, Relaxed);
            return Some(self);
        }
        std::mem::forget(self);
        None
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
        // SAFETY: as in `deref`.
        unsafe { self.0.as_ref() }.pointers.fetch_add(1, Relaxed);
        Shared(self.0, PhantomData)
    }
}

impl<T> Drop for Shared<T> {
    fn drop(&mut self) {
        // SAFETY: as in `deref`.
        if drop_reference(unsafe { &self.0.as_ref().pointers }) {
            // SAFETY: this was the last pointer. The value moves out of the block, which is then freed.
            let Counted { heap, value, .. } = unsafe { self.0.read() };
            drop(value);
            // SAFETY: `new` allocated the block from this heap with this layout.
            unsafe { heap.deallocate(self.0.cast(), Layout::new::<Counted<T>>()) };
        }
    }
}
