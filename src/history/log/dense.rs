//! The dense representation of a chunk: append-only arrays indexed by place, and bitmaps for the records' states.
//!
//! Nearly all records are in dense chunks, so this layout determines most of the memory per ID. A record uses 20 bytes
//! for its key and time, and two bits for its state. The 8-byte values are in a separate array, which the log can
//! release once the chunk has no live records. Erasing or removing a record changes only bitmaps and counters, so the
//! other records never move.
//!
//! # Timestamps
//! Like a Kafka record batch, a chunk stores one base timestamp and a delta per record. Our deltas have a fixed width
//! of 32 bits, so that records can be indexed, and their unit depends on the window. That unit, the *tick*, is the
//! smallest power of two of nanoseconds that makes the window shorter than 2^30 ticks. The time at which the chunk is
//! opened lies in the middle of the range that the deltas can express:
//!
//! ```text
//!   ticks:  0 (base)        2^30            2^31 (opened)                   2^32 - 1
//!           |---------------|---------------|-------------------------------|
//!            over one window <------ values of `now` that allow a push ----->
//! ```
//!
//! An insertion time before `base` is stored as `base`. The log pushes only while `now` is more than a window after
//! `base`, so both times have already expired. No ID is therefore revived, unless the window is later extended.
//!
//! # Invariants
//! 1. Places are assigned in ascending order, and are not reused until `reset`. The arrays never grow.
//! 2. A place has at most one of its two state bits set. `len`, `live_len` and `first_remembered` match the bitmaps.
//! 3. Times are rounded up to a whole tick, so rounding never ends a window early.

use super::{LATEST, MAX_CAPACITY, NEVER, NONE, RecordData, Wanted};
use crate::error::{Error, Result};
use crate::history::Key;
use crate::history::index::prefetch;
use crate::memory::Heap;
use allocator_api2::{boxed::Box, vec::Vec};

/// A chunk chooses its time unit (tick) so that the window is shorter than this many ticks. This is a quarter of the
/// 32-bit range of a stored time, which leaves the rest for the clock to move while the chunk is being filled.
const MAX_WINDOW_TICKS: u64 = 1 << 30;
/// A dense chunk with more records than this is never compacted, which bounds the records that one compaction copies.
const MAX_THIN_RECORDS: u32 = 64;
/// Cleanup prefetches the index bucket of the record that is this many places ahead of the one it removes. Finding a
/// bucket requires hashing the key, so the keys themselves are prefetched twice as far ahead.
const PREFETCH_DISTANCE: usize = 8;

/// The values that the broker passed to `insert` for the records of one chunk, indexed by place.
pub(super) type Values = Vec<u64, Heap>;

/// The 20 bytes that a dense chunk stores for every record, live or remembered.
#[derive(Clone, Copy)]
struct DenseRecord {
    key: Key,
    /// The insertion time, in units of 2^`tick_log2` ns since the chunk's `base`, rounded up.
    time: u32,
}

/// The state bitmaps for 64 consecutive places of a chunk. If neither bit of a place is set, its record has been
/// removed or the place has not been used yet.
#[derive(Clone, Copy, Default)]
struct StateBits {
    live: u64,
    remembered: u64,
}

/// A chunk that stores its records in fixed-capacity arrays indexed by place.
// `repr(C)` keeps the most frequently used fields first, so that they share cache lines.
#[repr(C)]
pub(super) struct Dense {
    /// The number of live and remembered records. Unlike `records.len()`, this excludes removed records.
    pub(super) len: u32,
    pub(super) live_len: u32,
    /// The lowest place that holds a remembered record, or `NONE`. Cleanup of this chunk continues there.
    pub(super) first_remembered: u32,
    /// Stored times are in ticks of 2^`tick_log2` ns. A tick is either 1 ns, which is exact, or at most 2^-29 of the
    /// window for which the chunk was opened, well within the millionth by which the manual allows a window to end
    /// late.
    tick_log2: u32,
    /// The time, in nanoseconds on the broker's clock, from which the records' stored times are counted.
    base: i64,
    /// The place after the last one that `look_ahead` has covered, kept to avoid repeating a prefetch.
    prefetched_until: u32,
    /// The place at which `visit_live` resumes, so that `gc` counts each live record at most once.
    gc_visited_until: u32,
    /// One element per place used so far. Removing a record clears its state bit and leaves its element here.
    records: Vec<DenseRecord, Heap>,
    /// One value per element of `records`, or empty once `take_values` has released the array.
    values: Values,
    states: [StateBits; MAX_CAPACITY as usize / 64],
}

