//! The requests that are registered at one tracker, and the choice of which one to retry next.
//!
//! A request can be blocked by any level, but only a release at the blocking level can help it. The request is
//! therefore queued only there, although it is registered at all of its levels. `update` selects the oldest queued
//! request that can proceed, subject to `large_reservations.rs`. If no request can proceed, `update` computes the usage
//! at which that can change, and this usage becomes the counter's lower bound. The tracker's lock guards all of this
//! state.
//!
//! # Invariants
//! 1. After `update`, one of three things is true:
//!    - It has selected a request.
//!    - A blocked thread has been woken (`Waiters::waking`), and will call `update` again through the wake-ups.
//!    - No request can proceed until the usage falls below the lower bound, a timeout expires, or
//!      `Waiters::awaited_admit` is unregistered.
//! 2. If a queued request would fit but the bytes are set aside, `wants_alarm` is set. If threads are blocked here, the
//!    one with the newest request then wakes by itself within 10 ms (`set_alarm`), and checks whether the first
//!    reservation in line has stalled.

use super::blocked_threads::COALESCING_DIVISOR;
use super::large_reservations::{Decision, Facts, Fairness, Now, Timing};
use super::request_state::{Request, Requester};
use super::search_keys::{
    ADMIT, COALESCING, FOR_SPACE, FUTURE, Keys, LOW_WATERMARK, NO_NEED, NO_PLACE, QUEUED, SLEEPER,
};
use super::small_queues::ChildUsage;
use super::timer_thread::Subscription;
use super::treap::{Node, Treap};
use super::wait_conditions::Goal;
use crate::memory::{Empty, Heap, Shared};
use crate::sync;
use crate::sync::Ordering::Relaxed;
use crate::usage::counter::Counter;
use crate::usage::counter::percent::{NEVER, lowest_usage_at, percent_of};
use crate::usage::paging::window_shrinking::GracePeriod;
use std::num::NonZeroU64;
use std::time::Duration;

/// The result of `Waiters::update`.
pub(super) struct Plan {
    /// `update` has to run again as soon as the usage falls below this many bytes.
    pub lower_bound: i64,
    /// The ticket of the next request to try.
    pub next: Option<u64>,
}

impl Plan {
    /// Returns a plan in which no release triggers another `update`. Use it when no request waits, or when another
    /// `update` will follow anyway.
    pub fn without_lower_bound(usage: i64, next: Option<u64>) -> Plan {
        Plan { lower_bound: (-NEVER).min(usage), next }
    }
}

pub(in crate::usage) struct Waiters {
    pub requests: Treap<Shared<Request>>,
    pub fairness: Fairness,
    /// The ticket of a request whose thread has been woken, but has not run yet. To avoid a thundering herd, no other
    /// thread is woken meanwhile. Once the woken thread runs, it wakes the next one if enough memory is left.
    pub waking: Option<NonZeroU64>,
    /// The ticket of an `admit` request that was made here, and that a newer one has found between two levels. No newer
    /// `admit` is selected here until that request is unregistered (`admit_order.rs`).
    pub awaited_admit: Option<NonZeroU64>,
    /// Whether a queued request would fit, but the bytes are set aside for the first reservation in line. The tracker
    /// then has to check periodically whether that reservation has stalled: see `set_alarm` and `timer_thread.rs`.
    pub wants_alarm: bool,
    pub timer: Subscription,
    /// How many registered requests wait for space, at this level or another (`FOR_SPACE`). That excludes low-watermark
    /// notifications.
    pub waiting: u64,
}

const NO_WAITERS: Waiters = Waiters {
    requests: Treap::EMPTY,
    fairness: Fairness::IDLE,
    waking: None,
    awaited_admit: None,
    wants_alarm: false,
    timer: Subscription::NONE,
    waiting: 0,
};

impl Empty for Waiters {
    const EMPTY: &Waiters = &NO_WAITERS;

    fn empty_in(_: &Heap) -> Waiters {
        NO_WAITERS
    }

    /// Whether `Usage::trim` may free this struct to save memory. Having no request is not enough. A cooldown
    /// (`large_reservations.rs`) may be running, and would be lost. And the thread that unregistered the last request
    /// may still need this struct to update `fairness` and to call `timer_thread::unsubscribe`.
    fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.fairness.is_idle(&Now::new(sync::now)) && !self.timer.was_listed()
    }
}

fn older_of<'a, T>(a: Option<&'a Node<T>>, b: Option<&'a Node<T>>) -> Option<&'a Node<T>> {
    a.filter(|a| b.is_none_or(|b| a.ticket < b.ticket)).or(b)
}

impl Waiters {
    pub fn get(&self, ticket: u64) -> Option<&Shared<Request>> {
        self.requests.get(ticket).map(|node| &node.value)
    }

    /// The registered requests from this ticket on, the oldest first.
    pub fn registered_from(&self, ticket: u64) -> impl Iterator<Item = &Shared<Request>> {
        let next = |node: &&Node<_>| self.requests.first_from(node.ticket + 1);
        std::iter::successors(self.requests.first_from(ticket), next).map(|node| &node.value)
    }

