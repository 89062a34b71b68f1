//! Pages stay long at a broker that is short of memory, as far as the manual says.

use crate::broker::{GIB, KIB, MIB, Queue, broker, empty_queues, prefetch};
use crate::tracker;

#[test]
fn a_consumer_gets_its_batch_while_the_broker_has_free_memory() {
    for (free, per_pull) in [(GIB / 20, 100), (GIB / 20, 1), (MIB / 2, 1)] {
        let broker = broker(GIB - free);
        let _others = empty_queues(&broker, 999, KIB);
        let mut queue = Queue::new(&broker, 5_000, 4 * KIB);
        for _ in 0..50 {
            queue.fill_batch(100, per_pull);
            queue.ack(100);
        }
        assert!(queue.fetches() <= 10 * 50, "{} reads for 50 batches", queue.fetches());
    }
}

#[test]
fn single_acknowledgements_at_a_full_broker_do_not_cause_short_pages() {
    let mut queue = Queue::new(&tracker(16 * MIB, None), 100_000, KIB);
    for _ in 0..100_000 {
        queue.pull_all();
        queue.ack(1);
    }
    assert!(queue.fetches() < 2_000, "{}", queue.fetches());
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn freed_memory_does_not_wake_every_waiting_queue() {
    for used in [0, 96 * MIB] {
        let broker = tracker(100 * MIB, None);
        broker.increase(used).unwrap();
        let mut queues: Vec<_> = (0..300).map(|_| Queue::new(&broker, 100_000, 4 * KIB)).collect();
        let (wake_ups, reads) = prefetch(&mut queues, 20_000);
        assert!(wake_ups <= 10 * reads, "{wake_ups} {reads}");
    }
}

#[test]
fn idle_queues_do_not_shorten_the_pages_of_busy_ones() {
    let broker = tracker(100 * MIB, None);
    let _idle = empty_queues(&broker, 5_000, KIB);
    let mut queues: Vec<_> = (0..5).map(|_| Queue::new(&broker, 100_000, 4 * KIB)).collect();
    let (_, reads) = prefetch(&mut queues, 20_000);
    assert!(reads <= 20_000 / 40, "{reads}");
}

/// Messages per read at a full broker. Each of 100 consumers holds up to 200 messages of 16 KiB, and a page has 64.
fn borrowed_page(limit: u64) -> u64 {
    const MESSAGES: u64 = 2_000;
    let broker = tracker(limit, None);
    broker.increase(limit).unwrap();
    let mut queues: Vec<_> = (0..100).map(|_| Queue::new(&broker, MESSAGES, 16 * KIB)).collect();
    let mut acknowledged = 0;
    while acknowledged < 100 * MESSAGES {
        for queue in &mut queues {
            while queue.in_flight.len() < 200 && queue.pull(200 - queue.in_flight.len()).is_ok() {}
            let count = queue.in_flight.len().min(1);
            queue.ack(count);
            acknowledged += count as u64;
        }
    }
    acknowledged / queues.iter().map(Queue::fetches).sum::<u64>()
}

/// The first and the last read of a queue are short.
#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn the_limit_that_the_manual_advises_gives_whole_pages() {
    assert!(borrowed_page(20 * 100 * (200 * 16 * KIB + MIB)) >= 60);
}
