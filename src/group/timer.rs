//! A group's clock, which counts the host's ticks, and the queues that it has to look at again later.

use super::lists::{Lists, Slot};
use super::rules::POLLING_TICKS;
use crate::error::Result;
use crate::memory::{Heap, reserve};
use allocator_api2::vec::Vec;

/// The shortest wait that means anything: the first tick may come at once.
const TWO_TICKS: u64 = 2;

pub struct Timer {
    now: u64,
    /// Each is due after two ticks.
    reminders: Deadlines,
    /// The queues that expect their consumers back.
    absences: Deadlines,
}

impl Timer {
    pub fn new(heap: &Heap) -> Timer {
        Timer { now: 0, reminders: Deadlines::new(heap), absences: Deadlines::new(heap) }
    }

    pub fn grow(&mut self, slots: usize) -> Result<()> {
        self.reminders.grow(slots)?;
        self.absences.grow(slots)
    }

    pub fn now(&self) -> u64 {
        self.now
    }

    pub fn tick(&mut self) {
        self.now += 1;
    }

    /// `then` is an earlier value of `now`.
    pub fn is_two_ticks_ago(&self, then: u64) -> bool {
        then + TWO_TICKS <= self.now
    }

    pub fn remind(&mut self, slot: Slot) {
        self.reminders.add(slot, self.now + TWO_TICKS);
    }

    pub fn take_due(&mut self) -> Option<Slot> {
        self.reminders.take_due(self.now)
    }

    pub fn begin_absence(&mut self, slot: Slot) {
        self.absences.add(slot, self.now + POLLING_TICKS);
    }

    pub fn end_absence(&mut self, slot: Slot) {
        self.absences.order.remove(slot);
    }

    pub fn take_long_absent(&mut self) -> Option<Slot> {
        self.absences.take_due(self.now)
    }

    /// A queue is removed.
    pub fn forget(&mut self, slot: Slot) {
        self.reminders.order.remove(slot);
        self.end_absence(slot);
    }
}

/// One tick at most for each slot. They must be added in rising order.
struct Deadlines {
    order: Lists<1>,
    ticks: Vec<u64, Heap>,
}

impl Deadlines {
    fn new(heap: &Heap) -> Deadlines {
        Deadlines { order: Lists::new(heap), ticks: Vec::new_in(heap.clone()) }
    }

    fn grow(&mut self, slots: usize) -> Result<()> {
        self.order.grow(slots)?;
        let more = slots.saturating_sub(self.ticks.len());
        reserve(&mut self.ticks, more)?;
        self.ticks.resize(self.ticks.len() + more, 0);
        Ok(())
    }

    /// A deadline that the slot has already stays as it is.
    fn add(&mut self, slot: Slot, tick: u64) {
        if !self.order.contains(slot) {
            self.order.push(0, slot);
            self.ticks[slot as usize] = tick;
        }
    }

    fn take_due(&mut self, now: u64) -> Option<Slot> {
        let first = self.order.first(0).filter(|first| self.ticks[*first as usize] <= now)?;
        self.order.remove(first);
        Some(first)
    }
}
