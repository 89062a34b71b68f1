//! The open publishes, from their arrival until the broker takes their answers.
//!
//! Each publish keeps one slot throughout, so a handle is a slot number and a serial number. Two hash tables find the
//! publishes of a key and of a connection. Both are chained through the slots, so that a publish never needs more
//! memory once it has its slot. They use linear hashing, which adds or removes one bucket at a time, so that the
//! publishes of a long write outage do not pause the broker. Splitting or merging a bucket does visit all of its slots,
//! which can be many if they are on one connection, or are waiting copies of one message.
//!
//! # Invariants
//! 1. A `Waiting` or `Writing` slot with a key is in its key's bucket. A `Writing` one precedes all others with its
//!    key, so a search for a write ends at the first match, however many copies are waiting.
//! 2. An open slot is in its connection's bucket until that connection is closed.
//! 3. A slot that is not `Waiting` is in the list for its state: `writes`, `answers`, or its original's `copies`.

use super::slot_lists::{Kind, Links, List, Slots};
use super::{Answer, NO_KEY, Outcome, Publish};
use crate::error::{Error, Result};
use crate::history::{Element, Key, KeyHash, Slab};
use crate::memory::Heap;

/// The maximum number of slots, and also of buckets.
const MAX_ELEMENTS: u32 = 1 << 31;
/// With this many buckets per slot, most keys have a bucket to themselves, which saves more time than the buckets cost.
const BUCKETS_PER_SLOT: u64 = 4;
/// This many buckets are enough for a typical batch of writes, so they are kept for the next one.
const KEPT_BUCKETS: u64 = 16_384;
const MERGES_PER_TICK: u64 = 16_384;

type SlotSlab<R> = Slab<Slot<R>, 32>;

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
}

impl<R> Element for Slot<R> {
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

impl<R> Slots for SlotSlab<R> {
    #[inline(always)]
    fn links(&mut self, slot: u32) -> &mut Links {
        &mut self[slot].links
    }
}

#[derive(Clone, Copy)]
struct Bucket {
    keys: List,
    connections: List,
}

impl Element for Bucket {
    fn free() -> Bucket {
        Bucket { keys: List::EMPTY, connections: List::EMPTY }
    }
}

pub(super) struct Table<R> {
    slots: SlotSlab<R>,
    /// Buckets are added and removed only at the end, so their numbers are those below `bucket_count`, which is at
    /// least 1.
    buckets: Slab<Bucket, 256>,
    bucket_count: u32,
    /// `bucket_count` rounded up to a power of two, minus 1.
    mask: u32,
    hash: KeyHash,
    /// The pending writes, and the answers that the broker has not taken yet. Both lists have the oldest first.
    writes: List,
    answers: List,
    /// The serial numbers that have been issued. The start is random, so other tables' handles are outside this range.
    serials: std::ops::Range<u64>,
    len: u64,
    write_count: u64,
    writes_with_keys: u64,
    copies: u64,
}

impl<R> std::ops::Index<u32> for Table<R> {
    type Output = Slot<R>;

    #[inline(always)]
    fn index(&self, slot: u32) -> &Slot<R> {
        &self.slots[slot]
    }
}

impl<R> Table<R> {
    pub(super) fn new(heap: &Heap) -> Result<Table<R>> {
        let mut buckets = Slab::new(heap.clone());
        buckets.add(Bucket::free(), MAX_ELEMENTS)?;
        let hash = KeyHash::new(0);
        let first_serial = hash.of(&NO_KEY) / 2 + 1;
        Ok(Table {
            slots: Slab::new(heap.clone()),
            buckets,
            bucket_count: 1,
            mask: 0,
            hash,
            writes: List::EMPTY,
            answers: List::EMPTY,
            serials: first_serial..first_serial,
            len: 0,
            write_count: 0,
            writes_with_keys: 0,
            copies: 0,
        })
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
        let slot = self.slots.get(publish.slot);
        Ok(slot.filter(|slot| slot.serial == publish.serial).map(|_| publish.slot))
    }

    /// Adds a `Waiting` publish, and returns its slot.
    #[inline(always)]
    pub(super) fn add(&mut self, key: Key, connection: u64, reply: R) -> Result<u32> {
        while self.len * BUCKETS_PER_SLOT >= self.bucket_count.into() {
            self.add_bucket()?;
        }
        let (serial, key_hash) = (self.serials.end, self.hash.of(&key) as u32);
        let slot = Slot {
            key,
            serial,
            state: State::Waiting,
            connection,
            key_hash,
            reply: Some(reply),
            ..Slot::free()
        };
        let slot = self.slots.add(slot, MAX_ELEMENTS)?;
        self.serials.end += 1;
        self.len += 1;
        self.link_key(slot);
        self.link_connection(slot);
        Ok(slot)
    }

