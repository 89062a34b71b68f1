//! Cursors do not block producers, nor producers cursors.

use crate::broker::{GIB, KIB, MIB, Queue, borrowed, broker, empty_queues, prefetch};
use crate::{bytes, tracker};
use queuecore::usage::Submitted;

#[test]
fn consumers_that_prefetch_and_leave_block_no_producer() {
    let broker = broker(0);
    let mut queues: Vec<_> = (0..200).map(|_| Queue::new(&broker, 1_000, 64 * KIB)).collect();
    queues.iter_mut().for_each(Queue::pull_all);
    queues.iter_mut().for_each(Queue::leave);
    assert_eq!(broker.try_reserve(GIB / 50), Ok(()));
}

#[test]
fn prefetching_consumers_can_reserve_their_results() {
    for (count, own_limit, is_in_turn) in
        [(25, 64 * MIB, false), (25, 0, false), (25, 0, true), (1_500, 0, true), (100, 0, false)]
    {
        let broker = broker(0);
        let mut queues: Vec<_> = (0..count).map(|_| Queue::new(&broker, 100_000, 64 * KIB)).collect();
        queues.iter().for_each(|queue| queue.usage.set_limit(own_limit).unwrap());
        while is_in_turn && queues.iter_mut().filter_map(|queue| queue.pull(10).ok()).count() > 0 {}
        queues.iter_mut().for_each(Queue::pull_all);
        assert_eq!(broker.try_reserve(64 * KIB), Ok(()), "{count} {own_limit} {is_in_turn}");
    }
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn reads_beyond_the_shares_do_not_starve_a_producer() {
    for (used, wanted, count) in [(92, 6, 50), (90, 6, 4)] {
        let broker = tracker(100 * MIB, None);
        broker.increase(used * MIB).unwrap();
        let _idle = empty_queues(&broker, 1_000, KIB);
        let mut queues: Vec<_> = (0..count).map(|_| Queue::new(&broker, 100_000, 4 * KIB)).collect();
        prefetch(&mut queues, 1_000);
        broker.tick();
        let (sender, results) = std::sync::mpsc::channel();
        let notify = move |result| _ = sender.send(result);
        if broker.reserve_async(wanted * MIB, notify).unwrap() == Submitted::Done {
            continue; // the reads have left enough room
        }
        let result = (0..1_000).find_map(|_| {
            prefetch(&mut queues, 1_000);
            results.try_recv().ok()
        });
        assert_eq!(result, Some(Ok(())), "{used} {wanted} {count}");
    }
}

#[test]
fn reads_take_nothing_from_a_waiting_producer() {
    let broker = broker(600 * MIB);
    let mut queues: Vec<_> = (0..1_000).map(|_| Queue::new(&broker, 999, 8 * KIB)).collect();
    _ = broker.reserve_async(816 * MIB, |_| ()).unwrap();
    broker.try_reserve(200 * MIB).expect("so much may overtake it");
    assert!(broker.try_reserve(300 * MIB).is_err(), "this begins the hold");
    queues[..100].iter_mut().for_each(|queue| {
        queue.push(1);
        assert!(queue.pull(100).is_ok());
    });
    assert_eq!(bytes(&broker) - borrowed(&broker), 800 * MIB);
    broker.stop();
}

/// The tracker holds memory back for the producer, and only the consumer can free the rest.
#[test]
fn a_large_waiting_producer_does_not_stop_a_batch() {
    let broker = broker(GIB - 8 * MIB);
    let _others = empty_queues(&broker, 999, KIB);
    let mut queue = Queue::new(&broker, 5_000, 4 * KIB);
    let ticket = broker.reserve_async(9 * MIB, |_| ()).unwrap().ticket().unwrap();
    for _ in 0..50 {
        (0..100).for_each(|_| assert_eq!(queue.pull(1), Ok(1)));
        queue.ack(100);
    }
    broker.cancel(ticket).unwrap();
}
