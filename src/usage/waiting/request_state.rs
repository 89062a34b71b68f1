//! A request, and how its outcome reaches the caller: through a callback, or by waking a thread or a task.
//!
//! # Invariants
//! 1. A request gets one outcome. Its callback runs at most once, without a lock, and not before `publish`.
//! 2. Exactly one thread unregisters a request. That is the thread that ends it if this happens after `publish`, and
//!    otherwise the thread that has made it.
//! 3. No other lock is taken while a request's lock is held.
//! 4. `summary` is set under that lock, together with the outcome, and so before the callback runs or the waker is
//!    woken.

use super::large_reservations::SHORTEST_STALL;
use super::wait_conditions::Goal;
use crate::error::{Error, Result};
use crate::memory::{Heap, Keeper, Shared};
use crate::sync::{self, AtomicU8, AtomicUsize, Condvar, Instant, Mutex, Ordering::*, tsan};
use crate::usage::tracker_fields::{Usage, full};
use allocator_api2::boxed::Box;
use std::task::Waker;

pub(super) type Callback = Box<dyn Fn(Outcome) + Send + Sync, Heap>;

/// The kind of caller that has made a request.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Requester {
    Broker,
    /// A future of the broker, for which the timer thread triggers the checks for a stall (`timer_thread.rs`).
    Future,
    /// A cursor, which computes its goal from the limits. Any change of a limit therefore ends its request, whereas a
    /// goal that exceeds a limit just keeps waiting.
    Cursor {
        /// Whether the bytes are charged only at the parents. The request is still made at the queue's tracker, so that
        /// `stop` finds it there.
        is_for_parent: bool,
    },
}

/// Why a request has ended.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Outcome {
    Granted,
    Cancelled,
    TimedOut,
    Stopped,
    /// The broker's reservation is larger than this limit.
    TooLarge(i64),
    /// A limit has changed, so the cursor has to compute a new goal and make another request.
    AskAgain,
}

impl Outcome {
    /// Converts the outcome to the result that the broker receives.
    pub(in crate::usage) fn result(self) -> Result<()> {
        match self {
            Outcome::Granted => Ok(()),
            Outcome::TimedOut => Err(Error::Timeout),
            Outcome::Stopped => Err(Error::Stopped),
            Outcome::TooLarge(limit) => Err(full(limit)),
            Outcome::Cancelled | Outcome::AskAgain => Err(Error::Internal),
        }
    }
}

/// Which kind of call is about to end a request, from the weakest to the strongest.
#[derive(Clone, Copy)]
pub(in crate::usage) enum Doom {
    NewLimit = 1,
    Stop,
    Close,
}

const WAITING: u8 = 0;
const GRANTED: u8 = 1;
/// Any other outcome, which has to be read under the request's lock.
const FAILED: u8 = 2;

pub(in crate::usage) struct Request {
    /// The tracker at which the request was made.
    pub origin: Keeper<Usage>,
    /// The request's sequence number, which is unique in the process and higher for newer requests.
    pub ticket: u64,
    pub since: Instant,
    pub goal: Goal,
    pub requester: Requester,
    /// The strongest [`Doom`] that has been set, or 0. A request that has one must not be granted.
    doom: AtomicU8,
    /// The address of the level at which the request was queued before its present one, or 0.
    pub moved_from: AtomicUsize,
    /// This is `None` for a future, and for a blocking call, whose thread sleeps until the request has ended.
    pub callback: Option<Callback>,
    /// `WAITING`, `GRANTED` or `FAILED`, so that cursors and futures can poll the outcome without taking the lock.
    summary: AtomicU8,
    pub(super) state: Mutex<State>,
    pub(super) changed: Condvar,
}

pub(super) struct State {
    pub(super) outcome: Option<Outcome>,
    pub(super) stage: Stage,
    /// When the sleeping thread has to wake by itself and run the wake-ups of its trackers.
    pub(super) alarm: Option<Instant>,
    /// The waker of a future. It is taken out to wake the task.
    waker: Option<Waker>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Stage {
    /// The thread that has made the request is awake, and will check the outcome itself.
    Running,
    Sleeping,
    /// The caller has received the ticket, so the outcome goes to the callback or the waker.
    Published,
    /// The given thread is running the callback, if there is one to run, and will then unregister the request.
    Ending(sync::ThreadNumber),
}

impl Request {
    pub fn new(
        origin: &Shared<Usage>,
        goal: Goal,
        requester: Requester,
        callback: Option<Callback>,
    ) -> Request {
        Request::with_parts(origin, goal, requester, callback, None)
    }

    #[inline(always)]
    fn with_parts(
        origin: &Shared<Usage>,
        goal: Goal,
        requester: Requester,
        callback: Option<Callback>,
        waker: Option<Waker>,
    ) -> Request {
        let since = sync::now();
        let is_sleeper = callback.is_none() && waker.is_none();
        let alarm = is_sleeper.then(|| since + SHORTEST_STALL);
        let state = State { outcome: None, stage: Stage::Running, alarm, waker };
        Request {
            origin: Keeper::new(origin),
            ticket: sync::next_number(),
            since,
            goal,
            requester,
            doom: AtomicU8::new(0),
            moved_from: AtomicUsize::new(0),
            callback,
            summary: AtomicU8::new(WAITING),
            state: Mutex::new(state),
            changed: Condvar::new(),
        }
    }