    /// Returns the pending write that has the key of a `Waiting` slot.
    #[inline(always)]
    pub(super) fn write_with_key_of(&mut self, slot: u32) -> Option<u32> {
        if !self.shares_bucket(slot) {
            return None;
        }
        self.first_with_key_of(slot).filter(|first| self[*first].is_writing())
    }

    /// Turns a `Waiting` slot into `Writing`.
    #[inline(always)]
    pub(super) fn start_write(&mut self, slot: u32, now: u32) {
        self.slots[slot].state = State::Writing { began: now, copies: List::EMPTY };
        if self.shares_bucket(slot) {
            self.unlink_key(slot);
            self.link_key(slot);
        }
        self.writes.push_back(&mut self.slots, Kind::State, slot);
        self.write_count += 1;
        self.writes_with_keys += u64::from(self[slot].key != NO_KEY);
    }

    /// Turns a `Waiting` slot into a `Copy` of a `Writing` one.
    pub(super) fn join(&mut self, slot: u32, original: u32) {
        self.unlink_key(slot);
        self.slots[slot].state = State::Copy { original };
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
        let mut next = self.buckets[bucket].connections.first();
        while let Some(slot) = next {
            next = self.buckets[bucket].connections.after(&mut self.slots, Kind::Connection, slot);
            if self[slot].connection != connection {
                continue;
            }
            self.buckets[bucket].connections.remove(&mut self.slots, Kind::Connection, slot);
            self.slots[slot].is_closed = true;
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
        let reply = self.slots.remove(slot).reply;
        self.len -= 1;
        Some(Answer { reply: reply?, connection, outcome: if is_closed { Outcome::Closed } else { outcome } })
    }

    /// Removes some of the buckets that a burst has left. Call it from each tick.
    pub(super) fn shrink(&mut self) {
        let surplus =
            u64::from(self.bucket_count).saturating_sub(KEPT_BUCKETS.max(2 * BUCKETS_PER_SLOT * self.len));
        for _ in 0..surplus.min(MERGES_PER_TICK) {
            self.set_bucket_count(self.bucket_count - 1);
            let last = self.buckets.remove(self.bucket_count);
            self.relink(last);
        }
    }

    /// Adds a bucket, and splits the one whose slots may now belong there.
    #[cold]
    fn add_bucket(&mut self) -> Result<()> {
        let new = self.buckets.add(Bucket::free(), MAX_ELEMENTS)?;
        debug_assert_eq!(new, self.bucket_count);
        self.set_bucket_count(new + 1);
        let split = std::mem::replace(&mut self.buckets[new & (self.mask >> 1)], Bucket::free());
        self.relink(split);
        Ok(())
    }

    fn set_bucket_count(&mut self, count: u32) {
        (self.bucket_count, self.mask) = (count, count.next_power_of_two() - 1);
    }

    /// Moves the slots of a bucket that is no longer in the table to their present buckets.
    fn relink(&mut self, mut old: Bucket) {
        while let Some(slot) = old.keys.first() {
            old.keys.remove(&mut self.slots, Kind::Key, slot);
            self.link_key(slot);
        }
        while let Some(slot) = old.connections.first() {
            old.connections.remove(&mut self.slots, Kind::Connection, slot);
            self.link_connection(slot);
        }
    }

    /// A bucket that does not exist yet is still part of the one from which it will be split.
    #[inline(always)]
    fn bucket(&self, hash: u32) -> u32 {
        let bucket = hash & self.mask;
        if bucket < self.bucket_count { bucket } else { bucket & (self.mask >> 1) }
    }

    #[inline(always)]
    fn key_bucket(&self, slot: u32) -> u32 {
        self.bucket(self[slot].key_hash)
    }

    /// The broker chooses connection numbers, so a multiplicative hash is enough. It also spreads aligned pointers.
    #[inline(always)]
    fn connection_bucket(&self, connection: u64) -> u32 {
        self.bucket((connection.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as u32)
    }

    /// Returns whether a `Waiting` or `Writing` slot has a key, and others are in that key's bucket. Usually none is.
    #[inline(always)]
    fn shares_bucket(&self, slot: u32) -> bool {
        let Slot { key, links, .. } = &self[slot];
        *key != NO_KEY && !links.is_alone(Kind::Key, slot)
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
    fn push_answer(&mut self, slot: u32, outcome: Outcome) {
        self.slots[slot].state = State::Answered(outcome);
        self.answers.push_back(&mut self.slots, Kind::State, slot);
    }

    fn change_copies(&mut self, original: u32, change: impl FnOnce(&mut List, &mut SlotSlab<R>)) {
        if let State::Writing { began, mut copies } = self[original].state {
            change(&mut copies, &mut self.slots);
            self.slots[original].state = State::Writing { began, copies };
        }
    }
}
