//! The two promises of the manual, at random brokers whose traffic never ends.

use crate::broker::{KIB, MIB, Queue, borrowed};
use crate::common::{Random, rounds};
use crate::{bytes, tracker};
use queuecore::cursor::Options;

const LIMIT: u64 = 16 * MIB;

#[derive(Clone, Copy, PartialEq)]
enum Habit {
    /// Takes all that it gets, and acknowledges one message at a time.
    Prefetches,
    /// Acknowledges only so many messages together.
    Batch(usize),
    /// Takes so many messages, and never acknowledges.
    Stalls(usize),
    /// Takes all that it gets, and now and then returns it and leaves.
    Leaves,
}

struct Consumer {
    queue: Queue,
    habit: Habit,
    is_waiting: bool,
    acknowledged: usize,
}

impl Consumer {
    fn step(&mut self, random: &mut Random) {
        let credit = match self.habit {
            Habit::Batch(count) | Habit::Stalls(count) => count,
            Habit::Prefetches | Habit::Leaves => usize::MAX,
        };
        self.queue.push(random.below(3));
        self.queue.finish_read();
        while self.queue.in_flight.len() < credit && (!self.is_waiting || self.queue.is_ready()) {
            self.is_waiting = self.queue.pull((credit - self.queue.in_flight.len()).min(50)).is_err();
        }
        let in_flight = self.queue.in_flight.len();
        let count = match self.habit {
            Habit::Prefetches | Habit::Leaves => in_flight.min(1 + in_flight / 20),
            Habit::Batch(count) if in_flight == count => count,
            Habit::Batch(_) | Habit::Stalls(_) => 0,
        };
        self.queue.ack(count);
        self.acknowledged += count;
        if self.habit == Habit::Leaves && random.one_in(20) {
            self.queue.leave();
            self.is_waiting = false;
        }
    }
}

fn play(mut random: Random) {
    let (seed, root) = (random.seed, tracker(LIMIT, None));
    let parents = [root.clone(), tracker(0, Some(&root)), tracker(LIMIT, Some(&root))];
    let fill = LIMIT / 100 * [0, 50, 93, 96, 100][random.below(5) as usize];
    root.increase(fill).unwrap();
    // What batches and stalled consumers may still take.
    let mut left = LIMIT / 20 - 1;
    let mut consumers = Vec::new();
    for _ in 0..2 + random.below(30) {
        let size = [200, KIB, 8 * KIB][random.below(3) as usize];
        let count = random.below(1 + left / size) as usize;
        let habit = match random.below(6) {
            0 if count > 0 => Habit::Batch(count),
            1 if count > 0 => Habit::Stalls(count),
            2 => Habit::Leaves,
            _ => Habit::Prefetches,
        };
        let mut queue = Queue::new(&parents[random.below(3) as usize], 1 << 40, size);
        queue.disk.is_async.set(random.one_in(4));
        if let Habit::Batch(_) | Habit::Stalls(_) = habit {
            left -= count as u64 * size;
            queue.cursor.configure(Options { lazy_dispatch: true, ..Options::default() }).unwrap();
        }
        consumers.push(Consumer { queue, habit, is_waiting: false, acknowledged: 0 });
    }
    // Twice: the second time, the traffic has long taken what it can.
    for _ in 0..2 {
        consumers.iter_mut().for_each(|consumer| consumer.acknowledged = 0);
        let is_served = |it: &Consumer| it.acknowledged > 0 || matches!(it.habit, Habit::Stalls(_));
        for round in 0.. {
            for consumer in &mut consumers {
                consumer.step(&mut random);
                assert!(bytes(&root) - borrowed(&root) <= fill.max(LIMIT * 98 / 100), "seed {seed}");
            }
            if round > 100 && consumers.iter().all(is_served) {
                break;
            }
            assert!(round < 20_000, "seed {seed}: a queue waits indefinitely");
        }
    }
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn producers_keep_the_last_memory_and_small_batches_end() {
    (0..60 * rounds()).for_each(|seed| play(Random::new(seed)));
}
