//! Reserved bytes that a pull no longer needs, and that other requests are waiting for.
//!
//! Releasing them would run those requests' callbacks, which could deadlock on a lock that the broker holds during
//! pulls. Unless its queue has a hard limit, a pull therefore *abandons* the bytes: it records them at the queue's
//! parent, and they stay counted for now. The bytes are released when any cursor with that parent next gets a call
//! other than a pull, or when `tick` is called at any tracker with the same root. Trackers have no pointers to their
//! children, so the root keeps a list on which `tick` finds the trackers that may have abandoned bytes.
//!
//! # Invariants
//! 1. A tracker with abandoned bytes is the root or is on the root's list, unless a thread is about to list the tracker
//!    or to take the bytes.
//! 2. A tracker is on the list only while one of its children has a cursor. The list therefore keeps nothing alive that
//!    the broker has destroyed, and a thread may pin the tracker (`waiting/tracker_pin.rs`) under the list's lock.
//! 3. The root's `Abandoned::list` is locked before any tracker's `Abandoned::link`. No other lock is held with them.

use super::reserve_pool::{PerSource, PoolOwner, ReservedBytes, Source};
use crate::memory::Shared;
use crate::sync::{self, AtomicU64, Mutex, Ordering::*};
use crate::usage::counter::Wakeups;
use crate::usage::tracker_fields::Usage;
use crate::usage::waiting::search_keys::QUEUED;
use std::mem::{replace, take};

/// The reserved bytes that the cursors of one tracker's children have abandoned, and that still have to be released.
#[derive(Default)]
pub(in crate::usage) struct Abandoned {
    bytes: PerSource<AtomicU64>,
    /// The descendants that may have abandoned bytes. Only the root tracker uses its list.
    list: Mutex<List>,
    link: Mutex<Link>,
}

/// An intrusive FIFO list of trackers.
#[derive(Default)]
struct List {
    first: Option<PoolOwner>,
    last: Option<PoolOwner>,
    /// The running totals of pushed and popped trackers. `release_abandoned_below` uses them to stop after the trackers
    /// that were on the list when it started.
    pushed: u64,
    popped: u64,
}

impl List {
    /// Appends the tracker, unless it is already on the list.
    fn push(&mut self, tracker: &PoolOwner) {
        if replace(&mut sync::lock(&tracker.abandoned().link).is_listed, true) {
            return;
        }
        match self.last.replace(tracker.clone()) {
            Some(before) => sync::lock(&before.abandoned().link).next = Some(tracker.clone()),
            None => self.first = Some(tracker.clone()),
        }
        self.pushed += 1;
    }

    fn pop(&mut self) -> Option<PoolOwner> {
        let first = self.first.take()?;
        self.first = take(&mut *sync::lock(&first.abandoned().link)).next;
        if self.first.is_none() {
            self.last = None;
        }
        self.popped += 1;
        Some(first)
    }
}

/// A tracker's place on the list of its root.
#[derive(Default)]
struct Link {
    is_listed: bool,
    next: Option<PoolOwner>,
}

impl PoolOwner {
    /// Gives up reserved bytes during a pull, without running a callback. If a request is queued at any level that
    /// counts the bytes, their release is deferred until `release_abandoned` or a tick. Otherwise, they are released
    /// now, which runs a request's callback only if another thread queues that request during this call.
    pub fn abandon(&self, reserved: ReservedBytes) {
        for source in Source::ALL.into_iter().filter(|source| reserved[*source] > 0) {
            let tracker = self.tracker(source);
            if tracker.path().any(|level| level.lock().waiters.has(QUEUED)) {
                // Add the bytes before joining the list. Otherwise, a tick on another thread could take this tracker
                // off the list and miss the bytes.
                self.abandoned().bytes[source].fetch_add(reserved[source], Release);
                self.join_list();
            } else {
                tracker.change(-(reserved[source] as i64));
            }
        }
    }

    #[inline]
    pub fn release_abandoned(&self) {
        if self.has_abandoned() {
            self.release(self.take_abandoned());
        }
    }

    /// Transfers the abandoned bytes to the caller.
    pub fn take_abandoned(&self) -> ReservedBytes {
        if !self.has_abandoned() {
            return ReservedBytes::default();
        }
        self.abandoned().bytes.map(|bytes| bytes.swap(0, Acquire))
    }

    /// Releases this tracker's abandoned bytes when the cursor of one of its children is dropped. That may be the last
    /// such cursor, so this also takes the tracker off the root's list, which would otherwise keep it alive after the
    /// broker has destroyed it (invariant 2).
    pub fn release_abandoned_before_drop(&self) {
        self.release_abandoned();
        let Some(root) = self.root_above() else { return };
        let list = sync::lock(&root.abandoned().list);
        let is_listed = sync::lock(&self.abandoned().link).is_listed;
        drop(list);
        if is_listed {
            // Process the whole list, because searching it for one tracker would take quadratic time when many are
            // destroyed.
            root.release_abandoned_below();
        }
    }

    /// Releases the bytes of the trackers that are on this root's list now. Pulls on other threads may add trackers
    /// faster than this thread removes them, so trackers that are added later wait for the next call.
    pub(in crate::usage) fn release_abandoned_below(&self) {
        let root = self.tracker(Source::Free);
        let pushed_before = sync::lock(&self.abandoned().list).pushed;
        loop {
            let mut list = sync::lock(&self.abandoned().list);
            if list.popped >= pushed_before {
                return;
            }
            let Some(first) = list.pop() else { return };
            // Pin the tracker under the list's lock, because the broker may be destroying the tracker on another
            // thread.
            let pinned = root.pin(Some(first.tracker(Source::Free)));
            drop(list);
            // Both `Wakeups` results can be discarded: `run_pinned` runs the wake-ups of each level from `first` to
            // just below the root, and the next line runs the root's.
            _ = root.run_pinned(pinned, move || ((), first.subtract_abandoned()), run_wakeups_with_pool);
            _ = run_wakeups_with_pool(root);
        }
    }

    #[inline]
    fn has_abandoned(&self) -> bool {
        !self.abandoned().bytes.map(|bytes| bytes.load(Relaxed)).is_empty()
    }

    /// Like `release_abandoned`, but leaves the callbacks to the caller.
    fn subtract_abandoned(&self) -> Wakeups {
        let (taken, mut wakeups) = (self.take_abandoned(), Wakeups::NotNeeded);
        for source in Source::ALL.into_iter().filter(|source| taken[*source] > 0) {
            wakeups |= self.tracker(source).add(-(taken[source] as i64)).wakeups();
        }
        wakeups
    }

    fn join_list(&self) {
        if let Some(root) = self.root_above() {
            sync::lock(&root.abandoned().list).push(self);
        }
    }

    /// Returns the root of the tree, or `None` if this tracker is the root.
    fn root_above(&self) -> Option<PoolOwner> {
        self.tracker(Source::Free).path().skip(1).last().and_then(PoolOwner::of)
    }
}

/// Runs the wake-ups of one level, and of the two trackers that make up its reserve pool.
fn run_wakeups_with_pool(level: &Shared<Usage>) -> Wakeups {
    let mut wakeups = level.run_wakeups_here();
    for tracker in level.cursors.pool_trackers() {
        wakeups |= tracker.run_wakeups_here();
    }
    wakeups
}
