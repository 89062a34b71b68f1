//! The open publishes, from their arrival until the broker takes their answers.
//!
//! Each has a slot, which it keeps, so a handle is a slot number and a serial number. Two hash tables find the
//! publishes of a key and of a connection. Both are chained through the slots, so that a publish never needs more memory
//! once it has its slot. Unlike the history, this table is resized all at once, because it holds only the publishes in
//! flight, which are usually a few thousand.
//!
//! # Invariants
//! 1. A `Waiting` or `Writing` slot with a key is in its key's bucket. A `Writing` one precedes all others with its key,
//!    so a search for a write ends at the first match, however many copies are waiting.
//! 2. An open slot is in its connection's bucket until that connection is closed.
//! 3. A slot that is not `Waiting` is in the list for its state: `free`, `writes`, `answers`, or its original's `copies`.
//! 4. In `free`, the lower half of the slots precedes the upper half. After a burst, the upper half thus drains even under
//!    continuous traffic, and can be released.

use super::lists::{Kind, Linked, Links, List};
use super::{Answer, NO_KEY, Outcome, Publish};
use crate::error::{Error, Result};
use crate::history::{Key, KeyHash};
use crate::memory::Heap;
use allocator_api2::vec::Vec;

const MIN_SLOTS: usize = 8;
/// Slot numbers have 32 bits.
const MAX_SLOTS: usize = 1 << 31;
/// A table of this size is not worth shrinking, and has room for a typical batch of writes.
const KEPT_SLOTS: usize = 8192;
/// A table shrinks once it has been less than a quarter full for this many ticks, which is longer than most commits take.
const TICKS_BEFORE_SHRINKING: u32 = 32;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Free,
    /// The broker has the message, and has not called `begin_write` yet.
    Waiting,
    /// `began` is in milliseconds of the coarse clock.
    Writing {
        began: u32,
        copies: List,
    },
    /// The broker has dropped the message, which shares the outcome of the write in the slot `original`.
    Copy {
        original: u32,
    },
    Answered(Outcome),
}

pub(super) struct Slot<R> {
    pub(super) key: Key,
    pub(super) serial: u64,
    pub(super) state: State,
    connection: u64,
    key_hash: u32,
    is_closed: bool,
    links: Links,
    reply: Option<R>,
}

impl<R> Slot<R> {
    pub(super) fn is_writing(&self) -> bool {
        matches!(self.state, State::Writing { .. })
    }

    fn free() -> Slot<R> {
        let (state, links) = (State::Free, Links::default());
        Slot {
            key: NO_KEY,
            serial: 0,
            state,
            connection: 0,
            key_hash: 0,
            is_closed: false,
            links,
            reply: None,
        }
    }
}

impl<R> Linked for Slot<R> {
    #[inline(always)]
    fn links(&mut self) -> &mut Links {
        &mut self.links
    }
}

#[derive(Clone, Copy)]
struct Bucket {
    keys: List,
    connections: List,
}

pub(super) struct Table<R> {
    /// Their number is 0 or a power of two, and there are as many buckets.
    slots: Vec<Slot<R>, Heap>,
    buckets: Vec<Bucket, Heap>,
    hash: KeyHash,
    free: List,
    /// The oldest comes first in both.
    writes: List,
    answers: List,
    /// The serial numbers that have been issued. The start is random, so other tables' handles are outside this range.
    serials: std::ops::Range<u64>,
    len: u64,
    len_in_upper_half: u64,
    write_count: u64,
    writes_with_keys: u64,
    copies: u64,
    sparse_ticks: u32,
}

impl<R> std::ops::Index<u32> for Table<R> {
    type Output = Slot<R>;

    #[inline(always)]
    fn index(&self, slot: u32) -> &Slot<R> {
        &self.slots[slot as usize]
    }
}