impl Dense {
    /// Allocates an empty chunk for `capacity` records, at most `MAX_CAPACITY`. Call [`Dense::reset`] before the
    /// first push, to supply the value array and the time base. Fails with [`Error::NoMemory`].
    pub(super) fn new(capacity: u32, heap: &Heap) -> Result<Box<Dense, Heap>> {
        let mut records = Vec::new_in(heap.clone());
        records.try_reserve_exact(capacity as usize).map_err(|_| Error::NoMemory)?;
        let chunk = Dense {
            len: 0,
            live_len: 0,
            first_remembered: NONE,
            tick_log2: 0,
            base: 0,
            records,
            values: Vec::new_in(heap.clone()),
            gc_visited_until: 0,
            prefetched_until: 0,
            states: Default::default(),
        };
        Box::try_new_in(chunk, heap.clone()).map_err(|_| Error::NoMemory)
    }

    /// Empties the chunk, and chooses its time base and time unit for the given `now` and `window`. `values` must be
    /// empty and have the same capacity as the chunk.
    ///
    /// Returns the inclusive range of clock readings during which records may be pushed. After that range, a time would
    /// not fit in 32 bits. Before it, an unexpired record could be older than `base`, the earliest time that the chunk
    /// can store.
    pub(super) fn reset(&mut self, values: Values, now: i64, window: i64) -> (i64, i64) {
        self.records.clear();
        self.values = values;
        self.states = Default::default();
        (self.len, self.live_len, self.first_remembered) = (0, 0, NONE);
        (self.prefetched_until, self.gc_visited_until) = (0, 0);
        self.tick_log2 = (64 - window.leading_zeros()).saturating_sub(MAX_WINDOW_TICKS.ilog2());
        let quarter_span = (MAX_WINDOW_TICKS << self.tick_log2) as i64;
        let span = i64::from(u32::MAX) << self.tick_log2;
        // Centre the representable times on `now`, but keep them all below `NEVER`, which means "no record".
        self.base = now.saturating_sub(2 * quarter_span).min(LATEST - span);
        // The range must include `now`, even if that is after `LATEST`, or every push would open another chunk.
        (now.saturating_sub(quarter_span), (self.base + span).max(now))
    }

    /// Returns how many records can be pushed between two resets. Removing a record does not free its place.
    pub(super) fn capacity(&self) -> u32 {
        self.records.capacity() as u32
    }

    /// Returns the place that the next pushed record will get, which is also the number of places used so far.
    pub(super) fn next_place(&self) -> u32 {
        self.records.len() as u32
    }

    /// Returns whether every place has been used, even if some of the records have since been removed.
    #[inline(always)]
    pub(super) fn is_full(&self) -> bool {
        self.records.len() == self.records.capacity()
    }

    /// Returns whether so few records remain that the chunk should be compacted into a sparse one. A sparse record uses
    /// 40 bytes instead of 20, so compacting at a quarter of the capacity at least halves the memory.
    #[inline(always)]
    pub(super) fn is_thin(&self) -> bool {
        self.len <= MAX_THIN_RECORDS && self.len <= self.capacity() / 4
    }

    /// Appends a live or remembered record and returns its place. Never allocates.
    ///
    /// # Panics
    /// If the chunk is full or has no value array.
    #[inline(always)]
    pub(super) fn push(&mut self, data: &RecordData) -> u32 {
        let place = self.records.len();
        // This assertion lets the compiler omit the reallocation code of the two `Vec::push` calls below.
        assert!(!self.is_full() && self.values.len() != self.values.capacity());
        // Round the insertion time up to a whole tick, so that the record's window never ends early.
        let ns = (data.inserted_at.max(self.base) - self.base) as u64 + ((1 << self.tick_log2) - 1);
        self.records
            .push(DenseRecord { key: data.key, time: (ns >> self.tick_log2).min(u32::MAX.into()) as u32 });
        self.values.push(data.value);
        self.len += 1;
        if data.is_live {
            self.states[place / 64].live |= 1 << (place % 64);
            self.live_len += 1;
        } else {
            self.remember(place as u32);
        }
        place as u32
    }

    /// Returns the key stored at `place`, even if its record has been removed. Panics if the place was never used.
    #[inline(always)]
    pub(super) fn key(&self, place: u32) -> &Key {
        &self.records[place as usize].key
    }

    /// Calls `visit` with up to `count` keys that cleanup will probably remove soon, so that the caller can prefetch
    /// their index buckets. Also prefetches the keys that later calls will read.
    ///
    /// The keys start `PREFETCH_DISTANCE` places after the first remembered record, and their states are not checked.
    /// Does nothing if an earlier call has already reached that place, or if the chunk has no remembered record.
    #[inline(always)]
    pub(super) fn look_ahead(&mut self, count: u32, visit: impl Fn(&Key)) {
        let from = self.first_remembered.min(MAX_CAPACITY) as usize + PREFETCH_DISTANCE;
        if from < self.prefetched_until as usize {
            return;
        }
        for place in from..from + count as usize {
            let Some(record) = self.records.get(place) else { break };
            prefetch(std::ptr::from_ref(record).wrapping_add(PREFETCH_DISTANCE));
            visit(&record.key);
            self.prefetched_until = place as u32 + 1;
        }
    }

