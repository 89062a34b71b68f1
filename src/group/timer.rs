//! A group's clock, which counts the host's ticks, and the queues that it has to look at again later.

use super::lists::{Lists, Slot};
use super::rules::{POLLING_TICKS, QUIET_TICKS};
use crate::error::Result;
use crate::memory::{Heap, reserve};
use allocator_api2::vec::Vec;

/// The shortest wait that means anything: the first tick may come at once.
const TWO_TICKS: u64 = 2;

/// Why the group has to look at a queue again. A queue has one deadline at most for each reason.
#[derive(Clone, Copy)]
pub enum Deadline {
    Reminder,
    /// A notice waits at the queue's own tracker.
    Notice,
    /// The queue becomes quiet.
    Quiet,
    /// The queue stops expecting its consumers.
    Absence,
}

impl Deadline {
    pub const ALL: [Deadline; 4] = [Deadline::Reminder, Deadline::Absence, Deadline::Quiet, Deadline::Notice];

    fn ticks(self) -> u64 {
        match self {
            Deadline::Reminder | Deadline::Notice => TWO_TICKS,
            Deadline::Quiet => QUIET_TICKS,
            Deadline::Absence => POLLING_TICKS,
        }
    }
}

pub struct Timer {
    now: u64,
    deadlines: [Deadlines; Deadline::ALL.len()],
}

impl Timer {
    pub fn new(heap: &Heap) -> Timer {
        Timer { now: 0, deadlines: Deadline::ALL.map(|_| Deadlines::new(heap)) }
    }

    pub fn grow(&mut self, slots: usize) -> Result<()> {
        self.deadlines.iter_mut().try_for_each(|deadlines| deadlines.grow(slots))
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
        self.start(Deadline::Reminder, slot);
    }

    /// A deadline that is running stays as it is.
    pub fn start(&mut self, deadline: Deadline, slot: Slot) {
        self.deadlines[deadline as usize].add(slot, self.now + deadline.ticks());
    }

    pub fn cancel(&mut self, deadline: Deadline, slot: Slot) {
        self.deadlines[deadline as usize].order.remove(slot);
    }

    #[inline]
    pub fn take_due(&mut self, deadline: Deadline) -> Option<Slot> {
        self.deadlines[deadline as usize].take_due(self.now)
    }

    /// A queue is removed.
    pub fn forget(&mut self, slot: Slot) {
        Deadline::ALL.into_iter().for_each(|deadline| self.cancel(deadline, slot));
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
