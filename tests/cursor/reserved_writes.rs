//! Messages whose bytes a producer has reserved, and their commits.

use crate::broker::{GIB, KIB, MIB, Queue, broker};
use crate::bytes;

#[test]
fn a_reserved_message_counts_once() {
    let mut queue = Queue::new(&broker(0), 0, 30 * MIB);
    for (sequence, stays) in [(1, true), (2, false)] {
        let mut reservation = queue.usage.try_acquire(30 * MIB).ok();
        assert!(queue.cursor.push_reserved(queue.disk.message(0), &mut reservation, false).is_err());
        assert_eq!(
            queue.cursor.push_reserved(queue.disk.message(sequence), &mut reservation, false),
            Ok(stays)
        );
        assert_eq!(bytes(&queue.usage), sequence * 30 * MIB);
    }
    assert_eq!(bytes(&queue.usage), 30 * MIB);
}

/// Keeps so many writes of reserved messages open, and commits them in groups. Each commit is followed by `consume`.
fn produce(queue: &mut Queue, open: u64, group: u64, consume: impl Fn(&mut Queue)) {
    for sequence in 1..=20_000 {
        let usage = queue.usage.clone();
        let mut room = Some(usage.try_acquire(100).expect("room for the producer"));
        queue.cursor.push_reserved(queue.disk.message(sequence), &mut room, true).unwrap();
        if sequence >= open && sequence % group == 0 {
            (1..=group).for_each(|at| queue.cursor.committed(sequence - open + at).unwrap());
            consume(queue);
        }
    }
}

#[test]
fn uncommitted_writes_cause_few_reads_while_consumers_keep_up() {
    for (used, open, group, max) in
        [(0, 800, 1, 1), (0, 1_000, 500, 5_000), (GIB - MIB, 10, 1, 50), (GIB - MIB, 10, 5, 50)]
    {
        let mut queue = Queue::new(&broker(used), 0, 100);
        queue.usage.set_limit(100_000).unwrap();
        queue.pull_all();
        produce(&mut queue, open, group, |queue| {
            queue.fill_batch(group as usize, max);
            queue.ack_all();
        });
        assert!(queue.fetches() <= 200, "{} reads with {open} uncommitted writes", queue.fetches());
    }
}

#[test]
fn with_a_stalled_consumer_committed_messages_keep_to_the_mark() {
    let mut queue = Queue::new(&broker(0), 0, 100);
    queue.usage.set_limit(100_000).unwrap();
    queue.pull_all();
    produce(&mut queue, 1_000, 1_000, |queue| assert!(bytes(&queue.usage) <= 70_000));
    for sequence in 1..=20_000 {
        assert_eq!((queue.pull(1), queue.in_flight[0].sequence), (Ok(1), sequence));
        queue.ack_all();
    }
}

#[test]
fn commits_in_reverse_order_cost_few_more_reads_than_their_excess() {
    let mut queue = Queue::new(&broker(0), 0, KIB);
    let usage = queue.usage.clone();
    usage.set_limit(1_000 * KIB).unwrap();
    queue.pull_all();
    for sequence in 1..=800 {
        let mut room = usage.try_acquire(KIB).ok();
        queue.cursor.push_reserved(queue.disk.message(sequence), &mut room, true).unwrap();
    }
    (1..=800).rev().for_each(|sequence| queue.cursor.committed(sequence).unwrap());
    while queue.pull(1).is_ok() {
        queue.pull_all();
        queue.ack_all();
    }
    assert!(queue.cursor.stats().loaded <= 400, "{:?}", queue.cursor.stats());
}

#[test]
fn rule_reserved_and_plain_uncommitted_writes_in_turn_leave_few_gaps() {
    let mut queue = Queue::new(&broker(GIB / 4 * 3), 0, 100);
    let usage = queue.usage.clone();
    for sequence in (1..=30_000).step_by(2) {
        queue
            .cursor
            .push_reserved(queue.disk.message(sequence), &mut usage.try_acquire(100).ok(), true)
            .unwrap();
        queue.cursor.push(queue.disk.message(sequence + 1), true).unwrap();
    }
    assert!(queue.cursor.stats().in_memory < 100, "each gap makes all later pushes slower");
}
