//! The sorted list of a queue's entries.
//!
//! ```text
//!   start         next                 oldest_write        end
//!     │ delivered   │ waiting: cached    │ from the oldest   │
//!     │             │ messages and runs  │ open write on     │
//! ```
//!
//! A message keeps one entry from its push to its acknowledgement, so only pushes and reads allocate. The entries are
//! in small blocks, so that the list neither copies itself when it grows, nor keeps its peak size. An entry that leaves
//! from the middle becomes a tombstone, and tombstones are swept a window at a time.
//!
//! # Invariants
//! 1. The blocks from that of `start` on are allocated, and the earlier ones are not. Outside `start..end`, they have
//!    only tombstones.
//! 2. Sequence numbers never decrease. That of a tombstone is above all messages before it, so the last entry that
//!    starts at or below a sequence number is the one that may contain it.
//! 3. After `tidy`, neither the entries at the marks nor the last one are tombstones, and `oldest_write` is the first
//!    uncommitted entry or `end`. `next` also skips passed runs, so they can be on either side of it.

use super::entry::{Entry, State};
use crate::error::{Error, Result};
use crate::memory::{Heap, reserve_one};
use allocator_api2::boxed::Box;
use allocator_api2::vec::Vec;
use std::ops::{Index, IndexMut, Range};

const BLOCK: usize = 16;
/// The number of unused blocks to keep, which lets batches of a few dozen messages pass without an allocation.
const SPARE_BLOCKS: usize = 2;
/// One sweep visits at most this many entries.
const SWEEP_WINDOW: usize = 1024;

type Block = Box<[Entry; BLOCK], Heap>;

/// A position is valid until the next call that may remove or insert entries. The marks move with their entries.
pub struct Entries {
    blocks: Vec<Option<Block>, Heap>,
    pub start: usize,
    pub next: usize,
    pub oldest_write: usize,
    pub end: usize,
    tombstones: usize,
    /// Where the next sweep begins.
    swept: usize,
    /// The sequence number that position 0 would have if the numbers in flight were consecutive.
    sequence_at_0: u64,
}

impl Index<usize> for Entries {
    type Output = Entry;

    #[inline(always)]
    fn index(&self, at: usize) -> &Entry {
        let Some(Some(block)) = self.blocks.get(at / BLOCK) else { unreachable!() };
        &block[at % BLOCK]
    }
}

impl IndexMut<usize> for Entries {
    #[inline(always)]
    fn index_mut(&mut self, at: usize) -> &mut Entry {
        let Some(Some(block)) = self.blocks.get_mut(at / BLOCK) else { unreachable!() };
        &mut block[at % BLOCK]
    }
}

/// Searching.
impl Entries {
    pub fn new(heap: &Heap) -> Entries {
        let blocks = Vec::new_in(heap.clone());
        Entries {
            blocks,
            start: 0,
            next: 0,
            oldest_write: 0,
            end: 0,
            tombstones: 0,
            swept: 0,
            sequence_at_0: 0,
        }
    }

    pub fn heap(&self) -> &Heap {
        self.blocks.allocator()
    }

    /// Returns the position of the message or the run that has this sequence number.
    pub fn find(&self, sequence: u64) -> Option<usize> {
        let at = match (self.start..self.end).next() {
            Some(oldest) if self[oldest].first() == sequence => oldest,
            _ => self.first_above(sequence).checked_sub(1).filter(|at| *at >= self.start)?,
        };
        (self.is_live(at) && sequence <= self[at].last()).then_some(at)
    }

    /// Returns a message in flight, and its position. Most queues number their messages consecutively, so it first
    /// tries the position that the previous search suggests.
    #[inline(always)]
    pub fn find_in_flight(&mut self, sequence: u64) -> Option<(usize, &mut Entry)> {
        let guess = sequence.wrapping_sub(self.sequence_at_0) as usize;
        let entry = self.blocks.get(guess / BLOCK).and_then(|block| Some(&block.as_ref()?[guess % BLOCK]));
        if entry.is_some_and(|entry| entry.first() == sequence && entry.state.is_in_flight()) {
            return Some((guess, &mut self[guess]));
        }
        let at = self.search_in_flight(sequence)?;
        Some((at, &mut self[at]))
    }

    #[cold]
    #[inline(never)]
    fn search_in_flight(&mut self, sequence: u64) -> Option<usize> {
        let at = self.find(sequence).filter(|at| self[*at].state.is_in_flight())?;
        self.sequence_at_0 = sequence.wrapping_sub(at as u64);
        Some(at)
    }

    /// Returns the position of the first entry that starts above a sequence number, or `end`.
    pub fn first_above(&self, sequence: u64) -> usize {
        let Range { mut start, mut end } = self.start..self.end;
        while start < end {
            let middle = start.midpoint(end);
            if self[middle].first() <= sequence { start = middle + 1 } else { end = middle }
        }
        start
    }