impl<R> Table<R> {
    pub(super) fn new(heap: &Heap) -> Table<R> {
        let hash = KeyHash::new(0);
        let first_serial = hash.of(&NO_KEY) / 2 + 1;
        Table {
            slots: Vec::new_in(heap.clone()),
            buckets: Vec::new_in(heap.clone()),
            hash,
            free: List::EMPTY,
            writes: List::EMPTY,
            answers: List::EMPTY,
            serials: first_serial..first_serial,
            len: 0,
            len_in_upper_half: 0,
            write_count: 0,
            writes_with_keys: 0,
            copies: 0,
            sparse_ticks: 0,
        }
    }

    pub(super) fn heap(&self) -> &Heap {
        self.slots.allocator()
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }

    pub(super) fn writes(&self) -> u64 {
        self.write_count
    }

    pub(super) fn writes_with_keys(&self) -> u64 {
        self.writes_with_keys
    }

    pub(super) fn copies(&self) -> u64 {
        self.copies
    }

    pub(super) fn next_serial(&self) -> u64 {
        self.serials.end
    }

    /// Returns when the oldest pending write began.
    #[inline(always)]
    pub(super) fn oldest_write(&self) -> Option<u32> {
        let State::Writing { began, .. } = self[self.writes.first()?].state else { return None };
        Some(began)
    }

    /// Returns the slot of a publish, or `None` if its answer has been taken.
    #[inline(always)]
    pub(super) fn find(&self, publish: &Publish) -> Result<Option<u32>> {
        if !self.serials.contains(&publish.serial) {
            return Err(Error::Misuse("the publish or write", "did not come from this deduplicator"));
        }
        let slot = self.slots.get(publish.slot as usize);
        Ok(slot.filter(|slot| slot.serial == publish.serial).map(|_| publish.slot))
    }

    /// Adds a `Waiting` publish, and returns its slot.
    #[inline(always)]
    pub(super) fn add(&mut self, key: Key, connection: u64, reply: R) -> Result<u32> {
        if self.free == List::EMPTY {
            self.resize(MIN_SLOTS.max(2 * self.slots.len()))?;
        }
        let slot = self.free.first().ok_or(Error::Internal)?;
        self.free.remove(&mut self.slots, Kind::State, slot);
        self.slots[slot as usize] = Slot {
            key,
            serial: self.serials.end,
            state: State::Waiting,
            connection,
            key_hash: self.hash.of(&key) as u32,
            reply: Some(reply),
            ..Slot::free()
        };
        self.serials.end += 1;
        self.len += 1;
        self.len_in_upper_half += u64::from(self.is_in_upper_half(slot));
        self.link_key(slot);
        self.link_connection(slot);
        Ok(slot)
    }

    /// Returns the pending write that has the key of a `Waiting` slot.
    #[inline(always)]
    pub(super) fn write_with_key_of(&mut self, slot: u32) -> Option<u32> {
        self.first_with_key_of(slot).filter(|first| self[*first].is_writing())
    }

    /// Turns a `Waiting` slot into `Writing`.
    #[inline(always)]
    pub(super) fn start_write(&mut self, slot: u32, now: u32) {
        self.unlink_key(slot);
        self.slots[slot as usize].state = State::Writing { began: now, copies: List::EMPTY };
        self.link_key(slot);
        self.writes.push_back(&mut self.slots, Kind::State, slot);
        self.write_count += 1;
        self.writes_with_keys += u64::from(self[slot].key != NO_KEY);
    }

    /// Turns a `Waiting` slot into a `Copy` of a `Writing` one.
    pub(super) fn join(&mut self, slot: u32, original: u32) {
        self.unlink_key(slot);
        self.slots[slot as usize].state = State::Copy { original };
        self.change_copies(original, |copies, slots| copies.push_back(slots, Kind::State, slot));
        self.copies += 1;
    }

