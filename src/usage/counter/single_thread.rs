//! Lets a thread that has had a counter to itself for a while count without a locked instruction.
//!
//! This is biased locking, except that nobody waits for the owner to leave a critical section. A thread that becomes
//! the *owner* moves the count from `total` into a private *slot*, which it then changes with a plain load and store.
//! It *parks* `total` at a value above every bound and limit. Other threads therefore need no extra check: their
//! additions are out of bounds, and their reservations do not fit. On that slow path, they *disown* the counter, which
//! moves the count back. Queries normally just read the slot.
//!
//! ```text
//!   the owner                          another thread, under the counter's lock
//!   1. does `unit` name me?            a. unit = 0
//!   2. slot = slot + change            b. end the owner's generation, with a heavy fence (`membarrier.rs`)
//!   3. light fence                     c. count = swap(slot, PARKED)
//!   4. is my generation current?       d. total += count - PARKED
//! ```
//!
//! The fences ensure that step c sees step 2, or that step 4 sees step b. If step 4 fails, the owner takes the lock and
//! looks at its slot. `PARKED` means that step c has included the change. Any other value is a store that came too
//! late, so the thread repeats its change on `total`.
//!
//! An owner counts only within a *range* that lies inside the bounds, below the limit and not below 0. If a change
//! leaves that range, the owner *steps down*, which needs no fence, and continues as in exact mode. So waiting
//! requests, listeners and the check for excess releases need not know about owners.
//!
//! # Invariants
//! 1. The owner changes only under the counter's lock, and a thread only ever appoints itself. For the holder of that
//!    lock, `unit` is negative exactly if `total` is parked.
//! 2. `make_exact` disowns, so `low` and the limit never change during an ownership, and `high` can only become
//!    invalid. No owner is appointed if the counter has shards or a reservation is in line.
//! 3. A thread that another has disowned may have been preempted after step 1, and may store at any later time. Its
//!    slot therefore stays reserved for it until it steps down itself. If both slots are reserved in this way, no third
//!    thread can become the owner.
//! 4. A thread whose addition has hit the parked `total` does not return before the counter is disowned. So the owner's
//!    slot includes every change that has returned.
//! 5. An owner stores a reservation only if the result is within its range, and so below the limit. Other threads can
//!    reserve only after disowning.

use super::percent::NEVER;
use super::{Counter, Generations, SlowPath, State};
use crate::sync::{self, AtomicI64, Ordering::*, ShortHint};
use std::cell::UnsafeCell;

/// The value of `total`, or of a slot, while it does not hold the count. It is halfway between `NEVER` and `i64::MAX`,
/// so that it stays out of bounds while threads add to it.
const PARKED: i64 = 3 << 61;
/// With two slots, a counter can get a new owner although the previous one never returns (invariant 3).
const SLOTS: usize = 2;

/// How many consecutive sampled changes a thread needs to become the owner. They span at least 7,700 changes.
const SAMPLES_TO_OWN: u16 = 255;
/// Replaces `SAMPLES_TO_OWN` after another thread has disowned the counter, and spans about 2 million changes. Each
/// hand-over can pause the ownership of all counters, so a counter that threads take turns at must cause few of them.
const SAMPLES_TO_OWN_AGAIN: u16 = 4096;

/// The thread that may become the owner. Its fields are used under the counter's lock. They are hints, which loom
/// does not see, because the hash differs between the runs of a model.
pub(super) struct Candidate {
    /// A hash of the thread that made the last sampled change.
    thread: ShortHint,
    /// How many more sampled changes that thread has to make before it becomes the owner.
    samples_left: ShortHint,
}

/// The state of a counter's ownership, apart from the owner's identity, which is in `Counter::unit`. The fields after
/// `holders` share one cache line.
#[repr(C)]
pub(super) struct Ownership {
    /// The `thread_pointer` of the thread for which each slot is reserved, or 0. It is used under the counter's lock.
    holders: [AtomicI64; SLOTS],
    /// The count minus `Counter::range_start`, so that one unsigned comparison checks both ends of the range.
    slots: [AtomicI64; SLOTS],
    /// The length of the range, for the holder of each slot.
    spans: [Private; SLOTS],
    /// The generation in which each slot was granted.
    granted_in: [Private; SLOTS],
    pub(super) generations: &'static Generations,
}

/// A number that belongs to a slot. Only the slot's holder writes it, under the counter's lock. It is read by that
/// thread, or under that lock. Unlike an atomic load, such a read can be an operand of a comparison, which saves an
/// instruction.
#[derive(Default)]
struct Private(UnsafeCell<u64>);

// SAFETY: no access to the number races with a write, as described above.
unsafe impl Sync for Private {}

