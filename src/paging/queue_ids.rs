//! Finds a queue by its ID.
//!
//! Writes and reads can complete after their queue was removed, and a plain index would then reach the queue that has
//! reused the slot. An ID therefore combines the slot with a number that is unique in the process, and every lookup
//! compares both.

use super::lists::Slot;
use crate::error::{Error, Result, messages};
use crate::memory::{Heap, reserve};
use crate::sync;
use allocator_api2::boxed::Box;
use allocator_api2::vec::Vec;
use std::num::NonZeroU64;
use std::ops::Range;

/// Identifies a queue within its group, which returns the ID from `add_queue`.
///
/// The ID of a removed queue is not reused, so a late call with it fails instead of reaching another queue, as does a
/// call on the wrong group. IDs are meaningful only within the process, so do not store them across a restart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct QueueId(NonZeroU64);

/// The lower bits of an ID are its slot. The others come from a process-wide counter, which repeats only after 2^39
/// increments.
const SLOT_BITS: u32 = 24;
const MAX_QUEUES: usize = 1 << SLOT_BITS;

impl QueueId {
    /// Returns the ID as a nonzero integer, which [`from_bits`](QueueId::from_bits) converts back.
    pub fn to_bits(self) -> u64 {
        self.0.get()
    }

    /// Converts the result of [`to_bits`](QueueId::to_bits) back into an ID, or returns `None` for 0.
    ///
    /// It does not check that the queue exists; a group's `contains` does.
    pub fn from_bits(bits: u64) -> Option<QueueId> {
        NonZeroU64::new(bits).map(QueueId)
    }

    fn new(slot: Slot) -> QueueId {
        // The highest bit is set, so that no small number, such as a sequence number, is mistaken for an ID.
        const HIGHEST_BIT: NonZeroU64 = NonZeroU64::new(1 << 63).unwrap();
        QueueId(HIGHEST_BIT | sync::next_number() << SLOT_BITS | u64::from(slot))
    }

    #[inline]
    pub(super) fn slot(self) -> Slot {
        (self.0.get() % MAX_QUEUES as u64) as Slot
    }
}

type Occupant<T> = (QueueId, Box<T, Heap>);

pub(super) struct QueueTable<T> {
    slots: Vec<Option<Occupant<T>>, Heap>,
    /// The free slots. The list has capacity for all slots, so that a removal cannot fail.
    free: Vec<Slot, Heap>,
}

impl<T> QueueTable<T> {
    pub fn new(heap: &Heap) -> QueueTable<T> {
        QueueTable { slots: Vec::new_in(heap.clone()), free: Vec::new_in(heap.clone()) }
    }

    /// Returns the number of slots, including the free ones.
    pub fn count(&self) -> usize {
        self.slots.len()
    }

    /// Returns an ID for the next `insert`, and allocates in advance so that it cannot fail.
    pub fn prepare_insert(&mut self) -> Result<QueueId> {
        if let Some(slot) = self.free.last() {
            return Ok(QueueId::new(*slot));
        }
        let count = self.slots.len();
        if count == MAX_QUEUES {
            return Err(Error::Full { limit: "the maximum number of queues", value: MAX_QUEUES as u64 });
        }
        reserve(&mut self.slots, 1)?;
        reserve(&mut self.free, count + 1)?;
        self.slots.push(None);
        self.free.push(count as Slot);
        Ok(QueueId::new(count as Slot))
    }

    pub fn insert(&mut self, id: QueueId, value: Box<T, Heap>) {
        let slot = self.free.pop();
        debug_assert_eq!(slot, Some(id.slot()), "the ID is that of the last `prepare_insert`");
        self.slots[id.slot() as usize] = Some((id, value));
    }

    pub fn remove(&mut self, id: QueueId) -> Result<Box<T, Heap>> {
        self.get(id)?;
        self.free.push(id.slot());
        self.slots[id.slot() as usize].take().map(|(_, value)| value).ok_or_else(unknown_queue)
    }

    #[inline(always)]
    pub fn get(&self, id: QueueId) -> Result<&T> {
        match self.slots.get(id.slot() as usize) {
            Some(Some((found, value))) if *found == id => Ok(value),
            _ => Err(unknown_queue()),
        }
    }

    #[inline(always)]
    pub fn get_mut(&mut self, id: QueueId) -> Result<&mut T> {
        match self.slots.get_mut(id.slot() as usize) {
            Some(Some((found, value))) if *found == id => Ok(value),
            _ => Err(unknown_queue()),
        }
    }

    #[inline]
    pub fn at(&mut self, slot: Slot) -> Option<&mut T> {
        self.slots.get_mut(slot as usize)?.as_mut().map(|(_, value)| &mut **value)
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.in_slots(0..self.count())
    }

    pub fn in_slots(&self, slots: Range<usize>) -> impl Iterator<Item = &T> {
        self.slots[slots].iter().flatten().map(|(_, value)| &**value)
    }

    /// Returns the IDs from the slot `first` on. It does not touch the queues, because each would cost a cache miss.
    pub fn ids_from(&self, first: usize) -> impl Iterator<Item = QueueId> {
        self.slots.get(first..).unwrap_or_default().iter().flatten().map(|(id, _)| *id)
    }

    pub fn clear(&mut self) {
        self.slots.clear();
        self.free.clear();
    }
}

/// This is not `NotFound`, because callers expect that error from `ack`, and would overlook the mistake.
#[cold]
pub(crate) fn unknown_queue() -> Error {
    Error::Misuse("queue", messages::UNKNOWN_QUEUE)
}
