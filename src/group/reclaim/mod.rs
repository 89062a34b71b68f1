//! Reclaims the memory of consumers that have stopped. A broker can also release a body itself, with `release_body`.
//!
//! A stopped consumer holds two things that evictions cannot take: the bodies of its messages in flight, and the part
//! of the cache that its last credit protects. The group reclaims both without knowing who the consumers are.
//!
//! **Bodies.** A sent body is needed only for a redelivery, so `sent` releases it if the queue is short of memory, and
//! otherwise *keeps* it. The shortage may come after the consumer has hung, from any thread and at any tracker above
//! the queue, so the group polls for it: a periodic *sweep* applies the same test to each queue with kept bodies.
//! A sweep also releases them below the reclaim percentage, if a reservation still waits after the evictions.
//! `sent_bodies.rs` implements this, and `requeue_allowance.rs` makes the one exception, in which `sent` leaves a
//! release to the sweep.
//!
//! **Credit.** `unused_credit.rs` expires an idle queue's credit, which then no longer protects its cache.
//!
//! # Invariants
//! 1. Who frees a body never depends on whether it was released, or a mistake would show only under memory pressure.
//!    Every call that ends a sent delivery either returns the body if there is one, leaves it with the group, or fails.
//! 2. Every queue with a kept body is in the sweep's list. Debug builds check this in `call.rs`.

pub(super) mod requeue_allowance;
mod sent_bodies;
mod unused_credit;

use super::call::MAX_STEPS_PER_CALL;
use super::lists::{Lists, Slot};
use crate::error::Result;
use crate::memory::Heap;

/// The highest percentage that the guarantee of progress covers.
const DEFAULT_PERCENT: u32 = 50;

/// A call releases at most this many bodies for one job, so that the event loop does not pause. Ticks release the rest.
pub(super) const MAX_RELEASES_PER_CALL: usize = 16 * MAX_STEPS_PER_CALL;

/// What one queue records for the release of its sent bodies.
#[derive(Default)]
pub struct ReclaimState {
    /// A body has been released or reported as sent.
    may_lack_bodies: bool,
    /// The queue had no kept body when it got its place in the sweep's list, but only a requeue or a suspension to
    /// expire.
    is_listed_without_bodies: bool,
    /// For how many more sweeps the last requeue counts as recent. Change it only through `set_requeue_sweeps_left`.
    requeue_sweeps_left: u8,
    /// For how many more sweeps the queue postpones no release, because a producer has lacked memory at its own limit.
    suspended_sweeps_left: u8,
    /// The highest sequence whose release `sent` has postponed. The sweep that makes those releases resets it to 0.
    last_postponed: u64,
    /// How many sweeps have passed since `last_postponed` was 0.
    postponed_sweeps: u8,
}

impl ReclaimState {
    pub fn may_lack_bodies(&self) -> bool {
        self.may_lack_bodies
    }
}

/// The group's state for its sweeps.
pub struct Reclaim {
    pub percent: u32,
    /// The queues that may have kept bodies or a recent requeue. Only sweeps prune the list, so that
    /// acknowledgements need not.
    holders: Lists<1>,
    /// How many queues the current sweep has yet to take from the front of that list.
    unswept: usize,
    /// The result of `is_parent_awaited` at the last tick.
    is_parent_awaited: bool,
    /// A waiting reservation has suspended the allowances until this tick, from which `is_parent_awaited` does so.
    suspended_until: u64,
    /// A queue may have postponed releases. If so, a sweep starts early when a parent is awaited.
    has_postponed: bool,
}

impl Reclaim {
    pub fn new(heap: &Heap) -> Reclaim {
        Reclaim {
            percent: DEFAULT_PERCENT,
            holders: Lists::new(heap),
            unswept: 0,
            is_parent_awaited: false,
            suspended_until: 0,
            has_postponed: false,
        }
    }

    pub fn grow(&mut self, slots: usize) -> Result<()> {
        self.holders.grow(slots)
    }

    #[inline(always)]
    pub fn add_to_sweep(&mut self, slot: Slot) {
        self.holders.push(0, slot);
    }

    pub fn will_sweep(&self, slot: Slot) -> bool {
        self.holders.contains(slot)
    }
}
