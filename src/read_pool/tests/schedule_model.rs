//! Compares the schedule with a model that keeps only a log of outcomes, and derives every decision from it.

use crate::random::{Random, rounds, sampled};
use crate::read_pool::Stats;
use crate::read_pool::schedule_and_backoff::{ReaderId, Request, Schedule};
use std::cmp::Ordering::{Equal, Greater, Less};
use std::collections::BTreeSet;
use std::mem::take;
use std::time::Duration;

#[derive(Clone, Copy, PartialEq)]
enum Outcome {
    Success,
    Failure,
    Timeout,
}
use Outcome::{Failure, Success, Timeout};

#[derive(Clone, Copy)]
struct Read {
    number: u64,
    queue: u64,
    due: u64,
}

#[derive(Clone, Copy)]
struct Query {
    read: Read,
    worker: usize,
    follows: Outcome,
    is_overdue: bool,
    started: u64,
    is_slow: bool,
    returned: Option<u64>,
}

#[derive(Default)]
struct Model {
    workers: usize,
    waiting: Vec<Read>,
    running: Vec<Query>,
    log: Vec<(Query, Outcome)>,
    /// The workers that have not asked for a read since their last query, and until when they count as idle.
    away: Vec<(usize, u64)>,
}

fn delay(failures: usize) -> u64 {
    [0, 0, 10, 20, 40, 80, 160, 320, 640, 1000][failures.min(9)]
}

impl Model {
    fn last_outcome(&self, queue: u64) -> Outcome {
        self.log.iter().rfind(|(query, _)| query.read.queue == queue).map_or(Success, |(_, outcome)| *outcome)
    }

    fn since_success(&self, matches: impl Fn(&Query) -> bool) -> impl Iterator<Item = &Query> {
        let entries = self.log.iter().rev().filter(move |(query, _)| matches(query));
        entries.take_while(|(_, outcome)| *outcome != Success).map(|(query, _)| query)
    }

    fn count(&self, matches: impl Fn(&Query) -> bool) -> usize {
        self.running.iter().filter(|query| matches(query)).count()
    }

    /// A group waits for one read per queue.
    fn is_reading(&self, queue: u64) -> bool {
        self.waiting.iter().any(|read| read.queue == queue)
            || self.count(|query| query.read.queue == queue && !query.is_overdue) > 0
    }

    fn allows(&self, queue: u64) -> bool {
        let retries = self.count(|query| query.follows != Success && !query.is_overdue);
        let has_retry_share = retries == 0 || 2 * (retries + 1) <= self.workers;
        let queues = BTreeSet::from_iter(self.running.iter().map(|query| query.read.queue));
        let usable = self.workers - self.count(|query| query.is_overdue);
        let has_spare_worker = queues.len() == self.running.len() && usable > 1;
        (self.last_outcome(queue) == Success || has_retry_share)
            && (!queues.contains(&queue) || has_spare_worker)
    }

    fn strikes(&self, worker: usize) -> usize {
        let (mut strikes, mut failed, mut hung_workers) = (0, Vec::<&Query>::new(), BTreeSet::new());
        let has_hung = |query: &Query| query.is_overdue || query.is_slow;
        for (query, outcome) in &self.log {
            let hangs = failed.iter().filter(|query| has_hung(query)).count();
            if let (Success, Some(now)) = (outcome, query.returned) {
                let is_recent =
                    |query: &&Query| query.returned.is_none_or(|end| now < end + 20 * (end - query.started));
                if take(&mut hung_workers).len() == self.workers || query.worker == worker {
                    (strikes, failed) = (0, Vec::new());
                }
                // No run has 1,000 successes, so a second hang is never forgotten.
                strikes *= usize::from(hangs > 1 || failed.iter().any(is_recent));
            } else {
                hung_workers.extend(has_hung(query).then_some(query.worker));
                if query.worker == worker {
                    strikes = if has_hung(query) { strikes.max(2 * hangs) + 2 } else { strikes + 1 };
                    strikes += 5 * usize::from(query.is_overdue);
                    failed.push(query);
                }
            }
        }
        strikes.min(5)
    }

