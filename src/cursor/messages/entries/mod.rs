//! A list of messages in sequence order, each in one [`State`]. The cache and the uncommitted writes each have one.
//!
//! Delivering or requeuing a message must not allocate, so an entry stays in place until it is removed, and only a bit
//! for its state changes. Entries are stored in chunks, because copying a long list to grow it would pause the broker.
//!
//! # Invariants
//! 1. No chunk spans a *gap*, which is a range of sequences that `insert_page` may still fill. A page therefore always
//!    goes between two chunks.
//! 2. `index`, `next` and `len` agree with the bits of the chunks. `pins.rs` has the exception.

mod chunk_index;
mod doubtful;
mod pins;
mod released;
mod sent;
#[cfg(all(test, not(loom)))]
mod tests;

pub use sent::Body;

use crate::cursor::store::{END, Message};
use crate::error::Result;
use crate::memory::{Empty, Heap, reserve, reserve_one};
use allocator_api2::vec::Vec;
use chunk_index::{ChunkIndex, KEPT, STATES, UNPINNED, below};
use std::ops::Range;

/// The maximum number of items in a chunk, which is one for each bit of a `u64`.
const CHUNK: usize = 64;
/// The number of items up to which `bytes_if_few` adds up their sizes.
const FEW_CHUNKS: usize = 2;
/// The capacity that the list of chunks may always keep, so that ordinary prefetch windows do not reallocate it.
const SPARE_CHUNKS: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum State {
    /// The message's body is in memory, waiting for a consumer.
    Cached,
    /// A consumer has the message, and has not acknowledged it.
    InFlight,
    /// The message's body is only in the store.
    Evicted,
}
use State::*;

pub(crate) struct Entries {
    chunks: Vec<Chunk, Heap>,
    index: ChunkIndex,
    /// The number of empty chunks. They are removed together, when they are the majority.
    empty: usize,
    /// The chunk that was searched last. The next item is often there, too.
    recent: usize,
    /// The first chunk that has a cached item, or the number of chunks.
    next: usize,
    /// The number of items in each state.
    len: [usize; STATES],
    /// Whether any item has been marked as released, even if it is gone by now.
    has_released: bool,
    /// The size of the sent items that still have their bodies.
    kept_bytes: u64,
}

struct Chunk {
    /// The sequence number of the first item, or [`END`] in an empty last chunk. It never decreases from one chunk to
    /// the next.
    first: u64,
    items: Vec<Message, Heap>,
    /// For each state, a bit for each item. An item that is in no state has been removed.
    bits: [u64; STATES],
    /// A bit for each cached item that evictions skip (`pins.rs`), and for each item in flight without a body
    /// (`released.rs`).
    pinned: u64,
    /// A bit for each item in flight that the broker has reported as sent (`sent.rs`).
    sent: u64,
    /// A bit for each item whose row the broker may have deleted (`doubtful.rs`).
    doubtful: u64,
}

impl Empty for Entries {
    const EMPTY: &Entries = &Entries {
        chunks: Vec::new_in(Heap::DEFAULT),
        index: ChunkIndex::EMPTY,
        next: 0,
        recent: 0,
        empty: 0,
        len: [0; STATES],
        has_released: false,
        kept_bytes: 0,
    };

    fn empty_in(heap: &Heap) -> Entries {
        Entries::new(heap)
    }

    fn is_empty(&self) -> bool {
        self.len == [0; STATES]
    }
}

impl Entries {
    pub fn new(heap: &Heap) -> Entries {
        Entries {
            chunks: Vec::new_in(heap.clone()),
            index: ChunkIndex::new(heap),
            next: 0,
            recent: 0,
            empty: 0,
            len: [0; STATES],
            has_released: false,
            kept_bytes: 0,
        }
    }

    /// The number of items in a state.
    #[inline]
    pub fn len(&self, state: State) -> usize {
        self.len[state as usize]
    }

    /// The first cached item.
    #[inline]
    pub fn front(&self) -> Option<&Message> {
        let chunk = self.chunks.get(self.next)?;
        Some(&chunk.items[chunk.bits[Cached as usize].trailing_zeros() as usize])
    }

