//! The group's clock, which counts the broker's ticks, and the deadlines of its queues.
//!
//! A tick must not scan all queues to find those that are due. All deadlines of one kind have the same length, so one
//! FIFO list per kind stays sorted, and a tick only checks the front of each.

use super::idle_queues::IDLE_TICKS;
use super::lists::{Lists, Slot, grow_to};
use super::queue::consumers::POLLING_TICKS;
use crate::error::Result;
use crate::memory::Heap;
use allocator_api2::vec::Vec;

/// The shortest wait that includes a whole tick interval, because the first tick may come at once.
pub const TWO_TICKS: u64 = 2;

/// Something that the group has to do for a queue in two ticks. A queue's reminders share one deadline, so a second one
/// can fire sooner.
#[derive(Clone, Copy)]
pub enum Reminder {
    /// Its pull has failed: make it ready again.
    FailedPull,
    /// Memory is reserved for its next pull: release it if that pull has not come.
    UnusedGrant,
    /// An eviction has unlisted it: list it again, because it may be inactive by now.
    Relist,
    /// A reservation lacks bytes at its own limit: evict within its quota if it is inactive.
    OwnLimit,
    /// `next_ready` has returned it while it was idle: let its credit expire if no pull has followed.
    UnusedCredit,
    /// It holds an incomplete page: check that again, and fail the read if it has waited long enough.
    HeldPage,
}

/// A set of reminders.
#[derive(Clone, Copy, Default)]
pub struct Reminders(u8);

impl Reminders {
    pub fn contains(self, reminder: Reminder) -> bool {
        self.0 & 1 << reminder as u8 != 0
    }
}

/// Why the group has to look at a queue again. A queue has one deadline at most for each reason.
#[derive(Clone, Copy)]
pub enum Deadline {
    /// The queue has one [`Reminder`] or more.
    Reminder,
    /// A low-watermark notification is pending at the queue's own tracker.
    LowWatermark,
    /// The queue becomes idle.
    Idle,
    /// The queue stops expecting another poll.
    PollTimeout,
}

impl Deadline {
    pub const ALL: [Deadline; 4] =
        [Deadline::Reminder, Deadline::PollTimeout, Deadline::Idle, Deadline::LowWatermark];

    fn ticks(self) -> u64 {
        match self {
            Deadline::Reminder | Deadline::LowWatermark => TWO_TICKS,
            Deadline::Idle => IDLE_TICKS,
            Deadline::PollTimeout => POLLING_TICKS,
        }
    }
}

pub struct Timer {
    now: u64,
    deadlines: [Deadlines; Deadline::ALL.len()],
    reminders: Vec<Reminders, Heap>,
}

impl Timer {
    pub fn new(heap: &Heap) -> Timer {
        Timer {
            now: 0,
            deadlines: Deadline::ALL.map(|_| Deadlines::new(heap)),
            reminders: Vec::new_in(heap.clone()),
        }
    }

    pub fn grow(&mut self, slots: usize) -> Result<()> {
        grow_to(&mut self.reminders, slots, Reminders::default())?;
        self.deadlines.iter_mut().try_for_each(|deadlines| deadlines.grow(slots))
    }

    pub fn now(&self) -> u64 {
        self.now
    }

    pub fn tick(&mut self) {
        self.now += 1;
    }

    pub fn remind(&mut self, reminder: Reminder, slot: Slot) {
        if !self.is_running(Deadline::Reminder, slot) {
            self.reminders[slot as usize] = Reminders::default();
            self.start(Deadline::Reminder, slot);
        }
        self.reminders[slot as usize].0 |= 1 << reminder as u8;
    }

    /// Withdraws a reminder, so that a later one of its kind does not inherit the rest of its time.
    pub fn cancel_reminder(&mut self, reminder: Reminder, slot: Slot) {
        self.reminders[slot as usize].0 &= !(1 << reminder as u8);
        if self.reminders[slot as usize].0 == 0 {
            self.cancel(Deadline::Reminder, slot);
        }
    }

    /// What the queue's `Deadline::Reminder` is for: the one that is running, or else the last.
    pub fn reminders(&self, slot: Slot) -> Reminders {
        self.reminders[slot as usize]
    }

    pub fn is_running(&self, deadline: Deadline, slot: Slot) -> bool {
        self.deadlines[deadline as usize].order.contains(slot)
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

    /// Cancels all deadlines of a queue that is being removed.
    pub fn forget(&mut self, slot: Slot) {
        Deadline::ALL.into_iter().for_each(|deadline| self.cancel(deadline, slot));
    }
}

/// At most one deadline per slot. They must be added in ascending order.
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
        grow_to(&mut self.ticks, slots, 0)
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
