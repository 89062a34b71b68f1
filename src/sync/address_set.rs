//! A multiset of addresses, in which a thread records the objects that its unfinished calls are working on.
//!
//! A list of stack frames would be cheaper, but a callback can switch to another fiber. Calls then finish in any order,
//! and some runtimes move the stack of a suspended fiber. This set does not depend on either.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::mem::ManuallyDrop;

/// Only deeply nested callbacks, or many suspended fibers, exceed this number and make the set allocate.
const INLINE: usize = 16;

/// The set has no destructor, so a thread-local one remains usable while its thread exits.
#[derive(Default)]
pub(crate) struct AddressSet {
    /// 0 marks a free slot.
    inline: [Cell<usize>; INLINE],
    /// The number of further occurrences of each address. The map is freed whenever it becomes empty.
    overflow: RefCell<ManuallyDrop<BTreeMap<usize, usize>>>,
}

impl AddressSet {
    /// `address` must not be 0.
    pub(crate) fn insert(&self, address: usize) {
        match self.inline.iter().find(|slot| slot.get() == 0) {
            Some(slot) => slot.set(address),
            None => *self.overflow.borrow_mut().entry(address).or_default() += 1,
        }
    }

    /// Removes one occurrence of `address`.
    pub(crate) fn remove(&self, address: usize) {
        if let Some(slot) = self.inline.iter().find(|slot| slot.get() == address) {
            return slot.set(0);
        }
        let mut overflow = self.overflow.borrow_mut();
        if let Some(count @ 2..) = overflow.remove(&address) {
            overflow.insert(address, count - 1);
        }
        if overflow.is_empty() {
            **overflow = BTreeMap::new();
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.inline.iter().all(|slot| slot.get() == 0) && self.overflow.borrow().is_empty()
    }

    pub(crate) fn count(&self, address: usize) -> usize {
        let inline = self.inline.iter().filter(|slot| slot.get() == address).count();
        inline + self.overflow.borrow().get(&address).unwrap_or(&0)
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    #[test]
    fn repeated_addresses_are_counted_beyond_the_inline_slots() {
        let set = AddressSet::default();
        let addresses = || (0..10 * INLINE).map(|index| 1 + index % 5);
        let mut expected = [0; 6];
        for address in addresses() {
            set.insert(address);
            expected[address] += 1;
            assert_eq!(set.count(address), expected[address]);
        }
        for address in addresses() {
            assert!(!set.is_empty());
            set.remove(address);
            expected[address] -= 1;
            assert_eq!(set.count(address), expected[address]);
        }
        assert!(set.is_empty());
    }
}