    pub fn oldest_for_space(&self) -> Option<&Shared<Request>> {
        self.requests.oldest(|keys| keys.has(FOR_SPACE)).map(|node| &node.value)
    }

    /// Queues a registered request, or updates its search keys if it is already queued.
    pub fn queue(
        &mut self,
        request: &Request,
        limit: i64,
        is_coalescing: bool,
        child_usage: Option<ChildUsage>,
    ) {
        let mut new = Keys { kinds: QUEUED, ..Keys::NONE };
        new.kinds |=
            if request.is_sleeper() { SLEEPER } else { 0 } | if is_coalescing { COALESCING } else { 0 };
        if request.requester == Requester::Future {
            new.kinds |= FUTURE;
            self.timer.include(request.ticket);
        }
        match request.goal {
            Goal::Below(percent) => {
                new.below = percent;
                new.kinds |= if request.requester == Requester::Broker { LOW_WATERMARK } else { 0 };
            }
            Goal::Page { .. } => new.need = request.goal.need(limit),
            Goal::Admit(_) => new.kinds |= ADMIT,
            // A reservation above the limit cannot fit until the limit is raised, so it gets no place in line and
            // blocks nobody. `register` rejects such a reservation from the broker, but accepts one from a cursor.
            Goal::Reserve(bytes) if bytes > limit => {}
            Goal::Reserve(bytes) => {
                new.need = if is_coalescing { bytes.max(limit / COALESCING_DIVISOR) } else { bytes };
                new.place = request.ticket;
                new.producer_bytes =
                    if matches!(request.requester, Requester::Cursor { .. }) { 0 } else { bytes };
                if child_usage.is_some_and(|child_usage| self.fairness.may_bypass(child_usage, limit)) {
                    new.small_queue_need = new.need;
                }
            }
        }
        self.requests.change_keys(request.ticket, |keys| {
            // Keep an existing place, so that a reservation that has stalled and was sent to the back of the line does
            // not regain its original place.
            let place = if keys.place == NO_PLACE { new.place } else { keys.place };
            *keys = Keys { place, ..new.merge(keys.dequeued()) };
        });
    }

    /// Whether any request here has one of the flags in `kinds`.
    pub fn has(&self, kinds: u8) -> bool {
        self.requests.merged().has(kinds)
    }

    pub fn has_admit_before(&self, ticket: u64) -> bool {
        self.oldest_admit().is_some_and(|oldest| oldest.ticket < ticket)
    }

    fn oldest_admit(&self) -> Option<&Node<Shared<Request>>> {
        self.requests.oldest(|keys| keys.has(ADMIT))
    }

    pub fn is_queued(&self, ticket: u64) -> bool {
        self.requests.get(ticket).is_some_and(|node| node.keys.has(QUEUED))
    }

    pub fn dequeue(&mut self, ticket: u64) {
        self.requests.change_keys(ticket, |keys| *keys = keys.dequeued());
    }

    /// Returns the size of the first reservation in line, or 0 if the line is empty.
    pub fn first_bytes(&self) -> i64 {
        self.fairness.first.as_ref().map_or(0, |first| first.bytes)
    }

    /// Whether a waiting request may take bytes that are set aside. That is allowed for the first reservation in line,
    /// and for requests that were made before that reservation got its place. Asynchronous requests may take them too,
    /// unless `blocks_callback_requests` is true.
    pub fn may_take_set_aside(&self, request: &Request, limit: i64, timing: Timing) -> bool {
        self.fairness.first.as_ref().is_none_or(|first| request.ticket <= first.place)
            || !request.is_sleeper() && !self.blocks_callback_requests(limit, timing)
    }

    /// Whether requests with a callback, such as those of `reserve_async`, are also denied the bytes that are set
    /// aside. Such requests have no thread or task that could notice that the first reservation in line has stalled, so
    /// they could wait behind it indefinitely. They are therefore denied the bytes only if the broker's `tick`, a
    /// sleeping thread or a future will detect the stall. `blocks_callback_requests_without_timer` has the exception.
    fn blocks_callback_requests(&self, limit: i64, timing: Timing) -> bool {
        timing.has_ticks
            || self.has(SLEEPER | FUTURE)
            || self
                .fairness
                .first
                .as_ref()
                .is_some_and(|first| first.blocks_callback_requests_without_timer(limit))
    }