    /// Answers a `Writing` slot, and then its copies.
    #[inline(always)]
    pub(super) fn end_write(&mut self, slot: u32, outcome: Outcome, outcome_of_copies: Outcome) {
        let State::Writing { mut copies, .. } = self[slot].state else { return };
        self.unlink_key(slot);
        self.writes.remove(&mut self.slots, Kind::State, slot);
        self.write_count -= 1;
        self.writes_with_keys -= u64::from(self[slot].key != NO_KEY);
        self.push_answer(slot, outcome);
        while let Some(copy) = copies.first() {
            copies.remove(&mut self.slots, Kind::State, copy);
            self.copies -= 1;
            self.push_answer(copy, outcome_of_copies);
        }
    }

    /// Answers a `Waiting` slot or a `Copy`, and leaves any other as it is.
    pub(super) fn answer(&mut self, slot: u32, outcome: Outcome) {
        match self[slot].state {
            State::Waiting => self.unlink_key(slot),
            State::Copy { original } => {
                self.change_copies(original, |copies, slots| copies.remove(slots, Kind::State, slot));
                self.copies -= 1;
            }
            State::Writing { .. } | State::Answered(_) | State::Free => return,
        }
        self.push_answer(slot, outcome);
    }

    /// Answers the `Waiting` slots with the key of a write that has just ended, and returns their number.
    #[inline(always)]
    pub(super) fn answer_waiting_copies(&mut self, original: u32, outcome: Outcome) -> u64 {
        let (key, bucket, mut count) = (self[original].key, self.key_bucket(original), 0);
        let mut next = self.buckets[bucket].keys.first();
        while let Some(slot) = next {
            next = self.buckets[bucket].keys.after(&mut self.slots, Kind::Key, slot);
            if self[slot].key == key {
                self.answer(slot, outcome);
                count += 1;
            }
        }
        count
    }

    /// Marks a connection's publishes as closed, and answers those that are not being written.
    pub(super) fn close(&mut self, connection: u64) {
        let bucket = self.connection_bucket(connection);
        let mut next = self.buckets.get(bucket).and_then(|bucket| bucket.connections.first());
        while let Some(slot) = next {
            next = self.buckets[bucket].connections.after(&mut self.slots, Kind::Connection, slot);
            if self[slot].connection != connection {
                continue;
            }
            self.buckets[bucket].connections.remove(&mut self.slots, Kind::Connection, slot);
            self.slots[slot as usize].is_closed = true;
            self.answer(slot, Outcome::Closed);
        }
    }

    /// Returns the oldest answer, and frees its slot.
    #[inline(always)]
    pub(super) fn take_answer(&mut self) -> Option<Answer<R>> {
        let slot = self.answers.first()?;
        let Slot { state: State::Answered(outcome), connection, is_closed, .. } = self[slot] else {
            return None;
        };
        self.answers.remove(&mut self.slots, Kind::State, slot);
        if !is_closed {
            let bucket = self.connection_bucket(connection);
            self.buckets[bucket].connections.remove(&mut self.slots, Kind::Connection, slot);
        }
        let Slot { state, serial, reply, .. } = &mut self.slots[slot as usize];
        (*state, *serial) = (State::Free, 0);
        let reply = reply.take();
        self.len -= 1;
        self.len_in_upper_half -= u64::from(self.is_in_upper_half(slot));
        self.link_free(slot);
        Some(Answer { reply: reply?, connection, outcome: if is_closed { Outcome::Closed } else { outcome } })
    }

    /// Halves a table that has stayed mostly empty. Call it from each tick.
    pub(super) fn shrink(&mut self) {
        let is_sparse = self.slots.len() > KEPT_SLOTS && self.len < self.slots.len() as u64 / 4;
        self.sparse_ticks = if is_sparse { self.sparse_ticks.saturating_add(1) } else { 0 };
        if self.sparse_ticks >= TICKS_BEFORE_SHRINKING && self.len_in_upper_half == 0 {
            _ = self.resize(self.slots.len() / 2); // without memory, a later tick tries again
        }
    }

