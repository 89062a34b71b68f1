//! A multiset of addresses, in which a thread records the objects that its unfinished calls are working on.
//!
//! A list of stack frames would be cheaper, but a callback can switch to another fiber. Calls then finish in any order,
//! and some runtimes move the stack of a suspended fiber. This set does not depend on either.

use std::cell::{Cell, RefCell};
use std::mem::ManuallyDrop;

/// Only deeply nested callbacks, or many suspended fibers, exceed this number and make the set allocate.
const INLINE: usize = 16;

/// The set has no destructor, so a thread-local one remains usable while its thread exits.
#[derive(Default)]
pub(crate) struct AddressSet {
    /// 0 marks a free slot.
    inline: [Cell<usize>; INLINE],
    /// It is freed whenever it becomes empty.
    overflow: RefCell<ManuallyDrop<Vec<usize>>>,
}

impl AddressSet {
    /// `address` must not be 0.
    pub(crate) fn insert(&self, address: usize) {
        match self.inline.iter().find(|slot| slot.get() == 0) {
            Some(slot) => slot.set(address),
            None => self.overflow.borrow_mut().push(address),
        }
    }

    /// Removes one occurrence of `address`.
    pub(crate) fn remove(&self, address: usize) {
        if let Some(slot) = self.inline.iter().find(|slot| slot.get() == address) {
            return slot.set(0);
        }
        let mut overflow = self.overflow.borrow_mut();
        if let Some(index) = overflow.iter().rposition(|other| *other == address) {
            overflow.swap_remove(index);
        }
        if overflow.is_empty() {
            **overflow = Vec::new();
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.inline.iter().all(|slot| slot.get() == 0) && self.overflow.borrow().is_empty()
    }

    pub(crate) fn count(&self, address: usize) -> usize {
        let overflow = self.overflow.borrow();
        self.inline
            .iter()
            .map(Cell::get)
            .chain(overflow.iter().copied())
            .filter(|other| *other == address)
            .count()
    }
}