    /// Returns the total size of the items in a state, for a check of invariants, or `None` if there are too many to
    /// add up in every call.
    pub fn bytes_if_few(&self, state: State) -> Option<u64> {
        if self.chunks.len() > FEW_CHUNKS {
            return None;
        }
        let mut bytes = 0;
        for chunk in &self.chunks {
            let mut bits = chunk.bits[state as usize];
            while bits != 0 {
                bytes += u64::from(chunk.items[bits.trailing_zeros() as usize].size_bytes);
                bits &= bits - 1;
            }
        }
        Some(bytes)
    }

    /// Whether there is an item with this sequence in this state. It takes `&mut self` to remember the chunk for the
    /// next search.
    pub fn contains(&mut self, sequence: u64, state: State) -> bool {
        self.find(sequence, state).is_some()
    }

    /// The first sequence from `start` on whose item is in this state, or [`END`].
    #[inline]
    pub fn first_from(&self, start: u64, state: State) -> u64 {
        if self.len(state) == 0 { END } else { self.search_from(start, state) }
    }

    #[inline(never)]
    fn search_from(&self, start: u64, state: State) -> u64 {
        let (at, before) = if start == 0 { (0, 0) } else { self.split(start) };
        let first = |at: usize, mask: u64| {
            let chunk = &self.chunks[at];
            chunk.items.get((chunk.bits[state as usize] & mask).trailing_zeros() as usize)
        };
        let item = first(at, !before).or_else(|| first(self.index.first_from(at + 1, state as usize)?, !0));
        item.map_or(END, |item| item.sequence)
    }

    /// The last item in this state whose sequence is below `end`.
    #[inline]
    pub fn last_before(&self, end: u64, state: State) -> Option<Message> {
        if self.len(state) == 0 { None } else { self.search_before(end, state) }
    }

    #[inline(never)]
    fn search_before(&self, end: u64, state: State) -> Option<Message> {
        let (at, before) = if end == END { (self.chunks.len() - 1, !0) } else { self.split(end) };
        let last = |at: usize, mask: u64| {
            let chunk = &self.chunks[at];
            Some(chunk.items[(chunk.bits[state as usize] & mask).checked_ilog2()? as usize])
        };
        last(at, before).or_else(|| last(self.index.last_before(at, state as usize)?, !0))
    }

    /// Returns the chunk in which a sequence number belongs, and a bit for each of its earlier items. The list must
    /// have at least one chunk.
    fn split(&self, sequence: u64) -> (usize, u64) {
        // Evictions and rereads mostly search next to the item that they have just changed.
        let has_begun =
            |at: usize| at == 0 || self.chunks.get(at).is_some_and(|chunk| chunk.first < sequence);
        let at = if has_begun(self.recent) && !has_begun(self.recent + 1) {
            self.recent
        } else {
            self.chunks.partition_point(|chunk| chunk.first < sequence).saturating_sub(1)
        };
        (at, below(self.chunks[at].items.partition_point(|item| item.sequence < sequence)))
    }

    /// Allocates in advance, so that the next `push` cannot fail. `gap` is the last sequence that `insert_page` may
    /// still have to insert, or 0.
    #[inline]
    pub fn reserve(&mut self, gap: u64) -> Result<()> {
        match self.chunks.last_mut() {
            Some(last) if last.has_room(gap) => reserve(&mut last.items, 1),
            _ => self.add_chunk(),
        }
    }

    /// Frees the capacity that a burst has left in the list of chunks, or the peaks of all queues would add up outside
    /// the memory limit. This allocates, so acknowledgements leave it to the queue's first pull in a tick, or to the
    /// tick if it is idle.
    ///
    /// Freeing a large list can make glibc coalesce everything that the broker has freed, which takes 15 ms for a
    /// million bodies. The wide margin keeps that to a few times per burst.
    pub fn release_spare_capacity(&mut self) {
        if self.chunks.capacity() <= 8 * self.chunks.len() + SPARE_CHUNKS {
            return;
        }
        // If the allocation fails, the list keeps its capacity.
        let mut smaller = Vec::new_in(self.chunks.allocator().clone());
        if reserve(&mut smaller, self.chunks.len() + 1).is_ok() {
            smaller.append(&mut self.chunks);
            self.chunks = smaller;
            self.index.free_if_unused(self.chunks.len());
        }
    }

