//! The work that follows a change of a tracker. *Serving* a tracker settles its counter, calls its watchers and its
//! listener, and retries the requests that can continue.
//!
//! # Invariants
//! 1. Bookkeeping comes first, and callbacks last. Whoever makes work for a level leaves its counter out of bounds and
//!    gets a [`Service`], which it passes to `serve` when all levels are in order.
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
use crate::usage::counter::{Interest, Service};
use crate::usage::tracker::{Locked, Usage};

/// A tracker at the moment when its counter was exact.
pub(in crate::usage) struct Settled {
    pub usage: i64,
    /// The ticket of the next request to try.
    pub next: Option<u64>,
}

impl Shared<Usage> {
    /// Does what changes have left to their caller at this tracker and its parents. It runs code of the host.
    #[inline(always)]
    pub(crate) fn serve(&self, service: Service) {
        if service == Service::Needed {
            self.serve_path();
        }
    }

    #[cold]
    #[inline(never)]
    fn serve_path(&self) {
        // What one level leaves for its parents, the next steps do.
        self.path().for_each(|level| _ = level.serve_level());
    }

    /// Returns the service that this has made necessary at the parents.
    pub(in crate::usage) fn serve_level(&self) -> Service {
        let (counter, mut for_parents) = (&self.counter, Service::NotNeeded);
        // The order of calls that stay in different shards would be hidden from ThreadSanitizer.
        if counter.is_contended.load(Relaxed)
            && counter.is_contended.swap(false, Relaxed)
            && !tsan::is_active()
        {
            counter.shards.allocate();
            for_parents |= counter.request_service();
        }
        if !counter.needs_service() {
            return for_parents;
        }
        let mut locked = self.lock();
        loop {
            // Before this thread settles. The thread that has queued the request finds no need for service after that, and leaves.
            while std::mem::take(&mut locked.has_newcomer) {
                drop(locked);
                self.announce_request();
                locked = self.lock();
            }
            let Settled { usage, next } = self.settle(&mut locked, None);
            if locked.worker.is_some() {
                return for_parents;
            }
            let percent = || counter.step_at(usage).start as i32;
            let report = locked.listener.as_mut().and_then(|listener| listener.report(percent()));
            if report.is_none() && next.is_none() {
                break;
            }
            locked.worker = Some(sync::thread_number());
            if let Some(report) = report {
                locked.reports += 1;
                // Here too: while other threads keep changing the percentage, this one does not leave the loop.
                self.unlock_and_start_timer(locked);
                for_parents |= self.before_callback();
                call_host(report);
                locked = self.lock();
                locked.reports += 1;
                self.changed.notify_all();
            }
            if let Some(ticket) = next {
                let service;
                (locked, service) = self.retry(locked, ticket);
                for_parents |= service;
            }
            debug_assert!(locked.worker == Some(sync::thread_number()), "invariant 2");
            locked.worker = None;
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
    ) -> (MutexGuard<'a, Locked>, Service) {
        let Some(request) = locked.waiters.get(ticket).cloned() else { return (locked, Service::NotNeeded) };
        if request.is_sleeper()
            && let Some(waiters) = locked.waiters.get_mut()
        {
            waiters.waking = Some(ticket);
        }
        let (ending, service) = self.visit(locked, request, |request| request.attempt(Some(self)));
        let mut locked = self.lock();
        // While `waking` is set, no other sleeper is woken here. It stays only for a thread that really slept, which clears it
        // at once. One that was running may be inside a callback of the host, and would hold up all sleepers.
        if ending != Ending::WokeThread
            && let Some(waiters) = locked.waiters.get_mut()
        {
            waiters.waking.take_if(|waking| *waking == ticket);
        }
        (locked, service)
    }

    /// Replaces the listener, and waits for a call of the old one on another thread.
    pub(in crate::usage) fn set_listener(&self, listener: Option<Listener>) -> Service {
        let mut locked = self.lock();
        let old = std::mem::replace(&mut locked.listener, listener);
        let (Settled { usage, .. }, service) = self.refresh(&mut locked, None);
        if let Some(new) = &mut locked.listener {
            new.reported = self.counter.step_at(usage).start as i32;
        }
        let reports = locked.reports;
        while reports % 2 == 1 && locked.reports == reports && locked.worker != Some(sync::thread_number()) {
            locked = sync::wait(&self.changed, locked, None);
        }
        drop(locked);
        drop(old);
        service
    }

    /// Lets one level look at the clock, as the host will do regularly from now on.
    pub(in crate::usage) fn tick_level(&self) -> Service {
        let mut locked = self.lock();
        locked.has_ticks = true;
        let service = if locked.waiters.first_bytes() > 0 {
            self.counter.request_service()
        } else {
            Service::NotNeeded
        };
        drop(locked);
        service | self.serve_level()
    }
}

impl Usage {
    /// Settles the levels that this thread has yet to serve. Its callback may read them, or wait for a thread that sleeps there:
    /// without an alarm, that thread would wait for this one in turn.
    pub(super) fn before_callback(&self) -> Service {
        let mut service = Service::NotNeeded;
        for level in self.levels().filter(|level| level.counter.needs_service()) {
            let mut locked = level.lock();
            let (settled, more) = level.refresh(&mut locked, None);
            if settled.next.is_some() {
                locked.waiters.set_alarm();
            }
            service |= more;
        }
        service
    }

    /// Settles, and leaves the work that this finds to a `serve`. `refused`: the bytes of a reservation that has just failed.
    pub(in crate::usage) fn refresh(&self, locked: &mut Locked, refused: Option<i64>) -> (Settled, Service) {
        (self.settle(locked, refused), self.counter.request_service())
    }

    /// Makes the counter exact, with the bounds that waiters and listener need. Only a thread that does the work which this
    /// finds, or knows that a worker will, may leave it at that.
    fn settle(&self, locked: &mut Locked, refused: Option<i64>) -> Settled {
        let mut next = None;
        let usage = self.counter.settle(|usage| {
            let timing = locked.timing();
            let plan = match locked.waiters.get_mut() {
                Some(waiters) => waiters.update(usage, &self.counter, refused, timing, self.grace_period()),
                None => Plan::without_floor(usage, None),
            };
            next = plan.next;
            Interest {
                floor: plan.floor,
                kept: locked.waiters.first_bytes(),
                in_percent: locked.listener.is_some(),
            }
        });
        self.has_admits.store(locked.waiters.has(ADMIT), Relaxed);
        Settled { usage, next }
    }
}
