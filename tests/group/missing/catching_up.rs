//! Queues that pass gaps because their broker removes messages, and stores whose reads fail to get anywhere.

use super::{Broker, MAX_TICKS_TO_STOP, Rows, message, missing};
use crate::broker::{MIB, filled};
use queuecore::cursor::{Fetch, Message, Store, Wait};
use queuecore::group::{Group, QueueOptions};
use queuecore::{Error, Heap};
use std::time::Duration;

/// Returns a broker that has just removed the first of its messages, so that it passes gaps.
fn expiring(sequences: impl IntoIterator<Item = u64>, lost: &[u64]) -> Broker {
    let mut broker = Broker::new(sequences, lost);
    let first = *broker.store().sequences.first().unwrap();
    broker.remove(&[first]);
    broker
}

#[test]
fn a_skipped_row_arrives_late_after_an_error() {
    let mut broker = expiring(1..=30, &[5, 6, 17]);
    assert_eq!(broker.consume(), None);
    assert_eq!(broker.acknowledged.len(), 26);
    let stats = broker.group.queue_stats(broker.queue).unwrap();
    assert_eq!((stats.only_stored, stats.last_wait), (Some(5..=17), Some(Wait::Commit)));

    // The rows of acknowledged messages must not come back with the late ones.
    broker.store().sequences.extend(2..=30);
    broker.acknowledged.clear();
    assert_eq!(broker.serve(MAX_TICKS_TO_STOP), Some(Error::OutOfOrder { first: 5, last: 6, messages: 2 }));
    broker.assert_has_delivered([]);
    assert_eq!(broker.serve(2), Some(Error::OutOfOrder { first: 17, last: 17, messages: 1 }));
    assert_eq!(broker.serve(MAX_TICKS_TO_STOP), None);
    broker.assert_has_delivered([5, 6, 17]);
    assert_eq!((broker.group.stats().out_of_order, broker.missing(), broker.memory.bytes()), (3, 0, 0));
}

#[test]
fn a_passed_row_that_stays_away_stops_the_queue() {
    let mut broker = expiring(1..=30, &[5]);
    assert_eq!(broker.drain(), missing(5, 5, 1));
    broker.publish(31..=32, &[]);
    assert_eq!(broker.drain(), missing(5, 5, 1));
    assert_eq!(broker.acknowledged.last(), Some(&30));
    broker.skip();
    assert_eq!(broker.drain(), None);
    broker.assert_has_delivered((2..=4).chain(6..=32));
    assert_eq!(broker.group.stats().out_of_order, 0);
}

#[test]
fn the_gaps_of_one_page_take_one_error_or_one_skip() {
    let lost = [3, 5, 7, 9];
    let mut broker = expiring(1..=10, &lost);
    assert_eq!(broker.consume(), None);
    broker.store().sequences.extend(lost);
    assert_eq!(broker.drain(), Some(Error::OutOfOrder { first: 3, last: 9, messages: 4 }));
    assert_eq!(broker.drain(), None);

    let mut broker = expiring(1..=10, &lost);
    assert_eq!(broker.consume(), None);
    broker.store().sequences.insert(8); // its delete is pending
    for error in [missing(3, 7, 3), missing(9, 9, 1)] {
        assert_eq!(broker.drain(), error);
        broker.skip();
    }
    assert_eq!(broker.drain(), None);
}

#[test]
fn queues_that_remember_many_removals_leave_some_room_for_the_others() {
    let mut broker = Broker::new(1..=200, &[150]);
    for _ in 0..100 {
        let abandoned = broker.group.add_queue(Rows::default(), QueueOptions::default()).unwrap();
        broker.group.open_counted(abandoned, 1, 10_000, 10_000).unwrap();
        (2..10_000)
            .step_by(2)
            .for_each(|sequence| _ = broker.group.remove_message(abandoned, sequence).unwrap());
    }
    broker.remove(&Vec::from_iter((2..=120).step_by(2)));
    assert_eq!(broker.drain(), missing(150, 150, 1));
}