    pub fn is_live(&self, at: usize) -> bool {
        self[at].state != State::Gone
    }
}

/// Inserting.
impl Entries {
    /// Makes room for `count` more entries.
    #[inline(always)]
    pub fn reserve(&mut self, count: usize) -> Result<()> {
        if self.end + count <= self.blocks.len() * BLOCK { Ok(()) } else { self.add_blocks(count) }
    }

    #[inline(never)]
    fn add_blocks(&mut self, count: usize) -> Result<()> {
        while self.end + count > self.blocks.len() * BLOCK {
            reserve_one(&mut self.blocks)?;
            let block = Box::try_new_in([Entry::default(); BLOCK], self.heap().clone());
            self.blocks.push(Some(block.map_err(|_| Error::NoMemory)?));
        }
        Ok(())
    }

    /// Appends an entry, for which the caller has reserved room.
    #[inline(always)]
    pub fn push(&mut self, entry: Entry) {
        let at = self.end;
        if self.oldest_write == at && !entry.state.is_uncommitted() {
            self.oldest_write += 1;
        }
        (self[at], self.end) = (entry, at + 1);
    }

    /// Inserts at least `count` tombstones before the run at `at`, and returns that entry's new position. In
    /// the middle of the list, it inserts whole blocks, so that it never moves more than one block's entries.
    pub fn open_gap(&mut self, at: usize, count: usize) -> Result<usize> {
        let (later_blocks, sequence) = (at / BLOCK + 1, self[at].first());
        let is_in_last_block = self.end <= later_blocks * BLOCK;
        let width = if is_in_last_block { count } else { count.next_multiple_of(BLOCK) };
        self.reserve(width)?;
        if !is_in_last_block {
            self.blocks[later_blocks..(self.end + width).div_ceil(BLOCK)].rotate_right(width / BLOCK);
        }
        for from in (at..self.end.min(later_blocks * BLOCK)).rev() {
            self[from + width] = self[from];
        }
        (at..at + width).for_each(|gap| self[gap] = Entry::tombstone(sequence));
        self.move_marks(at + 1, width as isize);
        self.tombstones += width;
        Ok(at + width)
    }

    /// Replaces an entry, or a tombstone. Call `tidy` afterwards.
    #[inline(always)]
    pub fn replace(&mut self, at: usize, entry: Entry) -> Entry {
        let old = std::mem::replace(&mut self[at], entry);
        self.tombstones += usize::from(entry.state == State::Gone);
        self.tombstones -= usize::from(old.state == State::Gone);
        old
    }

    fn move_marks(&mut self, from: usize, distance: isize) {
        for mark in [&mut self.start, &mut self.next, &mut self.oldest_write, &mut self.end, &mut self.swept]
        {
            if *mark >= from {
                *mark = mark.wrapping_add_signed(distance);
            }
        }
    }
}

/// Removing.
impl Entries {
    /// Call it after the change of a delivered entry into a tombstone.
    #[inline(always)]
    pub fn note_tombstone(&mut self, at: usize) {
        if at != self.start || self.tombstones > 0 {
            self.tombstones += 1;
            return self.tidy();
        }
        self.start += 1;
        if self.start.is_multiple_of(BLOCK) {
            self.free_blocks();
        }
    }

    /// Moves `next` past the message that has just been delivered. `gaps` may be 0 only if no run is passed.
    #[inline(always)]
    pub fn advance(&mut self, gaps: u64) {
        self.next += 1;
        if self.tombstones as u64 | gaps > 0 {
            std::hint::cold_path();
            self.skip_to_message();
        }
    }

    fn skip_to_message(&mut self) {
        let is_waiting = |at: &usize| !matches!(self[*at].state, State::Gone | State::Passed);
        self.next = (self.next..self.oldest_write).find(is_waiting).unwrap_or(self.oldest_write);
    }

    /// Takes a range that holds no message and is followed by an entry. It frees the whole blocks in that range, and
    /// restores invariant 2 for the rest. Returns the new position of the entry that follows.
    pub fn close_gap(&mut self, gap: Range<usize>) -> usize {
        if gap.contains(&self.next) {
            self.next = gap.end;
        }
        let (first_block, sequence) = (gap.start.div_ceil(BLOCK), self[gap.end].first());
        let blocks = (gap.end / BLOCK).saturating_sub(first_block);
        if blocks > 0 {
            self.blocks.drain(first_block..first_block + blocks);
            self.move_marks(gap.end, -((blocks * BLOCK) as isize));
            self.tombstones -= blocks * BLOCK;
        }
        let end = gap.end - blocks * BLOCK;
        (gap.start..end).for_each(|at| self[at] = Entry::tombstone(sequence));
        end
    }

