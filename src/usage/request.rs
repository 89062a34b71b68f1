//! One request, and how its result reaches the host: by a callback, or by waking a thread.
//!
//! # Invariants
//! 1. A request ends once. Its callback runs at most once, without a lock, and not before `publish`.
//! 2. Exactly one thread learns that it has to unlist the request: the sleeping one, or the one that gets a result from
//!    `publish`, `Ending::Called` from `end`, or `true` from `withdraw`.

use super::callback::call_host;
use super::turn::PATIENCE;
use crate::error::{Error, Result};
use crate::memory::Heap;
use crate::sync::{self, AtomicBool, Condvar, Instant, Mutex};
use allocator_api2::boxed::Box;

pub(super) type Callback = Box<dyn Fn(Result<()>) + Send + Sync, Heap>;

#[derive(Clone, Copy)]
pub(crate) enum Goal {
    /// To add so many bytes on all levels.
    Reserve(i64),
    /// That no level is full.
    Space,
    /// That the tracker where the request was made is below a percentage.
    Below(i32),
}

pub(super) struct Request<Tracker> {
    /// Where the request was made.
    pub(super) origin: Tracker,
    /// Rises with every request.
    pub(super) ticket: u64,
    pub(super) since: Instant,
    pub(super) goal: Goal,
    /// It is for consumers that hold memory, and may free none before they get more. So nothing is held back from it while
    /// nobody watches for a stall. A new limit ends it, since its goal was computed from the old one.
    pub(super) is_urgent: bool,
    /// It is about to be ended with `Error::Stopped`, and must not be served meanwhile.
    pub(super) is_stopped: AtomicBool,
    /// `None`: a thread sleeps until the request has ended.
    callback: Option<Callback>,
    state: Mutex<State>,
    changed: Condvar,
}

enum State {
    /// The host has no ticket yet. If the request ends now, `publish` returns the result.
    Starting,
    Waiting,
    Sleeping {
        alarm: Option<Instant>,
    },
    /// This thread runs the callback.
    Calling(usize),
    Ended(Result<()>),
}

#[derive(PartialEq)]
pub(super) enum Ending {
    /// The callback has run.
    Called,
    /// The thread that made the request gets the result.
    HandedOver,
    TooLate,
}

impl<Tracker> Request<Tracker> {
    pub(super) fn new(origin: Tracker, goal: Goal, is_urgent: bool, callback: Option<Callback>) -> Self {
        let (ticket, since) = (sync::next_number(), sync::now());
        let state = if callback.is_some() {
            State::Starting
        } else {
            State::Sleeping { alarm: Some(since + PATIENCE) }
        };
        Request {
            origin,
            ticket,
            since,
            goal,
            is_urgent,
            is_stopped: AtomicBool::new(false),
            callback,
            state: Mutex::new(state),
            changed: Condvar::new(),
        }
    }

    pub(super) fn bytes(&self) -> i64 {
        if let Goal::Reserve(bytes) = self.goal { bytes } else { 0 }
    }

    pub(super) fn has_callback(&self) -> bool {
        self.callback.is_some()
    }

    /// Hands out the ticket, and permits the callback after that. If the request has ended, returns its result instead.
    pub(super) fn publish(&self, store_ticket: impl FnOnce(u64)) -> Option<Result<()>> {
        let mut state = sync::lock(&self.state);
        if let State::Ended(result) = *state {
            return Some(result);
        }
        store_ticket(self.ticket);
        *state = State::Waiting;
        None
    }

    /// Sleeps until the request has ended or the deadline has come. `None`: the alarm has gone off before that.
    pub(super) fn sleep(&self, deadline: Option<Instant>) -> Option<Result<()>> {
        let mut state = sync::lock(&self.state);
        loop {
            let alarm = match *state {
                State::Ended(result) => return Some(result),
                State::Sleeping { alarm } => alarm,
                _ => None,
            };
            let now = sync::now();
            if deadline.is_some_and(|deadline| now >= deadline) {
                *state = State::Ended(Err(Error::Timeout));
            } else if alarm.is_some_and(|alarm| now >= alarm) {
                *state = State::Sleeping { alarm: None };
                return None;
            } else {
                state = sync::wait(&self.changed, state, alarm.into_iter().chain(deadline).min());
            }
        }
    }

    pub(super) fn set_alarm(&self) {
        if let State::Sleeping { alarm: alarm @ None } = &mut *sync::lock(&self.state) {
            *alarm = Some(sync::now() + PATIENCE);
            self.changed.notify_all();
        }
    }

    /// Calls the callback, or wakes the thread.
    pub(super) fn end(&self, result: Result<()>) -> Ending {
        let mut state = sync::lock(&self.state);
        let ending = match (&*state, &self.callback) {
            (State::Waiting, Some(callback)) => {
                *state = State::Calling(sync::thread_number());
                drop(state);
                call_host(|| callback(result));
                state = sync::lock(&self.state);
                Ending::Called
            }
            (State::Starting | State::Sleeping { .. }, _) => Ending::HandedOver,
            _ => return Ending::TooLate,
        };
        *state = State::Ended(result);
        drop(state);
        self.changed.notify_all();
        ending
    }

    /// Ends the request without a call of its callback. Returns false if the callback has been called.
    pub(super) fn withdraw(&self) -> bool {
        let mut state = sync::lock(&self.state);
        let is_waiting = matches!(*state, State::Waiting);
        if is_waiting {
            *state = State::Ended(Err(Error::Stopped));
        }
        is_waiting
    }

    /// Waits until a running callback has returned, except from inside it.
    pub(super) fn join(&self) {
        let mut state = sync::lock(&self.state);
        while matches!(*state, State::Calling(thread) if thread != sync::thread_number()) {
            state = sync::wait(&self.changed, state, None);
        }
    }
}
