//! The way of a request through the levels. Each request ends in `end`, with an [`Outcome`].
//!
//! ```text
//! submit --> register --> attempt -------------------> end --> callback, or the asker wakes --> unregister
//!                          |   ^                        ^
//!               queued where it was refused             cancel, timeout, stop, close, set_limit
//! ```
//! A request has no timer. A thread that sleeps ends its own request when its deadline has come, and a request with a callback
//! or a waker ends only inside some call.

use super::callback::call_host;
use super::fairness::SHORTEST_STALL;
use super::goal::Goal;
use super::keys::{ADMIT, FOR_SPACE, Keys, QUEUED};
use super::pin::{Access, OwnRequest};
use super::request::{Asker, Doom, Outcome, Request, Stage};
use super::timer;
use super::treap::{Node, Removed};
use super::waiters::Waiters;
use crate::error::{Error, Result};
use crate::memory::{Heap, OnDemand, Shared};
use crate::sync::{self, Ordering::*};
use crate::usage::charge::Charge;
use crate::usage::counter::Wakeups;
use crate::usage::tracker::{Usage, full};
use allocator_api2::boxed::Box;
use allocator_api2::unsize_box;
use std::cell::Cell;
use std::task::Waker;
use std::time::Duration;

/// What a call has done to a request.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::usage) enum Ending {
    /// It still waits, or another call was first.
    NotEnded,
    Ended,
    /// It has ended, and its thread was asleep.
    WokeThread,
}

/// When the asker gets the outcome.
pub(super) enum Answer {
    /// At once, and there is no callback.
    Now(Outcome),
    Later,
}

/// The asker's side.
impl Shared<Usage> {
    /// Makes a request, and lets the thread sleep until it has ended or the time is over.
    pub(crate) fn wait(&self, goal: Goal, timeout: Option<Duration>) -> Result<()> {
        let request = self.submit(Request::new(self, goal, Asker::Broker, None))?;
        let deadline = timeout.and_then(|timeout| request.since.checked_add(timeout));
        loop {
            if let Some(outcome) = request.sleep(deadline) {
                self.run_wakeups(request.access().unregister());
                return outcome.result();
            }
            // The alarm or the deadline. From now on the thread is not drowsy, and its level looks at the clock.
            let mut wakeups = Wakeups::NotNeeded;
            for level in self.path() {
                let child_usage = self.child_usage(level, goal);
                if let Some(waiters) = level.lock().waiters.get_mut()
                    && waiters.is_queued(request.ticket)
                {
                    waiters.queue(&request, level.counter.limit(), false, child_usage);
                    wakeups |= level.counter.force_wakeups();
                }
            }
            self.run_wakeups(wakeups);
            if deadline.is_some_and(|deadline| sync::now() >= deadline) {
                let (_, wakeups) = request.access().end(Outcome::TimedOut);
                self.run_wakeups(wakeups);
            }
        }
    }

    /// Makes a request with a callback, and returns its ticket. `None`: it was granted at once, and there is no call.
    /// `store_ticket` gets the ticket before the callback can run.
    pub(crate) fn call_back(
        &self,
        goal: Goal,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
        store_ticket: impl FnOnce(u64),
    ) -> Result<Option<u64>> {
        let request = self.with_callback(goal, Asker::Broker, move |outcome| callback(outcome.result()))?;
        match self.submit_async(request, store_ticket)? {
            (request, Answer::Later) => Ok(Some(request.ticket)),
            (_, Answer::Now(outcome)) => outcome.result().map(|()| None),
        }
    }

    pub(super) fn with_callback(
        &self,
        goal: Goal,
        asker: Asker,
        callback: impl Fn(Outcome) + Send + Sync + 'static,
    ) -> Result<Request> {
        let callback = Box::try_new_in(callback, self.heap().clone()).map_err(|_| Error::NoMemory)?;
        Ok(Request::new(self, goal, asker, Some(unsize_box!(callback))))
    }

    /// Submits a request whose asker does not sleep.
    pub(super) fn submit_async(
        &self,
        request: Request,
        store_ticket: impl FnOnce(u64),
    ) -> Result<(OwnRequest, Answer)> {
        let request = self.submit(request)?;
        let Some(outcome) = request.publish(store_ticket) else { return Ok((request, Answer::Later)) };
        self.run_wakeups(request.access().unregister());
        Ok((request, Answer::Now(outcome)))
    }