    pub fn bytes(&self) -> i64 {
        self.goal.bytes()
    }

    pub fn is_sleeper(&self) -> bool {
        self.callback.is_none() && self.requester != Requester::Future
    }

    /// Whether the statistics of `level` count this request as waiting for space. A cursor at its own high-water mark
    /// counts only at its queue's tracker, because it needs nothing from a parent. `notify_below` does not wait for
    /// space at all.
    pub fn is_for_space_at(&self, level: &Usage) -> bool {
        match (self.goal, self.requester) {
            (Goal::Below(_), Requester::Cursor { .. }) => std::ptr::eq(level, &**self.origin),
            (Goal::Below(_), _) => false,
            _ => true,
        }
    }

    /// Marks the request as about to fail, so that no thread grants it. Returns false if it already had this `Doom` or
    /// a stronger one.
    pub fn doom(&self, doom: Doom) -> bool {
        self.doom.fetch_max(doom as u8, Relaxed) < doom as u8
    }

    pub fn is_doomed(&self, at_least: Doom) -> bool {
        self.doom.load(Relaxed) >= at_least as u8
    }

    /// Returns the lowest level at which the request's bytes are charged.
    pub fn payer(&self) -> &Usage {
        match (self.requester, &self.origin.parent) {
            (Requester::Cursor { is_for_parent: true }, Some(parent)) => parent,
            _ => &self.origin,
        }
    }

    #[inline]
    pub fn has_outcome(&self) -> bool {
        self.summary.load(Acquire) != WAITING
    }

    #[inline]
    pub fn is_granted(&self) -> bool {
        let is_granted = self.summary.load(Acquire) == GRANTED;
        tsan::acquire(&self.summary);
        is_granted
    }

    #[cfg_attr(not(feature = "async"), allow(dead_code, reason = "only futures ask why they failed"))]
    pub fn outcome(&self) -> Option<Outcome> {
        if !self.has_outcome() {
            return None;
        }
        if self.is_granted() { Some(Outcome::Granted) } else { sync::lock(&self.state).outcome }
    }

    pub fn is_ending_on_another_thread(&self) -> bool {
        matches!(sync::lock(&self.state).stage, Stage::Ending(thread) if thread != sync::thread_number())
    }

    /// Passes the ticket to `store_ticket`, after which other threads may run the callback. If the request has already
    /// ended, this returns its outcome instead.
    pub fn publish(&self, store_ticket: impl FnOnce(u64)) -> Option<Outcome> {
        let mut state = sync::lock(&self.state);
        debug_assert!(
            state.stage == Stage::Running && !self.is_sleeper(),
            "only an asynchronous request may be published, and only once"
        );
        if state.outcome.is_none() {
            store_ticket(self.ticket);
            state.stage = Stage::Published;
        }
        state.outcome
    }

    /// Sets the outcome, and returns the stage until then and the waker that the caller has to wake. Returns `None` if
    /// the request already has an outcome, or cannot be cancelled because its ticket has not been handed out.
    pub(super) fn decide(&self, outcome: Outcome) -> Option<(Stage, Option<Waker>)> {
        let mut state = sync::lock(&self.state);
        let stage = state.stage;
        if state.outcome.is_some() || outcome == Outcome::Cancelled && stage != Stage::Published {
            return None;
        }
        state.outcome = Some(outcome);
        tsan::release(&self.summary);
        self.summary.store(if outcome == Outcome::Granted { GRANTED } else { FAILED }, Release);
        let mut waker = None;
        if stage == Stage::Published {
            state.stage = Stage::Ending(sync::thread_number());
            waker = state.waker.take_if(|_| outcome != Outcome::Cancelled);
        }
        drop(state);
        self.changed.notify_all();
        Some((stage, waker))
    }
}

/// The methods for a future's waker. A waker is the broker's code, so it is cloned, woken and dropped without the
/// request's lock.
#[cfg_attr(not(feature = "async"), allow(dead_code, reason = "only futures have a waker"))]
impl Request {
    #[inline]
    pub fn with_waker(origin: &Shared<Usage>, goal: Goal, waker: Waker) -> Request {
        Request::with_parts(origin, goal, Requester::Future, None, Some(waker))
    }

    pub fn take_waker(&self) -> Option<Waker> {
        sync::lock(&self.state).waker.take()
    }

    /// Returns the outcome if there is one. Otherwise, stores `waker`, so that the outcome or the timer thread can wake
    /// the task.
    pub fn listen(&self, waker: &Waker) -> Option<Outcome> {
        let mut state = sync::lock(&self.state);
        let mut other = None;
        if state.outcome.is_none() && state.waker.as_ref().is_none_or(|old| !old.will_wake(waker)) {
            drop(state);
            other = Some(waker.clone());
            state = sync::lock(&self.state);
            std::mem::swap(&mut state.waker, &mut other);
        }
        let outcome = state.outcome;
        drop(state);
        drop(other);
        outcome
    }
}
