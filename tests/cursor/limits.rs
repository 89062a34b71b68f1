//! Many queues below one limit: nobody starves, and the bounds hold.

use crate::broker::{GIB, KIB, MIB, Queue, broker, empty_queues};
use crate::{bytes, tracker};
use queuecore::Error;
use queuecore::cursor::{Options, Wait};

#[test]
fn idle_queues_leave_memory_for_producers_and_for_a_busy_queue() {
    for size in [64 * KIB, 40 * MIB] {
        let broker = broker(0);
        let mut idle = empty_queues(&broker, 23, size);
        idle.iter_mut().for_each(|queue| queue.push(800));
        assert!(bytes(&broker) < GIB * 71 / 100);
        let mut busy = Queue::new(&broker, 0, KIB);
        busy.usage.try_reserve(KIB).unwrap();
        for _ in 0..100 {
            assert_eq!(busy.pull(100), Err(Wait::Messages));
            busy.push(100);
            assert_eq!(busy.pull(100), Ok(100));
            busy.ack_all();
        }
        assert_eq!(busy.fetches(), 0);
    }
}

#[test]
fn queues_whose_consumers_have_left_do_not_fill_the_broker() {
    for backlog in [0, 100] {
        let (broker, mut queues) = (broker(0), Vec::new());
        for _ in 0..10_000 {
            let mut queue = Queue::new(&broker, backlog, 64 * KIB);
            _ = queue.pull(1);
            queue.ack_all();
            queue.push(20);
            queues.push(queue);
        }
        assert!(bytes(&broker) < GIB * 99 / 100);
    }
}

#[test]
fn a_consumer_gets_its_batch_while_the_broker_has_free_memory() {
    for (free, per_pull) in [(GIB / 20, 100), (GIB / 20, 1), (MIB / 2, 1)] {
        let broker = broker(GIB - free);
        let _others = empty_queues(&broker, 999, KIB);
        let mut queue = Queue::new(&broker, 5_000, 4 * KIB);
        for _ in 0..50 {
            (0..100 / per_pull).for_each(|_| assert_eq!(queue.pull(per_pull), Ok(per_pull)));
            queue.ack(100);
        }
        assert!(
            queue.fetches() <= 1 + 4 * 50,
            "one to learn the size, and four for a batch: {}",
            queue.fetches()
        );
    }
}

#[test]
fn a_page_stays_within_the_limit_of_its_queue() {
    for used in [0, 950 * MIB, GIB] {
        let mut queue = Queue::new(&broker(used), 1_000, 5 * KIB);
        queue.usage.set_limit(100 * KIB).unwrap();
        queue.pull_all();
        assert_eq!(bytes(&queue.usage), 100 * KIB);
    }
}

#[test]
fn guarantees_have_one_bound_in_any_order_of_creation() {
    for (used, at_once) in [(0, 1), (GIB, 1), (GIB, 100), (GIB, 10_000)] {
        let (broker, mut queues) = (broker(used), Vec::new());
        while queues.len() < 10_000 {
            queues.extend((0..at_once).map(|_| Queue::new(&broker, 100_000, KIB)));
            queues.iter_mut().rev().take(at_once).for_each(Queue::pull_all);
        }
        assert!(queues.iter().all(|queue| !queue.held.is_empty()));
        assert!(bytes(&broker) <= GIB + GIB / 10 + 10_000 * KIB);
    }
}

#[test]
fn with_a_hard_limit_queues_are_served_in_turn() {
    for used in [0, GIB] {
        let broker = broker(used);
        let mut queues: Vec<_> = (0..10_000).map(|_| Queue::new(&broker, 9, MIB).with_hard_limit()).collect();
        let served = queues.iter_mut().filter_map(|queue| queue.pull(1).ok()).count();
        assert_eq!(bytes(&broker) * 100 / GIB, if used == 0 { 104 } else { 109 });
        let mut next = served;
        for oldest in 0..10_000 {
            // It asks for more at once, but the others have waited for longer.
            queues[oldest].ack(1);
            assert!(next > 9_990 || queues[oldest].pull(1) == Err(Wait::Parent));
            while let Some(queue) = queues.get_mut(next).filter(|queue| queue.is_ready()) {
                assert_eq!(queue.pull(1), Ok(1), "a queue was woken in vain");
                next += 1;
            }
            assert!(bytes(&broker) <= GIB + GIB / 10);
        }
    }
}