impl Private {
    #[inline(always)]
    fn get(&self) -> u64 {
        // SAFETY: the callers in this file hold the slot or the counter's lock, and `set` requires both.
        unsafe { *self.0.get() }
    }

    fn set(&self, value: u64) {
        // SAFETY: only `try_own` calls this, which holds both the slot and the counter's lock.
        unsafe { *self.0.get() = value };
    }
}

/// The index of the slot that is reserved for the current thread, which was the owner when it last looked.
#[derive(Clone, Copy)]
pub(in crate::usage) struct OwnSlot(usize);

impl OwnSlot {
    /// Step 1. An owned counter's `unit` is the index of the owner's slot minus its `thread_pointer`.
    #[inline(always)]
    pub(in crate::usage) fn from_unit(unit: i64, thread: i64) -> Option<OwnSlot> {
        let index = unit.wrapping_add(thread) as usize;
        (index < SLOTS).then_some(OwnSlot(index))
    }
}

/// Whether a value of `total` may be the parked one. A count of more than 4 EiB looks the same, so only `unit` can tell
/// for sure, under the counter's lock.
#[inline(always)]
pub(super) fn may_be_parked(total: i64) -> bool {
    total > NEVER
}

fn slot_index(unit: i64) -> usize {
    unit as usize % SLOTS
}

impl Candidate {
    pub(super) fn new() -> Candidate {
        Candidate { thread: ShortHint::new(0), samples_left: ShortHint::new(SAMPLES_TO_OWN) }
    }

    /// Records the thread of a sampled change, and returns whether it has had the counter to itself for long enough. A
    /// wrong verdict, for example after a hash collision, can only cost a heavy fence.
    pub(super) fn sample(&self) -> bool {
        let thread = ((sync::thread_pointer() as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 48) as u16;
        let mut left = self.samples_left.load(Relaxed);
        if self.thread.load(Relaxed) == thread {
            left = left.saturating_sub(1);
        } else {
            self.thread.store(thread, Relaxed);
            left = left.max(SAMPLES_TO_OWN);
        }
        self.samples_left.store(left, Relaxed);
        left == 0
    }
}

impl Ownership {
    pub(super) fn new() -> Ownership {
        Ownership {
            slots: [PARKED; SLOTS].map(AtomicI64::new),
            spans: Default::default(),
            granted_in: Default::default(),
            generations: Generations::of_this_library(),
            holders: Default::default(),
        }
    }

    /// Returns the slot that is reserved for `thread`, or a free slot for 0.
    fn slot_of(&self, thread: i64) -> Option<usize> {
        self.holders.iter().position(|holder| holder.load(Relaxed) == thread)
    }
}

impl Counter {
    #[inline(always)]
    pub(in crate::usage) fn has_owner(&self) -> bool {
        self.unit.load(Acquire) < 0
    }

    /// Returns this thread's slot, if the thread is the owner.
    #[inline]
    pub(in crate::usage) fn own_slot(&self) -> Option<OwnSlot> {
        OwnSlot::from_unit(self.unit.load(Relaxed), sync::thread_pointer())
    }

    /// The owner's fast path for a change. Returns `None` if nothing remains to be done.
    #[inline(always)]
    pub(in crate::usage) fn add_as_owner(&self, slot: OwnSlot, change: i64) -> Option<SlowPath> {
        self.store_as_owner(slot, self.slot_after(slot, change))
    }

    /// The owner's fast path for a reservation (invariant 5).
    #[inline(always)]
    pub(super) fn reserve_as_owner(&self, slot: OwnSlot, bytes: i64) -> Option<SlowPath> {
        let value = self.slot_after(slot, bytes);
        if self.is_in_range(slot, value) {
            self.store_as_owner(slot, value)
        } else {
            Some(SlowPath::NotCounted)
        }
    }

    #[inline(always)]
    pub(in crate::usage) fn slot_after(&self, OwnSlot(index): OwnSlot, change: i64) -> i64 {
        self.ownership.slots[index].load(Relaxed).wrapping_add(change)
    }

    /// Returns the lowest count in the owner's range, which does not change during an ownership (invariant 2).
    #[inline]
    fn range_start(&self) -> i64 {
        self.low.load(Acquire).max(0)
    }

    #[inline(always)]
    fn is_in_range(&self, OwnSlot(index): OwnSlot, value: i64) -> bool {
        (value as u64) < self.ownership.spans[index].get()
    }