    /// Applies the fairness rules at this exact usage, and selects the next request to retry. If no request can
    /// proceed, computes the lower bound instead. `refused` is the size of a reservation that has just failed. The
    /// caller holds the tracker's and the counter's lock.
    pub(super) fn update(
        &mut self,
        usage: i64,
        counter: &Counter,
        refused: Option<i64>,
        timing: Timing,
        grace: Option<&GracePeriod>,
    ) -> Plan {
        let (limit, merged) = (counter.limit(), self.requests.merged());
        let free = limit - usage.max(0);
        if merged.place != NO_PLACE || self.fairness.first.is_some() || grace.is_some() {
            self.apply_fairness(free, refused.unwrap_or(merged.need), counter, timing, grace);
        }
        let percent = if merged.below > 0 { percent_of(usage, limit) as i32 } else { 0 };
        let below = self.requests.oldest(|keys| keys.below > percent);
        let admit = self
            .oldest_admit()
            .filter(|it| self.awaited_admit.is_none_or(|awaited| it.ticket <= awaited.get()));
        let admit_needs = match admit {
            Some(oldest) if oldest.keys.has(COALESCING) => (limit / COALESCING_DIVISOR).max(1),
            Some(_) => 1,
            None => NO_NEED,
        };
        let (admit, in_line) =
            (admit.filter(|_| admit_needs <= free), self.next_in_line(free, counter, timing));
        if let Some(next) = older_of(older_of(below, admit), in_line) {
            let waits_for_thread = next.keys.has(SLEEPER) && self.waking.is_some();
            let next = (!waits_for_thread).then_some(next.ticket);
            self.wants_alarm = false;
            return Plan::without_lower_bound(usage, next);
        }
        self.wants_alarm = merged.need <= free;
        if self.wants_alarm {
            self.set_alarm();
        }
        let enough = merged.need.min(admit_needs).min(self.fairness.next_progress());
        debug_assert!(
            merged.need > free || counter.is_setting_aside(),
            "invariant 1: a request that fits waits only while bytes are set aside"
        );
        // If a request fits but the bytes are set aside, the computed bound is above the usage. `min(usage)` lowers it
        // to the usage, so that every further fall of the usage runs the wake-ups.
        Plan {
            lower_bound: lowest_usage_at(merged.below as u32, limit).max(limit - enough + 1).min(usage),
            next: None,
        }
    }

    /// Makes one thread that is blocked here wake within 10 ms and run the wake-ups (`blocked_threads.rs`), even if
    /// no memory is released. It picks the thread with the newest request, and does nothing if no thread is blocked.
    pub fn set_alarm(&self) {
        if let Some(node) = self.requests.newest(|keys| keys.has(SLEEPER)) {
            node.value.set_alarm();
        }
    }

    /// Decides which reservation is first in line, and whether bytes are set aside for it.
    #[inline(always)]
    fn apply_fairness(
        &mut self,
        free: i64,
        smallest_need: i64,
        counter: &Counter,
        timing: Timing,
        grace: Option<&GracePeriod>,
    ) {
        let (limit, now) = (counter.limit(), Now::new(sync::now));
        loop {
            self.find_first(counter, &now);
            if let Some(grace) = grace {
                grace.note_free(self.first_bytes(), free, limit);
            }
            let facts = Facts {
                limit,
                free,
                smallest_need,
                has_allowance: !counter.is_setting_aside(),
                blocks_callback_requests: self.blocks_callback_requests(limit, timing),
                longest_pause: counter.pauses.longest(),
                stall_timeout: timing.stall_timeout,
                grace,
            };
            match self.fairness.update(&facts, &now) {
                Decision::NoChange => {}
                Decision::Allow(bytes) => _ = counter.allowance.fetch_max(bytes, Relaxed),
                Decision::SetAside => counter.allowance.store(0, Relaxed),
                Decision::MoveToBack(ticket) => {
                    self.requests.change_keys(ticket, |keys| keys.place = sync::next_number());
                    continue;
                }
            }
            return;
        }
    }

    #[inline(always)]
    fn find_first(&mut self, counter: &Counter, now: &Now) {
        let place = self.requests.merged().place;
        if place == NO_PLACE {
            self.fairness.clear_first(now);
        } else if self.fairness.first.as_ref().is_none_or(|first| first.place != place)
            && let Some(node) = self.requests.oldest(|keys| keys.place <= place)
        {
            // A request that was queued at another level can join this line ahead of the first reservation, because it
            // is older. The displaced reservation has neither stalled nor been cancelled, so clear its
            // `blocked_others_for`, from which `set_first` would otherwise start a cooldown.
            let is_displaced = self.fairness.first.as_ref().is_some_and(|first| self.is_queued(first.ticket));
            match &mut self.fairness.first {
                Some(first) if is_displaced => first.blocked_others_for = Duration::ZERO,
                Some(_) => {}
                None => counter.pauses.reset(),
            }
            let allowance = self.fairness.set_first(&node.value, place, counter.limit(), now);
            counter.allowance.store(allowance, Relaxed);
        }
    }

    /// Returns the first reservation in line if it fits. Otherwise, returns the oldest request that fits and may
    /// overtake that reservation.
    fn next_in_line(&self, free: i64, counter: &Counter, timing: Timing) -> Option<&Node<Shared<Request>>> {
        if self.requests.merged().need > free {
            return None;
        }
        let first = self.fairness.first.as_ref().and_then(|first| self.requests.get(first.ticket));
        let is_set_aside =
            counter.is_setting_aside() && self.blocks_callback_requests(counter.limit(), timing);
        let available = free - if is_set_aside { self.first_bytes() } else { 0 };
        let first = first.filter(|node| node.keys.need <= free);
        first.or_else(|| self.requests.oldest(|keys| keys.need <= available || keys.small_queue_need <= free))
    }
}