    /// Returns the keys of up to `PREFETCH_DISTANCE` places, starting at the first remembered record. `look_ahead`
    /// starts beyond these keys, so they need their own prefetch before cleanup enters the chunk.
    pub(super) fn first_keys(&self) -> impl Iterator<Item = &Key> {
        self.records
            .iter()
            .skip(self.first_remembered as usize)
            .take(PREFETCH_DISTANCE)
            .map(|record| &record.key)
    }

    /// Returns the insertion time stored at `place`, in nanoseconds. Returns `NEVER` for an unused place or `NONE`, so
    /// callers can pass `first_remembered` without checking it.
    #[inline(always)]
    pub(super) fn time(&self, place: u32) -> i64 {
        let Some(record) = self.records.get(place as usize) else { return NEVER };
        self.base + (i64::from(record.time) << self.tick_log2)
    }

    /// Returns whether `place` holds a live record. Accepts any place below `MAX_CAPACITY`, even an unused one.
    #[inline(always)]
    pub(super) fn is_live(&self, place: u32) -> bool {
        self.states[place as usize / 64].live >> (place % 64) & 1 != 0
    }

    /// Returns a copy of the record at `place`, which must hold one. The value is 0 if the chunk's value array has been
    /// released.
    #[inline]
    pub(super) fn data(&self, place: u32) -> RecordData {
        let value = self.values.get(place as usize).copied().unwrap_or(0);
        RecordData {
            key: *self.key(place),
            value,
            inserted_at: self.time(place),
            is_live: self.is_live(place),
        }
    }

    /// Returns the first place at or after `place` that holds a record in the `wanted` state, or `None`. The search
    /// tests 64 places at a time, so it takes at most 16 steps.
    #[inline(always)]
    pub(super) fn next(&self, place: u32, wanted: Wanted) -> Option<u32> {
        let (mut word, mut mask) = (place / 64, !0 << (place % 64));
        while word * 64 < self.next_place() {
            let StateBits { live, remembered } = self.states[word as usize];
            let bits = match wanted {
                Wanted::Live => live,
                Wanted::Remembered => remembered,
                Wanted::Any => live | remembered,
            };
            if bits & mask != 0 {
                return Some(word * 64 + (bits & mask).trailing_zeros());
            }
            (word, mask) = (word + 1, !0);
        }
        None
    }

    /// Marks the next live record as visited by `gc`, provided that it precedes all remembered records of the chunk and
    /// was inserted at or before `deadline`. Returns whether there was such a record. The record stays live: `gc` only
    /// counts it against its work limit.
    pub(super) fn visit_live(&mut self, deadline: i64) -> bool {
        if self.live_len == 0 {
            return false;
        }
        let next = self.next(self.gc_visited_until, Wanted::Live);
        let next = next.filter(|place| *place < self.first_remembered && self.time(*place) <= deadline);
        next.inspect(|place| self.gc_visited_until = place + 1).is_some()
    }

    /// Changes the record at `place`, which must be live, to remembered.
    #[inline(always)]
    pub(super) fn erase(&mut self, place: u32) {
        self.states[place as usize / 64].live &= !(1 << (place % 64));
        self.live_len -= 1;
        self.remember(place);
    }

    #[inline(always)]
    fn remember(&mut self, place: u32) {
        self.states[place as usize / 64].remembered |= 1 << (place % 64);
        self.first_remembered = self.first_remembered.min(place);
    }

    /// Removes the record at `place`, which must be live, without remembering it. No memory is freed.
    #[inline(always)]
    pub(super) fn remove_live(&mut self, place: u32) {
        self.states[place as usize / 64].live &= !(1 << (place % 64));
        self.live_len -= 1;
        self.len -= 1;
    }

    /// Removes the record at `place`, which must be remembered, and advances `first_remembered` if it pointed there.
    #[inline(always)]
    pub(super) fn remove_remembered(&mut self, place: u32) {
        let bits = &mut self.states[place as usize / 64].remembered;
        *bits &= !(1 << (place % 64));
        self.len -= 1;
        if place == self.first_remembered {
            self.first_remembered = match *bits {
                0 => self.next(place, Wanted::Remembered).unwrap_or(NONE),
                bits => place / 64 * 64 + bits.trailing_zeros(),
            };
        }
    }

    /// Detaches and returns the value array, or returns `None` if the chunk has none. Afterwards, all values read as 0,
    /// and nothing may be pushed until the next `reset`.
    pub(super) fn take_values(&mut self) -> Option<Values> {
        let values = &mut self.values;
        (values.capacity() > 0).then(|| std::mem::replace(values, Vec::new_in(values.allocator().clone())))
    }
}
