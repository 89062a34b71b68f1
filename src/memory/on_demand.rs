//! A value that takes memory only while its owner needs it.

use super::Heap;
use crate::error::{Error, Result};
use allocator_api2::boxed::Box;
use std::ops::Deref;

/// A type that is empty most of the time.
pub(crate) trait Empty: 'static {
    /// What readers see in place of a value that is not allocated.
    const EMPTY: &'static Self;

    /// A value that behaves like `EMPTY`, and grows in this heap.
    fn empty_in(heap: &Heap) -> Self;

    /// Whether `EMPTY` could take the place of this value.
    fn is_empty(&self) -> bool;
}

/// Reads as an empty value until it is allocated. So only a call that adds something has to allocate, and can fail.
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

    /// `None`: the value is not allocated. Where that is usual, this is cheaper than a look into the empty value.
    #[inline(always)]
    pub fn if_allocated(&self) -> Option<&T> {
        self.0.as_deref()
    }

    /// `None`: the value is not allocated, so it has nothing to change or to remove.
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

    /// Takes the value out if it is empty. Dropping the result frees it.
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
