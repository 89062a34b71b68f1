//! The way of a request through the levels. Each request ends in `end`, with an [`Outcome`].
//!
//! ```text
//! submit --> list --> attempt ----------------------> end --> callback, or the thread wakes --> unlist
//!                      |   ^                           ^
//!           queued where it was refused                cancel, timeout, stop, close, set_limit
//! ```
//! The free functions run no callback but the request's own, so `serve` must follow them.

use super::callback::call_host;
use super::fairness::SHORTEST_STALL;
use super::keys::{FOR_SPACE, Keys, QUEUED};
use super::request::{Asker, Doom, Goal, Outcome, Request, Stage};
use super::tracker::{Usage, full};
use super::tree::Node;
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::sync::{self, Ordering::*};
use allocator_api2::boxed::Box;
use allocator_api2::unsize_box;
use std::time::Duration;

impl Shared<Usage> {
    /// Makes a request, and lets the thread sleep until it has ended or the time is over.
    pub(crate) fn wait(&self, goal: Goal, timeout: Option<Duration>) -> Result<()> {
        let request = self.submit(Request::new(self, goal, Asker::Host, None))?;
        let deadline = timeout.and_then(|timeout| request.since.checked_add(timeout));
        loop {
            if let Some(outcome) = request.sleep(deadline) {
                unlist(&request);
                self.serve();
                return outcome.result();
            }
            for level in self.path() {
                let sender = request.origin.sender(level, goal);
                let waiters = &mut level.lock().waiters;
                if waiters.is_queued(request.ticket) {
                    waiters.queue(&request, level.count.limit(), false, sender);
                    level.count.invalidate();
                }
            }
            self.serve();
            if deadline.is_some_and(|deadline| sync::now() >= deadline) {
                end(&request, Outcome::TimedOut);
            }
        }
    }

    /// Makes a request with a callback. Returns its outcome too if it has ended at once; then there is no call. Otherwise
    /// `store_ticket` gets the ticket before the callback can run.
    pub(super) fn ask(
        &self,
        goal: Goal,
        asker: Asker,
        callback: impl Fn(Outcome) + Send + Sync + 'static,
        store_ticket: impl FnOnce(u64),
    ) -> Result<(Shared<Request>, Option<Outcome>)> {
        let callback = Box::try_new_in(callback, self.heap().clone()).map_err(|_| Error::NoMemory)?;
        self.submit_and_publish(Request::new(self, goal, asker, Some(unsize_box!(callback))), store_ticket)
    }

    pub(super) fn submit_and_publish(
        &self,
        request: Request,
        store_ticket: impl FnOnce(u64),
    ) -> Result<(Shared<Request>, Option<Outcome>)> {
        let request = self.submit(request)?;
        let outcome = request.publish(store_ticket);
        if outcome.is_some() {
            unlist(&request);
            self.serve();
        }
        Ok((request, outcome))
    }

    fn submit(&self, request: Request) -> Result<Shared<Request>> {
        let request = Shared::new(request, self.heap())?;
        self.path()
            .try_for_each(|level| level.list(&request))
            .inspect_err(|_| self.unlist(&request, None))?;
        if let Asker::Cursor { .. } = request.asker {
            request.payer().refusals.fetch_add(1, Relaxed);
        }
        match request.goal {
            Goal::Below(_) => self.enqueue(&request),
            _ => _ = attempt(&request, None),
        }
        self.serve();
        Ok(request)
    }

    fn list(&self, request: &Shared<Request>) -> Result<()> {
        // Declared before the lock, and so dropped after it.
        let keys = Keys { kinds: if request.is_for_space() { FOR_SPACE } else { 0 }, ..Keys::NONE };
        let node = Node::new(request.ticket, keys, request.clone(), request.heap())?;
        let mut locked = self.lock();
        let is_for_host = !matches!(request.asker, Asker::Cursor { .. });
        if locked.is_stopped || is_for_host && request.origin.is_destroyed.load(Relaxed) {
            return Err(Error::Stopped);
        }
        if is_for_host && request.goal.exceeds(self.count.limit()) {
            return Err(full(self.count.limit()));
        }
        if request.is_sleeper() && locked.worker == Some(sync::thread_number()) {
            return Err(Error::Misuse("usage", "cannot serve a wait inside its own callback"));
        }
        locked.waiters.waiting += u64::from(request.is_for_space());
        #[cfg(feature = "async")]
        if request.asker == Asker::Future {
            locked.waiters.timer.futures += 1;
        }
        locked.waiters.requests.insert(node);
        Ok(())
    }

    /// Changes the limit, and ends the requests that it makes impossible or outdated.
    pub(super) fn change_limit(&self, limit: i64) {
        let mut locked = self.lock();
        if self.count.limit() == limit {
            return;
        }
        self.count.configure(|count| count.limit.store(limit, Relaxed));
        self.count.allowance.fetch_min(limit / 2, Relaxed);
        self.refresh(&mut locked, None);
        self.cursors.limit_changes.fetch_add(1, Release);
        let changed_at = sync::next_number();
        drop(locked);
        self.serve();
        self.end_all(Doom::NewLimit, |request| match request.asker {
            _ if request.ticket > changed_at => None,
            Asker::Host | Asker::Future => request.goal.exceeds(limit).then_some(Outcome::TooLarge(limit)),
            Asker::Cursor { .. } => Some(Outcome::AskAgain),
        });
    }

