//! Free lists of dense chunks and value arrays, which keep the allocator out of steady traffic.
//!
//! Under steady traffic, cleanup empties old chunks as fast as inserts fill new ones. Freeing and allocating each chunk
//! could add system calls and page faults to some inserts. The log reuses the memory instead, so it needs no new chunks
//! while its size is steady or varies only by a short burst.
//!
//! Like the buffer pool of Kafka's producer, each list holds buffers of only one size. Our chunk size follows the size
//! of the log, however, so a list switches to the size that was recycled last. Value arrays have their own list,
//! because a chunk usually releases its values long before its keys expire.
//!
//! # Invariants
//! 1. All spares in one list have the same capacity.
//! 2. A list stops growing once it has capacity for `SPARE_CAPACITY` records, so emptying it frees at most 32 spares.
//! 3. A spare chunk has no value array.

use super::chunk::Chunk;
use super::dense::{Dense, Values};
use crate::error::{Error, Result};
use crate::memory::Heap;
use allocator_api2::{boxed::Box, vec::Vec};

/// Each free list accepts spares until their total capacity reaches this many records: two chunks of the largest size,
/// or 32 of the smallest.
const SPARE_CAPACITY: usize = 2048;

/// Unused dense chunks and value arrays, which the log keeps so that it can open a chunk without allocating.
pub(super) struct Spares {
    chunks: Vec<Box<Dense, Heap>, Heap>,
    values: Vec<Values, Heap>,
}

impl Spares {
    /// Creates empty free lists for memory from `heap`, without allocating.
    pub(super) fn new(heap: &Heap) -> Spares {
        Spares { chunks: Vec::new_in(heap.clone()), values: Vec::new_in(heap.clone()) }
    }

    /// Returns the heap from which the log allocates its chunks.
    pub(super) fn heap(&self) -> &Heap {
        self.chunks.allocator()
    }

    /// Returns a dense chunk and an empty value array, each for `capacity` records. Reuses spares of that
    /// size, and allocates otherwise. The chunk may still contain old records, so the caller must call [`Dense::reset`]
    /// with the array. Fails with [`Error::NoMemory`].
    pub(super) fn take(&mut self, capacity: u32) -> Result<(Box<Dense, Heap>, Values)> {
        let chunk = self.chunks.pop().filter(|chunk| chunk.capacity() == capacity);
        let chunk = chunk.map_or_else(|| Dense::new(capacity, self.heap()), Ok)?;
        let values = self.values.pop().filter(|values| values.capacity() == capacity as usize);
        let mut values = values.unwrap_or_else(|| Vec::new_in(self.heap().clone()));
        values.clear();
        values.try_reserve_exact(capacity as usize).map_err(|_| Error::NoMemory)?;
        Ok((chunk, values))
    }

    /// Takes a chunk that the log no longer uses. A dense chunk and its value array are kept for reuse if the free
    /// lists can hold them, and everything else is freed.
    pub(super) fn recycle(&mut self, chunk: Chunk) {
        if let Chunk::Dense(mut dense) = chunk {
            self.recycle_values(&mut dense);
            keep_or_free(&mut self.chunks, dense, |dense| dense.capacity() as usize);
        }
    }

    /// Detaches the value array of `dense`, if it has one, and keeps the array for reuse or frees it. The chunk's
    /// values then read as 0.
    pub(super) fn recycle_values(&mut self, dense: &mut Dense) {
        if let Some(values) = dense.take_values() {
            keep_or_free(&mut self.values, values, Values::capacity);
        }
    }

    /// Frees all spare chunks and value arrays, and the lists that held them.
    pub(super) fn trim(&mut self) {
        if self.chunks.capacity() + self.values.capacity() > 0 {
            *self = Spares::new(self.heap());
        }
    }
}

/// Adds `spare` to a free list, or frees it if the list is full or cannot grow. `capacity` returns how many records a
/// spare can hold. Spares of any other capacity are freed first, so that the list follows the log's changing chunk
/// size.
fn keep_or_free<T>(spares: &mut Vec<T, Heap>, spare: T, capacity: impl Fn(&T) -> usize) {
    if spares.last().is_some_and(|last| capacity(last) != capacity(&spare)) {
        spares.clear();
    }
    if spares.len() * capacity(&spare) < SPARE_CAPACITY && spares.try_reserve(1).is_ok() {
        spares.push(spare);
    }
}