    /// Steps 2 to 4. An owner skips `countdown`, because it need not sample for contention.
    #[inline(always)]
    pub(in crate::usage) fn store_as_owner(&self, slot: OwnSlot, value: i64) -> Option<SlowPath> {
        // Loom does not order a store against a concurrent swap, as every CPU and the language do.
        if cfg!(loom) {
            self.ownership.slots[slot.0].swap(value, Release);
        } else {
            self.ownership.slots[slot.0].store(value, Release);
        }
        sync::light_fence();
        if self.is_in_range(slot, value)
            && self.ownership.generations.current() == self.ownership.granted_in[slot.0].get()
        {
            return None;
        }
        std::hint::cold_path();
        Some(SlowPath::StepDown)
    }

    /// Makes this thread the owner for `generation`, if the counter allows that. The caller holds the counter's lock.
    pub(super) fn try_own(&self, _: &State, generation: u64) {
        let (ownership, thread) = (&self.ownership, sync::thread_pointer());
        // A pointer with a tag in its top byte could make `unit` positive, or overflow the arithmetic on it.
        let is_possible = (1..1 << 57).contains(&thread)
            && !self.has_owner()
            && !self.shards.exist()
            && !self.has_reservation_in_line();
        if !is_possible {
            return;
        }
        let Some(index) = ownership.slot_of(thread).or_else(|| ownership.slot_of(0)) else { return };
        let range = self.range_start()..self.high.load(Relaxed).min(self.limit());
        let park = |total| range.contains(&total).then_some(PARKED);
        let Ok(count) = self.total.try_update(AcqRel, Relaxed, park) else { return };
        ownership.holders[index].store(thread, Relaxed);
        ownership.spans[index].set((range.end - range.start) as u64);
        ownership.granted_in[index].set(generation);
        ownership.slots[index].store(count - range.start, Release);
        self.unit.store(index as i64 - thread, Release);
    }

    /// Steps a to d, if the counter has an owner. The caller holds the counter's lock.
    pub(super) fn disown(&self, _: &State) {
        let (ownership, unit) = (&self.ownership, self.unit.load(Relaxed));
        if unit >= 0 {
            return;
        }
        let index = slot_index(unit);
        let is_owner = self.own_slot().is_some();
        self.unit.store(0, Release);
        // `read_owned` must not combine this ownership's slot with a later `low`. That field is stored with release
        // ordering, so a reader that acquires a later value also sees this epoch.
        self.epoch.store(self.epoch.load(Relaxed).wrapping_add(2), Release);
        let slot = if is_owner {
            ownership.holders[index].store(0, Relaxed);
            ownership.slots[index].load(Relaxed)
        } else {
            ownership.generations.end(ownership.granted_in[index].get());
            self.candidate.samples_left.store(SAMPLES_TO_OWN_AGAIN, Relaxed);
            ownership.slots[index].swap(PARKED, AcqRel)
        };
        self.total.fetch_add((self.range_start() + slot).wrapping_sub(PARKED), AcqRel);
    }

    /// Disowns the counter if it has an owner, and returns `total`.
    #[cold]
    pub(super) fn disown_and_read(&self) -> i64 {
        let state = sync::lock(&self.state);
        self.disown(&state);
        self.total.load(Acquire)
    }

    /// Gives up this thread's slot after `SlowPath::StepDown`, and returns whether its last store has been counted.
    #[cold]
    pub(super) fn release_slot(&self) -> bool {
        let (ownership, state) = (&self.ownership, sync::lock(&self.state));
        if self.own_slot().is_some() {
            self.disown(&state);
            return true;
        }
        ownership.slot_of(sync::thread_pointer()).is_none_or(|index| {
            ownership.holders[index].store(0, Relaxed);
            ownership.slots[index].load(Relaxed) == PARKED
        })
    }

    /// Returns the count without locking, or `None` if the counter has no owner or changes it during the call.
    #[inline]
    pub(super) fn read_owned(&self) -> Option<i64> {
        let (epoch, unit) = (self.epoch.load(Acquire), self.unit.load(Acquire));
        let slot = self.ownership.slots[slot_index(unit)].load(Acquire);
        let start = self.range_start();
        (unit < 0 && !may_be_parked(slot) && self.epoch.load(Relaxed) == epoch).then(|| start + slot)
    }

    /// Returns the usage plus any precharge. The result can be wrong while the owner changes.
    #[cfg(feature = "engine")]
    #[inline(always)]
    pub(in crate::usage) fn estimate(&self) -> i64 {
        match self.unit.load(Relaxed) {
            0.. => self.total.load(Relaxed),
            unit => self.range_start().wrapping_add(self.ownership.slots[slot_index(unit)].load(Relaxed)),
        }
    }

    /// Returns what `total` would be without an owner. The caller holds the counter's lock.
    pub(super) fn total_with_owner(&self, _: &State) -> i64 {
        match self.unit.load(Relaxed) {
            0.. => self.total.load(Acquire),
            unit => self.range_start() + self.ownership.slots[slot_index(unit)].load(Acquire),
        }
    }
}
