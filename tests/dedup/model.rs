//! Compares random calls with a model that has only a list of publishes, and the time at which each key was stored.

use super::allocator::{fallible_heap, with_little_memory};
use super::common::{Random, rounds, sampled};
use super::*;
use queuecore::Error;
use queuecore::dedup::Publish;
use std::collections::HashMap;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Phase {
    Waiting,
    Writing,
    Copy,
    Answered(Outcome),
}
use Phase::*;

struct Open {
    reply: u64,
    number: u64,
    connection: u64,
    is_closed: bool,
    phase: Phase,
}

struct Model {
    dedup: Dedup,
    max_ids: u64,
    open: Vec<Open>,
    /// The broker's handles, by reply. They can outlive their answers.
    publishes: Vec<(u64, Publish)>,
    writes: Vec<(u64, Write)>,
    /// The second at which each number expires, and its value.
    stored: HashMap<u64, (u64, u64)>,
    now: u64,
    refusals: u64,
}

impl Model {
    fn index_of(&self, reply: u64) -> Option<usize> {
        self.open.iter().position(|open| open.reply == reply)
    }

    fn is_being_written(&self, number: u64) -> bool {
        number != 0 && self.open.iter().any(|open| open.number == number && open.phase == Writing)
    }

    fn arrive(&mut self, reply: u64, number: u64, connection: u64) {
        let phase = match self.stored.get(&number) {
            Some(&(_, value)) => Answered(Outcome::Duplicate(value)),
            None if self.is_being_written(number) => Copy,
            None => Waiting,
        };
        match self.dedup.arrive(Some(key(number)), connection, reply) {
            Ok(publish) => {
                assert_eq!(publish.needs_backpressure(), phase == Waiting);
                self.open.push(Open { reply, number, connection, is_closed: false, phase });
                self.publishes.push((reply, publish));
            }
            Err(error) => assert_eq!(error, Error::NoMemory),
        }
    }

    fn begin_write(&mut self, reply: u64, publish: Publish) {
        let write = self.dedup.begin_write(publish).unwrap();
        let Some(index) = self.index_of(reply).filter(|index| self.open[*index].phase == Waiting) else {
            return assert!(write.is_none());
        };
        let number = self.open[index].number;
        let writing = self.open.iter().filter(|open| open.number != 0 && open.phase == Writing).count();
        self.open[index].phase = if self.is_being_written(number) {
            Copy
        } else if number != 0 && self.max_ids != 0 && (self.stored.len() + writing) as u64 >= self.max_ids {
            self.refusals += 1;
            Answered(Outcome::Refused)
        } else {
            Writing
        };
        assert_eq!(write.is_some(), self.open[index].phase == Writing);
        self.writes.extend(write.map(|write| (reply, write)));
    }

    fn end_write(&mut self, reply: u64, mut write: Write, is_stored: bool) {
        let (index, forgotten) = (self.index_of(reply).unwrap(), self.dedup.stats().forgotten);
        let number = self.open[index].number;
        write.value = reply;
        if is_stored { self.dedup.stored(write) } else { self.dedup.reject(write) }.unwrap();
        self.open[index].phase = Answered(if is_stored { Outcome::Stored(reply) } else { Outcome::Rejected });
        for open in self.open.iter_mut().filter(|open| number != 0 && open.number == number) {
            open.phase = match open.phase {
                Waiting | Copy if is_stored => Answered(Outcome::Duplicate(reply)),
                Copy => Answered(Outcome::Rejected),
                unchanged => unchanged,
            };
        }
        if is_stored && number != 0 && self.dedup.stats().forgotten == forgotten {
            self.stored.insert(number, (self.now + WINDOW.as_secs(), reply));
        }
    }

    fn reject(&mut self, reply: u64, publish: Publish) {
        self.dedup.reject(publish).unwrap();
        if let Some(open) =
            self.open.iter_mut().find(|open| open.reply == reply && matches!(open.phase, Waiting | Copy))
        {
            open.phase = Answered(Outcome::Rejected);
        }
    }

