//! A push that fails to allocate must change nothing. Two brokers make the same seeded calls, but only the first makes
//! the pushes that fail.

use crate::allocator::{fallible_heap, with_little_memory};
use crate::broker::{Host, KIB, tracker};
use crate::common::{Random, rounds, sampled};
use queuecore::group::{Group, QueueId};
use queuecore::usage::Usage;
use queuecore::{Error, Result, Shared};

const LIMIT: u64 = 100 * KIB;

struct Broker {
    host: Host,
    queue: QueueId,
    memory: Shared<Usage>,
    others_bytes: u64,
}

impl Broker {
    fn new() -> Broker {
        let memory = tracker(LIMIT, None);
        let mut host = Host::new(&memory);
        host.group = Group::new(memory.clone(), &fallible_heap()).unwrap();
        Broker { queue: host.add(KIB), host, memory, others_bytes: 0 }
    }

    fn push(&mut self, sequence: u64, is_reserved: bool, is_uncommitted: bool) -> Result<bool> {
        let message = self.host.journal(self.queue).message(sequence);
        if !is_reserved {
            return self.host.group.push(self.queue, message, is_uncommitted);
        }
        let usage = self.host.group.usage(self.queue)?.clone();
        usage.increase(KIB)?;
        self.host.group.push_reserved(self.queue, message, &mut Some(usage.adopt(KIB)?), is_uncommitted)
    }

    fn act(&mut self, action: u64, amount: u64) {
        let oldest_write = self.host.group.queue_stats(self.queue).unwrap().oldest_open_write;
        match (action, oldest_write) {
            (0..=1, Some(sequence)) => self.host.group.committed(self.queue, sequence).unwrap(),
            (0..=3, _) => self.host.consume(self.queue, 1 + amount as usize),
            (4..=5, _) => {
                self.memory.decrease(self.others_bytes).unwrap();
                self.others_bytes = [0, 68, 75, 80, 90, 120][amount as usize] * LIMIT / 100;
                self.memory.increase(self.others_bytes).unwrap();
            }
            _ => _ = self.host.tick(1),
        }
    }

    fn state(&self) -> impl PartialEq + std::fmt::Debug {
        (self.host.group.queue_stats(self.queue), self.host.group.read_causes(), self.memory.bytes())
    }
}

#[test]
fn a_push_that_fails_to_allocate_affects_no_later_call() {
    let mut failures = 0;
    for seed in 0..sampled(6000) * rounds() {
        let mut random = Random::new(seed);
        let (mut failing, mut reference) = (Broker::new(), Broker::new());
        let mut sequence = 1;
        for step in 0..60 {
            if random.one_in(2) {
                let (action, amount) = (random.below(7), random.below(6));
                failing.act(action, amount);
                reference.act(action, amount);
            } else {
                let (is_reserved, is_uncommitted) = (random.one_in(2), random.one_in(2));
                match with_little_memory(random.below(3), || {
                    failing.push(sequence, is_reserved, is_uncommitted)
                }) {
                    Err(Error::NoMemory) => failures += 1,
                    pushed => {
                        assert_eq!(
                            pushed,
                            reference.push(sequence, is_reserved, is_uncommitted),
                            "seed {seed}"
                        );
                        sequence += 1;
                    }
                }
            }
            assert_eq!(failing.state(), reference.state(), "seed {seed}, step {step}");
        }
    }
    assert_ne!(failures, 0);
}
