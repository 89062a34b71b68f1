//! The clock of futures: one thread for the process, which runs only while a hold has kept a future waiting.
//!
//! The thread serves no tracker. It *rings* futures, and the first task that polls its future does so. Thus no callback
//! runs on this thread, and it never has the last pointer to a tracker, which would free that with the host's allocator.
//!
//! # Invariants
//! 1. A tracker is in `Timer::trackers` only while futures are listed there. The end of the last one takes it out.
//! 2. The timer's lock comes before that of a tracker, and wakers run under neither.

use super::call_host;
use super::fairness::SHORTEST_STALL;
use super::keys::FUTURE;
use super::tracker::Usage;
use super::waiters::Waiters;
use crate::memory::Shared;
use crate::sync::{Mutex, lock};
use std::collections::BTreeMap;
use std::task::Waker;

struct Timer {
    /// By their addresses.
    trackers: BTreeMap<usize, Shared<Usage>>,
    is_running: bool,
}

static TIMER: Mutex<Timer> = Mutex::new(Timer { trackers: BTreeMap::new(), is_running: false });

/// What a tracker knows of its futures and the timer.
#[derive(Default)]
pub(super) struct Subscription {
    /// How many of the listed requests are futures.
    pub futures: u32,
    pub is_active: bool,
    /// How many futures were rung and have not answered, and the ticket from which the others begin.
    unanswered: usize,
    next_ticket: u64,
}

impl Subscription {
    /// A future has been queued, which may be older than those that were rung.
    pub fn include(&mut self, ticket: u64) {
        self.next_ticket = self.next_ticket.min(ticket);
    }

    pub fn answer(&mut self) {
        (self.unanswered, self.next_ticket) = (0, 0);
    }
}

impl Waiters {
    pub(super) fn lacks_timer(&self) -> bool {
        self.wants_alarm && self.has(FUTURE) && !self.timer.is_active
    }
}

/// Lets the timer ring the futures of a tracker, if they need that.
pub(super) fn subscribe(usage: &Shared<Usage>) {
    let mut timer = lock(&TIMER);
    if !timer.is_running {
        timer.is_running = std::thread::Builder::new().name("queuecore-timer".into()).spawn(run).is_ok();
    }
    if !timer.is_running {
        // The tasks watch the clock themselves: each answer leads here again.
        drop(timer);
        usage.lock().waiters.timer.answer();
        while let Some(waker) = ring_next(usage) {
            wake(waker);
        }
        return;
    }
    let mut locked = usage.lock();
    if locked.waiters.lacks_timer() {
        locked.waiters.timer.is_active = true;
        drop(locked);
        timer.trackers.insert(usage.address(), usage.clone());
    }
}

/// Takes a tracker out, if it has no futures.
pub(super) fn unsubscribe(usage: &Usage) {
    let mut timer = lock(&TIMER);
    let mut locked = usage.lock();
    let subscription = &mut locked.waiters.timer;
    if subscription.futures == 0 {
        *subscription = Subscription::default();
        drop(locked);
        let _dropped_after_the_lock = timer.trackers.remove(&usage.address());
        drop(timer);
    }
}

fn run() {
    loop {
        std::thread::sleep(SHORTEST_STALL);
        let (mut timer, mut wakers) = (lock(&TIMER), Vec::new());
        if timer.trackers.is_empty() {
            timer.is_running = false;
            return;
        }
        for usage in timer.trackers.values() {
            // Twice as many each time, so that futures which nobody polls delay the others only briefly.
            let count = usage.lock().waiters.timer.unanswered + 1;
            wakers.extend(std::iter::from_fn(|| ring_next(usage)).take(count));
        }
        drop(timer);
        wakers.into_iter().for_each(wake);
    }
}

/// Rings the oldest future that has not been rung, if the tracker waits for the clock. Returns its waker, unless it has none.
fn ring_next(usage: &Usage) -> Option<Option<Waker>> {
    let waiters = &mut usage.lock().waiters;
    if !waiters.wants_alarm {
        waiters.timer.answer();
        return None;
    }
    let future = waiters.requests.oldest_from(waiters.timer.next_ticket, |keys| keys.has(FUTURE))?;
    waiters.timer.next_ticket = future.ticket + 1;
    waiters.timer.unanswered += 1;
    Some(future.value.ring())
}

fn wake(waker: Option<Waker>) {
    call_host(|| waker.into_iter().for_each(Waker::wake));
}
