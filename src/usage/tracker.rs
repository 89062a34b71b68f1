//! What a tracker owns, and how a change goes through the *levels*: the tracker and its parents.

use super::count::{Count, Interest, Rest};
use super::listener::Listener;
use super::request;
use super::waiters::Waiters;
use crate::error::Error;
use crate::memory::{Heap, Shared};
use crate::sync::{self, AtomicBool, AtomicU32, Condvar, Mutex, MutexGuard, tsan};

pub(super) type Request = Shared<request::Request<Shared<Usage>>>;

/// A tracker: counts bytes in use against a limit, and those of its children. All threads may use it at any time.
///
/// When the last pointer is dropped, what it still counts is subtracted from its parents.
#[repr(C, align(64))]
pub struct Usage {
    pub(super) count: Count,
    pub(super) parent: Option<Shared<Usage>>,
    /// A call from C has panicked.
    pub(crate) is_broken: AtomicBool,
    pub(crate) cursors: Cursors,
    pub(super) reported: Condvar,
    locked: Mutex<Locked>,
}

// The lock is not in a cache line that each count reads.
#[cfg(not(loom))]
const _: () = assert!(std::mem::offset_of!(Usage, reported) >= 192);

/// The cursors that use trackers below one.
pub(crate) struct Cursors {
    pub(crate) count: AtomicU32,
    /// Set once, by `budget.rs`.
    pub(super) budget: Mutex<Option<Shared<Usage>>>,
}

pub(super) struct Locked {
    pub(super) waiters: Waiters<Request>,
    pub(super) listener: Option<Listener>,
    /// The thread that does work for this tracker, or 0.
    pub(super) worker: usize,
    /// Rises before and after each call of the listener.
    pub(super) reports: u64,
}

/// How far `reserve_quickly` has come.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Reserved {
    Done,
    MustAttend,
    /// Maybe only because credit hides the room.
    Refused,
}

/// These functions run no code of the host, so a caller need not keep the tracker alive by a pointer of its own, whose
/// reference count all threads would share. If they return `true`, `attend` must follow.
impl Usage {
    pub(super) fn with(limit: i64, step: u8, parent: Option<Shared<Usage>>, heap: &Heap) -> Usage {
        Usage {
            count: Count::new(limit, step, heap),
            parent,
            is_broken: AtomicBool::new(false),
            cursors: Cursors { count: AtomicU32::new(0), budget: Mutex::new(None) },
            reported: Condvar::new(),
            locked: Mutex::new(Locked { waiters: Waiters::new(), listener: None, worker: 0, reports: 0 }),
        }
    }

    #[inline(always)]
    pub(super) fn counts(&self) -> impl Iterator<Item = &Count> {
        std::iter::successors(Some(self), |level| level.parent.as_deref()).map(|level| &level.count)
    }

    /// Counts a change on all levels.
    #[inline(always)]
    pub(crate) fn add(&self, change: i64) -> bool {
        if tsan::is_active() {
            self.counts().for_each(tsan::release);
        }
        let (mut level, processor) = (self, sync::processor());
        loop {
            match (level.count.add_quickly(change, processor), &level.parent) {
                (Some(rest), _) => return level.finish_adding(change, rest),
                (None, Some(parent)) => level = parent,
                (None, None) => return false,
            }
        }
    }

    #[inline(never)]
    fn finish_adding(&self, change: i64, rest: Rest) -> bool {
        self.count.finish(change, rest) | self.parent.as_ref().is_some_and(|parent| parent.add(change))
    }

    /// Reserves bytes on all levels. Unless that is `Done`, `finish_reservation` must follow.
    #[inline(always)]
    pub(crate) fn reserve_quickly(&self, bytes: i64) -> Reserved {
        if tsan::is_active() {
            return self.reserve_from(0, None, bytes);
        }
        let processor = sync::processor();
        for (level, count) in self.counts().enumerate() {
            if let Some(rest) = count.reserve_quickly(bytes, processor) {
                return self.reserve_from(level, Some(rest), bytes);
            }
        }
        Reserved::Done
    }

    /// Goes on at a level, with the rest that it has left, if it was tried.
    #[inline(never)]
    fn reserve_from(&self, first: usize, mut rest: Option<Rest>, bytes: i64) -> Reserved {
        let (processor, mut must_attend) = (sync::processor(), false);
        for (level, count) in self.counts().enumerate().skip(first) {
            let result = match rest.take().or_else(|| count.reserve_quickly(bytes, processor)) {
                None => Some(false),
                // An allowance is not given back, so the parents are asked before a level may use its own.
                Some(Rest::NotCounted)
                    if self.counts().skip(level + 1).any(|parent| parent.refuses(bytes)) =>
                {
                    None
                }
                Some(Rest::NotCounted) => count.reserve_in_total(bytes, false),
                Some(rest) => Some(count.finish(bytes, rest)),
            };
            let Some(is_out_of_bounds) = result else {
                self.give_back(bytes, level);
                return Reserved::Refused;
            };
            tsan::acquire(count);
            must_attend |= is_out_of_bounds;
        }
        if must_attend { Reserved::MustAttend } else { Reserved::Done }
    }

    /// Undoes a reservation on the first levels. `attend` must follow.
    #[cold]
    pub(super) fn give_back(&self, bytes: i64, levels: usize) {
        self.counts().take(levels).for_each(|count| _ = count.add(-bytes, sync::processor()));
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Locked> {
        sync::lock(&self.locked)
    }

    /// Makes the count exact, with the bounds that waiters and listener need. Returns the usage.
    pub(super) fn settle(&self, locked: &mut Locked, refused: Option<i64>) -> i64 {
        self.count.settle(|usage| {
            let (floor, held_back) =
                locked.waiters.update(usage, self.count.limit(), &self.count.allowance, refused);
            Interest { floor, held_back, in_percent: locked.listener.is_some() }
        })
    }

    /// The error of a reservation that this level has refused.
    pub(super) fn full(&self) -> Error {
        Error::Full { limit: "limit_bytes", value: self.count.limit() as u64 }
    }
}
