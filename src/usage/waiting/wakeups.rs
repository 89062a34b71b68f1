//! The work that follows a change of a tracker. *Serving* a tracker settles its counter, calls its watchers and its
//! listener, and retries the requests that can continue.
//!
//! # Invariants
//! 1. Bookkeeping comes first, and callbacks last. Whoever makes work for a level leaves its counter out of bounds and
//!    gets a [`Wakeups`], which it passes to `run_wakeups` when all levels are in order.
//! 2. One thread at a time is the *worker* of a tracker, and looks for more work before it leaves. Others leave theirs
//!    to it. So a callback may use the tracker without recursion.

use super::callback::call_host;
use super::keys::ADMIT;
use super::lifecycle::Ending;
use super::listener::Listener;
use super::timer;
use super::waiters::Plan;
use crate::memory::Shared;
use crate::sync::{self, MutexGuard, Ordering::*, tsan};
use crate::usage::counter::{Interest, Wakeups};
use crate::usage::tracker::{Locked, Usage};

/// A tracker at the moment when its counter was exact.
pub(in crate::usage) struct Snapshot {
    pub usage: i64,
    /// The ticket of the next request to try.
    pub next: Option<u64>,
}

impl Shared<Usage> {
    /// Does what changes have left to their caller at this tracker and its parents. It runs code of the host.
    #[inline(always)]
    pub(crate) fn run_wakeups(&self, wakeups: Wakeups) {
        if wakeups == Wakeups::Needed {
            self.run_wakeups_up_to_root();
        }
    }

    #[cold]
    #[inline(never)]
    fn run_wakeups_up_to_root(&self) {
        // What one level leaves for its parents, the next steps do.
        self.path().for_each(|level| _ = level.run_wakeups_here());
    }

    /// Returns the service that this has made necessary at the parents.
    pub(in crate::usage) fn run_wakeups_here(&self) -> Wakeups {
        let (counter, mut for_parents) = (&self.counter, Wakeups::NotNeeded);
        // The order of calls that stay in different shards would be hidden from ThreadSanitizer.
        if counter.is_contended.load(Relaxed)
            && counter.is_contended.swap(false, Relaxed)
            && !tsan::is_active()
        {
            counter.shards.allocate();
            for_parents |= counter.force_wakeups();
        }
        if !counter.needs_wakeups() {
            return for_parents;
        }
        let mut locked = self.lock();
        loop {
            // Before this thread settles. The thread that has queued the request finds no need for service after that, and leaves.
            while std::mem::take(&mut locked.has_unannounced_request) {
                drop(locked);
                self.announce_request();
                locked = self.lock();
            }
            let Snapshot { usage, next } = self.update_bounds(&mut locked, None);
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
                // Here too: while other threads keep changing the percentage, this one does not leave the loop.
                self.unlock_and_start_timer(locked);
                for_parents |= self.before_callback();
                call_host(report);
                locked = self.lock();
                locked.listener_sequence += 1;
                self.changed.notify_all();
            }
            if let Some(ticket) = next {
                let wakeups;
                (locked, wakeups) = self.retry(locked, ticket);
                for_parents |= wakeups;
            }
            debug_assert!(locked.notifier == Some(sync::thread_number()), "invariant 2");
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
            timer::subscribe(self);
        }
    }

    /// Tries again for a request that is queued here.
    fn retry<'a>(
        &'a self,
        mut locked: MutexGuard<'a, Locked>,
        ticket: u64,
    ) -> (MutexGuard<'a, Locked>, Wakeups) {
        let Some(request) = locked.waiters.get(ticket).cloned() else { return (locked, Wakeups::NotNeeded) };
        if request.is_sleeper()
            && let Some(waiters) = locked.waiters.get_mut()
        {
            waiters.waking = Some(ticket);
        }
        let (ending, wakeups) =
            self.with_origin_pinned(locked, request, |request| request.attempt(Some(self)));
        let mut locked = self.lock();
        // While `waking` is set, no other sleeper is woken here. It stays only for a thread that really slept, which clears it
        // at once. One that was running may be inside a callback of the host, and would hold up all sleepers.
        if ending != Ending::WokeThread
            && let Some(waiters) = locked.waiters.get_mut()
        {
            waiters.waking.take_if(|waking| *waking == ticket);
        }
        (locked, wakeups)
    }

    /// Replaces the listener, and waits for a call of the old one on another thread.
    pub(in crate::usage) fn set_listener(&self, listener: Option<Listener>) -> Wakeups {
        let mut locked = self.lock();
        let old = std::mem::replace(&mut locked.listener, listener);
        let (Snapshot { usage, .. }, wakeups) = self.refresh(&mut locked, None);
        if let Some(new) = &mut locked.listener {
            new.reported = self.counter.step_at(usage).start as i32;
        }
        let listener_sequence = locked.listener_sequence;
        while listener_sequence % 2 == 1
            && locked.listener_sequence == listener_sequence
            && locked.notifier != Some(sync::thread_number())
        {
            locked = sync::wait(&self.changed, locked, None);
        }
        drop(locked);
        drop(old);
        wakeups
    }

    /// Lets one level look at the clock, as the host will do regularly from now on.
    pub(in crate::usage) fn tick_level(&self) -> Wakeups {
        let mut locked = self.lock();
        locked.has_ticks = true;
        let wakeups =
            if locked.waiters.first_bytes() > 0 { self.counter.force_wakeups() } else { Wakeups::NotNeeded };
        drop(locked);
        wakeups | self.run_wakeups_here()
    }
}

impl Usage {
    /// Settles the levels that this thread has yet to serve. Its callback may read them, or wait for a thread that sleeps there:
    /// without an alarm, that thread would wait for this one in turn.
    pub(super) fn before_callback(&self) -> Wakeups {
        let mut wakeups = Wakeups::NotNeeded;
        for level in self.levels().filter(|level| level.counter.needs_wakeups()) {
            let mut locked = level.lock();
            let (snapshot, more) = level.refresh(&mut locked, None);
            if snapshot.next.is_some() {
                locked.waiters.set_alarm();
            }
            wakeups |= more;
        }
        wakeups
    }

    /// Settles, and leaves the work that this finds to a `run_wakeups`. `refused`: the bytes of a reservation that has just failed.
    pub(in crate::usage) fn refresh(&self, locked: &mut Locked, refused: Option<i64>) -> (Snapshot, Wakeups) {
        (self.update_bounds(locked, refused), self.counter.force_wakeups())
    }

    /// Makes the counter exact, with the bounds that waiters and listener need. Only a thread that does the work which this
    /// finds, or knows that a worker will, may leave it at that.
    fn update_bounds(&self, locked: &mut Locked, refused: Option<i64>) -> Snapshot {
        let mut next = None;
        let usage = self.counter.set_bounds(|usage| {
            let timing = locked.timing();
            let plan = match locked.waiters.get_mut() {
                Some(waiters) => waiters.update(usage, &self.counter, refused, timing, self.grace_period()),
                None => Plan::without_lower_bound(usage, None),
            };
            next = plan.next;
            Interest {
                lower_bound: plan.lower_bound,
                first_bytes: locked.waiters.first_bytes(),
                tracks_percent: locked.listener.is_some(),
            }
        });
        self.has_admits.store(locked.waiters.has(ADMIT), Relaxed);
        Snapshot { usage, next }
    }
}