    /// Restores invariant 3, and frees the memory of the entries that have left.
    #[inline(never)]
    pub fn tidy(&mut self) {
        let is_uncommitted = |at: &usize| self[*at].state.is_uncommitted();
        self.oldest_write = (self.oldest_write..self.end).find(is_uncommitted).unwrap_or(self.end);
        self.skip_to_message();
        self.remove_outer_tombstones();
        // A sweep can leave almost two blocks of tombstones.
        if self.tombstones > 2 * BLOCK && 3 * self.tombstones > self.end - self.start {
            self.sweep();
            self.remove_outer_tombstones();
        }
        self.free_blocks();
    }

    fn remove_outer_tombstones(&mut self) {
        let length = self.end - self.start;
        self.start = (self.start..self.end).find(|at| self.is_live(*at)).unwrap_or(self.end);
        self.end = (self.start..self.end).rfind(|at| self.is_live(*at)).map_or(self.start, |last| last + 1);
        (self.next, self.oldest_write) = (self.next.min(self.end), self.oldest_write.min(self.end));
        self.tombstones -= length - (self.end - self.start);
    }

    /// Moves the entries of one window to its end, and closes the gap that this leaves.
    fn sweep(&mut self) {
        let first = if (self.start..self.end).contains(&self.swept) { self.swept } else { self.start };
        self.swept = self.end.min(first + SWEEP_WINDOW);
        let mut to = self.swept;
        for from in (first..self.swept).rev() {
            if self.is_live(from) {
                to -= 1;
                self[to] = self[from];
                for mark in [&mut self.next, &mut self.oldest_write] {
                    *mark = if *mark == from { to } else { *mark };
                }
            }
        }
        self.close_gap(first..to);
    }

    /// The list of blocks moves only when half of it is unused, so that each block pays for a constant part of that.
    #[inline(never)]
    fn free_blocks(&mut self) {
        let passed = self.start / BLOCK;
        let mut spare = None;
        for block in self.blocks[..passed].iter_mut().rev().take_while(|block| block.is_some()) {
            spare = block.take();
        }
        if 2 * passed >= self.blocks.len() && passed > 0 {
            let used = self.blocks.len() - passed;
            (0..used).for_each(|block| self.blocks.swap(block, block + passed));
            self.blocks.truncate(used);
            self.swept = self.swept.max(self.start);
            self.sequence_at_0 = self.sequence_at_0.wrapping_add((passed * BLOCK) as u64);
            self.move_marks(0, -((passed * BLOCK) as isize));
            if spare.is_some() {
                self.blocks.push(spare);
            }
        }
        self.blocks.truncate(self.end.div_ceil(BLOCK) + SPARE_BLOCKS);
        if self.blocks.capacity() > 4 * (self.blocks.len() + 1) {
            self.shrink_block_list();
        }
    }

    #[cold]
    fn shrink_block_list(&mut self) {
        let mut smaller = Vec::new_in(self.heap().clone());
        if smaller.try_reserve_exact(2 * self.blocks.len()).is_ok() {
            smaller.append(&mut self.blocks);
            self.blocks = smaller;
        }
    }

    /// Frees the spare blocks of a queue that has become idle.
    pub fn trim(&mut self) {
        if self.start < self.end {
            self.blocks.truncate(self.end.div_ceil(BLOCK));
            return self.free_blocks();
        }
        self.sequence_at_0 = self.sequence_at_0.wrapping_add(self.start as u64);
        (self.start, self.next, self.oldest_write, self.end) = (0, 0, 0, 0);
        self.blocks.clear();
        if self.blocks.capacity() > 1 {
            self.shrink_block_list();
        }
    }

    pub fn check_invariants(&self) {
        let marks = [self.start, self.next, self.oldest_write, self.end];
        assert!(marks.is_sorted() && self.end <= self.blocks.len() * BLOCK, "{marks:?}");
        assert!(
            self.blocks.iter().enumerate().all(|(at, block)| block.is_some() == (at >= self.start / BLOCK))
        );
        let (mut lowest, mut tombstones) = (0, 0);
        for at in self.start..self.end {
            let entry = &self[at];
            assert!(entry.first() >= lowest && entry.first() <= entry.last(), "the entries are sorted");
            lowest = entry.last() + u64::from(self.is_live(at));
            tombstones += usize::from(!self.is_live(at));
            let is_delivered = match entry.state {
                State::Passed => at <= self.next,
                state => state.is_in_flight() || state.is_requeued() || state.is_gap(),
            };
            assert!(if self.is_live(at) { is_delivered == (at < self.next) } else { !marks.contains(&at) });
            assert!(at > self.oldest_write || entry.state.is_uncommitted() == (at == self.oldest_write));
        }
        assert_eq!(tombstones, self.tombstones);
        assert!(self.start == self.end || self.is_live(self.end - 1));
    }
}