    /// Ends the requests that were made at this tracker.
    pub(super) fn end_own_requests(&self) {
        self.end_all(Doom::Close, |request| request.origin.is_same(self).then_some(Outcome::Stopped));
    }

    /// Ends the listed requests for which there is an outcome. All are doomed first, since the end of one can make room for
    /// the next. If another call has doomed them all, it ends them too: so a callback may repeat that call without recursion.
    pub(super) fn end_all(&self, doom: Doom, outcome_of: impl Fn(&Request) -> Option<Outcome>) {
        let mut has_doomed = false;
        for request in self.lock().waiters.listed_from(0).filter(|request| outcome_of(request).is_some()) {
            has_doomed |= request.doom(doom);
        }
        if !has_doomed {
            return self.serve();
        }
        let outcome_of = |request: &Request| outcome_of(request).filter(|_| request.is_doomed(doom));
        let mut next = 0;
        loop {
            let locked = self.lock();
            let found = locked.waiters.listed_from(next).find_map(|it| Some((outcome_of(it)?, it.clone())));
            let Some((outcome, request)) = found else { break };
            next = request.ticket + 1;
            self.visit(locked, request, |request| end(request, outcome));
        }
        self.serve();
    }
}

impl Usage {
    /// Does nothing to a request that has been unlisted.
    fn enqueue(&self, request: &Request) {
        let sender = request.payer().sender(self, request.goal);
        let mut locked = self.lock();
        // Under the lock: if the thread is new now, its alarm finds it queued.
        let is_drowsy = request.is_sleeper() && sync::now() < request.since + SHORTEST_STALL;
        locked.waiters.queue(request, self.count.limit(), is_drowsy, sender);
        self.count.invalidate();
    }

    fn unlist(&self, request: &Request, waited: Option<Duration>) {
        let mut locked = self.lock();
        let (waiters, ticket) = (&mut locked.waiters, request.ticket);
        let node = waiters.requests.remove(ticket);
        let was_queued = node.as_ref().is_some_and(|node| node.keys.has(QUEUED));
        if was_queued | waiters.waking.take_if(|waking| *waking == ticket).is_some() {
            self.count.invalidate();
        }
        if node.is_some() && request.is_for_space() {
            waiters.waiting -= 1;
            waiters.waits += u64::from(waited.is_some());
            waiters.waited += waited.unwrap_or_default();
        }
        #[cfg(feature = "async")]
        let is_last_future = node.is_some() && request.asker == Asker::Future && {
            waiters.timer.futures -= 1;
            waiters.timer.futures == 0 && waiters.timer.is_active
        };
        drop(locked);
        #[cfg(feature = "async")]
        if is_last_future {
            super::timer::unsubscribe(self);
        }
        self.changed.notify_all();
        self.parent.as_ref().inspect(|parent| parent.unlist(request, waited));
        // Last, since the allocator is code of the host.
        drop(node);
    }
}

/// Grants a request, or queues it at the level that refuses it. Returns what `end` does.
pub(super) fn attempt(request: &Request, queued_at: Option<&Usage>) -> Option<Stage> {
    let refusing = request.payer().charge(request.goal, Some(request));
    if let Some(level) = queued_at {
        if refusing.is_some_and(|refusing| std::ptr::eq(refusing, level)) {
            // The limit has changed, or its queue is no longer light. With the old keys, the worker would try it without end.
            level.enqueue(request);
            return None;
        }
        level.lock().waiters.dequeue(request.ticket);
        request.moved_from.store(level.address(), Relaxed);
    }
    if let Some(level) = refusing {
        level.enqueue(request);
        return None;
    }
    // Whoever has doomed it ends it.
    let stage = if request.is_doomed(Doom::NewLimit) { None } else { end(request, Outcome::Granted) };
    if stage.is_none() {
        request.payer().add(-request.bytes());
    }
    stage
}

/// Ends a request: wakes its thread, or calls its callback. Returns its stage until then; `None`: it is too late.
pub(super) fn end(request: &Request, outcome: Outcome) -> Option<Stage> {
    let stage = request.decide(outcome)?;
    if stage == Stage::Published {
        if let Some(callback) = request.callback.as_ref().filter(|_| outcome != Outcome::Cancelled) {
            request.origin.before_callback();
            call_host(|| callback(outcome));
        }
        unlist(request);
        if request.asker == Asker::Future && outcome != Outcome::Cancelled {
            call_host(|| request.take_waker().into_iter().for_each(std::task::Waker::wake));
        }
    }
    Some(stage)
}

fn unlist(request: &Request) {
    request.origin.unlist(request, Some(sync::now() - request.since));
}
