//! Runs a tracker's wake-ups: updates its counter's bounds, tells the groups of new requests, calls the listener, and
//! retries the requests that can proceed.
//!
//! Callbacks run on the broker's own threads, and may call the tracker again. If each such call granted the next
//! request, a long line would overflow the stack, and concurrent threads would call the listener out of order. So, as
//! in flat combining, one thread at a time does this work on behalf of all. That thread is the tracker's notifier.
//!
//! # Invariants
//! 1. A call such as `decrease` updates the counters of all levels before it runs any callback. Until then, a level
//!    whose wake-ups are due stays out of bounds, and the call carries a [`Wakeups`] value that it must pass to
//!    `run_wakeups`.
//! 2. A tracker has at most one notifier. While it has one, any other call that runs the wake-ups only tells the groups
//!    of new requests, updates the bounds and returns. That includes calls from the notifier's own callbacks. The
//!    notifier gives up its role and checks for more work in one critical section of the tracker's lock, so it cannot
//!    miss work that those calls have left.

use super::callback_panics::call_broker;
use super::grant_order::Plan;
use super::submit_and_grant::EndResult;
use super::timer_thread;
use crate::memory::Shared;
use crate::sync::{self, MutexGuard, Ordering::*, tsan};
use crate::usage::counter::{Interest, Wakeups};
use crate::usage::tracker_fields::{Locked, Usage};
use std::num::NonZeroU64;

/// The exact usage and the pending work of a tracker, at the moment when its bounds were updated.
pub(in crate::usage) struct Snapshot {
    pub usage: i64,
    /// The ticket of the next request to try.
    pub next: Option<u64>,
}

impl Shared<Usage> {
    /// Runs the wake-ups of this tracker and all parents if `wakeups` is `Needed`. The wake-ups run the broker's
    /// callbacks, so the caller must hold no lock.
    #[inline(always)]
    pub(crate) fn run_wakeups(&self, wakeups: Wakeups) {
        if wakeups == Wakeups::Needed {
            self.run_wakeups_up_to_root();
        }
    }

    #[cold]
    #[inline(never)]
    fn run_wakeups_up_to_root(&self) {
        // `run_wakeups_here` returns whether the parents' wake-ups have to run. This loop runs them next anyway.
        self.path().for_each(|level| _ = level.run_wakeups_here());
    }

    /// Runs the wake-ups of this level alone. Returns whether the parents' wake-ups now have to run too, for example
    /// after a grant.
    pub(in crate::usage) fn run_wakeups_here(&self) -> Wakeups {
        let (counter, mut for_parents) = (&self.counter, Wakeups::NotNeeded);
        // A rebalance sets `is_contended` to ask for shards. Allocate none under ThreadSanitizer, which could not see
        // the order of calls that use different shards.
        if counter.is_contended.load(Relaxed)
            && counter.is_contended.swap(false, Relaxed)
            && !tsan::is_active()
        {
            counter.shards.allocate();
            for_parents |= counter.require_wakeups();
        }
        if !counter.needs_wakeups() {
            return for_parents;
        }
        let mut locked = self.lock();
        loop {
            // Tell the groups of a newly queued request, so that they can evict for it. This thread must do so before
            // it updates the bounds, even if another thread queued the request. Once the bounds are valid, that other
            // thread returns at the `needs_wakeups` check above, without telling the groups.
            while std::mem::take(&mut locked.has_unannounced_request) {
                drop(locked);
                self.announce_request();
                locked = self.lock();
            }
            let Snapshot { usage, next } = self.update_bounds(&mut locked, None);
            if locked.has_unannounced_request {
                continue;
            }
            // Draining the shards can reveal an excess release, which no thread has seen in `total`.
            if usage < 0 && !self.may_be_negative() {
                drop(locked);
                for_parents |= Wakeups::needed_if(self.stop_at_zero());
                locked = self.lock();
                continue;
            }
            if locked.notifier.is_some() {
                return for_parents;
            }
            let percent = || counter.step_at(usage).start as i32;
            let report = locked.listener.as_mut().and_then(|listener| listener.report(percent()));
            if report.is_none() && next.is_none() {
                break;
            }
            locked.notifier = Some(sync::thread_number());
            if let Some(report) = report {
                locked.listener_sequence += 1;
                // Waiting futures may need the timer thread to detect a stall (`timer_thread.rs`). Start it here as
                // well as after the loop, because this loop continues for as long as other threads keep changing the
                // percentage.
                self.unlock_and_start_timer(locked);
                for_parents |= self.before_callback();
                call_broker(report);
                locked = self.lock();
                locked.listener_sequence += 1;
                self.changed.notify_all();
            }
            if let Some(ticket) = next {
                let wakeups;
                (locked, wakeups) = self.retry(locked, ticket);
                for_parents |= wakeups;
            }
            debug_assert!(
                locked.notifier == Some(sync::thread_number()),
                "only the notifier itself may give up that role"
            );
            locked.notifier = None;
            if locked.is_closed {
                self.changed.notify_all();
            }
        }
        self.unlock_and_start_timer(locked);
        for_parents
    }

