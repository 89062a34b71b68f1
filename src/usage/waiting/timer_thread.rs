//! A timer thread that lets trackers with waiting futures detect stalls, on any async runtime.
//!
//! While bytes are set aside for the first reservation in line, the tracker has to notice if consumers stop releasing
//! memory (a stall, see `large_reservations.rs`). There may be no calls at all by then, so this takes a periodic check.
//! A tracker's newest blocked thread makes that check by waking every 10 ms, and brokers with callbacks call `tick`,
//! but a future runs only when it is woken. One thread per process therefore wakes futures every 10 ms. This thread
//! exists only while some tracker with futures has set bytes aside, and is thereby blocking a request that would fit.
//!
//! The thread only calls wakers. The task that then polls a future runs the tracker's wake-ups. So no request's
//! callback runs on this thread, and the thread never drops the last pointer to a tracker, which would call the
//! broker's allocator.
//!
//! # Invariants
//! 1. A tracker is in `Timer::trackers` only while futures are registered at it. The thread that unregisters the last
//!    future removes the entry with `unsubscribe`. It does so even if `wake_futures` has already decided to remove the
//!    entry. Taking the timer's lock waits until the timer thread has dropped its pointer to the tracker, which could
//!    otherwise become the last one.
//! 2. The timer's lock is taken before a tracker's lock, and wakers run under neither.

use super::callback_panics::call_broker;
use super::grant_order::Waiters;
use super::large_reservations::SHORTEST_STALL;
use super::search_keys::FUTURE;
use crate::memory::Shared;
use crate::sync::signals::without_signals;
use crate::sync::{Mutex, lock};
use crate::usage::counter::Wakeups;
use crate::usage::tracker_fields::Usage;
use std::collections::BTreeMap;
use std::task::Waker;

/// False in builds without futures, so that the compiler can remove the timer thread's code.
const HAS_FUTURES: bool = cfg!(any(feature = "async", loom));

struct Timer {
    /// The trackers that need periodic checks for a stall, keyed by their addresses.
    trackers: BTreeMap<usize, Shared<Usage>>,
    is_running: bool,
}

const IDLE: Timer = Timer { trackers: BTreeMap::new(), is_running: false };

#[cfg(not(loom))]
static TIMER: Mutex<Timer> = Mutex::new(IDLE);
#[cfg(loom)]
loom::lazy_static! {
    static ref TIMER: Mutex<Timer> = Mutex::new(IDLE);
}

/// The timer's state for one tracker, which the tracker's lock guards.
pub(in crate::usage) struct Subscription {
    /// How many of the registered requests are futures.
    pub futures: u32,
    /// Whether the tracker has been in `Timer::trackers` at any time since it last had no futures. If so, the thread
    /// that unregisters the last future must call `unsubscribe` (invariant 1).
    was_listed: bool,
    /// Whether the tracker is in `Timer::trackers` now, so that the next call of `wake_futures` will examine it.
    is_listed: bool,
    /// How many futures the timer has woken since any of them was last polled.
    unpolled: usize,
    /// The ticket (a request's sequence number) from which `collect_wakers` continues. It wakes futures oldest first,
    /// so those with lower tickets have been woken already.
    next_ticket: u64,
}

impl Subscription {
    pub const NONE: Subscription =
        Subscription { futures: 0, was_listed: false, is_listed: false, unpolled: 0, next_ticket: 0 };

    pub fn was_listed(&self) -> bool {
        self.was_listed
    }

    /// Makes a newly queued future eligible for waking, even if it is older than those that the timer has woken so far.
    /// That can happen if the future was queued at another level first.
    pub fn include(&mut self, ticket: u64) {
        self.next_ticket = self.next_ticket.min(ticket);
    }

    /// Decrements the number of futures. Returns whether the caller must call `unsubscribe` after releasing the
    /// tracker's lock.
    pub fn remove_future(&mut self) -> bool {
        self.futures -= 1;
        HAS_FUTURES && self.futures == 0 && self.was_listed
    }

    fn start_over(&mut self) {
        (self.unpolled, self.next_ticket) = (0, 0);
    }
}

impl Waiters {
    pub(super) fn lacks_timer(&self) -> bool {
        HAS_FUTURES && self.wants_alarm && self.has(FUTURE) && !self.timer.is_listed
    }
}

/// Adds a tracker to the timer if the tracker still needs checks for a stall. Starts the timer thread unless it is
/// already running.
pub(super) fn subscribe(usage: &Shared<Usage>) {
    let mut timer = lock(&TIMER);
    if !timer.is_running {
        // Loom models start no thread, and call `wake_futures` themselves.
        let spawn = || std::thread::Builder::new().name("queuecore-timer".into()).spawn(run);
        timer.is_running = cfg!(loom) || without_signals(spawn).is_ok();
    }
    if timer.is_running {
        // Hold the timer's lock from this check until the insert. Otherwise, another thread could unregister the last
        // future in between, and the tracker would stay in the map.
        let mut locked = usage.lock_inside_timer();
        if let Some(waiters) = locked.waiters.get_mut().filter(|waiters| waiters.lacks_timer()) {
            waiters.timer.was_listed = true;
            waiters.timer.is_listed = true;
            drop(locked);
            timer.trackers.insert(usage.address(), usage.clone());
        }
        return;
    }
    // The timer thread could not be started, so fall back to busy polling, and wake all of this tracker's futures now.
    // Each poll runs the wake-ups (`on_poll`), which call `subscribe` again for as long as the timer is needed.
    let mut wakers = Vec::new();
    if let Some(waiters) = usage.lock_inside_timer().waiters.get_mut() {
        waiters.timer.start_over();
    }
    collect_wakers(usage, usize::MAX, &mut wakers);
    drop(timer);
    wake(wakers);
}