    #[cold]
    fn add_chunk(&mut self) -> Result<()> {
        // The first chunk grows step by step, since most queues are short.
        let chunk = Chunk::new(if self.chunks.is_empty() { 1 } else { CHUNK }, self.chunks.allocator())?;
        reserve_one(&mut self.chunks)?;
        self.index.reserve(self.chunks.len() + 1)?;
        self.index.set(self.chunks.len(), UNPINNED, true);
        self.chunks.push(chunk);
        self.find_next();
        Ok(())
    }

    /// Appends an item. `reserve` must have made room for it.
    #[inline(always)]
    pub fn push(&mut self, item: Message) {
        if let Some(last) = self.chunks.last_mut() {
            let is_first = last.bits[Cached as usize] == 0;
            last.push(item, Cached);
            if is_first {
                self.next = self.next.min(self.chunks.len() - 1);
                self.index.set(self.chunks.len() - 1, Cached as usize, true);
            }
            self.len[Cached as usize] += 1;
        }
    }

    /// Adds items in a gap.
    pub fn insert_page(&mut self, page: &[Message]) -> Result<()> {
        let Some(first) = page.first().map(|item| item.sequence) else { return Ok(()) };
        let (at, count) =
            (self.chunks.partition_point(|chunk| chunk.first < first), page.len().div_ceil(CHUNK));
        reserve(&mut self.chunks, count)?;
        self.index.reserve(self.chunks.len() + count)?;
        if count == 1 {
            // A full broker reads many short pages, which need no temporary list.
            self.chunks.insert(at, Chunk::with_cached(page, self.chunks.allocator())?);
        } else {
            let mut chunks = Vec::new_in(self.chunks.allocator().clone());
            reserve(&mut chunks, count)?;
            for items in page.chunks(CHUNK) {
                chunks.push(Chunk::with_cached(items, self.chunks.allocator())?);
            }
            self.chunks.splice(at..at, chunks);
        }
        self.len[Cached as usize] += page.len();
        self.reindex(at..self.chunks.len());
        Ok(())
    }

    /// Marks the first cached item as in flight and returns it, if its sequence number is below `end`.
    #[inline(always)]
    pub fn take(&mut self, end: u64) -> Option<Message> {
        let at = self.next;
        let chunk = self.chunks.get(at)?;
        let place = chunk.bits[Cached as usize].trailing_zeros() as usize;
        let item = chunk.items[place];
        if item.sequence >= end {
            return None;
        }
        self.enter(at, place, InFlight);
        self.leave(at, place, Cached);
        Some(item)
    }

    /// Changes the state of the item with this sequence, if it is `from`.
    #[inline(always)]
    pub fn set_state(&mut self, sequence: u64, from: State, to: State) -> Option<&mut Message> {
        let (at, place) = self.find(sequence, from)?;
        Some(self.move_item(at, place, from, to))
    }

    #[inline(always)]
    fn move_item(&mut self, at: usize, place: usize, from: State, to: State) -> &mut Message {
        if to == Cached && self.chunks[at].unpinned() == 0 {
            self.index.set(at, UNPINNED, true);
        }
        self.enter(at, place, to);
        self.leave(at, place, from);
        &mut self.chunks[at].items[place]
    }

    #[inline(always)]
    fn enter(&mut self, at: usize, place: usize, state: State) {
        let bits = &mut self.chunks[at].bits[state as usize];
        if *bits == 0 {
            self.index.set(at, state as usize, true);
        }
        *bits |= 1 << place;
        self.len[state as usize] += 1;
        if state == Cached {
            self.next = self.next.min(at);
        }
    }

