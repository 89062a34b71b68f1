//! How a call on a parent may use a child that the host can destroy meanwhile.
//!
//! A thread that takes a request from a parent's list *visits* the tracker where the request was made. The host does not
//! know of that, and may free the tracker's allocator as soon as the tracker is closed and has no *dependents*: children and
//! cursors. So whichever of these goes last waits for the visitors, and then has the last pointer.
//!
//! # Invariants
//! 1. A visit begins under a lock while the request is listed, or during the visit of a child.
//! 2. A visitor runs only callbacks of the visited tracker and its dependents. So nobody waits for a stranger's callback.
//! 3. A visitor gives up its pointer and its count in one step, under the lock of the root.

use super::request::Request;
use super::tracker::{Locked, Usage};
use crate::memory::Shared;
use crate::sync::{MutexGuard, Ordering::*, thread_local};
use std::cell::Cell;
use std::ptr;

/// The visits of one thread form a list on its stack, since a callback can begin another one.
struct Visit {
    tracker: Cell<*const Usage>,
    outer: *const Visit,
}

thread_local! {
    static INNERMOST: Cell<*const Visit> = Cell::default();
}

impl Drop for Visit {
    fn drop(&mut self) {
        INNERMOST.with(|innermost| innermost.set(self.outer));
    }
}

impl Shared<Usage> {
    /// Unlocks this tracker, works on a request that is listed here, and serves the request's levels below this one.
    pub(super) fn visit<T>(
        &self,
        locked: MutexGuard<'_, Locked>,
        request: Shared<Request>,
        work: impl FnOnce(&Request) -> T,
    ) -> T {
        let enter = |level: &Shared<Usage>| {
            (!level.is_same(self))
                .then(|| level.clone())
                .inspect(|level| _ = level.visitors.fetch_add(1, Relaxed))
        };
        let mut next = enter(&request.origin);
        drop(locked);
        let address = |level: &Option<Shared<Usage>>| level.as_deref().map_or(ptr::null(), ptr::from_ref);
        let visit = Visit { tracker: Cell::new(address(&next)), outer: INNERMOST.with(Cell::get) };
        INNERMOST.with(|innermost| innermost.set(&raw const visit));
        let result = work(&request);
        drop(request);
        while let Some(level) = next {
            level.serve_level();
            next = level.parent.as_ref().and_then(enter);
            visit.tracker.set(address(&next));
            let locked = self.root().lock();
            level.visitors.fetch_sub(1, Relaxed);
            let last_pointer = level.drop_unless_last();
            drop(locked);
            self.root().changed.notify_all();
            drop(last_pointer);
        }
        result
    }

    pub(crate) fn add_dependent(&self) {
        self.lock().dependents += 1;
    }

    pub(crate) fn remove_dependent(&self) {
        self.join_visitors(|locked| locked.dependents -= 1);
    }

    /// Waits for the visits of other threads, if the host is done with this tracker after a change.
    pub(super) fn join_visitors(&self, change: impl FnOnce(&mut Locked)) {
        let mut locked = self.lock();
        change(&mut locked);
        if !locked.is_closed || locked.dependents > 0 {
            return;
        }
        drop(locked);
        for tracker in
            [self].into_iter().chain(self.budget().into_iter().flat_map(|budget| budget.trackers()))
        {
            // SAFETY: the list has only visits that are on this thread's stack, since each removes itself when it is dropped.
            let resolve = |visit: *const Visit| unsafe { visit.as_ref() };
            let visits =
                std::iter::successors(resolve(INNERMOST.with(Cell::get)), |visit| resolve(visit.outer));
            let own = visits.filter(|visit| ptr::eq(visit.tracker.get(), &**tracker)).count();
            tracker.root().wait_while(|_| tracker.visitors.load(Relaxed) as usize > own);
        }
    }

    fn root(&self) -> &Usage {
        self.path().last().unwrap_or(self)
    }
}
