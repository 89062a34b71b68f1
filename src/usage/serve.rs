//! What a tracker does beyond counting: it settles, calls the listener, and carries requests through the levels. All of
//! this may run code of the host.
//!
//! # Invariants
//! 1. A thread holds the lock of at most one tracker, and takes that of its count only inside it, or alone.
//! 2. No code of the host runs under a lock: no callback, no allocator, no destructor.
//! 3. Whoever settles a count, queues a request or ends a turn calls `deliver` afterwards, or is inside it.
//! 4. One thread at a time does the work of a tracker, and looks for more afterwards. Others leave theirs to it. So a
//!    callback may use the tracker without recursion.

use super::callback::call_host;
use super::count::Count;
use super::listener::Listener;
use super::request::{self, Callback, Ending, Goal};
use super::tracker::{Locked, Request, Reserved, Usage};
use super::tree::Node;
use super::turn::PATIENCE;
use super::waiters::{Sleeper, Work};
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::sync::{self, MutexGuard, Ordering::*, tsan};
use std::time::Duration;

impl Shared<Usage> {
    /// This tracker and its parents.
    pub(crate) fn path(&self) -> impl Iterator<Item = &Shared<Usage>> + Clone {
        std::iter::successors(Some(self), |level| level.parent.as_ref())
    }

    /// Counts a change on all levels.
    #[inline(always)]
    pub(crate) fn count(&self, change: i64) {
        if self.add(change) {
            self.attend();
        }
    }

    /// Counts a change at this level alone.
    pub(crate) fn count_here(&self, change: i64) {
        if self.count.add(change, sync::processor()) {
            self.attend();
        }
    }

    /// Counts bytes at this level alone if they fit below its limit, even those that are held back for a request.
    pub(crate) fn reserve_here(&self, bytes: i64) -> bool {
        let fits = self.grants(bytes, None, |count, _| count.reserve_in_total(bytes, true).is_some());
        self.attend();
        fits
    }

    /// Does what the counts have left to their caller, because it runs code of the host.
    #[cold]
    pub(crate) fn attend(&self) {
        for level in self.path() {
            let count = &level.count;
            // The order of calls that stay in different shards would be hidden from ThreadSanitizer.
            if count.is_contended.load(Relaxed)
                && count.is_contended.swap(false, Relaxed)
                && !tsan::is_active()
            {
                count.shards.allocate();
            }
            if count.is_out_of_bounds() {
                let locked = level.lock();
                // Another thread may have settled meanwhile.
                if count.is_out_of_bounds() {
                    level.deliver(locked);
                }
            }
        }
    }

