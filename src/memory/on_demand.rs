//! `OnDemand`, a lazily allocated box, which saves memory for state that is usually empty.

use super::Heap;
use crate::error::{Error, Result};
use allocator_api2::boxed::Box;
use std::ops::Deref;

/// A type that has an empty state, which `OnDemand` represents without an allocation.
pub(crate) trait Empty: 'static {
    /// The shared empty value to which an unallocated `OnDemand` dereferences.
    const EMPTY: &'static Self;

    /// Creates a value that behaves like `EMPTY`, and that allocates from `heap` when it grows.
    fn empty_in(heap: &Heap) -> Self;

    /// Returns whether this value could be replaced by `EMPTY` without losing any state.
    fn is_empty(&self) -> bool;
}

/// A lazily allocated `T`, which dereferences to `T::EMPTY` while it is unallocated. Reading therefore never allocates,
/// and only `get_or_allocate` can fail for lack of memory.
pub(crate) struct OnDemand<T>(Option<Box<T, Heap>>);

impl<T> Default for OnDemand<T> {
    fn default() -> Self {
        OnDemand(None)
    }
}

impl<T: Empty> OnDemand<T> {
    #[inline(always)]
    pub fn is_allocated(&self) -> bool {
        self.0.is_some()
    }

    /// Returns the value if it is allocated. If it rarely is, this check is cheaper than querying `T::EMPTY`.
    #[inline(always)]
    pub fn if_allocated(&self) -> Option<&T> {
        self.0.as_deref()
    }

    /// Returns the value for modification, or `None` if it is unallocated and so has nothing to change or remove.
    #[inline(always)]
    pub fn get_mut(&mut self) -> Option<&mut T> {
        self.0.as_deref_mut()
    }

    #[inline(always)]
    pub fn get_or_allocate(&mut self, heap: &Heap) -> Result<&mut T> {
        if self.0.is_none() {
            self.try_allocate(heap);
        }
        self.get_mut().ok_or(Error::NoMemory)
    }

    #[cold]
    #[inline(never)]
    fn try_allocate(&mut self, heap: &Heap) {
        self.0 = Box::try_new_in(T::empty_in(heap), heap.clone()).ok();
    }

    /// Removes and returns the boxed value if it is empty. The caller frees the memory by dropping the result.
    pub fn take_if_empty(&mut self) -> Option<Box<T, Heap>> {
        self.0.take_if(|value| value.is_empty())
    }
}

impl<T: Empty> Deref for OnDemand<T> {
    type Target = T;

    #[inline(always)]
    fn deref(&self) -> &T {
        self.if_allocated().unwrap_or(T::EMPTY)
    }
}
