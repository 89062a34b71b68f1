//! Decides which read of a pool runs next. It has no threads and no clock, and never drops a read.
//!
//! Reads start in FIFO order, with these exceptions.
//! 1. A queue whose reads keep failing backs off, for up to a second.
//! 2. A worker that fails one healthy queue after another backs off too, for up to 100 ms. Its connection or the store
//!    is down, and each failure shrinks a queue's next page. A failed retry may be the fault of its queue, so it does
//!    not count, and pauses the worker only while another one has no failures and can take over.
//! 3. Retries get half of the workers, because each may take up to the whole timeout to fail again.
//! 4. A queue whose overdue query has not returned may use a second worker, in case the connection was at fault. Only
//!    one queue at a time does so, and never with the last usable worker. So N unreadable queues block at most N + 1
//!    workers.
//! 5. A read goes to the idle worker with the fewest strikes. Each failure adds strikes; see `record`. A worker that
//!    has just failed lets others with as many strikes go first, so that they take turns when all connections have
//!    failed. A success clears the strikes of every worker, except those that are *suspected* because a query has
//!    recently failed on them. Suspicion ends by itself, so that a repaired connection comes back into use, but lasts
//!    long enough to make each further failure cheap.

use super::Stats;
use crate::sync::Instant;
use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

const MAX_QUEUE_BACKOFF: Duration = Duration::from_secs(1);
const MAX_WORKER_BACKOFF: Duration = Duration::from_millis(100);
/// A query has hung if it times out, or fails after this long, as with a statement timeout. Quicker failures cost
/// little.
const SHORTEST_HANG: Duration = Duration::from_millis(100);
/// A worker is suspected for this many times the length of its failed query. A connection that always fails then costs
/// a lone backlog about a twentieth of its time.
const SUSPICION_FACTOR: u32 = 20;
/// After two hangs in a row, a worker also stays suspected for this many successful reads, so that a backlog with
/// fewer pages does not hit a third hang, however long its reads take.
const SUSPICION_READS: u64 = 1000;
/// One timeout reaches this cap, so a hanging connection ranks behind one with a few transient errors. Workers at the
/// cap take turns, so a suspected one takes over if the others are broken. A lower cap keeps the loom models small.
pub const MAX_STRIKES: usize = if cfg!(loom) { 2 } else { 5 };
/// How long a worker counts as idle while it runs the broker's callbacks. It usually returns at once, but those may
/// block.
const CALLBACK_GRACE: Duration = Duration::from_millis(20);