    /// Settles this level, and does what has become possible, one thing after the other, without the lock.
    pub(super) fn deliver<'a>(&'a self, mut locked: MutexGuard<'a, Locked>) {
        loop {
            let usage = self.settle(&mut locked, None);
            if locked.worker != 0 {
                return;
            }
            let count = &self.count;
            let percent = || count.step_at(usage).start as i32;
            let report = locked.listener.as_mut().and_then(|listener| listener.report(percent()));
            let work = locked.waiters.next(usage, count.limit(), count.allowance.load(Relaxed));
            if report.is_none() && work.is_none() {
                return;
            }
            locked.worker = sync::thread_number();
            locked.reports += u64::from(report.is_some());
            drop(locked);
            if let Some(report) = report {
                call_host(report);
                self.lock().reports += 1;
                self.reported.notify_all();
            }
            match work {
                Some(Work::Retry(request)) => self.retry(&request),
                Some(Work::Notify(request)) => conclude(&request, None),
                Some(Work::SetAlarm(request)) => request.set_alarm(),
                None => {}
            }
            locked = self.lock();
            locked.worker = 0;
        }
    }

    /// Replaces the listener, and waits for a call of the old one on another thread.
    pub(super) fn set_listener(&self, listener: Option<Listener>) {
        let mut locked = self.lock();
        let old = std::mem::replace(&mut locked.listener, listener);
        let usage = self.settle(&mut locked, None);
        if let Some(new) = &mut locked.listener {
            new.reported = self.count.step_at(usage).start as i32;
        }
        let reports = locked.reports;
        while reports % 2 == 1 && locked.reports == reports && locked.worker != sync::thread_number() {
            locked = sync::wait(&self.reported, locked, None);
        }
        self.deliver(locked);
        drop(old);
    }

    /// Changes the limit, and ends the requests that it makes impossible or outdated.
    pub(super) fn change_limit(&self, limit: i64) {
        let locked = self.lock();
        let is_new = self.count.limit() != limit;
        self.count.configure(|count| count.limit.store(limit, Relaxed));
        let next_ticket = sync::next_number();
        self.deliver(locked);
        let is_outdated = |request: &Request| is_new && request.is_urgent && request.ticket < next_ticket;
        for request in self.requests().filter(|request| request.bytes() > limit || is_outdated(request)) {
            end(&request, Err(self.full()));
        }
    }

    /// Goes on with the result of `reserve_quickly`.
    #[inline(always)]
    pub(crate) fn finish_reservation(&self, bytes: i64, result: Reserved) -> Result<()> {
        if result == Reserved::Done {
            return Ok(());
        }
        let refusing =
            if result == Reserved::MustAttend || bytes == 0 { None } else { self.charge(bytes, None) };
        self.attend();
        refusing.map_or(Ok(()), |level| Err(level.full()))
    }

    /// Adds bytes on all levels, or changes nothing and returns the one that refuses. For 0 bytes, one must be free.
    /// `attend` must follow.
    fn charge(&self, bytes: i64, request: Option<&Request>) -> Option<&Shared<Usage>> {
        let has_room =
            |count: &Count, is_entitled| count.has_room(count.total.load(Acquire), bytes.max(1), is_entitled);
        let refusing = self.path().find(|level| !level.grants(bytes, request, has_room));
        if refusing.is_some() || bytes == 0 {
            return refusing;
        }
        let reserve = |count: &Count, is_entitled| count.reserve_in_total(bytes, is_entitled).is_some();
        let (charged, refusing) =
            self.path().enumerate().find(|(_, level)| !level.grants(bytes, request, reserve))?;
        self.give_back(bytes, charged);
        Some(refusing)
    }

    /// Makes an attempt at this level. If credit or a turn may be why it fails, repeats it with what the waiters know.
    fn grants(&self, bytes: i64, request: Option<&Request>, attempt: impl Fn(&Count, bool) -> bool) -> bool {
        let count = &self.count;
        if attempt(count, false) {
            return true;
        }
        let mut locked = self.lock();
        let is_entitled = |locked: &Locked| {
            bytes == 0
                || request.is_some_and(|it| {
                    locked.waiters.is_entitled(it.ticket, it.has_callback(), it.is_urgent, count.limit())
                })
        };
        if is_entitled(&locked) && attempt(count, true) {
            return true;
        }
        self.settle(&mut locked, request.is_none().then_some(bytes));
        let is_granted = count.while_exact(|| attempt(count, is_entitled(&locked)));
        self.deliver(locked);
        is_granted
    }

    /// Makes a request, lists it on all levels, and makes the first attempt.
    pub(super) fn submit(&self, goal: Goal, is_urgent: bool, callback: Option<Callback>) -> Result<Request> {
        let request =
            Shared::new(request::Request::new(self.clone(), goal, is_urgent, callback), self.heap())?;
        if let Some(error) = self.path().find_map(|level| level.list(&request).err()) {
            unlist(&request, None);
            return Err(error);
        }
        match goal {
            Goal::Below(_) => self.enqueue(&request),
            _ => conclude(&request, self.charge(request.bytes(), Some(&request))),
        }
        Ok(request)
    }

    fn list(&self, request: &Request) -> Result<()> {
        // Declared before the lock, and so dropped after it.
        let node = Node::new(request.ticket, request.clone(), request.heap())?;
        let mut locked = self.lock();
        if locked.waiters.is_stopped {
            return Err(Error::Stopped);
        }
        if request.bytes() > self.count.limit() {
            return Err(self.full());
        }
        if !request.has_callback() && locked.worker == sync::thread_number() {
            return Err(Error::Misuse("usage", "cannot serve a wait inside its own callback"));
        }
        locked.waiters.waiting += u64::from(!matches!(request.goal, Goal::Below(_)));
        locked.waiters.list(node);
        Ok(())
    }

    /// Queues a request here, unless it has been unlisted.
    fn enqueue(&self, request: &Request) {
        let mut locked = self.lock();
        if let Goal::Below(percent) = request.goal {
            locked.waiters.queue_for_percent(request.ticket, percent);
        } else {
            // Under the lock: if it is new now, its alarm finds it queued.
            let age = || {
                if sync::now() < request.since + PATIENCE {
                    Sleeper::New
                } else {
                    Sleeper::old(request.bytes())
                }
            };
            let sleeper = (!request.has_callback()).then(age);
            locked.waiters.queue_for_space(
                request.ticket,
                request.bytes(),
                sleeper,
                request.is_urgent,
                self.count.limit(),
            );
        }
        self.deliver(locked);
    }

    /// Tries again for a request that is queued here.
    fn retry(&self, request: &Request) {
        let (refusing, ticket) = (request.origin.charge(request.bytes(), Some(request)), request.ticket);
        let mut locked = self.lock();
        if refusing.is_some() {
            locked.waiters.end_waking(ticket);
        }
        if refusing.is_some_and(|level| level.is_same(self)) {
            drop(locked);
            return request.origin.attend();
        }
        locked.waiters.dequeue(ticket);
        // A request keeps its room here while it waits for a parent, or the two could refuse it in turn forever. It keeps
        // none at a parent while it waits for a child, which may be full for good.
        if refusing.is_some_and(|refusing| self.path().any(|level| level.is_same(refusing))) {
            locked.waiters.keep_room(ticket, self.count.limit() - self.count.usage(), &self.count.allowance);
        } else {
            locked.waiters.end_turn(ticket);
        }
        drop(locked);
        for parent in refusing.into_iter().flat_map(|level| level.path().skip(1)) {
            let mut locked = parent.lock();
            if locked.waiters.end_turn(ticket) {
                parent.deliver(locked);
            }
        }
        conclude(request, refusing);
    }

    /// Makes a request, and lets the thread sleep until it has ended or the time is over.
    pub(crate) fn wait(&self, goal: Goal, timeout: Option<Duration>) -> Result<()> {
        let request = self.submit(goal, false, None)?;
        let deadline = timeout.and_then(|timeout| request.since.checked_add(timeout));
        loop {
            if let Some(result) = request.sleep(deadline) {
                leave(&request);
                return result;
            }
            for level in self.path() {
                let mut locked = level.lock();
                if locked.waiters.after_alarm(request.ticket, request.bytes(), level.count.limit()) {
                    level.deliver(locked);
                }
            }
        }
    }

    /// The requests that were made here or below, the oldest first, without the lock.
    pub(super) fn requests(&self) -> impl Iterator<Item = Request> {
        let mut next = 0;
        std::iter::from_fn(move || {
            self.lock().waiters.first_from(next).inspect(|request| next = request.ticket + 1)
        })
    }

    pub(super) fn find_request(&self, ticket: u64) -> Option<Request> {
        let request = self.lock().waiters.first_from(ticket);
        request.filter(|request| request.ticket == ticket)
    }
}