    /// Changes the number of slots. Any that it drops must be free. After an error, the table is unchanged.
    #[cold]
    fn resize(&mut self, count: usize) -> Result<()> {
        let (mut slots, mut buckets) = (Vec::new_in(self.heap().clone()), Vec::new_in(self.heap().clone()));
        if count > MAX_SLOTS
            || slots.try_reserve_exact(count).is_err()
            || buckets.try_reserve_exact(count).is_err()
        {
            return Err(Error::NoMemory);
        }
        slots.extend(self.slots.drain(..).take(count));
        slots.resize_with(count, Slot::free);
        buckets.resize(count, Bucket { keys: List::EMPTY, connections: List::EMPTY });
        (self.slots, self.buckets, self.free, self.len_in_upper_half) = (slots, buckets, List::EMPTY, 0);
        for slot in 0..count as u32 {
            if self[slot].state == State::Free {
                self.free.push_back(&mut self.slots, Kind::State, slot);
                continue;
            }
            self.len_in_upper_half += u64::from(self.is_in_upper_half(slot));
            if matches!(self[slot].state, State::Waiting | State::Writing { .. }) {
                self.link_key(slot);
            }
            if !self[slot].is_closed {
                self.link_connection(slot);
            }
        }
        Ok(())
    }

    #[inline(always)]
    fn is_in_upper_half(&self, slot: u32) -> bool {
        slot as usize >= self.slots.len() / 2
    }

    #[inline(always)]
    fn key_bucket(&self, slot: u32) -> usize {
        self[slot].key_hash as usize & (self.buckets.len() - 1)
    }

    /// The broker chooses connection numbers, so a multiplicative hash is enough. It also spreads aligned pointers.
    #[inline(always)]
    fn connection_bucket(&self, connection: u64) -> usize {
        (connection.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize & self.buckets.len().wrapping_sub(1)
    }

    #[inline(always)]
    fn first_with_key_of(&mut self, slot: u32) -> Option<u32> {
        let (key, list) = (self[slot].key, self.buckets[self.key_bucket(slot)].keys);
        let mut other = list.first()?;
        while self[other].key != key {
            other = list.after(&mut self.slots, Kind::Key, other)?;
        }
        Some(other)
    }

    #[inline(always)]
    fn link_key(&mut self, slot: u32) {
        let bucket = self.key_bucket(slot);
        match &self[slot] {
            Slot { key: NO_KEY, .. } => {}
            Slot { state: State::Waiting, .. } => {
                self.buckets[bucket].keys.push_back(&mut self.slots, Kind::Key, slot)
            }
            _ => self.buckets[bucket].keys.push_front(&mut self.slots, Kind::Key, slot),
        }
    }

    #[inline(always)]
    fn unlink_key(&mut self, slot: u32) {
        if self[slot].key != NO_KEY {
            let bucket = self.key_bucket(slot);
            self.buckets[bucket].keys.remove(&mut self.slots, Kind::Key, slot);
        }
    }

    #[inline(always)]
    fn link_connection(&mut self, slot: u32) {
        let bucket = self.connection_bucket(self[slot].connection);
        self.buckets[bucket].connections.push_back(&mut self.slots, Kind::Connection, slot);
    }

    #[inline(always)]
    fn link_free(&mut self, slot: u32) {
        if self.is_in_upper_half(slot) {
            self.free.push_back(&mut self.slots, Kind::State, slot);
        } else {
            self.free.push_front(&mut self.slots, Kind::State, slot);
        }
    }

    #[inline(always)]
    fn push_answer(&mut self, slot: u32, outcome: Outcome) {
        self.slots[slot as usize].state = State::Answered(outcome);
        self.answers.push_back(&mut self.slots, Kind::State, slot);
    }

    fn change_copies(&mut self, original: u32, change: impl FnOnce(&mut List, &mut [Slot<R>])) {
        if let State::Writing { began, mut copies } = self[original].state {
            change(&mut copies, &mut self.slots);
            self.slots[original as usize].state = State::Writing { began, copies };
        }
    }
}