    #[inline(always)]
    fn leave(&mut self, at: usize, place: usize, state: State) {
        if state == InFlight {
            self.clear_sent(at, place);
        }
        let bits = &mut self.chunks[at].bits[state as usize];
        *bits ^= 1 << place;
        self.len[state as usize] -= 1;
        if *bits == 0 {
            self.index.set(at, state as usize, false);
            if state == Cached {
                self.find_next();
            }
        }
    }

    /// Removes the item with this sequence if it is in this state.
    // Inlining saves an acknowledgement from copying the message when it needs only the size.
    #[inline(always)]
    pub fn remove(&mut self, sequence: u64, state: State) -> Option<Message> {
        let (at, place) = self.find(sequence, state)?;
        Some(self.remove_at(at, place, state))
    }

    /// Removes the first cached item.
    #[inline(always)]
    pub fn remove_front(&mut self) -> Option<Message> {
        let place = self.chunks.get(self.next)?.bits[Cached as usize].trailing_zeros() as usize;
        Some(self.remove_at(self.next, place, Cached))
    }

    #[inline(always)]
    fn remove_at(&mut self, at: usize, place: usize, state: State) -> Message {
        self.leave(at, place, state);
        let chunk = &self.chunks[at];
        let item = chunk.items[place];
        if chunk.bits == [0; STATES] {
            self.free(at);
        } else if at > 0 && self.chunks[at - 1].bits != [0; STATES] {
            self.merge(at - 1);
        }
        item
    }

    /// Removes the items from this sequence on, which are all evicted. A page can be inserted in their place.
    pub fn truncate(&mut self, start: u64) {
        let old_len = self.chunks.len();
        while let Some(chunk) = self.chunks.last_mut() {
            let stay = chunk.items.partition_point(|item| item.sequence < start);
            self.empty = self.empty.saturating_sub(chunk.items.is_empty().into());
            self.len[Evicted as usize] -= (chunk.bits[Evicted as usize] & !below(stay)).count_ones() as usize;
            chunk.bits[Evicted as usize] &= below(stay);
            chunk.pinned &= below(stay);
            chunk.doubtful &= below(stay);
            chunk.items.truncate(stay);
            if chunk.len() > 0 {
                return self.reindex(self.chunks.len() - 1..old_len);
            }
            self.chunks.pop();
        }
        *self = Entries::new(self.chunks.allocator());
    }

    /// Finds an item that is in this state, and returns its chunk and its place there.
    #[inline(always)]
    fn find(&mut self, sequence: u64, state: State) -> Option<(usize, usize)> {
        let begins_before = |chunk: &Chunk| chunk.first <= sequence;
        let has_begun = |at: usize| self.chunks.get(at).is_some_and(begins_before);
        if !has_begun(self.recent) || has_begun(self.recent + 1) {
            self.recent = self.chunks.partition_point(begins_before).checked_sub(1)?;
        }
        let chunk = &self.chunks[self.recent];
        // Sequence numbers are usually consecutive, so try the place that this implies first.
        let mut place = (sequence - chunk.first) as usize;
        if chunk.items.get(place).is_none_or(|item| item.sequence != sequence) {
            place = chunk.items.binary_search_by_key(&sequence, |item| item.sequence).ok()?;
        }
        chunk.is(place, state).then_some((self.recent, place))
    }

    #[inline]
    fn find_next(&mut self) {
        let next = if self.len(Cached) == 0 { None } else { self.index.first_from(0, Cached as usize) };
        self.next = next.unwrap_or(self.chunks.len());
    }

    /// Updates the index after these chunks have been moved, changed or removed.
    fn reindex(&mut self, chunks: Range<usize>) {
        for at in chunks {
            let bits = self.chunks.get(at).map_or([0; STATES], |chunk| chunk.bits);
            (0..STATES).for_each(|state| self.index.set(at, state, bits[state] != 0));
            self.index.set(at, UNPINNED, at < self.chunks.len());
            self.index.set(at, KEPT, self.chunks.get(at).is_some_and(|chunk| chunk.kept() != 0));
        }
        self.find_next();
    }