#[test]
fn a_turn_that_nobody_needs_is_passed_on() {
    let broker = tracker(10 * KIB, None);
    broker.increase(10 * KIB).unwrap();
    let mut queues: Vec<_> = (0..6).map(|_| Queue::new(&broker, 0, KIB).with_hard_limit()).collect();
    for queue in &mut queues {
        queue.push(1);
        _ = queue.pull(1);
    }
    let ways: [fn(&mut Queue); 5] = [
        Queue::ack_all,
        |queue| _ = queue.pull(0),
        |queue| _ = queue.cursor.evict(1),
        |queue| queue.cursor.clear(),
        |queue| *queue = Queue::new(&tracker(0, None), 0, 1),
    ];
    for (at, leave) in ways.into_iter().enumerate() {
        assert_eq!(queues[at + 1].pull(1), Err(Wait::Parent));
        leave(&mut queues[at]);
        assert!(queues[at + 1].is_ready(), "{at}");
    }
}

#[test]
fn a_message_that_can_never_fit_a_hard_limit_is_an_error() {
    let broker = tracker(MIB, None);
    let mut queue = Queue::new(&broker, 1, 2 * MIB).with_hard_limit();
    assert!(matches!(queue.cursor.pull(1, |_| ()), Err(Error::Full { .. })));
    assert_eq!(bytes(&broker), 0);
    broker.set_limit(2 * MIB).unwrap();
    assert_eq!(queue.pull(1), Ok(1));
}

#[test]
fn single_acknowledgements_at_a_full_broker_do_not_cause_short_pages() {
    let mut queue = Queue::new(&tracker(16 * MIB, None), 100_000, KIB);
    for _ in 0..100_000 {
        queue.pull_all();
        queue.ack(1);
    }
    assert!(queue.fetches() < 700, "{}", queue.fetches());
}

#[test]
fn later_messages_make_room_for_the_batch_before_them() {
    let mut queue = Queue::new(&broker(0), 0, MIB);
    queue.cursor.configure(Options { bypass_cache: true, ..Options::default() }).unwrap();
    for sequence in 1..=60 {
        queue.cursor.push(queue.disk.message(sequence), sequence == 1).unwrap();
        if sequence == 10 {
            queue.cursor.configure(Options::default()).unwrap();
        }
    }
    queue.cursor.committed(1).unwrap();
    queue.pull_all();
    assert_eq!(queue.held.len(), 45, "70 % of the queue's limit");
}

/// The tracker holds memory back for the producer, and only the consumer can free the rest.
#[test]
fn a_large_waiting_producer_does_not_stop_a_batch() {
    let broker = broker(GIB - 8 * MIB);
    let _others = empty_queues(&broker, 999, KIB);
    let mut queue = Queue::new(&broker, 5_000, 4 * KIB);
    let ticket = broker.reserve_async(9 * MIB, |_| ()).unwrap().unwrap();
    for _ in 0..50 {
        (0..100).for_each(|_| assert_eq!(queue.pull(1), Ok(1)));
        queue.ack(100);
    }
    broker.cancel(ticket).unwrap();
}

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

#[test]
fn a_cache_does_not_take_what_is_held_back_for_a_producer() {
    let broker = broker(GIB);
    let mut queue = Queue::new(&broker, 0, 50 * MIB);
    let ticket = broker.reserve_async(150 * MIB, |_| ()).unwrap().unwrap();
    assert!(broker.try_reserve(KIB).is_err(), "this begins the hold");
    broker.decrease(100 * MIB).unwrap();
    queue.pull_all();
    queue.push(1);
    assert_eq!((bytes(&queue.usage), bytes(&broker)), (0, GIB - 100 * MIB));
    broker.cancel(ticket).unwrap();
}