    fn submit(&self, request: Request) -> Result<OwnRequest> {
        let request = OwnRequest::new(request)?;
        for level in self.path() {
            if let Err(error) = level.register(request.share(), level.heap()) {
                self.run_wakeups(self.unregister(&request, None));
                return Err(error);
            }
        }
        if let Asker::Cursor { .. } = request.asker {
            request.payer().refusals.fetch_add(1, Relaxed);
        }
        let wakeups = match request.goal {
            Goal::Below(_) => self.enqueue(&request),
            _ => request.access().attempt(None).1,
        };
        self.run_wakeups(wakeups);
        Ok(request)
    }

    /// Cancels the request of a callback. See [`cancel`](Self::cancel).
    pub(in crate::usage) fn cancel_request(&self, ticket: u64) -> Result<()> {
        let locked = self.lock();
        let (ending, wakeups) =
            match locked.waiters.get(ticket).filter(|it| it.asker == Asker::Broker).cloned() {
                Some(request) => {
                    self.with_origin_pinned(locked, request, |request| request.end(Outcome::Cancelled))
                }
                None => {
                    drop(locked);
                    (Ending::NotEnded, Wakeups::Needed)
                }
            };
        self.run_wakeups(wakeups);
        if ending != Ending::NotEnded {
            return Ok(());
        }
        self.wait_while(|waiters| {
            waiters.get(ticket).is_some_and(|request| request.is_ending_on_another_thread())
        });
        Err(Error::NotFound { argument: "ticket", value: ticket })
    }
}

sync::thread_local! {
    static IS_ENDING_ALL: Cell<bool> = Cell::default();
}

/// Whether this thread is inside `end_all`, and so in a callback.
fn is_ending_all() -> bool {
    IS_ENDING_ALL.with(Cell::get)
}

/// Calls that end many requests.
impl Shared<Usage> {
    pub(in crate::usage) fn stop_requests(&self) {
        let was_stopped = std::mem::replace(&mut self.lock().is_stopped, true);
        // A stopped tracker registers nothing, so a callback need not look through all requests again.
        if !(was_stopped && is_ending_all()) {
            self.end_all(Doom::Stop, |_| Some(Outcome::Stopped));
        }
    }

    /// Changes the limit, and ends the requests that it makes impossible or outdated.
    pub(in crate::usage) fn change_limit(&self, limit: i64) {
        let mut locked = self.lock();
        if self.counter.limit() == limit {
            return;
        }
        let mut wakeups = self.counter.configure(|counter| counter.limit.store(limit, Relaxed));
        self.counter.allowance.fetch_min(limit / 2, Relaxed);
        wakeups |= self.refresh(&mut locked, None).1;
        self.cursors.note_new_limit();
        let changed_at = sync::next_number();
        drop(locked);
        self.run_wakeups(wakeups);
        self.end_all(Doom::NewLimit, |request| match request.asker {
            _ if request.ticket > changed_at => None,
            Asker::Broker | Asker::Future => request.goal.exceeds(limit).then_some(Outcome::TooLarge(limit)),
            Asker::Cursor { .. } => Some(Outcome::AskAgain),
        });
    }

    /// Ends the requests that were made at this tracker.
    pub(in crate::usage) fn end_own_requests(&self) {
        self.end_all(Doom::Close, |request| request.origin.is_same(self).then_some(Outcome::Stopped));
    }

    /// Ends the registered requests for which there is an outcome. All are doomed first, since the end of one can make room
    /// for the next. A callback that dooms no more of them leaves them to the call that has doomed them, and so does not recurse.
    /// Another thread helps, since that callback may be waiting for it.
    fn end_all(&self, doom: Doom, outcome_of: impl Fn(&Request) -> Option<Outcome>) {
        let mut has_doomed = false;
        for request in self.lock().waiters.registered_from(0).filter(|request| outcome_of(request).is_some())
        {
            has_doomed |= request.doom(doom);
        }
        if !has_doomed && is_ending_all() {
            return;
        }
        let was_ending = IS_ENDING_ALL.with(|it| it.replace(true));
        let (mut next, mut wakeups) = (0, Wakeups::NotNeeded);
        loop {
            let locked = self.lock();
            let mut doomed = locked.waiters.registered_from(next).filter(|request| request.is_doomed(doom));
            let Some((outcome, request)) = doomed.find_map(|it| Some((outcome_of(it)?, it.clone()))) else {
                break;
            };
            drop(doomed);
            next = request.ticket + 1;
            wakeups |= self.with_origin_pinned(locked, request, |request| request.end(outcome)).1;
        }
        IS_ENDING_ALL.with(|it| it.set(was_ending));
        self.run_wakeups(wakeups);
    }

