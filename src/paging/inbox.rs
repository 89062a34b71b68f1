//! The only state of a group that other threads change: its pending events, and its wake-up callback.
//!
//! A group belongs to one thread, but any thread can free the memory that a queue waits for, or run short of memory.
//! That thread posts an event here, and invokes the callback if the group's thread has *armed* it before going to
//! sleep.
//!
//! # Invariants
//! 1. A posting thread sets `has_events` and then swaps the armed flag, whereas the group swaps that flag and then
//!    reads `has_events`. So either the callback runs, or the group finds the event.
//! 2. Every call of the group that can post an event disarms the callback first, so no call invokes its own group's
//!    callback. Nor can two groups wait for each other in their callbacks.
//! 3. None of the broker's code runs under the lock, not even its allocator.

use super::lists::{Lists, Slot};
use crate::error::Result;
use crate::memory::{Heap, Shared};
use crate::sync::{AtomicBool, Mutex, Ordering::Relaxed, lock};
use crate::wake_up::WakeUp;
use std::mem::{replace, take};

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Event {
    /// A shortage of memory may have begun or ended at a parent.
    Shortage,
    /// The same at this queue's own tracker.
    Queue(Slot),
}

/// Holds each event at most once.
struct Events {
    has_shortage: bool,
    queues: Lists<1>,
}

pub struct Inbox {
    events: Mutex<Events>,
    has_events: AtomicBool,
    pub(super) wake_up: Shared<WakeUp>,
}

/// Methods for any thread.
impl Inbox {
    pub fn post(&self, event: Event) {
        let mut events = lock(&self.events);
        match event {
            Event::Shortage => events.has_shortage = true,
            Event::Queue(slot) => events.queues.push(0, slot),
        }
        self.has_events.store(true, Relaxed);
        drop(events);
        self.wake();
    }

    /// Invokes the callback if it is armed. For work outside the inbox, the caller has published that work, and the
    /// group's thread checks for it after arming.
    pub fn wake(&self) {
        self.wake_up.notify();
    }

    #[cfg(all(test, loom))]
    pub fn is_armed(&self) -> bool {
        self.wake_up.is_waiting()
    }
}

/// Methods for the group's thread.
impl Inbox {
    /// The inbox is not allocated from the broker's heap, because other threads may hold it after the group and its
    /// allocator are gone.
    pub(super) fn new() -> Result<Shared<Inbox>> {
        let heap = Heap::default();
        let events = Mutex::new(Events { has_shortage: false, queues: Lists::new(&heap) });
        let wake_up = Shared::new(WakeUp::default(), &heap)?;
        Shared::new(Inbox { events, has_events: AtomicBool::new(false), wake_up }, &heap)
    }

    /// Makes room for at least this many slots.
    pub(super) fn grow(&self, slots: usize, heap: &Heap) -> Result<()> {
        if slots > lock(&self.events).queues.slots() {
            let mut larger = Lists::new(heap);
            larger.grow(slots.next_power_of_two())?;
            let mut events = lock(&self.events);
            larger.copy_from(&events.queues);
            let _dropped_after_the_lock = replace(&mut events.queues, larger);
            drop(events);
        }
        Ok(())
    }

    #[inline(always)]
    pub(super) fn has_events(&self) -> bool {
        self.has_events.load(Relaxed)
    }

    pub(super) fn take(&self) -> Option<Event> {
        let mut events = lock(&self.events);
        let event = if take(&mut events.has_shortage) {
            Some(Event::Shortage)
        } else {
            events.queues.pop(0).map(Event::Queue)
        };
        self.has_events.store(events.queues.listed() > 0, Relaxed);
        event
    }

    /// Frees what was allocated from the broker's heap, when the group is dropped.
    pub(super) fn close(&self) {
        self.wake_up.complete_futures();
        let _dropped_after_the_lock = replace(&mut lock(&self.events).queues, Lists::new(&Heap::default()));
    }
}
