//! All that other threads may change: what the group has to look at, and the signal that wakes its thread.
//!
//! # Invariants
//! 1. The signal is *armed* only under the lock, and stays so only if the inbox is empty then. So a thread that posts either comes before that,
//!    and the group finds its post; or it comes after, and gives the signal, unless the group could not help.
//! 2. Each call of the group that can post disarms the signal first. So none runs its own group's signal. Nor can the calls of two
//!    groups wait for each other in their signals: a signal begins only while its group is in no call.
//! 3. No code of the host runs under the lock, not even its allocator.

use super::caches::Rank;
use super::lists::{Lists, Slot};
use super::rules::{EVICTION_PERCENT, exceeds_quota};
use super::{PagingPolicy, weights};
use crate::cursor::{Callback, Notifier};
use crate::error::Result;
use crate::memory::{Heap, Shared};
use crate::sync::{self, Mutex};
use crate::usage::{Cause, Usage};
use std::mem::{replace, take};

/// One thing to look at.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Event {
    /// A parent of the group may be short of bytes.
    Shortage,
    /// A reservation or a notice has begun to wait at the tracker of this queue, or a reservation was refused there.
    Request(Slot),
    /// A pull may return something.
    Ready(Slot),
}

/// Each post is there once at most.
struct Events {
    has_shortage: bool,
    /// A parent has refused a reservation since the last tick. This is no post, and wakes nobody.
    has_refusal: bool,
    requests: Lists<1>,
    ready: Lists<1>,
    /// The highest rank of the group's caches when the signal was armed.
    highest_rank: Rank,
    /// The group's policy, which decides whether that rank exceeds a quota.
    policy: PagingPolicy,
}

impl Events {
    fn new(heap: &Heap) -> Events {
        Events {
            has_shortage: false,
            has_refusal: false,
            requests: Lists::new(heap),
            ready: Lists::new(heap),
            highest_rank: Rank::UNLISTED,
            policy: PagingPolicy::default(),
        }
    }

    fn is_empty(&self) -> bool {
        !self.has_shortage && self.requests.first(0).is_none() && self.ready.first(0).is_none()
    }
}

pub struct Inbox {
    events: Mutex<Events>,
    wake_up: Shared<Notifier>,
}

/// The side of any thread.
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

    /// Gives the signal if it is armed, for work that is not in the inbox. The caller has published that work, and the group's thread
    /// looks for it after it has armed the signal. Without the lock, each thread could miss the other's write.
    pub fn wake(&self) {
        let events = sync::lock(&self.events);
        let is_armed = self.wake_up.is_waiting();
        drop(events);
        if is_armed {
            self.wake_up.notify();
        }
    }

    /// Posts a shortage. The signal follows only if this parent has one, and a cache exceeds its quota. A group that has nothing
    /// to give sleeps on, and finds the post when its caches may have grown.
    pub fn check_parent(&self, parent: &Usage, cause: Cause) {
        if parent.limit() == 0 {
            return;
        }
        let mut events = sync::lock(&self.events);
        events.has_shortage = true;
        events.has_refusal |= cause == Cause::Refusal;
        let can_help = self.wake_up.is_waiting()
            && exceeds_quota(events.highest_rank, weights::base_quota(events.policy, parent));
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

/// The side of the group's thread.
impl Inbox {
    /// The inbox itself is not in the host's heap: other threads may have it when the group and its allocator are gone.
    pub fn new(heap: &Heap) -> Result<Shared<Inbox>> {
        let wake_up = Shared::new(Notifier::default(), &Heap::default())?;
        Shared::new(Inbox { events: Mutex::new(Events::new(heap)), wake_up }, &Heap::default())
    }

    /// Makes room for at least so many slots.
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
        larger.policy = events.policy;
        larger.requests.copy_from(&events.requests);
        larger.ready.copy_from(&events.ready);
        let _dropped_after_the_lock = replace(&mut *events, larger);
        drop(events);
        Ok(())
    }

    pub fn set_policy(&self, policy: PagingPolicy) {
        sync::lock(&self.events).policy = policy;
    }

    /// Returns whether a parent has refused a reservation since the last call.
    pub fn take_refusal(&self) -> bool {
        take(&mut sync::lock(&self.events).has_refusal)
    }

    /// Returns the next post, or else arms the signal. Ready queues come last, unless `prefers_ready`.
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

    /// Returns false if there is a post, and then leaves the signal as it is.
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

    /// Completes when there is a post, or at `complete_futures`.
    pub fn future(&self, highest_rank: Rank) -> impl Future<Output = ()> + Send + use<> {
        let mut events = sync::lock(&self.events);
        events.highest_rank = highest_rank;
        self.wake_up.set_waiting(true);
        drop(events);
        // The future first. A thread that posts before it exists finds nobody to wake.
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

    /// Waits until a running call of the old one has returned, except from inside it.
    pub fn set_wake_up_callback(&self, wake_up: Option<Callback>) {
        self.wake_up.set_callback(wake_up);
    }

    pub fn has_ready(&self, slot: Slot) -> bool {
        sync::lock(&self.events).ready.contains(slot)
    }

    /// The consumers of a queue have left.
    pub fn remove_ready(&self, slot: Slot) {
        sync::lock(&self.events).ready.remove(slot);
    }

    /// A queue is removed.
    pub fn remove_all(&self, slot: Slot) {
        let mut events = sync::lock(&self.events);
        events.requests.remove(slot);
        events.ready.remove(slot);
    }

    /// The group is dropped. Frees what is in the host's heap.
    pub fn close(&self) {
        self.complete_futures();
        let _dropped_after_the_lock = replace(&mut *sync::lock(&self.events), Events::new(&Heap::default()));
    }
}