    /// Frees a chunk that is empty now. The last one stays, for the next `push`.
    fn free(&mut self, at: usize) {
        if at + 1 == self.chunks.len() {
            self.chunks[at].first = END;
            self.chunks[at].pinned = 0;
            self.chunks[at].doubtful = 0;
            self.chunks[at].items.clear();
            return;
        }
        self.chunks[at].items = Vec::new_in(self.chunks.allocator().clone());
        self.empty += 1;
        if self.empty > self.chunks.len() / 2 {
            self.remove_empty();
        }
    }

    /// The list keeps its capacity until `release_spare_capacity`.
    #[cold]
    fn remove_empty(&mut self) {
        let old_len = self.chunks.len();
        self.chunks.retain(|chunk| chunk.bits != [0; STATES]);
        (self.empty, self.recent) = (0, 0);
        self.reindex(0..old_len);
    }

    /// Merges two neighbours that are nearly empty, or a consumer that holds a few messages for a long time would keep
    /// a chunk allocated for each.
    fn merge(&mut self, at: usize) {
        let [one, two] = [&self.chunks[at], &self.chunks[at + 1]];
        // No item after a gap is in flight, so there is no gap before the chunk `two`.
        if two.bits[Cached as usize] | two.bits[Evicted as usize] != 0 || one.len() + two.len() > CHUNK / 2 {
            return;
        }
        // If the allocation fails, the chunks stay separate.
        let Ok(mut merged) = Chunk::new(CHUNK / 2, self.chunks.allocator()) else { return };
        for chunk in [one, two] {
            for (place, item) in chunk.items.iter().enumerate() {
                let states = [Cached, InFlight, Evicted].into_iter().filter(|state| chunk.is(place, *state));
                for state in states {
                    merged.pinned |= u64::from(chunk.is_released(place)) << merged.items.len();
                    merged.sent |= u64::from(chunk.is_sent(place)) << merged.items.len();
                    merged.doubtful |= (chunk.doubtful >> place & 1) << merged.items.len();
                    merged.push(*item, state);
                }
            }
        }
        // Keep the items in the second chunk, so that it can be merged with the next one.
        self.chunks[at + 1] = merged;
        self.chunks[at].bits = [0; STATES];
        self.chunks[at].sent = 0;
        self.reindex(at..at + 2);
        self.free(at);
    }
}

impl Chunk {
    fn new(capacity: usize, heap: &Heap) -> Result<Chunk> {
        let mut items = Vec::new_in(heap.clone());
        reserve(&mut items, capacity)?;
        Ok(Chunk { first: END, items, bits: [0; STATES], pinned: 0, sent: 0, doubtful: 0 })
    }

    /// There must be from 1 to `CHUNK` items.
    fn with_cached(items: &[Message], heap: &Heap) -> Result<Chunk> {
        let mut chunk = Chunk::new(items.len(), heap)?;
        chunk.first = items[0].sequence;
        chunk.bits[Cached as usize] = below(items.len());
        // This vector's `extend_from_slice` would check the capacity for every item.
        for (place, item) in chunk.items.spare_capacity_mut()[..items.len()].iter_mut().zip(items) {
            place.write(*item);
        }
        // SAFETY: the vector was empty, and the loop has initialized this many items within its capacity.
        unsafe { chunk.items.set_len(items.len()) };
        Ok(chunk)
    }

    /// Whether `push` may add an item. There must be no gap between two items of a chunk.
    #[inline]
    fn has_room(&self, gap: u64) -> bool {
        let is_after_gap = || self.items.last().is_none_or(|last| last.sequence > gap);
        self.items.len() < CHUNK && (gap == 0 || is_after_gap())
    }

    #[inline(always)]
    fn push(&mut self, item: Message, state: State) {
        if self.items.is_empty() {
            self.first = item.sequence;
        }
        self.bits[state as usize] |= 1 << self.items.len();
        self.items.push(item);
    }

    #[inline]
    fn is(&self, place: usize, state: State) -> bool {
        self.bits[state as usize] & 1 << place != 0
    }

    /// The number of items that were not removed.
    fn len(&self) -> usize {
        (self.bits[0] | self.bits[1] | self.bits[2]).count_ones() as usize
    }
}
