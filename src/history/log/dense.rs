//! The usual form of a chunk: arrays with an element for each place, and bits that tell which are in use.

use super::{LATEST, MAX_ROWS, NEVER, NONE, Row, Wanted};
use crate::error::{Error, Result};
use crate::history::Key;
use crate::history::index::prefetch;
use crate::memory::Heap;
use allocator_api2::{boxed::Box, vec::Vec};

/// Windows are shorter than this many ticks: a quarter of what a chunk can tell apart.
const MAX_WINDOW_TICKS: u64 = 1 << 30;
/// The most records of a thin chunk.
const MAX_THIN_RECORDS: u32 = 64;
/// Cleanup prefetches buckets this many records ahead, and keys twice as many.
const PREFETCH_DISTANCE: usize = 8;

pub(super) type Values = Vec<u64, Heap>;

/// What remains of a message until its window has ended: 20 bytes.
#[derive(Clone, Copy)]
struct Record {
    key: Key,
    /// Ticks since the chunk's `base`.
    time: u32,
}

/// The states of 64 places. A place with neither bit has no record.
#[derive(Clone, Copy, Default)]
struct StateBits {
    live: u64,
    remembered: u64,
}

// The fields that each call needs come first, so that they share cache lines.
#[repr(C)]
pub(super) struct Dense {
    /// Records, live and remembered.
    pub(super) len: u32,
    pub(super) live_len: u32,
    /// The place of the first remembered record, or `NONE`.
    pub(super) first_remembered: u32,
    /// A tick is 2^tick_log2 ns: less than a millionth of the window.
    tick_log2: u32,
    base: i64,
    /// `look_ahead` has passed on the keys before this place.
    prefetched_until: u32,
    /// `gc` has visited the live records before this place.
    gc_visited_until: u32,
    records: Vec<Record, Heap>,
    /// One value per place, or none if no record needs its value.
    values: Values,
    states: [StateBits; MAX_ROWS as usize / 64],
}

impl Dense {
    /// A chunk for `rows` records, without values.
    pub(super) fn new(rows: u32, heap: &Heap) -> Result<Box<Dense, Heap>> {
        let mut records = Vec::new_in(heap.clone());
        records.try_reserve_exact(rows as usize).map_err(|_| Error::NoMemory)?;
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

    /// Empties the chunk, and prepares it for records that are added from `now` on. Returns the first and the
    /// last time at which one may be added: what is older than `base` must have expired then, since its time
    /// counts as `base`.
    pub(super) fn reset(&mut self, values: Values, now: i64, window: i64) -> (i64, i64) {
        self.records.clear();
        self.values = values;
        self.states = Default::default();
        (self.len, self.live_len, self.first_remembered) = (0, 0, NONE);
        (self.prefetched_until, self.gc_visited_until) = (0, 0);
        self.tick_log2 = (64 - window.leading_zeros()).saturating_sub(MAX_WINDOW_TICKS.ilog2());
        let quarter_span = (MAX_WINDOW_TICKS << self.tick_log2) as i64;
        let span = i64::from(u32::MAX) << self.tick_log2;
        self.base = now.saturating_sub(2 * quarter_span).min(LATEST - span);
        (now.saturating_sub(quarter_span), self.base + span)
    }

    pub(super) fn capacity(&self) -> u32 {
        self.records.capacity() as u32
    }

    /// The place of the next record that is added.
    pub(super) fn next_place(&self) -> u32 {
        self.records.len() as u32
    }

    #[inline(always)]
    pub(super) fn is_full(&self) -> bool {
        self.records.len() == self.records.capacity()
    }

    /// Whether so few records are left that they belong in a sparse chunk.
    #[inline(always)]
    pub(super) fn is_thin(&self) -> bool {
        self.len <= MAX_THIN_RECORDS && self.len <= self.capacity() / 4
    }

    /// Adds a record to a chunk that is not full, and returns its place.
    #[inline(always)]
    pub(super) fn push(&mut self, row: &Row) -> u32 {
        let place = self.records.len();
        // This keeps the code that grows vectors out of here.
        assert!(!self.is_full() && self.values.len() != self.values.capacity());
        // Rounded up, so that the window never ends early.
        let ns = (row.inserted_at.max(self.base) - self.base) as u64 + ((1 << self.tick_log2) - 1);
        self.records.push(Record { key: row.key, time: (ns >> self.tick_log2).min(u32::MAX.into()) as u32 });
        self.values.push(row.value);
        self.len += 1;
        if row.is_live {
            self.states[place / 64].live |= 1 << (place % 64);
            self.live_len += 1;
        } else {
            self.remember(place as u32);
        }
        place as u32
    }

    #[inline(always)]
    pub(super) fn key(&self, place: u32) -> &Key {
        &self.records[place as usize].key
    }

    /// Passes on `count` keys that cleanup will probably reach in a few steps, unless an earlier call has
    /// covered the first of them. Loads later ones into the cache.
    #[inline(always)]
    pub(super) fn look_ahead(&mut self, count: u32, visit: impl Fn(&Key)) {
        let from = self.first_remembered.min(MAX_ROWS) as usize + PREFETCH_DISTANCE;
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

    /// The keys that cleanup reaches before those of `look_ahead`.
    pub(super) fn first_keys(&self) -> impl Iterator<Item = &Key> {
        self.records
            .iter()
            .skip(self.first_remembered as usize)
            .take(PREFETCH_DISTANCE)
            .map(|record| &record.key)
    }

    /// The time of a record; `NEVER` for `NONE`.
    #[inline(always)]
    pub(super) fn time(&self, place: u32) -> i64 {
        let Some(record) = self.records.get(place as usize) else { return NEVER };
        self.base + (i64::from(record.time) << self.tick_log2)
    }

    #[inline(always)]
    pub(super) fn is_live(&self, place: u32) -> bool {
        self.states[place as usize / 64].live >> (place % 64) & 1 != 0
    }

    #[inline]
    pub(super) fn row(&self, place: u32) -> Row {
        let value = self.values.get(place as usize).copied().unwrap_or(0);
        Row { key: *self.key(place), value, inserted_at: self.time(place), is_live: self.is_live(place) }
    }

    /// The first record from a place on.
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

    /// Visits the next live record before the remembered ones, if there is one from `deadline` or earlier.
    pub(super) fn visit_live(&mut self, deadline: i64) -> bool {
        if self.live_len == 0 {
            return false;
        }
        let next = self.next(self.gc_visited_until, Wanted::Live);
        let next = next.filter(|place| *place < self.first_remembered && self.time(*place) <= deadline);
        next.inspect(|place| self.gc_visited_until = place + 1).is_some()
    }

    /// A live record becomes a remembered one.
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

    #[inline(always)]
    pub(super) fn remove_live(&mut self, place: u32) {
        self.states[place as usize / 64].live &= !(1 << (place % 64));
        self.live_len -= 1;
        self.len -= 1;
    }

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

    /// Takes the values away, if the chunk still has them.
    pub(super) fn take_values(&mut self) -> Option<Values> {
        let values = &mut self.values;
        (values.capacity() > 0).then(|| std::mem::replace(values, Vec::new_in(values.allocator().clone())))
    }
}
