//! Memory for the next chunks: a log allocates nothing while its size is steady, or swings by a short burst.

use super::chunk::Chunk;
use super::dense::{Dense, Values};
use crate::error::{Error, Result};
use crate::memory::Heap;
use allocator_api2::{boxed::Box, vec::Vec};

/// Memory is kept for about this many records.
const SPARE_ROWS: usize = 2048;

pub(super) struct Spares {
    chunks: Vec<Box<Dense, Heap>, Heap>,
    values: Vec<Values, Heap>,
}

impl Spares {
    pub(super) fn new(heap: &Heap) -> Spares {
        Spares { chunks: Vec::new_in(heap.clone()), values: Vec::new_in(heap.clone()) }
    }

    pub(super) fn heap(&self) -> &Heap {
        self.chunks.allocator()
    }

    /// Memory for a chunk of `rows` records, spare or new.
    pub(super) fn take(&mut self, rows: u32) -> Result<(Box<Dense, Heap>, Values)> {
        let chunk = self.chunks.pop().filter(|chunk| chunk.capacity() == rows);
        let chunk = chunk.map_or_else(|| Dense::new(rows, self.heap()), Ok)?;
        let values = self.values.pop().filter(|values| values.capacity() == rows as usize);
        let mut values = values.unwrap_or_else(|| Vec::new_in(self.heap().clone()));
        values.clear();
        values.try_reserve_exact(rows as usize).map_err(|_| Error::NoMemory)?;
        Ok((chunk, values))
    }

    pub(super) fn recycle(&mut self, chunk: Chunk) {
        if let Chunk::Dense(mut dense) = chunk {
            self.recycle_values(&mut dense);
            keep_or_free(&mut self.chunks, dense, |dense| dense.capacity() as usize);
        }
    }

    pub(super) fn recycle_values(&mut self, dense: &mut Dense) {
        if let Some(values) = dense.take_values() {
            keep_or_free(&mut self.values, values, Values::capacity);
        }
    }

    pub(super) fn trim(&mut self) {
        if self.chunks.capacity() + self.values.capacity() > 0 {
            *self = Spares::new(self.heap());
        }
    }
}

/// All spares have one size: that of the latest.
fn keep_or_free<T>(spares: &mut Vec<T, Heap>, spare: T, rows: impl Fn(&T) -> usize) {
    if spares.last().is_some_and(|last| rows(last) != rows(&spare)) {
        spares.clear();
    }
    if spares.len() * rows(&spare) < SPARE_ROWS && spares.try_reserve(1).is_ok() {
        spares.push(spare);
    }
}