#[test]
fn a_large_message_waits_for_room_in_its_queue() {
    let ways: [fn(&mut Queue); 2] = [Queue::ack_all, |queue| queue.usage.set_limit(130 * KIB).unwrap()];
    for make_room in ways {
        let mut queue = Queue::new(&broker(0), 9, 60 * KIB);
        queue.usage.set_limit(100 * KIB).unwrap();
        assert_eq!(
            [queue.pull(9), queue.pull(9), queue.pull(9)],
            [Ok(1), Err(Wait::Memory), Err(Wait::Memory)]
        );
        assert_eq!((bytes(&queue.usage), queue.fetches()), (60 * KIB, 2));
        make_room(&mut queue);
        assert!(queue.is_ready());
        assert_eq!(queue.pull(9), Ok(1));
    }
}

#[test]
fn a_mark_at_the_limit_causes_neither_an_excess_nor_short_pages() {
    let mut queue = Queue::new(&broker(0), 10_000, 1_000);
    queue.usage.set_limit(MIB).unwrap();
    queue.cursor.configure(Options { high_percent: 100, ..Options::default() }).unwrap();
    for _ in 0..10_000 {
        queue.pull_all();
        assert!(bytes(&queue.usage) <= MIB);
        queue.ack(1);
    }
    assert!(queue.fetches() < 200, "{}", queue.fetches());
}

#[test]
fn messages_that_leaving_consumers_return_do_not_keep_the_broker_full() {
    let broker = broker(0);
    let mut queues: Vec<_> = (0..30).map(|_| Queue::new(&broker, 1_000, 64 * KIB)).collect();
    queues.iter_mut().for_each(Queue::pull_all);
    queues.iter_mut().for_each(Queue::leave);
    assert!(broker.percent() < 98);
    queues[0].pull(1).unwrap();
    assert_eq!((queues[0].held[0].sequence, queues[0].held[0].redeliveries), (1, 1));
}

#[test]
fn a_message_beyond_the_budget_repays_no_loan() {
    let broker = tracker(1_000 * KIB, None);
    broker.increase(1_000 * KIB).unwrap();
    let mut queue = Queue::new(&broker, 100, KIB);
    queue.pull_all();
    queue.held.clear();
    (1..=25).for_each(|sequence| queue.cursor.requeue(sequence).unwrap());
    queue.cursor.evict(u64::MAX);
    (26..=50).for_each(|sequence| queue.cursor.requeue(sequence).unwrap());
    let mut others: Vec<_> = (0..100).map(|_| Queue::new(&broker, 0, KIB).with_hard_limit()).collect();
    others.iter_mut().for_each(|other| other.push(1));
    for _ in 0..25 {
        others.iter_mut().for_each(Queue::pull_all);
        assert_eq!(queue.pull(1), Ok(1));
        assert!(bytes(&broker) <= 1_101 * KIB);
        queue.ack(1);
    }
}

/// Each queue reserves a little for the read that shows it the size of its message.
#[test]
fn queues_with_a_hard_limit_keep_no_room_while_they_wait_for_a_large_message() {
    let broker = tracker(10_000, None);
    broker.increase(5_000).unwrap();
    let mut queues: Vec<_> = (0..40).map(|_| Queue::new(&broker, 1, 9_000).with_hard_limit()).collect();
    queues.iter_mut().for_each(|queue| assert_eq!(queue.pull(1), Err(Wait::Parent)));
    broker.decrease(5_000).unwrap();
    while !queues.is_empty() {
        let mut queue = queues.remove(queues.iter().position(Queue::is_ready).expect("a queue that goes on"));
        assert_eq!(queue.pull(1), Ok(1));
        queue.ack_all();
    }
}
