//! Throughput and store reads when the consumers' prefetch windows take more and more of the memory limit. Two groups
//! run on a thread each. The first has offline queues whose caches fill the memory, so the second needs it to evict.

use crate::broker::{Host, KIB, MIB, filled};
use crate::common::{Random, rounds, sampled};
use queuecore::group::{QueueId, QueueOptions};
use std::thread;

const LIMIT: u64 = 16 * MIB;
const ROUND_TRIPS: u64 = 20;

/// One group and its consumers, which acknowledge all of their messages in each round trip.
struct Shard {
    host: Host,
    window: usize,
    in_flight: Vec<(QueueId, Vec<u64>)>,
    /// The number of acknowledged messages of each queue in `in_flight`.
    acknowledged: Vec<u64>,
    signals_seen: u64,
}

impl Shard {
    fn refill(&mut self, index: usize) {
        let (queue, in_flight) = &mut self.in_flight[index];
        in_flight.extend(self.host.hold(*queue, self.window - in_flight.len()));
        self.host.finish_read(*queue);
    }

    fn serve_ready(&mut self) {
        self.signals_seen = self.host.signals();
        while let Some(ready) = self.host.group.next_ready() {
            self.refill(self.in_flight.iter().position(|(queue, _)| *queue == ready).unwrap());
        }
    }

    fn round_trip(&mut self) {
        self.host.group.tick();
        let received: Vec<usize> = self.in_flight.iter().map(|(_, in_flight)| in_flight.len()).collect();
        for (index, count) in received.into_iter().enumerate() {
            let (queue, in_flight) = &mut self.in_flight[index];
            self.host.ack(*queue, in_flight.drain(..count).as_slice());
            self.acknowledged[index] += count as u64;
            self.refill(index);
            self.serve_ready();
        }
    }
}

#[derive(Debug)]
struct Outcome {
    /// Relative to the most that the windows and the limit allow.
    throughput_percent: u64,
    /// The 10th percentile of the consumers' throughput, relative to one window per round trip.
    slow_consumer_percent: u64,
    /// The messages delivered per store read, relative to a window.
    read_percent: u64,
}

/// The windows add up to `demand_percent` of the memory that the rest of the broker leaves under the lowest limit.
fn play(seed: u64, demand_percent: u64) -> Outcome {
    let mut random = Random::new(seed);
    let (consumers, window) = ([5, 50][random.below(2) as usize], [5, 20, 100][random.below(3) as usize]);
    let offline_backlogs = [0, 450][random.below(2) as usize];
    let others_percent = [0, 0, 25][random.below(3) as usize];
    let (has_hard_limit, is_asynchronous, lowers_limit) =
        (random.one_in(3), random.one_in(2), random.one_in(3));
    let broker = filled(LIMIT, others_percent);
    let others = broker.bytes() as u64;
    let lowest_limit = if lowers_limit { LIMIT / 2 } else { LIMIT };
    let message_bytes = (lowest_limit - others) * demand_percent / 100 / (2 * consumers * window);
    let mut shards = [0, 1].map(|number| {
        let mut host = Host::new(&broker);
        for _ in 0..if number == 0 { 20 } else { 0 } {
            let offline = host.add(16 * KIB);
            host.push(offline, LIMIT / 20 / (16 * KIB));
        }
        for _ in 0..offline_backlogs {
            host.add_backlog(KIB);
        }
        let mut in_flight = Vec::new();
        for _ in 0..consumers {
            let queue =
                host.add_backlog_with(message_bytes, QueueOptions::default().with_hard_limit(has_hard_limit));
            host.journal(queue).is_asynchronous = is_asynchronous;
            in_flight.push((queue, Vec::new()));
        }
        Shard {
            host,
            window: window as usize,
            in_flight,
            acknowledged: vec![0; consumers as usize],
            signals_seen: 0,
        }
    });
    let (mut ideal, mut next_round) = (0, 0);
    for round in 0..=ROUND_TRIPS {
        let limit = if round * 3 / ROUND_TRIPS == 1 { lowest_limit } else { LIMIT };
        broker.set_limit(limit).unwrap();
        ideal += next_round;
        next_round = (2 * consumers * window).min((limit - others) / message_bytes);
        thread::scope(|scope| shards.iter_mut().for_each(|shard| _ = scope.spawn(|| shard.round_trip())));
        // A dispatcher that has finished sleeps until its signal.
        while let Some(shard) = shards.iter_mut().find(|shard| shard.host.signals() > shard.signals_seen) {
            shard.serve_ready();
        }
    }
    let (mut counts, mut reads) = (Vec::new(), 0);
    for Shard { mut host, in_flight, acknowledged, .. } in shards {
        counts.extend(acknowledged);
        reads += in_flight.iter().map(|(queue, _)| host.journal(*queue).pages.len() as u64).sum::<u64>();
    }
    counts.sort_unstable();
    let acknowledged: u64 = counts.iter().sum();
    Outcome {
        throughput_percent: acknowledged * 100 / ideal,
        slow_consumer_percent: counts[counts.len() / 10] * 100 / (ROUND_TRIPS * window),
        read_percent: acknowledged * 100 / reads / window,
    }
}

/// The bounds leave a margin, for other policies and for the order of the two threads.
fn check(demand_percent: u64, least: Outcome) {
    for seed in 0..sampled(60) * rounds() {
        let outcome = play(seed, demand_percent);
        assert!(outcome.throughput_percent >= least.throughput_percent, "seed {seed}: {outcome:?}");
        assert!(outcome.slow_consumer_percent >= least.slow_consumer_percent, "seed {seed}: {outcome:?}");
        assert!(outcome.read_percent >= least.read_percent, "seed {seed}: {outcome:?}");
    }
}

#[test]
fn offline_queues_do_not_shorten_the_reads_of_small_windows() {
    check(10, Outcome { throughput_percent: 90, slow_consumer_percent: 75, read_percent: 100 });
}

#[test]
fn caches_neither_throttle_nor_shorten_the_reads_of_windows_that_take_three_quarters() {
    check(75, Outcome { throughput_percent: 75, slow_consumer_percent: 50, read_percent: 25 });
}

#[test]
fn windows_that_barely_fit_keep_most_of_their_throughput() {
    check(98, Outcome { throughput_percent: 66, slow_consumer_percent: 25, read_percent: 0 });
}

#[test]
fn windows_that_do_not_fit_get_most_of_the_memory() {
    check(200, Outcome { throughput_percent: 66, slow_consumer_percent: 0, read_percent: 0 });
}