/// The delay after consecutive failures: none after the first, then 10 ms, which doubles up to `longest`.
fn backoff(failures: u64, longest: Duration) -> Duration {
    match failures {
        0 | 1 => Duration::ZERO,
        _ => Duration::from_millis(10 << (failures - 2).min(10)).min(longest),
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReaderId(pub u64);

/// What the rules need to know about a read.
#[derive(Clone, Copy)]
pub struct Request {
    pub reader: ReaderId,
    pub queue: u64,
}

#[derive(Clone, Copy, PartialEq)]
enum Outcome {
    Succeeded,
    Failed,
    TimedOut,
}

/// A read's place in the line. Retries sort apart from the other reads, so that rule 3 can skip them all at once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    is_retry: bool,
    /// The read's earliest start, and a serial number that breaks ties in FIFO order.
    turn: (Instant, u64),
}

#[derive(Default)]
struct QueueState {
    /// The number of failed reads since the queue's last successful one.
    failures: u64,
    /// The queue's waiting reads. There are several only after `fail_read`, or if queues share a reader.
    places: Vec<Place>,
}

#[derive(Clone, Copy)]
struct Job {
    request: Request,
    started: Instant,
    is_retry: bool,
    is_overdue: bool,
}

#[derive(Clone, Default)]
struct Worker {
    job: Option<Job>,
    /// The number of reads of healthy queues that have failed on this worker since its last success.
    failures: u64,
    /// Unlike `failures`, these include retries, or a broken worker could attract them all.
    strikes: usize,
    /// The queries that have hung on it since its last success, or since the whole store has stalled.
    hangs: usize,
    /// The pool's number of successes at its last hang.
    hung_after: Option<u64>,
    /// The earliest end of its suspicion. It is set when a failed query returns.
    suspected_until: Option<Instant>,
    /// Set while it runs callbacks or pauses, until it asks for a read again. It counts as idle up to this time.
    expected_by: Option<Instant>,
}

pub struct Schedule<R> {
    waiting: BTreeMap<Place, (Request, R)>,
    queues: BTreeMap<ReaderId, QueueState>,
    workers: Vec<Worker>,
    added: u64,
    successes: u64,
    timeouts: u64,
    failures: u64,
}

impl<R> Schedule<R> {
    pub fn new(workers: usize) -> Self {
        Schedule {
            waiting: BTreeMap::new(),
            queues: BTreeMap::new(),
            workers: vec![Worker::default(); workers],
            added: 0,
            successes: 0,
            timeouts: 0,
            failures: 0,
        }
    }

    pub fn add(&mut self, request: Request, read: R, now: Instant) {
        let queue = self.queues.entry(request.reader).or_default();
        self.added += 1;
        let turn = (now + backoff(queue.failures, MAX_QUEUE_BACKOFF), self.added);
        let place = Place { is_retry: queue.failures > 0, turn };
        queue.places.push(place);
        self.waiting.insert(place, (request, read));
    }

    /// Forgets a reader, and returns its waiting reads.
    pub fn remove_reader(&mut self, reader: ReaderId) -> Vec<R> {
        let places = self.queues.remove(&reader).unwrap_or_default().places;
        places.iter().filter_map(|place| self.waiting.remove(place)).map(|(_, read)| read).collect()
    }

    /// Forgets all readers, and returns their waiting reads.
    pub fn remove_all_readers(&mut self) -> Vec<R> {
        self.queues.clear();
        take(&mut self.waiting).into_values().map(|(_, read)| read).collect()
    }

    /// Assigns the next read to an idle worker, if any may start now.
    pub fn start(&mut self, worker: usize, now: Instant) -> Option<R> {
        let leaves_reads = self.has_better_worker(worker, now);
        self.workers[worker].expected_by = None;
        if leaves_reads {
            return None;
        }
        let retry = if self.has_room_for_retry() { self.first_startable(true, now) } else { None };
        let candidates = self.first_startable(false, now).into_iter().chain(retry);
        let (place, request) = candidates.min_by_key(|(place, _)| place.turn)?;
        let queue = self.queues.get_mut(&request.reader)?;
        queue.places.retain(|other| *other != place);
        self.workers[worker].job =
            Some(Job { request, started: now, is_retry: place.is_retry, is_overdue: false });
        self.waiting.remove(&place).map(|(_, read)| read)
    }

    /// Returns when an idle worker has to ask again, because a queue's backoff or a better worker's grace period ends.
    pub fn next_start_after(&self, worker: usize, now: Instant) -> Option<Instant> {
        let backoff = self.waiting.range(Place { is_retry: true, turn: (now, u64::MAX) }..).next();
        let better = self.workers.iter().filter(|other| other.strikes < self.strikes(worker));
        let graces = better.filter_map(|other| other.expected_by).filter(|end| *end > now);
        graces.chain(backoff.map(|(place, _)| place.turn.0)).min()
    }

    /// Records that a worker without a query is about to run the broker's callbacks.
    pub fn step_away(&mut self, worker: usize, now: Instant) {
        self.workers[worker].expected_by = Some(now + CALLBACK_GRACE);
    }

    /// Clears strikes after a success, and returns whether there were any. If every worker has hung since the
    /// previous success, the store has probably stalled, which says nothing about the connections.
    pub fn forgive(&mut self, now: Instant) -> bool {
        let has_stalled = self.workers.iter().all(|worker| worker.hung_after == Some(self.successes));
        self.successes += 1;
        let mut cleared = 0;
        for worker in &mut self.workers {
            if has_stalled {
                (worker.hangs, worker.suspected_until) = (0, None);
            }
            let is_suspected = worker.job.is_some_and(|job| job.is_overdue)
                || worker.suspected_until > Some(now)
                || (worker.hangs > 1
                    && worker.hung_after.is_some_and(|then| self.successes < then + SUSPICION_READS));
            if has_stalled || !is_suspected {
                cleared += take(&mut worker.strikes);
            }
        }
        cleared > 0
    }

    pub fn strikes(&self, worker: usize) -> usize {
        self.workers[worker].strikes
    }

    /// Records that a worker's query has passed its deadline.
    pub fn time_out(&mut self, worker: usize) {
        self.record(worker, Outcome::TimedOut, true);
    }

    /// Records that a worker's query has returned, and returns how long the worker pauses.
    pub fn finish(&mut self, worker: usize, has_succeeded: bool, now: Instant) -> Duration {
        let is_slow = self.workers[worker].job.is_some_and(|job| now >= job.started + SHORTEST_HANG);
        self.record(worker, if has_succeeded { Outcome::Succeeded } else { Outcome::Failed }, is_slow);
        let Worker { job, strikes, suspected_until, .. } = &mut self.workers[worker];
        let until = job.map(|job| now + (now - job.started) * SUSPICION_FACTOR);
        *suspected_until = until.max(*suspected_until).filter(|_| *strikes > 0);
        let can_take_over =
            |other: &Worker| other.failures == 0 && other.job.is_none_or(|job| !job.is_overdue);
        let pause = match self.workers[worker].job.take() {
            Some(job) if !job.is_retry || self.workers.iter().any(can_take_over) => {
                backoff(self.workers[worker].failures, MAX_WORKER_BACKOFF)
            }
            _ => Duration::ZERO,
        };
        self.workers[worker].expected_by = Some(if pause.is_zero() { now + CALLBACK_GRACE } else { now });
        pause
    }

    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn stats(&self) -> Stats {
        Stats {
            waiting: self.waiting.len() as u64,
            running: self.jobs().count() as u64,
            timeouts: self.timeouts,
            failures: self.failures,
        }
    }

    fn jobs(&self) -> impl Iterator<Item = &Job> {
        self.workers.iter().filter_map(|worker| worker.job.as_ref())
    }

    fn workers_of(&self, queue: u64) -> usize {
        self.jobs().filter(|job| job.request.queue == queue).count()
    }

    fn first_startable(&self, is_retry: bool, now: Instant) -> Option<(Place, Request)> {
        let end = |is_retry| Place { is_retry, turn: (now, u64::MAX) };
        // Only retries have a backoff, so all other reads are before `end(false)`.
        let due = if is_retry {
            self.waiting.range(end(false)..end(true))
        } else {
            self.waiting.range(..end(false))
        };
        due.map(|(place, (request, _))| (*place, *request)).find(|(_, request)| self.may_start(request))
    }

    /// Returns whether retries occupy less than their half of the workers (rule 3).
    fn has_room_for_retry(&self) -> bool {
        self.jobs().filter(|job| job.is_retry && !job.is_overdue).count() < (self.workers.len() / 2).max(1)
    }

    /// Returns whether the read may start, which is restricted if its queue already occupies a worker (rule 4).
    fn may_start(&self, request: &Request) -> bool {
        if self.workers_of(request.queue) == 0 {
            return true;
        }
        let blocked = self.jobs().filter(|job| job.is_overdue || job.request.queue == request.queue).count();
        blocked + 1 < self.workers.len() && self.jobs().all(|job| self.workers_of(job.request.queue) == 1)
    }

    /// Returns whether this worker should leave the next read to an idle one that ranks before it (rule 5).
    fn has_better_worker(&self, worker: usize, now: Instant) -> bool {
        let is_idle = |other: &Worker| other.job.is_none() && other.expected_by.is_none_or(|end| now < end);
        let rank = |worker: &Worker| (worker.strikes, worker.expected_by.is_some());
        let worker = &self.workers[worker];
        worker.strikes > 0 && self.workers.iter().any(|other| is_idle(other) && rank(other) < rank(worker))
    }

    /// Only a job's first outcome counts, so the result of an overdue query changes nothing.
    fn record(&mut self, worker: usize, outcome: Outcome, is_slow: bool) {
        let worker = &mut self.workers[worker];
        let Some(job) = worker.job.as_mut().filter(|job| !job.is_overdue) else { return };
        job.is_overdue = outcome == Outcome::TimedOut;
        (worker.strikes, worker.hangs) = match outcome {
            Outcome::Succeeded => (0, 0),
            Outcome::TimedOut => (MAX_STRIKES, worker.hangs + 1),
            _ if is_slow => (MAX_STRIKES.min(worker.strikes.max(2 * worker.hangs) + 2), worker.hangs + 1),
            _ => (MAX_STRIKES.min(worker.strikes + 1), worker.hangs),
        };
        if outcome != Outcome::Succeeded && is_slow {
            worker.hung_after = Some(self.successes);
        }
        if let Some(queue) = self.queues.get_mut(&job.request.reader) {
            queue.failures = if outcome == Outcome::Succeeded { 0 } else { queue.failures + 1 };
        }
        match outcome {
            Outcome::Succeeded => worker.failures = 0,
            Outcome::Failed => self.failures += 1,
            Outcome::TimedOut => self.timeouts += 1,
        }
        if outcome != Outcome::Succeeded && !job.is_retry {
            worker.failures += 1;
        }
    }
}