#[test]
fn a_queue_with_very_many_gaps_leaves_room_for_the_gaps_of_others() {
    let mut broker = expiring(1..=1000, &Vec::from_iter((2..1000).step_by(2)));
    let rows = Rows { sequences: (1..100_000).step_by(2).collect(), busy_reads: 0 };
    let damaged = broker.group.add_queue(rows, QueueOptions::default()).unwrap();
    broker.group.open_counted(damaged, 1, 100_000, 100_000).unwrap();
    broker.group.remove_message(damaged, 2).unwrap();
    let mut delivered = Vec::new();
    while broker.group.pull(damaged, 200, |message| delivered.push(message.sequence)) != Ok(0) {
        delivered.drain(..).for_each(|sequence| _ = broker.group.ack(damaged, sequence).unwrap());
    }
    assert_eq!(broker.consume(), None);
    assert_eq!(broker.acknowledged.last(), Some(&1000));
}

#[test]
fn skip_missing_does_not_give_up_a_passed_message_that_no_error_has_named() {
    let mut broker = expiring(1..=20, &[5, 20]);
    assert_eq!(broker.drain(), missing(20, 20, 1));
    (0..200).for_each(|_| broker.group.tick());
    broker.skip();
    assert_eq!(broker.drain(), missing(5, 5, 1));
}

#[test]
fn reports_in_any_order_explain_a_passed_gap() {
    for step in [1, 7] {
        let numbers = |numbers: &[u64]| Vec::from_iter(numbers.iter().map(|number| number * step));
        let lost = numbers(&[6, 4, 8, 5, 7, 29]);
        let mut broker = expiring((1..=30).map(|number| number * step), &lost);
        assert_eq!(broker.run(190), None);
        assert_eq!(broker.acknowledged.len(), 23);
        let reads = broker.reads();
        broker.remove(&lost);
        assert_eq!(broker.drain(), None);
        let stats = broker.group.queue_stats(broker.queue).unwrap();
        assert_eq!((stats.only_stored, stats.last_wait, stats.fetches), (None, Some(Wait::Messages), reads));
    }
}

#[test]
fn a_loss_among_sparse_numbers_stops_the_queue_although_it_has_passed_the_end() {
    let mut broker = expiring((10..=300).step_by(10), &[50]);
    assert_eq!(broker.consume(), None);
    broker.remove(&[60]); // its expiry has raced with its acknowledgement
    assert!(matches!(broker.drain(), Some(Error::Missing { first: ..=50, last: 50.., messages: 1 })));
    broker.skip();
    assert_eq!(broker.drain(), None);
}

#[test]
fn short_sparse_backlogs_do_not_wait_for_their_reports() {
    let mut broker = expiring([5], &[]);
    for first in (10..=600).step_by(30) {
        broker.publish([first, first + 10, first + 20], &[first + 10]);
        assert_eq!(broker.consume(), None);
        assert_eq!(broker.acknowledged.last(), Some(&(first + 20)));
    }
    broker.remove(&Vec::from_iter((20..=600).step_by(30)));
    assert_eq!(broker.drain(), None);
}

#[test]
fn a_late_redelivery_keeps_its_count() {
    let mut broker = expiring(1..=5, &[]);
    for sequence in [2, 3] {
        assert_eq!(broker.pull(), Ok(Some(sequence)));
        broker.group.release_body(broker.queue, sequence).unwrap();
    }
    broker.group.requeue_all(broker.queue).unwrap();
    broker.store().sequences.remove(&2);
    assert_eq!(broker.consume(), None);
    broker.assert_has_delivered(3..=5);
    broker.store().sequences.insert(2);
    assert_eq!(broker.drain(), Some(Error::OutOfOrder { first: 2, last: 2, messages: 1 }));
    let mut late = Vec::new();
    broker
        .group
        .pull(broker.queue, 5, |message| late.push((message.sequence, message.redeliveries)))
        .unwrap();
    assert_eq!(late, [(2, 1)]);
}

#[test]
fn a_report_may_take_almost_200_ticks_without_an_error() {
    let mut broker = Broker::new(1..=30, &[5]);
    assert_eq!(broker.run(199), None);
    broker.remove(&[5]);
    assert_eq!(broker.serve(1), None);
    broker.assert_has_delivered((1..=4).chain(6..=30));
}

