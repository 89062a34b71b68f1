//! The only state of a group that other threads change: its pending events, and its wake-up callback.
//!
//! A group belongs to one thread, but any thread can free the memory that a queue waits for, or run short of memory.
//! That thread posts an event here, and invokes the wake-up callback if the group's thread has *armed* it before going
//! to sleep. The invariants rule out lost wake-ups and deadlocks.
//!
//! # Invariants
//! 1. The callback is armed only under the lock, and stays armed only if the inbox is empty at that moment. So either
//!    the group finds an event, or the posting thread finds the callback armed, and invokes it unless the group could
//!    not help.
//! 2. Every call of the group that can post an event disarms the callback first, so no call invokes its own group's
//!    callback. Nor can two groups wait for each other in their callbacks, because a callback starts only while its
//!    group is outside any call.
//! 3. None of the broker's code runs under the lock, not even its allocator.

use crate::error::Result;
use crate::group::eviction::EVICTION_PERCENT;
use crate::group::eviction::order::Rank;
use crate::group::eviction::order::exceeds_quota;
use crate::group::lists::{Lists, Slot};
use crate::group::quotas;
use crate::memory::{Heap, Shared};
use crate::sync::{self, Mutex};
use crate::usage::{Cause, Usage};
use crate::wake_up::{Callback, WakeUp};
use std::mem::{replace, take};

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Event {
    /// A parent of the group may be short of bytes.
    Shortage,
    /// A request has begun to wait at this queue's own tracker, or a reservation was refused there.
    Request(Slot),
    /// A pull from this queue may deliver messages.
    Ready(Slot),
}

/// Holds each event at most once.
struct Events {
    has_shortage: bool,
    /// A parent has refused a reservation since the last tick. This is not an event, and wakes nobody.
    has_refusal: bool,
    requests: Lists<1>,
    ready: Lists<1>,
    /// The group's `rank_for_wake_up` when the callback was armed.
    highest_rank: Rank,
}

impl Events {
    fn new(heap: &Heap) -> Events {
        Events {
            has_shortage: false,
            has_refusal: false,
            requests: Lists::new(heap),
            ready: Lists::new(heap),
            highest_rank: Rank::UNLISTED,
        }
    }

    fn is_empty(&self) -> bool {
        !self.has_shortage && self.requests.first(0).is_none() && self.ready.first(0).is_none()
    }
}

pub struct Inbox {
    events: Mutex<Events>,
    wake_up: Shared<WakeUp>,
}

/// Methods for any thread.
impl Inbox {
    pub fn post(&self, event: Event) {
        let mut events = sync::lock(&self.events);
        match event {
            Event::Shortage => events.has_shortage = true,
            Event::Request(slot) => events.requests.push(0, slot),
            Event::Ready(slot) => events.ready.push(0, slot),
        }
        let is_armed = self.wake_up.is_waiting();
        drop(events);
        if is_armed {
            self.wake_up.notify();
        }
    }

    /// Invokes the callback if it is armed, for work outside the inbox. The caller has published that work, and the
    /// group's thread checks for it after arming. Without the lock, each thread could miss the other's write.
    pub fn wake(&self) {
        let events = sync::lock(&self.events);
        let is_armed = self.wake_up.is_waiting();
        drop(events);
        if is_armed {
            self.wake_up.notify();
        }
    }

    /// Posts a possible shortage, but wakes the group only if the parent really is short and the group's rank exceeds a
    /// quota. A group with nothing to free keeps sleeping, and finds the event later, when its caches may have grown.
    pub fn check_parent(&self, parent: &Usage, cause: Cause) {
        if parent.limit() == 0 {
            return;
        }
        let mut events = sync::lock(&self.events);
        events.has_shortage = true;
        events.has_refusal |= cause == Cause::Refusal;
        let can_help =
            self.wake_up.is_waiting() && exceeds_quota(events.highest_rank, quotas::base_quota(parent));
        drop(events);
        if can_help
            && (cause != Cause::Request
                || !parent.is_below(EVICTION_PERCENT)
                || parent.shortage_of_oldest().is_some()
                || parent.low_watermark().is_some())
        {
            self.post(Event::Shortage);
        }
    }
}