    fn start(&mut self, worker: usize, now: u64) -> Option<u64> {
        let idle_until = |worker| self.away.iter().find(|away| away.0 == worker).map(|away| away.1);
        let has_just_failed = self.strikes(worker) > 0 && idle_until(worker).is_some();
        let mut idle = (0..self.workers).filter(|other| self.count(|query| query.worker == *other) == 0);
        let leaves_reads = idle.any(|other| match self.strikes(other).cmp(&self.strikes(worker)) {
            Less => idle_until(other).is_none_or(|end| now < end),
            Equal => has_just_failed && idle_until(other).is_none(),
            Greater => false,
        });
        self.away.retain(|away| away.0 != worker);
        if leaves_reads {
            return None;
        }
        self.waiting.sort_by_key(|read| read.due);
        let next = self.waiting.iter().position(|read| read.due <= now && self.allows(read.queue))?;
        let read = self.waiting.remove(next);
        let follows = self.last_outcome(read.queue);
        self.running.push(Query {
            read,
            worker,
            follows,
            is_overdue: false,
            started: now,
            is_slow: false,
            returned: None,
        });
        Some(read.number)
    }

    fn finish(&mut self, index: usize, has_succeeded: bool, now: u64) -> Duration {
        let mut query = self.running.remove(index);
        query.is_slow = now - query.started >= 100;
        query.returned = Some(now);
        match self.log.iter_mut().find(|(logged, _)| logged.read.number == query.read.number) {
            Some((overdue, _)) => *overdue = query,
            None => self.log.push((query, if has_succeeded { Success } else { Failure })),
        }
        let failures = |worker| {
            self.since_success(move |other| other.worker == worker)
                .filter(|other| other.follows == Success)
                .count()
        };
        let is_healthy = |worker| {
            failures(worker) == 0 && self.count(|other| other.worker == worker && other.is_overdue) == 0
        };
        let pauses = query.follows == Success || (0..self.workers).any(is_healthy);
        let pause = if pauses { delay(failures(query.worker)).min(100) } else { 0 };
        self.away.push((query.worker, if pause == 0 { now + 20 } else { now }));
        Duration::from_millis(pause)
    }

    fn stats(&self) -> Stats {
        let total = |wanted| self.log.iter().filter(|(_, outcome)| *outcome == wanted).count() as u64;
        let (waiting, running) = (self.waiting.len() as u64, self.running.len() as u64);
        Stats { waiting, running, timeouts: total(Timeout), failures: total(Failure) }
    }
}

fn run(seed: u64) {
    let mut random = Random::new(seed);
    let (workers, success_odds) = (1 + random.below(6), 1 + random.below(20));
    let mut model = Model { workers: workers as usize, ..Model::default() };
    let mut schedule = Schedule::new(model.workers);
    let mut queues = [0, 1, 2, 3, 4, 5];
    let (start, mut now) = (crate::sync::now(), 0);
    let at = |milliseconds| start + Duration::from_millis(milliseconds);
    for number in 10..1000 {
        now += random.below(20);
        let queue = &mut queues[random.below(6) as usize];
        if random.one_in(50) {
            let removed = model.waiting.extract_if(.., |read| read.queue == *queue).map(|read| read.number);
            assert_eq!(schedule.remove_reader(ReaderId(*queue)), Vec::from_iter(removed), "seed {seed}");
            *queue = number;
        } else if !model.is_reading(*queue) {
            let queue = *queue;
            let failed = model.since_success(|query| query.read.queue == queue);
            let due = now + delay(failed.count());
            model.waiting.push(Read { number, queue, due });
            schedule.add(Request { reader: ReaderId(queue), queue }, number, at(now));
        }
        let worker = random.below(workers) as usize;
        match model.running.iter().position(|query| query.worker == worker) {
            None => assert_eq!(schedule.start(worker, at(now)), model.start(worker, now), "seed {seed}"),
            Some(index) if random.one_in(2) => {
                let (has_succeeded, is_in_time) =
                    (random.one_in(success_odds), !model.running[index].is_overdue);
                assert_eq!(
                    schedule.finish(worker, has_succeeded, at(now)),
                    model.finish(index, has_succeeded, now),
                    "seed {seed}"
                );
                if has_succeeded && is_in_time {
                    schedule.forgive(at(now));
                }
            }
            Some(index) if !model.running[index].is_overdue => {
                model.running[index].is_overdue = true;
                model.log.push((model.running[index], Timeout));
                schedule.time_out(worker);
            }
            Some(_) => {}
        }
        let better = model.away.iter().filter(|away| model.strikes(away.0) < model.strikes(worker));
        let times = model.waiting.iter().map(|read| read.due).chain(better.map(|away| away.1));
        let next_start = times.filter(|time| *time > now).min();
        assert_eq!(schedule.next_start_after(worker, at(now)), next_start.map(at), "seed {seed}");
        assert_eq!(schedule.stats(), model.stats(), "seed {seed}");
    }
}

#[test]
fn the_schedule_agrees_with_the_model() {
    (0..sampled(60) * rounds()).for_each(run);
}
