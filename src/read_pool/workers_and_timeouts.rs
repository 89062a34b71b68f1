//! The loops of a pool's worker threads and timer thread, and the state that they share.
//!
//! # Invariants
//! 1. One mutex guards the state. No code of the broker runs under it: no query, no cancel hook, no wake-up callback of
//!    a group, and no destructor of a query or a body. All of these run in `call_broker`, which contains their panics.
//! 2. Exactly one thread completes a read: the one that takes its `Reply` out of the state.
//! 3. A query is cancelled only after its `Reply` has been taken. A cancelled query may return no rows, which the group
//!    would mistake for an empty range.
//! 4. A worker neither starts a query nor exits while the cancel hook runs for it, so the hook cannot hit another
//!    queue's query or a closed connection.
//! 5. Every change that could let a read start wakes one idle worker for each number of strikes, because the schedule
//!    may refuse the others. A worker that starts a read or steps away does the same. If the strikes of idle workers
//!    are cleared, those workers are woken, so that they wait on the right condition variable.
//! 6. Every wake-up that `wake_later` has accepted is delivered, at the latest by the timer thread before it exits.
//!    Idle workers deliver them too, because slow cancel hooks can keep the timer busy.
//! 7. A forked child never takes the mutex, because one of its parent's threads may have held it. The child fails new
//!    reads, and leaves the inherited ones alone, because completing them would run the parent's callbacks.

use super::Stats;
use super::schedule_and_backoff::{MAX_STRIKES, ReaderId, Request, Schedule};
use super::type_erasure::{Query, Read, Reply};
use crate::error::Error;
use crate::group::Inbox;
use crate::memory::Shared;
use crate::sync::fork::forks;
use crate::sync::{Condvar, Instant, Mutex, MutexGuard, lock, now, wait};
use crate::usage::call_broker;
use std::collections::VecDeque;
use std::time::Duration;

/// Keeps a deadline from overflowing.
const MAX_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);
/// A cancellation can miss its query: `sqlite3_interrupt` does nothing between two statements.
const CANCEL_INTERVAL: Duration = Duration::from_millis(100);

pub struct Workers<C> {
    forks_at_start: usize,
    timeout: Duration,
    state: Mutex<State<C>>,
    /// Wakes idle workers, indexed by their strikes.
    has_work: [Condvar; MAX_STRIKES + 1],
    /// Wakes the timer, and workers that pause.
    has_changed: Condvar,
}

struct State<C> {
    schedule: Schedule<Read<C>>,
    /// Indexed by worker.
    running: Vec<Option<Running>>,
    /// The worker for which the cancel hook is running.
    cancelling: Option<usize>,
    is_stopping: bool,
    /// The groups that the timer thread or an idle worker has to wake.
    wake_ups: VecDeque<Shared<Inbox>>,
}

struct Running {
    /// `None` once the read has timed out or the pool has stopped.
    reply: Option<Box<dyn Reply>>,
    /// The deadline while there is a reply, and the time of the next cancellation afterwards.
    alarm: Instant,
}

/// The methods that the pool and its readers call.
impl<C> Workers<C> {
    pub fn new(count: usize, timeout: Duration) -> Self {
        let running = (0..count).map(|_| None).collect();
        let state = State {
            schedule: Schedule::new(count),
            running,
            cancelling: None,
            is_stopping: false,
            wake_ups: VecDeque::new(),
        };
        Workers {
            forks_at_start: forks(),
            timeout: timeout.min(MAX_TIMEOUT),
            state: Mutex::new(state),
            has_work: std::array::from_fn(|_| Condvar::new()),
            has_changed: Condvar::new(),
        }
    }

    /// Whether this is a forked child's copy of the pool, which has no threads.
    pub fn is_inherited(&self) -> bool {
        forks() != self.forks_at_start
    }

    /// Returns false if the pool has stopped, and has therefore failed the read.
    pub fn submit(&self, request: Request, read: Read<C>) -> bool {
        let Some(mut state) = self.lock_unless_stopped() else {
            read.discard();
            return false;
        };
        state.schedule.add(request, read, now());
        self.wake_worker(&state);
        true
    }

    pub fn remove_reader(&self, reader: ReaderId) {
        let waiting = self.lock_unless_stopped().map(|mut state| state.schedule.remove_reader(reader));
        waiting.into_iter().flatten().for_each(Read::discard);
    }

    pub fn stop(&self) {
        let Some(mut state) = self.lock_unless_stopped() else { return };
        state.is_stopping = true;
        let waiting = state.schedule.remove_all_readers();
        let mut replies = Vec::new();
        for running in state.running.iter_mut().flatten() {
            replies.extend(running.reply.take());
            running.alarm = now();
        }
        drop(state);
        self.wake_all_workers(0);
        self.has_changed.notify_all();
        waiting.into_iter().for_each(Read::discard);
        for reply in replies {
            call_broker(|| reply.fail(Error::Stopped));
        }
    }

    /// Asks one of the pool's threads to invoke a group's wake-up callback. Returns false if the pool has stopped.
    #[cfg(all(feature = "capi", any(test, not(loom))))]
    pub fn wake_later(&self, group: &Shared<Inbox>) -> bool {
        let Some(mut state) = self.lock_unless_stopped() else {
            return false;
        };
        state.wake_ups.push_back(group.clone());
        self.wake_one_of_each();
        self.has_changed.notify_all();
        true
    }

    /// Lets a loom model answer the reads itself.
    #[cfg(all(feature = "capi", test, loom))]
    pub fn forget_waiting_reads(&self) {
        lock(&self.state).schedule.remove_all_readers();
    }