/// Methods for the group's thread.
impl Inbox {
    /// The inbox is not allocated from the broker's heap, because other threads may hold it after the group and its
    /// allocator are gone.
    pub fn new(heap: &Heap) -> Result<Shared<Inbox>> {
        let wake_up = Shared::new(WakeUp::default(), &Heap::default())?;
        Shared::new(Inbox { events: Mutex::new(Events::new(heap)), wake_up }, &Heap::default())
    }

    /// Makes room for at least this many slots.
    pub fn grow(&self, slots: usize, heap: &Heap) -> Result<()> {
        if slots <= sync::lock(&self.events).ready.slots() {
            return Ok(());
        }
        let mut larger = Events::new(heap);
        larger.requests.grow(slots.next_power_of_two())?;
        larger.ready.grow(slots.next_power_of_two())?;

        let mut events = sync::lock(&self.events);
        larger.has_shortage = events.has_shortage;
        larger.has_refusal = events.has_refusal;
        larger.requests.copy_from(&events.requests);
        larger.ready.copy_from(&events.ready);
        let _dropped_after_the_lock = replace(&mut *events, larger);
        drop(events);
        Ok(())
    }

    /// Returns whether a parent has refused a reservation since the last call.
    pub fn take_refusal(&self) -> bool {
        take(&mut sync::lock(&self.events).has_refusal)
    }

    /// Returns the next event, or else arms the callback. Ready queues come last, unless `prefers_ready`.
    #[inline(always)]
    pub fn take_or_arm(&self, highest_rank: Rank, prefers_ready: bool) -> Option<Event> {
        let mut events = sync::lock(&self.events);
        if !prefers_ready || events.ready.first(0).is_none() {
            if take(&mut events.has_shortage) {
                return Some(Event::Shortage);
            }
            if let Some(slot) = events.requests.pop(0) {
                return Some(Event::Request(slot));
            }
        }
        let ready = events.ready.pop(0).map(Event::Ready);
        if ready.is_none() {
            events.highest_rank = highest_rank;
            self.wake_up.set_waiting(true);
        }
        ready
    }

    /// Arms the callback and returns true, unless an event is pending.
    pub fn arm_if_empty(&self, highest_rank: Rank) -> bool {
        let mut events = sync::lock(&self.events);
        if events.is_empty() {
            events.highest_rank = highest_rank;
            self.wake_up.set_waiting(true);
        }
        events.is_empty()
    }

    pub fn has_futures(&self) -> bool {
        self.wake_up.has_futures()
    }

    /// Completes when an event is posted, or at `complete_futures`.
    pub fn future(&self, highest_rank: Rank) -> impl Future<Output = ()> + Send + use<> {
        let mut events = sync::lock(&self.events);
        events.highest_rank = highest_rank;
        self.wake_up.set_waiting(true);
        drop(events);
        // Create the future before checking again, because a thread that posts earlier finds nobody to wake.
        let future = self.wake_up.future();
        if !sync::lock(&self.events).is_empty() {
            self.disarm();
            self.complete_futures();
        }
        future
    }

    #[inline]
    pub fn is_armed(&self) -> bool {
        self.wake_up.is_waiting()
    }

    pub fn disarm(&self) {
        self.wake_up.set_waiting(false);
    }

    pub fn complete_futures(&self) {
        self.wake_up.complete_futures();
    }

    /// Blocks until a running call of the old callback has returned, unless called from inside it.
    pub fn set_wake_up_callback(&self, wake_up: Option<Callback>) {
        self.wake_up.set_callback(wake_up);
    }

    pub fn has_any_ready(&self) -> bool {
        sync::lock(&self.events).ready.listed() > 0
    }

    pub fn has_ready(&self, slot: Slot) -> bool {
        sync::lock(&self.events).ready.contains(slot)
    }

    /// Removes a queue's ready event, because its consumers have left.
    pub fn remove_ready(&self, slot: Slot) {
        sync::lock(&self.events).ready.remove(slot);
    }

    /// Removes all events of a queue that is being removed.
    pub fn remove_all(&self, slot: Slot) {
        let mut events = sync::lock(&self.events);
        events.requests.remove(slot);
        events.ready.remove(slot);
    }

    /// Frees what was allocated from the broker's heap, when the group is dropped.
    pub fn close(&self) {
        self.complete_futures();
        let _dropped_after_the_lock = replace(&mut *sync::lock(&self.events), Events::new(&Heap::default()));
    }
}
