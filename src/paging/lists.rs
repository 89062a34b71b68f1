//! FIFO lists of a group's queues, linked by slot.
//!
//! Queues move between lists in calls that must not fail, such as `tick`. Each slot therefore has one preallocated
//! link, so only `grow` allocates, and a queue is on at most one of the lists.

use crate::error::Result;
use crate::memory::{Heap, reserve};
use allocator_api2::vec::Vec;

/// A queue's index in its group. A later queue may reuse it.
pub type Slot = u32;

const NONE: u32 = u32::MAX;

#[derive(Clone, Copy)]
struct Link {
    list: u32,
    previous: Slot,
    next: Slot,
}

const UNLISTED: Link = Link { list: NONE, previous: NONE, next: NONE };

#[derive(Clone, Copy)]
struct Ends {
    first: Slot,
    last: Slot,
}

pub struct Lists<const COUNT: usize> {
    links: Vec<Link, Heap>,
    ends: [Ends; COUNT],
    listed: usize,
}

impl<const COUNT: usize> Lists<COUNT> {
    pub fn new(heap: &Heap) -> Self {
        Lists { links: Vec::new_in(heap.clone()), ends: [Ends { first: NONE, last: NONE }; COUNT], listed: 0 }
    }

    pub fn slots(&self) -> usize {
        self.links.len()
    }

    /// Makes room for at least this many slots.
    pub fn grow(&mut self, slots: usize) -> Result<()> {
        grow_to(&mut self.links, slots, UNLISTED)
    }

    /// Takes over the contents of other lists, which must have fewer slots.
    pub fn copy_from(&mut self, smaller: &Self) {
        self.links[..smaller.links.len()].copy_from_slice(&smaller.links);
        self.ends = smaller.ends;
        self.listed = smaller.listed;
    }

    /// How many slots are on any of the lists.
    pub fn listed(&self) -> usize {
        self.listed
    }

    #[inline]
    pub fn first(&self, list: usize) -> Option<Slot> {
        Some(self.ends[list].first).filter(|first| *first != NONE)
    }

    #[cfg(not(feature = "engine"))]
    pub fn newest_first(&self, list: usize) -> impl Iterator<Item = Slot> {
        let existing = |slot: Slot| Some(slot).filter(|slot| *slot != NONE);
        std::iter::successors(existing(self.ends[list].last), move |slot| {
            existing(self.links[*slot as usize].previous)
        })
    }

    pub fn contains(&self, slot: Slot) -> bool {
        self.links.get(slot as usize).is_some_and(|link| link.list != NONE)
    }

    /// Does nothing if the slot is on any list already, or does not exist.
    #[inline]
    pub fn push(&mut self, list: usize, slot: Slot) {
        let Some(link) = self.links.get_mut(slot as usize).filter(|link| link.list == NONE) else { return };
        let ends = &mut self.ends[list];
        *link = Link { list: list as u32, previous: ends.last, next: NONE };
        match self.links.get_mut(ends.last as usize) {
            Some(last) => last.next = slot,
            None => ends.first = slot,
        }
        ends.last = slot;
        self.listed += 1;
    }

    /// Does nothing if the slot is on no list.
    #[inline]
    pub fn remove(&mut self, slot: Slot) {
        let Some(link) = self.links.get_mut(slot as usize).filter(|link| link.list != NONE) else { return };
        let Link { list, previous, next } = std::mem::replace(link, UNLISTED);
        self.listed -= 1;
        let ends = &mut self.ends[list as usize];
        match self.links.get_mut(previous as usize) {
            Some(link) => link.next = next,
            None => ends.first = next,
        }
        match self.links.get_mut(next as usize) {
            Some(link) => link.previous = previous,
            None => ends.last = previous,
        }
    }

    #[cfg(feature = "engine")]
    pub fn after(&self, slot: Slot) -> Option<Slot> {
        Some(self.links[slot as usize].next).filter(|next| *next != NONE)
    }

    #[cfg(feature = "engine")]
    pub fn move_to_back(&mut self, list: usize, slot: Slot) {
        self.remove(slot);
        self.push(list, slot);
    }

    #[inline]
    pub fn pop(&mut self, list: usize) -> Option<Slot> {
        let first = self.first(list)?;
        self.remove(first);
        Some(first)
    }
}

/// Extends a vector that has one value per slot to at least this length.
pub fn grow_to<T: Clone>(values: &mut Vec<T, Heap>, slots: usize, value: T) -> Result<()> {
    let more = slots.saturating_sub(values.len());
    reserve(values, more)?;
    values.resize(values.len() + more, value);
    Ok(())
}
