//! What follows a change of a tracker: it calls the listener, and serves the requests that can go on.
//!
//! # Invariants
//! 1. A thread holds the lock of at most one tracker, and takes that of its count only inside it, or alone.
//! 2. No code of the host runs under a lock: no callback, no allocator, no destructor.
//! 3. Bookkeeping comes first, and callbacks last. Whoever makes work for a level leaves its count out of bounds, and
//!    calls `serve` when all levels are in order.
//! 4. One thread at a time is the *worker* of a tracker, and looks for more work before it leaves. Others leave theirs to
//!    it. So a callback may use the tracker without recursion.

use super::callback::call_host;
use super::lifecycle::attempt;
use super::listener::Listener;
use super::request::{Goal, Stage};
use super::tracker::{Locked, Reserved, Usage, full};
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::{self, MutexGuard, Ordering::*, tsan};

impl Shared<Usage> {
    /// This tracker and its parents.
    pub(crate) fn path(&self) -> impl Iterator<Item = &Shared<Usage>> + Clone {
        std::iter::successors(Some(self), |level| level.parent.as_ref())
    }

    /// Counts a change on all levels.
    #[inline(always)]
    pub(crate) fn count(&self, change: i64) {
        if self.add(change) {
            self.serve();
        }
    }

    /// Counts a change at this level alone.
    pub(crate) fn count_here(&self, change: i64) {
        if self.count.add(change, sync::processor()) {
            self.serve();
        }
    }

    /// Counts bytes at this level alone if they fit below its limit, even those that are held for a request.
    pub(crate) fn reserve_here(&self, bytes: i64) -> bool {
        let fits =
            self.grants(bytes, None, None, |count, _| count.reserve_in_total(bytes, bytes, true).is_some());
        self.serve();
        fits
    }

    /// Goes on with the result of `reserve_quickly`.
    #[inline(always)]
    pub(crate) fn finish_reservation(&self, goal: Goal, result: Reserved) -> Result<()> {
        if result == Reserved::Done { Ok(()) } else { self.reserve_slowly(goal, result) }
    }

    #[inline(never)]
    fn reserve_slowly(&self, goal: Goal, result: Reserved) -> Result<()> {
        if result == Reserved::MustServe || goal.bytes() == 0 {
            return Ok(self.serve());
        }
        self.reserve_exactly(goal)
    }

    /// Reaches a goal at once, also if credit hides the room, or counts a refusal.
    pub(super) fn reserve_exactly(&self, goal: Goal) -> Result<()> {
        let refusing = self.charge(goal, None);
        self.serve();
        let Some(refusing) = refusing else { return Ok(()) };
        // Not above it: full queues would contend for their parent.
        let below = self.path().map(|level| &**level).take_while(|level| !std::ptr::eq(*level, refusing));
        below.chain([refusing]).for_each(|level| _ = level.refusals.fetch_add(1, Relaxed));
        Err(full(refusing.count.limit()))
    }

    /// Does what the counts have left to their caller, because it runs code of the host.
    #[cold]
    #[inline(never)]
    pub(crate) fn serve(&self) {
        self.path().for_each(Self::serve_level);
    }

    /// May make work for the parents.
    pub(super) fn serve_level(&self) {
        let count = &self.count;
        // The order of calls that stay in different shards would be hidden from ThreadSanitizer.
        if count.is_contended.load(Relaxed) && count.is_contended.swap(false, Relaxed) && !tsan::is_active() {
            count.shards.allocate();
            count.invalidate();
        }
        if !count.is_out_of_bounds() {
            return;
        }
        let mut locked = self.lock();
        while let (usage, next) = self.settle(&mut locked, None)
            && locked.worker.is_none()
        {
            locked.worker = Some(sync::thread_number());
            let percent = || count.step_at(usage).start as i32;
            let report = locked.listener.as_mut().and_then(|listener| listener.report(percent()));
            let is_done = report.is_none() && next.is_none();
            if let Some(report) = report {
                locked.reports += 1;
                drop(locked);
                self.before_callback();
                call_host(report);
                locked = self.lock();
                locked.reports += 1;
                self.changed.notify_all();
            }
            if let Some(ticket) = next {
                locked = self.retry(locked, ticket);
            }
            locked.worker = None;
            if is_done {
                #[cfg(feature = "async")]
                if locked.waiters.lacks_timer() {
                    drop(locked);
                    super::timer::subscribe(self);
                }
                return;
            }
        }
    }

    /// Tries again for a request that is queued here.
    fn retry<'a>(&'a self, mut locked: MutexGuard<'a, Locked>, ticket: u64) -> MutexGuard<'a, Locked> {
        let Some(request) = locked.waiters.get(ticket).cloned() else { return locked };
        if request.is_sleeper() {
            locked.waiters.waking = Some(ticket);
        }
        let stage = self.visit(locked, request, |request| attempt(request, Some(self)));
        let mut locked = self.lock();
        // A thread that was not asleep may be in a callback, for any time.
        locked.waiters.waking.take_if(|waking| *waking == ticket && stage != Some(Stage::Sleeping));
        locked
    }

    /// Replaces the listener, and waits for a call of the old one on another thread. `serve` must follow.
    pub(super) fn set_listener(&self, listener: Option<Listener>) {
        let mut locked = self.lock();
        let old = std::mem::replace(&mut locked.listener, listener);
        let (usage, _) = self.refresh(&mut locked, None);
        if let Some(new) = &mut locked.listener {
            new.reported = self.count.step_at(usage).start as i32;
        }
        let reports = locked.reports;
        while reports % 2 == 1 && locked.reports == reports && locked.worker != Some(sync::thread_number()) {
            locked = sync::wait(&self.changed, locked, None);
        }
        drop(locked);
        drop(old);
    }
}

impl Drop for Usage {
    fn drop(&mut self) {
        if let Some(parent) = self.parent.take() {
            parent.count(-self.count.usage());
            parent.remove_dependent();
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
        assert_eq!((locked.waiters.listed_from(0).count(), locked.waiters.waiting), (0, 0));
        assert_eq!((locked.worker, locked.waiters.waking), (None, None));
    }
}