/// Removes a tracker from the timer, unless another thread has registered a new future meanwhile.
pub(super) fn unsubscribe(usage: &Usage) {
    let mut timer = lock(&TIMER);
    let mut locked = usage.lock_inside_timer();
    if let Some(waiters) = locked.waiters.get_mut().filter(|waiters| waiters.timer.futures == 0) {
        waiters.timer = Subscription::NONE;
        drop(locked);
        let _dropped_after_the_lock = timer.trackers.remove(&usage.address());
        drop(timer);
    }
}

/// Checks whether the first reservation in line has stalled, on behalf of a waiting future that is being polled. It
/// checks `origin` and all parents, because the future's request may no longer be queued at the level for which the
/// timer woke it.
#[cfg_attr(not(feature = "async"), allow(dead_code, reason = "only futures are polled"))]
pub(super) fn on_poll(origin: &Shared<Usage>) {
    let mut wakeups = Wakeups::NotNeeded;
    for level in origin.path() {
        let mut locked = level.lock();
        let Some(waiters) = locked.waiters.get_mut() else { continue };
        // Make the timer start again from the oldest future, even if this level needs no check for a stall right now
        // (`wants_alarm` is false). Another thread may set `wants_alarm` before `wake_futures` next runs, and the timer
        // would then skip this future as already woken.
        waiters.timer.start_over();
        if waiters.wants_alarm {
            wakeups |= level.counter.require_wakeups();
        }
    }
    origin.run_wakeups(wakeups);
}

fn run() {
    loop {
        std::thread::sleep(SHORTEST_STALL);
        if !wake_futures() {
            return;
        }
    }
}

/// Wakes futures at each tracker that needs a check for a stall. The timer thread calls this every 10 ms. Returns false
/// if no tracker needs the timer any more, in which case the thread exits.
pub(in crate::usage) fn wake_futures() -> bool {
    let (mut timer, mut wakers) = (lock(&TIMER), Vec::new());
    timer.trackers.retain(|_, usage| {
        let mut locked = usage.lock_inside_timer();
        let Some(waiters) = locked.waiters.get_mut() else { return false };
        // Remove the tracker if it no longer needs checks for a stall (`wants_alarm` is false). If that changes, the
        // thread that runs its wake-ups sees under the tracker's lock that `is_listed` is false, and calls `subscribe`.
        let is_listed = waiters.wants_alarm;
        waiters.timer.is_listed = is_listed;
        // One poll is enough to check for a stall, but a woken task might not poll its future. So wake 1 future, then 2
        // more after 10 ms, then 4, until one is polled. Futures that nobody polls then delay the check only briefly.
        let most = waiters.timer.unpolled + 1;
        drop(locked);
        collect_wakers(usage, most, &mut wakers);
        is_listed
    });
    let is_running = !timer.trackers.is_empty();
    timer.is_running = is_running;
    drop(timer);
    wake(wakers);
    is_running
}

#[cfg(all(test, loom))]
pub(in crate::usage) fn is_running() -> bool {
    lock(&TIMER).is_running
}

#[cfg(all(test, loom))]
pub(in crate::usage) fn watched_trackers() -> usize {
    lock(&TIMER).trackers.len()
}

/// Takes the wakers of up to `most` futures that the timer has not woken yet, oldest first. Takes none if the tracker
/// no longer needs a check for a stall. The caller holds the timer's lock, and calls the wakers after releasing it.
fn collect_wakers(usage: &Usage, most: usize, wakers: &mut Vec<Waker>) {
    for _ in 0..most {
        let mut locked = usage.lock_inside_timer();
        let Some(waiters) = locked.waiters.get_mut() else { return };
        if !waiters.wants_alarm {
            return waiters.timer.start_over();
        }
        let Some(future) = waiters.requests.oldest_from(waiters.timer.next_ticket, |keys| keys.has(FUTURE))
        else {
            return;
        };
        waiters.timer.next_ticket = future.ticket + 1;
        waiters.timer.unpolled += 1;
        let waker = future.value.take_waker();
        drop(locked);
        wakers.extend(waker);
    }
}

fn wake(wakers: Vec<Waker>) {
    wakers.into_iter().for_each(|waker| call_broker(|| waker.wake()));
}

#[cfg(all(test, feature = "async", not(loom)))]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_future_of_a_tracker_that_was_listed_needs_the_timers_lock() {
        for (futures, was_listed, unsubscribes) in [(1, true, true), (2, true, false), (1, false, false)] {
            let mut subscription = Subscription { futures, was_listed, ..Subscription::NONE };
            assert_eq!(subscription.remove_future(), unsubscribes);
        }
    }

    #[test]
    fn an_older_future_that_arrives_late_is_woken_too() {
        let mut subscription = Subscription { next_ticket: 10, ..Subscription::NONE };
        subscription.include(20);
        subscription.include(5);
        assert_eq!(subscription.next_ticket, 5);
    }
}