#[test]
fn a_queue_without_recent_removals_keeps_its_order() {
    let preparations: [fn(&mut Broker); 3] = [
        |broker| {
            broker.remove(&[1]);
            (0..1000).for_each(|_| broker.group.tick());
        },
        |broker| broker.remove_through(1),
        |broker| {
            assert_eq!(broker.pull(), Ok(Some(1)));
            broker.remove(&[1]); // a dead letter
        },
    ];
    for prepare in preparations {
        let mut broker = Broker::new(1..=30, &[15]);
        prepare(&mut broker);
        assert_eq!(broker.drain(), missing(15, 15, 1));
        broker.assert_has_delivered(2..=14);
    }
}

#[test]
fn a_busy_store_changes_no_order_even_with_removals() {
    let mut broker = expiring(1..=30, &[]);
    broker.store().busy_reads = 4;
    assert_eq!(broker.pull(), Ok(None));
    (0..20).for_each(|_| broker.group.tick());
    broker.store().busy_reads = 0;
    broker.reject(true);
    broker.store().busy_reads = 4;
    assert_eq!(broker.drain(), None);
    broker.assert_has_delivered(2..=30);
}

#[test]
fn one_empty_page_loses_nothing_after_any_kind_of_open() {
    for (count, expires_rows) in [(0, false), (3, false), (50, false), (0, true), (50, true)] {
        for pages_before in 0..5 {
            let mut broker =
                Broker::without_ticks(QueueOptions::default().with_store_expires_rows(expires_rows));
            broker.store().sequences.extend((2..=100).step_by(2));
            broker.group.open_counted(broker.queue, 1, 101, count).unwrap();
            for _ in 0..10 * pages_before {
                let sequence = broker.pull().unwrap().unwrap();
                broker.acknowledge(sequence);
            }
            broker.store().busy_reads = 1;
            assert_eq!(broker.consume(), None);
            broker.assert_has_delivered((2..=100).step_by(2));
        }
    }
}

#[test]
fn empty_pages_do_not_drop_a_sparse_backlog_whose_count_is_void() {
    let mut broker = Broker::new((1000..=50_000).step_by(1000), &[]);
    broker.remove_through(10_000);
    broker.store().busy_reads = 5;
    assert_eq!(broker.drain(), None);
    broker.assert_has_delivered((11_000..=50_000).step_by(1000));
}

#[test]
fn a_queue_does_not_stop_before_its_first_tick_unless_ticks_never_come() {
    let mut broker = Broker::without_ticks(QueueOptions::default());
    broker.publish(1..=30, &[1, 15]);
    (0..100).for_each(|_| assert_eq!(broker.consume(), None));
    broker.remove(&[1]);
    let error = std::iter::repeat_with(|| {
        std::thread::sleep(Duration::from_millis(50));
        broker.consume()
    });
    assert_eq!(error.take(1000).flatten().next(), missing(15, 15, 1));
    broker.assert_has_delivered(2..=14);
}

/// It times out if it has to pass over more than 20,000 deleted rows.
struct Tombstones(Rows);

impl Store for Tombstones {
    fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> Result<usize, i32> {
        let next_row = self.0.sequences.range(fetch.first..=fetch.last).next().unwrap_or(&fetch.last);
        if next_row - fetch.first > 20_000 { Err(1) } else { self.0.fetch(fetch, page) }
    }
}

#[test]
fn a_queue_gets_past_a_long_run_of_deleted_rows() {
    for is_restart in [false, true] {
        let mut group = Group::new(filled(MIB, 0), &Heap::default()).unwrap();
        let rows = Rows { sequences: (300_000..300_100).collect(), busy_reads: 0 };
        let queue = group.add_queue(Tombstones(rows), QueueOptions::default()).unwrap();
        if is_restart {
            group.open(queue, 1, 300_099).unwrap();
        } else {
            let large = |sequence| Message { size_bytes: 2 << 20, ..message(sequence) };
            let expired = (1..300_000).step_by(1000);
            expired
                .clone()
                .chain(300_000..300_100)
                .for_each(|it| _ = group.push(queue, large(it), false).unwrap());
            expired.for_each(|sequence| _ = group.remove_message(queue, sequence).unwrap());
        }
        let delivered: usize = (0..100).map(|_| group.pull(queue, 200, |_| {}).unwrap_or(0)).sum();
        assert_eq!(delivered, 100);
    }
}