    fn close(&mut self, connection: u64) {
        self.dedup.close(connection);
        for open in self.open.iter_mut().filter(|open| open.connection == connection) {
            open.is_closed = true;
            if open.phase != Writing {
                open.phase = Answered(Outcome::Closed);
            }
        }
    }

    fn take_answers(&mut self) {
        while let Some(answer) = self.dedup.next_answer() {
            let open = self.open.remove(self.index_of(answer.reply).unwrap());
            let Answered(outcome) = open.phase else { panic!("an answer in phase {:?}", open.phase) };
            assert_eq!(answer.outcome, if open.is_closed { Outcome::Closed } else { outcome });
            assert_eq!(answer.connection, open.connection);
        }
        assert!(!self.open.iter().any(|open| matches!(open.phase, Answered(_))), "an answer is missing");
    }

    /// No multiple of these 300 seconds is close to the window, whose end may be slightly late.
    fn pass_time(&mut self) {
        clock::advance(Duration::from_secs(300));
        self.now += 300;
        self.stored.retain(|_, (expiry, _)| *expiry > self.now);
    }

    fn check_stats(&self) {
        let stats = self.dedup.stats();
        assert_eq!(stats.unanswered, self.open.len() as u64);
        assert_eq!(stats.pending_writes, self.writes.len() as u64);
        assert_eq!(stats.refused, self.refusals);
    }
}

fn take<T>(items: &mut Vec<T>, random: &mut Random) -> Option<T> {
    (!items.is_empty()).then(|| items.swap_remove(random.below(items.len() as u64) as usize))
}

/// Returns the final statistics.
pub fn run(mut random: Random, steps: u64) -> queuecore::dedup::Stats {
    clock::advance(Duration::ZERO);
    let (numbers, max_ids) = (2 << random.below(8), random.below(2) * random.below(10));
    let (arrivals, has_little_memory) = (2 + random.below(10), random.one_in(3));
    let dedup =
        Deduplicator::new(WINDOW, SECRET, &Options { max_ids, ..WITH_VALUES }, &fallible_heap()).unwrap();
    let (open, publishes, writes, stored) = Default::default();
    let mut model = Model { dedup, max_ids, open, publishes, writes, stored, now: 0, refusals: 0 };
    for step in 0..steps {
        let allocations = if has_little_memory { random.below(3) } else { u64::MAX };
        with_little_memory(allocations, || match random.below(12 + arrivals) {
            0..=3 => {
                _ = take(&mut model.publishes, &mut random).map(|(reply, it)| model.begin_write(reply, it))
            }
            4..=6 => {
                let is_stored = !random.one_in(3);
                _ = take(&mut model.writes, &mut random)
                    .map(|(reply, it)| model.end_write(reply, it, is_stored));
            }
            7 => _ = take(&mut model.publishes, &mut random).map(|(reply, it)| model.reject(reply, it)),
            8 if random.one_in(2) => model.close(random.below(20)),
            9 if random.one_in(4) => model.pass_time(),
            8 | 9 => model.dedup.tick(),
            10 | 11 => model.take_answers(),
            _ => model.arrive(step, random.below(numbers), random.below(20)),
        });
        model.check_stats();
    }
    (0..20).for_each(|connection| model.close(connection));
    while let Some((reply, write)) = model.writes.pop() {
        model.end_write(reply, write, true);
    }
    model.take_answers();
    assert_eq!(model.open.len(), 0);
    model.dedup.stats()
}

#[test]
fn every_publish_gets_the_one_answer_that_the_model_expects() {
    let (mut duplicates, mut refused, mut forgotten) = (0, 0, 0);
    for seed in 0..sampled(2000) * rounds() {
        println!("seed {seed}");
        let stats = run(Random::new(seed), 1000);
        (duplicates, refused, forgotten) =
            (duplicates + stats.duplicates, refused + stats.refused, forgotten + stats.forgotten);
    }
    assert!(duplicates > 0 && refused > 0 && forgotten > 0, "{duplicates}, {refused}, {forgotten}");
}
