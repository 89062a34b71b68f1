//! Who may work on a request, although the host can destroy its tracker meanwhile.
//!
//! The host may free a tracker's allocator as soon as the tracker is closed and has no *dependents*: children and cursors. To
//! end a request uses that allocator. The asker may do so, since it is inside a call at that tracker or owns a pointer to it.
//! But the host does not know of a thread that finds the request at a parent. Such a thread *visits* the tracker, and whichever
//! of the tracker and its dependents goes last waits for the visitors, and then has the last pointer.
//!
//! [`Access`] is the proof of either. Only this file creates one, and `attempt` and `end` need it. Nothing else may call
//! `Request::decide` or `unregister`, which are their steps.
//!
//! # Invariants
//! 1. A visit begins under a lock while the request is registered or the tracker is listed (`abandoned.rs`), or
//!    during the visit of a child.
//! 2. A visitor runs only callbacks of the visited tracker and its dependents. So nobody waits for a stranger's callback.
//! 3. A visitor gives up its pointer and leaves `pins` in one step, under the lock of the root.

use super::request::Request;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::{self, MutexGuard, Ordering::*, thread_local};
use crate::usage::counter::Wakeups;
use crate::usage::tracker::{Locked, Usage};
use std::cell::Cell;
use std::ops::Deref;
use std::ptr;

/// A request that this thread may try or end.
#[derive(Clone, Copy)]
pub(in crate::usage) struct Access<'a>(&'a Request);

impl Deref for Access<'_> {
    type Target = Request;

    fn deref(&self) -> &Request {
        self.0
    }
}

/// The asker's pointer to a request. It must not outlive the asker's call at the tracker, or the asker's pointer to that.
pub(in crate::usage) struct OwnRequest(Shared<Request>);

impl OwnRequest {
    pub fn new(request: Request) -> Result<OwnRequest> {
        let heap = request.origin.heap().clone();
        Shared::new(request, &heap).map(OwnRequest)
    }

    pub fn access(&self) -> Access<'_> {
        Access(&self.0)
    }

    /// A pointer for a level, which gives no access.
    pub fn share(&self) -> Shared<Request> {
        self.0.clone()
    }
}

impl Deref for OwnRequest {
    type Target = Request;

    fn deref(&self) -> &Request {
        &self.0
    }
}

/// The visits of one thread form a list on its stack, since a callback can begin another one.
struct PinFrame {
    tracker: Cell<*const Usage>,
    outer: *const PinFrame,
}

thread_local! {
    static INNERMOST: Cell<*const PinFrame> = Cell::default();
}

impl Drop for PinFrame {
    fn drop(&mut self) {
        INNERMOST.with(|innermost| innermost.set(self.outer));
    }
}

impl Shared<Usage> {
    /// Unlocks this tracker, works on a request that is registered here, and serves the request's levels below this one. The
    /// service that it returns is for the others.
    pub(super) fn with_origin_pinned<T>(
        &self,
        locked: MutexGuard<'_, Locked>,
        request: Shared<Request>,
        work: impl FnOnce(Access<'_>) -> (T, Wakeups),
    ) -> (T, Wakeups) {
        debug_assert!(locked.waiters.get(request.ticket).is_some(), "invariant 1");
        let pinned = self.pin(Some(&request.origin));
        drop(locked);
        self.run_pinned(pinned, move || work(Access(&request)), Shared::run_wakeups_here)
    }

    /// Does some work during the visit that `pin` has begun, and then serves the levels from there up to below this one.
    /// `work` must drop its pointers to those levels before it returns.
    pub(in crate::usage) fn run_pinned<T>(
        &self,
        pinned: Option<Shared<Usage>>,
        work: impl FnOnce() -> (T, Wakeups),
        run_wakeups: impl Fn(&Shared<Usage>) -> Wakeups,
    ) -> (T, Wakeups) {
        let mut next = pinned;
        let address = |level: &Option<Shared<Usage>>| level.as_deref().map_or(ptr::null(), ptr::from_ref);
        let frame = PinFrame { tracker: Cell::new(address(&next)), outer: INNERMOST.with(Cell::get) };
        INNERMOST.with(|innermost| innermost.set(&raw const frame));
        let (result, mut wakeups) = work();
        while let Some(level) = next {
            wakeups |= run_wakeups(&level);
            next = self.pin(level.parent.as_ref());
            frame.tracker.set(address(&next));
            self.unpin(level);
        }
        (result, wakeups)
    }

    /// Begins the visit of a level below this one. `None`: the way up has reached this tracker, which needs no visit.
    pub(in crate::usage) fn pin(&self, level: Option<&Shared<Usage>>) -> Option<Shared<Usage>> {
        let level = level.filter(|level| !level.is_same(self))?;
        level.pins.fetch_add(1, Relaxed);
        Some(level.clone())
    }

    fn unpin(&self, level: Shared<Usage>) {
        // If a thread in `wait_until_unpinned` went on before this pointer is gone, the host could free the allocator, and this
        // thread would then free the tracker with it.
        let locked = self.root().lock();
        let pins = level.pins.fetch_sub(1, Relaxed);
        debug_assert!(pins > 0, "each pin is released once");
        let last_pointer = level.drop_unless_last();
        drop(locked);
        self.root().changed.notify_all();
        drop(last_pointer);
    }

    pub(crate) fn add_dependent(&self) {
        self.lock().dependents += 1;
    }

    pub(crate) fn remove_dependent(&self) {
        self.wait_until_unpinned(|locked| locked.dependents -= 1);
    }

    /// Waits for the visits of other threads, if the host is done with this tracker after a change.
    pub(in crate::usage) fn wait_until_unpinned(&self, change: impl FnOnce(&mut Locked)) {
        let mut locked = self.lock();
        change(&mut locked);
        if !locked.is_closed || locked.dependents > 0 {
            return;
        }
        drop(locked);
        for tracker in [self].into_iter().chain(self.cursors.pool_trackers()) {
            // SAFETY: the list has only visits that are on this thread's stack, since each removes itself when it is dropped.
            let resolve = |frame: *const PinFrame| unsafe { frame.as_ref() };
            let frames =
                std::iter::successors(resolve(INNERMOST.with(Cell::get)), |frame| resolve(frame.outer));
            let own = frames.filter(|frame| ptr::eq(frame.tracker.get(), &**tracker)).count();
            tracker.root().wait_while(|_| tracker.pins.load(Relaxed) as usize > own);
        }
    }

    /// Waits until no thread tries a request of this closed tracker. Such a thread may have charged the bytes of a request that has
    /// ended meanwhile, and be about to take them back. If the caller subtracted them too, the parents would count too little.
    pub(in crate::usage) fn join_attempts(&self) {
        self.root().wait_while(|_| self.pins.load(Relaxed) > 0);
        let mut locked = self.lock();
        while locked.notifier.is_some() {
            locked = sync::wait(&self.changed, locked, None);
        }
    }

    fn root(&self) -> &Usage {
        self.path().last().unwrap_or(self)
    }
}