    pub fn stats(&self) -> Stats {
        if self.is_inherited() { Stats::default() } else { lock(&self.state).schedule.stats() }
    }

    fn lock_unless_stopped(&self) -> Option<MutexGuard<'_, State<C>>> {
        (!self.is_inherited()).then(|| lock(&self.state)).filter(|state| !state.is_stopping)
    }

    fn wake_worker(&self, state: &State<C>) {
        if state.schedule.has_waiting() {
            self.wake_one_of_each();
        }
    }

    fn wake_one_of_each(&self) {
        for idle in &self.has_work {
            idle.notify_one();
        }
    }

    fn wake_all_workers(&self, min_strikes: usize) {
        for idle in &self.has_work[min_strikes..] {
            idle.notify_all();
        }
    }
}

/// The worker threads.
impl<C> Workers<C> {
    pub fn run_worker(&self, worker: usize, connection: &mut C) {
        while let Some(query) = self.next_query(worker) {
            let mut answer = None; // stays empty if the query panics
            call_broker(|| answer = Some(query(connection)));
            let (reply, pause) =
                self.finish(worker, answer.as_ref().is_some_and(|answer| answer.has_succeeded));
            call_broker(move || {
                if let Some((reply, answer)) = reply.zip(answer) {
                    reply.complete(answer);
                }
            });
            self.pause(worker, pause);
        }
    }

    /// Blocks until the worker may start a query. Returns `None` when the pool stops.
    fn next_query(&self, worker: usize) -> Option<Query<C>> {
        let mut state = lock(&self.state);
        while !state.is_stopping {
            if let Some(group) = state.wake_ups.pop_front() {
                state.schedule.step_away(worker, now());
                self.wake_worker(&state); // this worker may have been woken for a read
                drop(state);
                group.wake();
                drop(group);
                state = lock(&self.state);
                continue;
            }
            let now = now();
            if let Some(Read { query, reply }) = state.schedule.start(worker, now) {
                state.running[worker] = Some(Running { reply: Some(reply), alarm: now + self.timeout });
                self.wake_worker(&state);
                return Some(query);
            }
            let next_start = state.schedule.next_start_after(worker, now);
            state = wait(&self.has_work[state.schedule.strikes(worker)], state, next_start);
        }
        None
    }

    /// Returns the reply unless the read has already failed, and the worker's backoff.
    fn finish(&self, worker: usize, has_succeeded: bool) -> (Option<Box<dyn Reply>>, Duration) {
        let mut state = lock(&self.state);
        let now = now();
        let pause = state.schedule.finish(worker, has_succeeded, now);
        let reply = state.running[worker].take().and_then(|running| running.reply);
        if has_succeeded && reply.is_some() && state.schedule.forgive(now) {
            self.wake_all_workers(1);
        }
        self.wake_worker(&state);
        if state.is_stopping {
            self.has_changed.notify_all();
        }
        (reply, pause)
    }

    /// Waits for the cancel hook to return, and for the end of the worker's backoff.
    fn pause(&self, worker: usize, pause: Duration) {
        let mut state = lock(&self.state);
        while state.cancelling == Some(worker) {
            state = wait(&self.has_changed, state, None);
        }
        let end = now() + pause;
        while !state.is_stopping && now() < end {
            state = wait(&self.has_changed, state, Some(end));
        }
    }
}

enum Alarm {
    TimeOut(Box<dyn Reply>),
    Cancel(usize),
    Wake(Shared<Inbox>),
}

/// The timer thread.
impl<C> Workers<C> {
    pub fn run_timer(&self, mut cancel: impl FnMut(usize)) {
        while let Some(alarm) = self.next_alarm() {
            match alarm {
                Alarm::TimeOut(reply) => call_broker(|| reply.fail(Error::Timeout)),
                Alarm::Wake(group) => group.wake(),
                Alarm::Cancel(worker) => {
                    call_broker(|| cancel(worker));
                    self.finish_cancelling(worker);
                }
            }
        }
    }

    /// Blocks until the earliest alarm is due. Returns `None` when the pool has stopped and all queries have returned.
    fn next_alarm(&self) -> Option<Alarm> {
        let mut state = lock(&self.state);
        loop {
            let now = now();
            // A query that starts during the wait is due after this time, so workers need not wake the timer.
            let mut wake_up = now + self.timeout;
            let running = state.running.iter_mut().enumerate();
            let running = running.filter_map(|(worker, running)| Some((worker, running.as_mut()?)));
            if let Some((worker, earliest)) = running.min_by_key(|(_, running)| running.alarm) {
                if now < earliest.alarm {
                    wake_up = wake_up.min(earliest.alarm);
                } else if let Some(reply) = earliest.reply.take() {
                    earliest.alarm = now; // other overdue reads fail before the hook runs
                    state.schedule.time_out(worker);
                    self.wake_worker(&state);
                    return Some(Alarm::TimeOut(reply));
                } else {
                    state.cancelling = Some(worker);
                    return Some(Alarm::Cancel(worker));
                }
            } else if state.is_stopping && state.wake_ups.is_empty() {
                return None;
            }
            if let Some(group) = state.wake_ups.pop_front() {
                return Some(Alarm::Wake(group));
            }
            state = wait(&self.has_changed, state, Some(wake_up));
        }
    }

    fn finish_cancelling(&self, worker: usize) {
        let mut state = lock(&self.state);
        if let Some(running) = &mut state.running[worker] {
            running.alarm = now() + CANCEL_INTERVAL;
        }
        state.cancelling = None;
        self.has_changed.notify_all();
    }
}