/// Queues a request at the level that has refused its charge, or else ends it.
fn conclude(request: &Request, refusing: Option<&Shared<Usage>>) {
    request.origin.attend();
    match refusing {
        Some(level) => level.enqueue(request),
        None if request.is_stopped.load(Relaxed) => {
            request.origin.count(-request.bytes());
            end(request, Err(Error::Stopped));
        }
        // It was cancelled, or its time is over.
        None if !end(request, Ok(())) => request.origin.count(-request.bytes()),
        None => {}
    }
}

/// Calls the callback of a request, or wakes its thread. Returns false if it has ended already.
pub(super) fn end(request: &Request, result: Result<()>) -> bool {
    let ending = request.end(result);
    if ending == Ending::Called {
        leave(request);
    }
    ending != Ending::TooLate
}

/// Removes a request that has ended from all levels, which then look after the next ones.
pub(super) fn leave(request: &Request) {
    unlist(request, Some(sync::now() - request.since));
}

fn unlist(request: &Request, waited: Option<Duration>) {
    for level in request.origin.path() {
        let mut locked = level.lock();
        let (node, was_in_the_way) = locked.waiters.unlist(request.ticket);
        if node.is_some() && !matches!(request.goal, Goal::Below(_)) {
            locked.waiters.waiting -= 1;
            locked.waiters.waits += u64::from(waited.is_some());
            locked.waiters.waited += waited.unwrap_or_default();
        }
        if was_in_the_way {
            level.deliver(locked)
        } else {
            drop(locked)
        }
        drop(node);
    }
}

impl Drop for Usage {
    fn drop(&mut self) {
        if let Some(parent) = self.parent.take() {
            parent.count(-self.count.usage());
        }
    }
}

#[cfg(test)]
impl Shared<Usage> {
    /// Checks what must hold while no call runs and no request waits.
    pub(super) fn check(&self, bytes: i64) {
        self.count.check(bytes);
        assert_eq!(self.count.usage(), bytes);
        assert_eq!(self.count.is_full(), bytes >= self.count.limit());
        assert_eq!(self.count.reservable.load(Relaxed), self.count.limit());
        let locked = self.lock();
        assert!(locked.waiters.first_from(0).is_none() && locked.waiters.waiting == 0, "a request is left");
        assert_eq!(locked.worker, 0);
    }
}
