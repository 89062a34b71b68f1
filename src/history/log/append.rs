//! Appends records to the last chunk of the log, and chooses the size of each new chunk.

use super::chunk::Chunk;
use super::dense::Dense;
use super::{Log, MAX_CAPACITY, NONE, RecordData, join};
use crate::error::{Error, Result};
use crate::history::Entry;
use crate::history::index::Moves;
use std::mem::replace;

/// The capacity of the smallest chunk, in records. Every dense chunk's capacity is a multiple of this.
pub(super) const MIN_CAPACITY: u32 = 64;

/// When the tail is full, the next chunk's capacity is the log's record count divided by this number, within
/// `MIN_CAPACITY..=MAX_CAPACITY`. The unused part of the tail thus stays small relative to the log.
pub(super) const CHUNKS_PER_LOG: u32 = 64;

impl Log {
    /// Appends a live or remembered record and returns its entry. The caller must add the record to the index.
    ///
    /// `data.inserted_at` must not be later than `now`. `log_len` is the number of records in the log, which determines
    /// the capacity of a new chunk. Records copied by a compaction are counted in `moves`.
    ///
    /// # Errors
    /// [`Error::NoMemory`] if a new chunk cannot be allocated, or [`Error::Full`] if it would exceed the limit of 2^22
    /// chunks. The log then holds the same records as before.
    #[inline(always)]
    pub(in crate::history) fn push(
        &mut self,
        data: &RecordData,
        now: i64,
        log_len: u32,
        moves: &mut Moves,
    ) -> Result<Entry> {
        let is_in_range = self.tail_clock_range.0 <= now && now <= self.tail_clock_range.1;
        let tail = match self.dense_mut(self.tail) {
            Some(tail) if is_in_range && !tail.is_full() => tail,
            _ => self.open_tail(now, log_len, moves)?,
        };
        let place = tail.push(data);
        if data.is_live {
            self.live_len += 1;
        } else if place == tail.first_remembered {
            self.update_chunk(self.tail, moves);
        }
        Ok(Entry::new(self.generation, join(self.tail, place)))
    }

    /// Makes the next push start a new chunk, even if the tail is not full. The current chunk remains the tail until
    /// then, so this call neither frees nor copies anything.
    pub(in crate::history) fn seal_tail(&mut self) {
        self.tail_clock_range = (i64::MAX, i64::MIN);
    }

    /// Closes the current tail, and returns a new, empty one, into which the caller must push a record. After an error,
    /// the log has no tail, and the next push tries again.
    #[cold]
    fn open_tail(&mut self, now: i64, log_len: u32, moves: &mut Moves) -> Result<&mut Dense> {
        // Use the smallest capacity unless the previous tail was filled. Otherwise, a clock that jumps back and forth
        // would allocate a large chunk for every few records.
        let was_full = self.dense(self.tail).is_some_and(Dense::is_full);
        let capacity =
            if was_full { (log_len / CHUNKS_PER_LOG).next_multiple_of(MIN_CAPACITY) } else { MIN_CAPACITY };
        self.close_tail(moves);
        let (mut dense, values) = self.spares.take(capacity.clamp(MIN_CAPACITY, MAX_CAPACITY))?;
        self.tail_clock_range = dense.reset(values, now, self.window);
        self.generation += if self.generation as u32 == u32::MAX { 2 } else { 1 };
        self.tail = self.tree.push(self.generation, Chunk::Dense(dense))?;
        if self.first_live == NONE {
            self.first_live = self.tail;
        }
        self.dense_mut(self.tail).ok_or(Error::Internal)
    }

    /// Turns the tail, if there is one, into an ordinary chunk, which is freed if empty and may later be compacted.
    pub(super) fn close_tail(&mut self, moves: &mut Moves) {
        let tail = replace(&mut self.tail, NONE);
        self.update_chunk(tail, moves);
    }
}
