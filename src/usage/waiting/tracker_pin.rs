//! Pins a child tracker while a thread works on one of the child's requests that it has found at a parent.
//!
//! The broker may free a tracker's allocator as soon as the tracker is closed and its children and cursors are gone.
//! Granting, failing or cancelling a request uses that allocator. That is safe for the thread that made the request,
//! because that thread is inside a call to the tracker or owns a pointer to the tracker. But suppose that a request of
//! child A is queued at the root. A thread that releases memory at child B can find and grant the request there. The
//! broker only sees a call to B, so it may destroy A at the same time.
//!
//! A reference count would keep the tracker alive, but not the broker's allocator. Such a thread therefore pins the
//! child, as a database pins a buffer page; this is unrelated to `std::pin`. The call that closes the tracker, or that
//! removes its last child or cursor afterwards, waits until the pins of other threads are released.
//!
//! `attempt` and `end` (`submit_and_grant.rs`) require an [`Access`], which only this file creates, so the compiler
//! checks that their caller either owns the request or holds a pin. Two further rules are not checked: only `end` may
//! set the outcome with `Request::decide`, and only `end` and the request's creator may call `unregister`.
//!
//! # Invariants
//! 1. A thread pins a tracker only while that tracker cannot finish closing. That is the case while the thread holds:
//!    - the lock of a parent at which one of the tracker's requests is registered,
//!    - the lock of the root's list in `paging/abandoned_bytes.rs`, on which it has found the tracker, or
//!    - a pin on one of the tracker's children.
//! 2. While a thread holds a pin, it runs only callbacks of the pinned tracker, its descendants and their cursors.
//!    Closing a tracker thus never waits for the callback of an unrelated one.
//! 3. `unpin` drops its pointer to the tracker and decrements `pins` in one critical section of the root's lock. The
//!    closing thread reads `pins` under the same lock, so it cannot continue between those two steps.

use super::request_state::Request;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::{self, AddressSet, MutexGuard, Ordering::*, thread_local};
use crate::usage::counter::Wakeups;
use crate::usage::tracker_fields::{Locked, Usage};
use std::ops::Deref;

/// A request that this thread may grant or end, because its tracker cannot be destroyed meanwhile.
#[derive(Clone, Copy)]
pub(in crate::usage) struct Access<'a>(&'a Request);

impl Deref for Access<'_> {
    type Target = Request;

    fn deref(&self) -> &Request {
        self.0
    }
}

/// The pointer through which a request's creator uses the request. It needs no pin, because the creator keeps the
/// tracker alive: either it is inside a call such as `reserve`, or it owns a pointer to the tracker, as a cursor or a
/// future does. An `OwnRequest` must not outlive that call or that pointer.
pub(in crate::usage) struct OwnRequest(Shared<Request>);

impl OwnRequest {
    pub fn new(request: Request) -> Result<OwnRequest> {
        let heap = request.origin.heap().clone();
        Shared::new(request, &heap).map(OwnRequest)
    }

    pub fn access(&self) -> Access<'_> {
        Access(&self.0)
    }

    /// Returns a pointer to store in a level's `Waiters`. A thread that finds the request there needs a pin to get an
    /// [`Access`].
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

thread_local! {
    /// The trackers that this thread has pinned, so that closing one does not wait for its own thread. The caller may
    /// be a callback that runs under the pin, or another fiber while that callback is suspended.
    static OWN_PINS: AddressSet = AddressSet::default();
}

/// Keeps a tracker in `OWN_PINS` while it exists.
struct OwnPin(usize);

impl OwnPin {
    fn record(tracker: &Shared<Usage>) -> OwnPin {
        OWN_PINS.with(|pins| pins.insert(tracker.address()));
        OwnPin(tracker.address())
    }
}

impl Drop for OwnPin {
    fn drop(&mut self) {
        OWN_PINS.with(|pins| pins.remove(self.0));
    }
}

impl Shared<Usage> {
    /// Pins the tracker where `request` was made, releases the lock of `self`, and runs `work` on the request.
    /// Afterwards, runs the wake-ups from the pinned tracker up to, but not including, `self`. For example, if `self`
    /// is the root and the request is from a tenant's queue, it runs those of the queue and the tenant. The returned
    /// `Wakeups` tell the caller whether to run those of `self` and its parents.
    pub(in crate::usage) fn with_origin_pinned<T>(
        &self,
        locked: MutexGuard<'_, Locked>,
        request: Shared<Request>,
        work: impl FnOnce(Access<'_>) -> (T, Wakeups),
    ) -> (T, Wakeups) {
        debug_assert!(
            locked.waiters.get(request.ticket).is_some(),
            "a request must be registered here while its origin is being pinned"
        );
        let pinned = self.pin(Some(&request.origin));
        drop(locked);
        self.run_pinned(pinned, move || work(Access(&request)), Shared::run_wakeups_here)
    }

    /// Runs `work` while the descendant `pinned`, the result of `pin`, stays pinned. Then walks from that descendant up
    /// to, but not including, `self`. At each level, it runs the wake-ups, and pins the next level before it unpins the
    /// current one. `work` must drop its own pointers to those levels before it returns, because the broker may free a
    /// level's allocator once the pin is gone.
    pub(in crate::usage) fn run_pinned<T>(
        &self,
        pinned: Option<Shared<Usage>>,
        work: impl FnOnce() -> (T, Wakeups),
        run_wakeups: impl Fn(&Shared<Usage>) -> Wakeups,
    ) -> (T, Wakeups) {
        let mut next = pinned;
        let mut _own = next.as_ref().map(OwnPin::record);
        let (result, mut wakeups) = work();
        while let Some(level) = next {
            wakeups |= run_wakeups(&level);
            next = self.pin(level.parent.as_ref());
            _own = next.as_ref().map(OwnPin::record);
            self.unpin(level);
        }
        (result, wakeups)
    }

    /// Pins `level`, a descendant of this tracker, and returns a pointer to it. Returns `None` if `level` is this
    /// tracker, which the caller already keeps alive.
    pub(in crate::usage) fn pin(&self, level: Option<&Shared<Usage>>) -> Option<Shared<Usage>> {
        let level = level.filter(|level| !level.is_same(self))?;
        level.pins.fetch_add(1, Relaxed);
        Some(level.clone())
    }

    fn unpin(&self, level: Shared<Usage>) {
        // Hold the root's lock, so that a thread that is closing `level` cannot return from `wait_until_unpinned`
        // before our pointer is gone. Otherwise, ours could become the last pointer, and dropping it would free `level`
        // through an allocator that the broker has already destroyed.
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

    /// Applies `change` under the tracker's lock. If the tracker is then closed and has no children or cursors, this
    /// waits until other threads have released their pins on the tracker and on its reserve pool.
    pub(in crate::usage) fn wait_until_unpinned(&self, change: impl FnOnce(&mut Locked)) {
        let mut locked = self.lock();
        change(&mut locked);
        if !locked.is_closed || locked.dependents > 0 {
            return;
        }
        drop(locked);
        for tracker in [self].into_iter().chain(self.cursors.pool_trackers()) {
            let own = OWN_PINS.with(|pins| pins.count(tracker.address()));
            tracker.root().wait_while(|_| tracker.pins.load(Relaxed) as usize > own);
        }
    }

    /// Waits until no thread is retrying a request of this closed tracker. Such a thread may have charged the bytes of
    /// a request that `close` has failed meanwhile, and be about to roll them back. `clear_closed` must wait for that
    /// rollback before it subtracts the tracker's remaining usage, or the parents would lose those bytes twice.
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