    /// Waits until no other thread runs the callback of a request that `end_own_requests` has doomed.
    pub(in crate::usage) fn join_own_callbacks(&self) {
        let is_own = |request: &Request| request.origin.is_same(self) && request.is_doomed(Doom::Close);
        let mut from = 0;
        self.wait_while(|waiters| {
            let Some(ending) =
                waiters.registered_from(from).find(|it| is_own(it) && it.is_ending_on_another_thread())
            else {
                return false;
            };
            from = ending.ticket;
            true
        });
    }
}

/// One level's side.
impl Usage {
    /// `own_heap` is that of this level, whose waiters may outlive the heap of the request.
    fn register(&self, request: Shared<Request>, own_heap: &Heap) -> Result<()> {
        let keys = Keys { kinds: if request.is_for_space_at(self) { FOR_SPACE } else { 0 }, ..Keys::NONE };
        let heap = request.heap().clone();
        // Both are declared before the lock, and so freed after it.
        let mut spare = OnDemand::<Waiters>::default();
        let node = Node::new(request.ticket, keys, request, &heap)?;
        let (mut locked, request) = (self.lock(), &node.value);
        if !locked.waiters.is_allocated() {
            drop(locked);
            spare.get_or_allocate(own_heap)?;
            locked = self.lock();
            // Another producer may have registered while this one allocated. Replacing its waiters would lose its request.
            if !locked.waiters.is_allocated() {
                std::mem::swap(&mut locked.waiters, &mut spare);
            }
        }
        let is_for_broker = !matches!(request.asker, Asker::Cursor { .. });
        if locked.is_stopped || is_for_broker && request.origin.is_destroyed.load(Relaxed) {
            return Err(Error::Stopped);
        }
        if is_for_broker && request.goal.exceeds(self.counter.limit()) {
            return Err(full(self.counter.limit()));
        }
        if request.is_sleeper() && locked.notifier == Some(sync::thread_number()) {
            return Err(Error::Misuse("usage", "cannot serve a wait inside its own callback"));
        }
        let waiters = locked.waiters.get_mut().ok_or(Error::Internal)?;
        waiters.waiting += u64::from(request.is_for_space_at(self));
        waiters.timer.futures += u32::from(request.asker == Asker::Future);
        waiters.requests.insert(node);
        Ok(())
    }

    /// Does nothing to a request that has been unregistered.
    fn enqueue(&self, request: &Request) -> Wakeups {
        let child_usage = request.payer().child_usage(self, request.goal);
        let mut locked = self.lock();
        // Under the lock. Otherwise the asker's alarm could pass between this check and the queueing by a worker, and the
        // asker would stay drowsy for ever.
        let is_coalescing = request.is_sleeper() && sync::now() < request.since + SHORTEST_STALL;
        locked.has_unannounced_request |=
            self.concerns_watchers(request) && !locked.waiters.is_queued(request.ticket);
        if let Some(waiters) = locked.waiters.get_mut() {
            waiters.queue(request, self.counter.limit(), is_coalescing, child_usage);
        }
        self.has_admits.store(locked.waiters.has(ADMIT), Relaxed);
        self.counter.force_wakeups()
    }

    /// Unregisters a request here and at all parents. `waited`: `None` if it has not begun to wait.
    fn unregister(&self, request: &Request, waited: Option<Duration>) -> Wakeups {
        // The nodes are freed last: the allocator is code of the host, and may call any level.
        let (mut wakeups, mut removed) = (Wakeups::NotNeeded, Removed::default());
        for level in self.levels() {
            // A request is registered from its origin upwards. So if this level lacks it, the parents do too.
            let Some(more) = level.unregister_here(request, waited, &mut removed) else { break };
            wakeups |= more;
        }
        wakeups
    }

