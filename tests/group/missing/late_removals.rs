//! Queues whose oldest messages expire continuously, while their broker reports the removals late.

use super::Broker;
use queuecore::Error;
use queuecore::group::QueueOptions;
use std::collections::VecDeque;

/// A queue to which 8 messages are published in each tick, and whose pages have 10.
#[derive(Clone, Copy)]
struct Workload {
    /// Only the multiples of this sequence number have a TTL.
    ttl_step: u64,
    /// The number of ticks between two deletes, and between a delete and its `remove_message`.
    interval: u64,
    delay: u64,
    /// How many messages the consumer takes in each tick, once the first ones have expired.
    credit: usize,
    store_expires_rows: bool,
}

const LATE: Workload =
    Workload { ttl_step: 1, interval: 1, delay: 10, credit: 16, store_expires_rows: false };
const TTL: u64 = 100;
const TICKS: u64 = 1500;

impl Workload {
    /// Returns how many pulls have failed, and whether messages still expire at the end.
    fn run(self) -> (u64, bool) {
        let options = QueueOptions::default().with_store_expires_rows(self.store_expires_rows);
        let mut broker = Broker::without_ticks(options);
        let (mut unreported, mut errors, mut last_expiry) = (VecDeque::new(), 0, 0);
        for now in 1..=TICKS {
            broker.publish(8 * now - 7..=8 * now, &[]);
            if now.is_multiple_of(self.interval) {
                let old = ..=8 * now.saturating_sub(TTL);
                for sequence in broker.store().sequences.extract_if(old, |row| row % self.ttl_step == 0) {
                    unreported.push_back((now + self.delay, sequence));
                    last_expiry = now;
                }
            }
            while let Some((_, sequence)) = unreported.pop_front_if(|(due, _)| *due <= now) {
                broker.remove(&[sequence]);
            }
            broker.group.tick();
            for _ in 0..if now > TTL + 20 { self.credit } else { 0 } {
                match broker.pull() {
                    Ok(sequence) => _ = sequence.map(|sequence| broker.acknowledge(sequence)),
                    Err(error) => {
                        assert!(!matches!(error, Error::Missing { .. }), "{error}");
                        assert_eq!(broker.missing(), 0);
                        errors += 1;
                    }
                }
            }
        }
        assert!(broker.acknowledged.is_sorted() && broker.acknowledged.last() > Some(&(4 * TICKS)));
        (errors, last_expiry > TICKS - 50)
    }
}

#[test]
fn rule_a_queue_that_cannot_catch_up_reports_that_from_time_to_time() {
    let text = Error::LateRemovals.to_string();
    assert!(text.contains("call remove_message as soon as") && text.contains("store_expires_rows"));
    let workloads = [
        LATE,
        Workload { delay: 3, ..LATE },
        Workload { interval: 10, ..LATE },
        Workload { ttl_step: 2, ..LATE },
    ];
    for (case, workload) in workloads.into_iter().enumerate() {
        let (errors, still_expires) = workload.run();
        assert!(still_expires && (1..=15).contains(&errors), "{errors} errors in case {case}");
    }
}

#[test]
#[cfg(feature = "engine")]
fn a_queue_catches_up_however_late_its_removals_are_reported() {
    for delay in [1, 3, 10, 90] {
        for (ttl_step, interval) in [(1, 1), (1, 10), (2, 1), (7, 3)] {
            assert_eq!(
                Workload { ttl_step, interval, delay, ..LATE }.run(),
                (0, false),
                "{ttl_step} {interval} {delay}"
            );
        }
    }
}

#[test]
fn a_queue_catches_up_if_removals_are_prompt_or_its_store_expires_rows() {
    assert_eq!(Workload { delay: 0, ..LATE }.run(), (0, false));
    assert_eq!(Workload { store_expires_rows: true, ..LATE }.run(), (0, false));
}

#[test]
fn rule_short_or_rare_waits_cause_no_error_even_if_the_consumer_is_slow() {
    assert_eq!(Workload { delay: 1, credit: 6, ..LATE }.run(), (0, true));
    assert_eq!(Workload { interval: 25, delay: 4, credit: 6, ..LATE }.run(), (0, true));
}

/// Deletes the oldest row, lets `ticks` pass while the queue waits for it, reports it, and consumes one page.
fn wait_for_one_removal(broker: &mut Broker, ticks: u64) {
    let expired = broker.store().sequences.pop_first().unwrap();
    assert_eq!(broker.pull(), Ok(None));
    (0..ticks).for_each(|_| broker.group.tick());
    broker.remove(&[expired]);
    for _ in 0..10 {
        let sequence = broker.pull().unwrap().unwrap();
        broker.acknowledge(sequence);
    }
}

#[test]
fn rule_a_wait_that_merely_spans_a_tick_is_not_late() {
    let mut broker = Broker::new(1..=5000, &[]);
    wait_for_one_removal(&mut broker, 1);
    for _ in 0..400 {
        wait_for_one_removal(&mut broker, 1);
        broker.group.tick();
    }
}

#[test]
fn rule_a_queue_that_has_caught_up_keeps_no_error_for_its_next_backlog() {
    // The fifteenth wait would cause an error.
    let mut broker = Broker::new(1..=15 * 11, &[]);
    (0..15).for_each(|_| wait_for_one_removal(&mut broker, 10));
    broker.publish(200..=300, &[]);
    assert_eq!(broker.drain(), None);
}

#[test]
fn skipping_lost_rows_does_not_count_as_waiting_for_removals() {
    let lost = Vec::from_iter((1..=400).step_by(11));
    let mut broker = Broker::new(1..=400, &lost);
    while let Some(error) = broker.drain() {
        assert!(matches!(error, Error::Missing { .. }), "{error}");
        assert_eq!(broker.run(10), None);
        broker.skip();
    }
    assert_eq!(broker.acknowledged.len() + lost.len(), 400);
}
