//! A group's clock, which counts the host's ticks, and its *reminders*: the queues to look at again after a whole tick.

use super::lists::{Lists, Slot};
use crate::error::Result;
use crate::memory::{Heap, reserve};
use crate::sync;
use allocator_api2::vec::Vec;

pub struct Timer {
    now: u64,
    /// Requests with a lower ticket were made before the last tick, and before the one before that.
    last_ticket: u64,
    ticket_before: u64,
    /// In the order in which they were set.
    reminders: Lists<1>,
    /// The tick of each slot's reminder.
    set_at: Vec<u64, Heap>,
}

impl Timer {
    pub fn new(heap: &Heap) -> Timer {
        Timer {
            now: 0,
            last_ticket: 0,
            ticket_before: 0,
            reminders: Lists::new(heap),
            set_at: Vec::new_in(heap.clone()),
        }
    }

    pub fn grow(&mut self, slots: usize) -> Result<()> {
        self.reminders.grow(slots)?;
        let more = slots.saturating_sub(self.set_at.len());
        reserve(&mut self.set_at, more)?;
        self.set_at.resize(self.set_at.len() + more, 0);
        Ok(())
    }

    pub fn now(&self) -> u64 {
        self.now
    }

    pub fn tick(&mut self) {
        self.now += 1;
        self.ticket_before = std::mem::replace(&mut self.last_ticket, sync::next_number());
    }

    /// Whether a request has waited from one tick to the next.
    pub fn has_waited_a_tick(&self, ticket: u64) -> bool {
        ticket < self.ticket_before
    }

    /// A reminder that is set already stays as it is.
    pub fn remind(&mut self, slot: Slot) {
        if !self.reminders.contains(slot) {
            self.reminders.push(0, slot);
            self.set_at[slot as usize] = self.now;
        }
    }

    pub fn forget(&mut self, slot: Slot) {
        self.reminders.remove(slot);
    }

    /// Whether the time from one tick to the next has passed since `now` had this value. That takes two ticks, since the first one may
    /// come at once.
    pub fn is_a_tick_ago(&self, then: u64) -> bool {
        then + 2 <= self.now
    }

    pub fn take_due(&mut self) -> Option<Slot> {
        let first =
            self.reminders.first(0).filter(|first| self.is_a_tick_ago(self.set_at[*first as usize]))?;
        self.reminders.remove(first);
        Some(first)
    }
}