    fn unlock_and_start_timer(&self, locked: MutexGuard<'_, Locked>) {
        let lacks_timer = locked.waiters.lacks_timer();
        drop(locked);
        if lacks_timer {
            timer_thread::subscribe(self);
        }
    }

    /// Retries a request that is queued here. It releases the tracker's lock meanwhile, and returns the new guard.
    fn retry<'a>(
        &'a self,
        mut locked: MutexGuard<'a, Locked>,
        ticket: u64,
    ) -> (MutexGuard<'a, Locked>, Wakeups) {
        let Some(request) = locked.waiters.get(ticket).cloned() else { return (locked, Wakeups::NotNeeded) };
        if request.is_sleeper()
            && let Some(waiters) = locked.waiters.get_mut()
        {
            waiters.waking = NonZeroU64::new(ticket);
        }
        let (ending, wakeups) =
            self.with_origin_pinned(locked, request, |request| request.attempt(Some(self)));
        let mut locked = self.lock();
        // While `waking` is set, this tracker wakes no other blocked thread. Leave it set only if the grant has woken
        // the request's thread from its sleep, because that thread then clears it at once, in `unregister_here`. If the
        // request's thread was already awake, it may be running a slow callback, and would hold up all blocked threads.
        if ending != EndResult::WokeThread
            && let Some(waiters) = locked.waiters.get_mut()
        {
            waiters.waking.take_if(|waking| waking.get() == ticket);
        }
        (locked, wakeups)
    }

    /// Checks whether the first reservation in this level's line has stalled, and records that the broker calls `tick`.
    /// From now on, requests with a callback are also denied the bytes that are set aside, because the level expects
    /// later ticks to detect a stall and unblock them (`Waiters::blocks_callback_requests`).
    pub(in crate::usage) fn tick_level(&self) -> Wakeups {
        let mut locked = self.lock();
        locked.has_ticks = true;
        let wakeups = if locked.waiters.first_bytes() > 0 {
            self.counter.require_wakeups()
        } else {
            Wakeups::NotNeeded
        };
        drop(locked);
        wakeups | self.run_wakeups_here()
    }
}

impl Usage {
    /// Prepares this tracker and its parents for a callback on the current thread. Wake-ups run from the child upwards,
    /// so some levels may still be out of bounds. This updates their cached percentages, which the callback may read.
    ///
    /// It also prevents a deadlock. Suppose that a release lets a producer that is blocked at the root proceed, but
    /// first triggers a child's callback, which waits for that producer. The current thread would never reach the root
    /// to wake the producer. `set_alarm` therefore makes a thread that is blocked at such a level wake within 10 ms,
    /// and run the wake-ups itself.
    pub(super) fn before_callback(&self) -> Wakeups {
        let mut wakeups = Wakeups::NotNeeded;
        for level in self.levels().filter(|level| level.counter.needs_wakeups()) {
            let mut locked = level.lock();
            let (snapshot, more) = level.update_and_invalidate(&mut locked, None);
            if snapshot.next.is_some() {
                locked.waiters.set_alarm();
            }
            wakeups |= more;
        }
        wakeups
    }

    /// Brings the fairness state and the cached percentage up to date, for a caller that cannot run callbacks yet, such
    /// as `charge` in the middle of a reservation. The bounds are left invalid, so that the next `run_wakeups` calls
    /// the listener and retries requests if necessary. `refused` is the size of a reservation that has just failed.
    pub(in crate::usage) fn update_and_invalidate(
        &self,
        locked: &mut Locked,
        refused: Option<i64>,
    ) -> (Snapshot, Wakeups) {
        (self.update_bounds(locked, refused), self.counter.require_wakeups())
    }

    /// Selects the next request to retry, and sets the bounds that the requests and the listener need. Other threads
    /// skip the wake-ups while the counter is within valid bounds. So the caller must retry that request and call the
    /// listener itself, or know that the notifier will. Any other caller uses `update_and_invalidate`.
    fn update_bounds(&self, locked: &mut Locked, refused: Option<i64>) -> Snapshot {
        let mut next = None;
        let usage = self.counter.set_bounds(|usage| {
            let timing = locked.timing();
            let plan = match locked.waiters.get_mut() {
                Some(waiters) => waiters.update(usage, &self.counter, refused, timing, self.grace_period()),
                None => Plan::without_lower_bound(usage, None),
            };
            next = plan.next;
            let lower_bound = plan.lower_bound;
            #[cfg(feature = "engine")]
            let lower_bound = match locked.watchers_threshold {
                0 => lower_bound,
                threshold if usage >= threshold => lower_bound.max(threshold),
                _ => {
                    (locked.watchers_threshold, locked.has_unannounced_request) = (0, true);
                    lower_bound
                }
            };
            Interest {
                lower_bound,
                first_bytes: locked.waiters.first_bytes(),
                tracks_percent: locked.listener.is_some(),
            }
        });
        self.update_has_admits(&locked.waiters);
        Snapshot { usage, next }
    }
}