    /// Returns `None` if this level has no waiters.
    fn unregister_here(
        &self,
        request: &Request,
        waited: Option<Duration>,
        removed: &mut Removed<Shared<Request>>,
    ) -> Option<Wakeups> {
        let mut locked = self.lock();
        let waiters = locked.waiters.get_mut()?;
        let ticket = request.ticket;
        let node = waiters.requests.remove(ticket);
        let was_queued = node.as_ref().is_some_and(|node| node.keys.has(QUEUED));
        let was_waking = waiters.waking.take_if(|waking| *waking == ticket).is_some();
        let wakeups =
            if was_queued || was_waking { self.counter.force_wakeups() } else { Wakeups::NotNeeded };
        let needs_no_timer =
            node.is_some() && request.asker == Asker::Future && waiters.timer.remove_future();
        if node.is_some() && request.is_for_space_at(self) {
            waiters.waiting -= 1;
            locked.waits += u64::from(waited.is_some());
            locked.waited += waited.unwrap_or_default();
        }
        drop(locked);
        if needs_no_timer {
            timer::unsubscribe(self);
        }
        self.changed.notify_all();
        if let Some(node) = node {
            removed.push(node);
        }
        Some(wakeups)
    }
}

/// These run no callback but the request's own.
impl Access<'_> {
    /// Grants the request, or queues it at the level that refuses it.
    pub(in crate::usage) fn attempt(self, queued_at: Option<&Usage>) -> (Ending, Wakeups) {
        let (charge, mut wakeups) = self.payer().charge(self.goal, Some(&self));
        if let Some(level) = queued_at
            && !matches!(charge, Charge::RefusedBy(refusing) if std::ptr::eq(refusing, level))
        {
            if let Some(waiters) = level.lock().waiters.get_mut() {
                waiters.dequeue(self.ticket);
            }
            self.moved_from.store(level.address(), Relaxed);
            level.forget_refusal_of(self.goal);
        }
        if let Charge::RefusedBy(level) = charge {
            // Also where it is queued already. Its keys may be outdated, and the worker would try it without end.
            return (Ending::NotEnded, wakeups | level.enqueue(&self));
        }
        // The bytes are charged, but this thread may have lost a race: another one has cancelled the request, or has doomed it
        // and is about to end it. Nobody would own the bytes then, so they go back.
        if !self.is_doomed(Doom::NewLimit) {
            if queued_at.is_none() {
                // It has never waited, so any level may have refused the attempt before the request.
                self.payer().levels().for_each(|level| level.forget_refusal_of(self.goal));
            }
            let (ending, more) = self.end(Outcome::Granted);
            wakeups |= more;
            if ending != Ending::NotEnded {
                return (ending, wakeups);
            }
        }
        (Ending::NotEnded, wakeups | self.payer().add(-self.bytes()))
    }

    /// Gives the request its outcome, unless it has one: wakes its thread or its task, or runs its callback.
    pub(super) fn end(self, outcome: Outcome) -> (Ending, Wakeups) {
        match self.decide(outcome) {
            None => return (Ending::NotEnded, Wakeups::NotNeeded),
            // The asker will see the outcome, and unregister the request.
            Some(Stage::Sleeping) => return (Ending::WokeThread, Wakeups::NotNeeded),
            Some(Stage::Running) => return (Ending::Ended, Wakeups::NotNeeded),
            Some(stage) => debug_assert!(stage == Stage::Published, "a request gets one outcome"),
        }
        let tells_asker = outcome != Outcome::Cancelled;
        let mut wakeups = Wakeups::NotNeeded;
        if tells_asker && let Some(callback) = &self.callback {
            wakeups |= self.origin.before_callback();
            call_host(|| callback(outcome));
        }
        wakeups |= self.unregister();
        if tells_asker && self.asker == Asker::Future {
            call_host(|| self.take_waker().into_iter().for_each(Waker::wake));
        }
        (Ending::Ended, wakeups)
    }

    fn unregister(self) -> Wakeups {
        self.origin.unregister(&self, Some(sync::now() - self.since))
    }
}
