//! Worked cases for the rules in `docs/policy.md`, `docs/at-the-limit.md` and `examples/bare-cursors.md`.
//! The case for whole pages is in `page_sizes.rs`.

use crate::broker::{KIB, MIB, Queue, borrowed, empty_queues, holding};
use crate::{bytes, tracker};
use queuecore::Shared;
use queuecore::cursor::{Options, Wait};
use queuecore::usage::Usage;

const MESSAGE: u64 = 4 * KIB;
const BACKLOG: u64 = 100_000;

/// The manual's broker has 100 MiB and 100 queues. Returns it with all queues but the `own` ones, which the test adds.
fn broker_at(percent: u64, own: usize) -> (Shared<Usage>, Vec<Queue>) {
    let broker = tracker(100 * MIB, None);
    broker.increase(percent * MIB).unwrap();
    let idle = empty_queues(&broker, 100 - own, MESSAGE);
    (broker, idle)
}

fn cached(queue: &Queue) -> u64 {
    queue.cursor.stats().in_memory
}

/// Pulls at a queue whose cache is empty. Returns how many messages that has read.
fn next_page(queue: &mut Queue, credit: usize) -> u64 {
    let before = queue.cursor.stats().loaded;
    assert_eq!((cached(queue), queue.pull(credit)), (0, Ok(credit)));
    queue.cursor.stats().loaded - before
}

/// A queue with a backlog, whose cursor knows the size of its messages.
fn backlog(broker: &Shared<Usage>) -> Queue {
    let mut queue = Queue::new(broker, BACKLOG, MESSAGE);
    queue.push(1);
    queue
}

/// Fills an empty broker to 96 %, and lets a consumer that does not acknowledge borrow all of the FIFO half.
fn use_up_fifo_half(broker: &Shared<Usage>) -> Queue {
    broker.increase(96 * MIB - bytes(broker)).unwrap();
    let mut stalled = backlog(broker);
    (0..8).for_each(|_| assert_eq!(stalled.pull(160), Ok(160)));
    assert_eq!(borrowed(broker), 5 * MIB);
    stalled
}

#[test]
fn a_large_message_lowers_the_threshold_by_its_size() {
    for (percent, size, count) in [(60, MESSAGE, 1), (60, 15 * MIB, 0), (55, 15 * MIB, 0), (54, 15 * MIB, 1)]
    {
        let (broker, _idle) = broker_at(percent, 1);
        let mut queue = Queue::new(&broker, 0, size);
        queue.push(1);
        assert_eq!(cached(&queue), count, "{size} bytes at {percent} %");
    }
}

#[test]
fn a_queue_with_consumers_borrows_for_12_new_messages() {
    let (broker, _idle) = broker_at(96, 1);
    let mut queue = Queue::new(&broker, 0, MESSAGE);
    assert_eq!(queue.pull(1), Err(Wait::Messages));
    queue.push(13);
    assert_eq!((cached(&queue), borrowed(&broker)), (12, 48 * KIB));

    // Behind the 13th, an empty cache does not help.
    assert_eq!(queue.pull(12), Ok(12));
    queue.ack_all();
    queue.push(1);
    assert_eq!(cached(&queue), 0);
}

#[test]
fn a_page_on_a_turn_is_a_fair_share_or_what_the_pull_asks_for() {
    for (credit, page) in [(1, 25), (50, 50)] {
        let (broker, _idle) = broker_at(96, 1);
        assert_eq!(next_page(&mut backlog(&broker), credit), page);
    }
}

#[test]
fn a_queue_with_10_messages_in_flight_borrows_a_page_out_of_turn() {
    let (broker, _idle) = broker_at(0, 2);
    let mut queue = holding(backlog(&broker), 10);
    let _stalled = use_up_fifo_half(&broker);
    assert_eq!(next_page(&mut queue, 1), 25);
}

#[test]
fn a_queue_with_160_messages_in_flight_waits_for_the_reserve_pool_and_then_reads_a_page_of_20() {
    let (broker, _idle) = broker_at(0, 2);
    let mut queue = holding(backlog(&broker), 160);
    let mut stalled = use_up_fifo_half(&broker);
    assert_eq!(queue.pull(1), Err(Wait::Parent));
    while !queue.is_ready() {
        stalled.ack(1);
    }
    assert_eq!(next_page(&mut queue, 1), 20);
}

#[test]
fn a_queue_of_10_mib_stops_at_70_percent_and_goes_on_below_62() {
    let (broker, _idle) = broker_at(0, 1);
    let mut queue = Queue::new(&broker, 0, MESSAGE);
    queue.usage.set_limit(10 * MIB).unwrap();
    queue.push(3_000);
    assert_eq!(bytes(&queue.usage), 7 * MIB);

    queue.pull_all();
    while queue.usage.percent() >= 62 {
        assert_eq!(queue.pull(1), Err(Wait::Memory));
        queue.ack(1);
    }
    assert_eq!((queue.is_ready(), queue.pull(1)), (true, Ok(1)));
}

#[test]
fn with_a_hard_limit_page_bytes_decides_how_many_reads_run_at_once() {
    for (page_bytes, reads) in [(MIB, 10), (64 * KIB, 100)] {
        let (broker, _) = broker_at(100, 100);
        let mut queues: Vec<_> =
            (0..100).map(|_| backlog(&broker).with_async_store().with_hard_limit()).collect();
        for queue in &mut queues {
            queue.cursor.configure(Options { page_bytes, ..Options::default() }).unwrap();
            queue.pull(1).unwrap_err();
        }
        assert_eq!(queues.iter().map(Queue::fetches).sum::<u64>(), reads);
    }
}

#[test]
fn a_queue_keeps_12_of_100_borrowed_messages_when_its_consumers_leave() {
    let (broker, _idle) = broker_at(96, 1);
    let mut queue = backlog(&broker);
    assert_eq!((queue.pull(100), borrowed(&broker)), (Ok(100), 100 * MESSAGE));
    queue.leave();
    assert_eq!(queue.cursor.evict(0), 0);
    assert_eq!((cached(&queue), borrowed(&broker)), (12, 48 * KIB));
}

#[test]
fn evict_counts_borrowed_bytes_but_no_reservation_gets_them() {
    let (broker, _idle) = broker_at(100, 1);
    let mut queue = backlog(&broker);
    queue.pull(1).unwrap();
    assert_eq!((queue.cursor.evict(u64::MAX), borrowed(&broker)), (24 * MESSAGE, MESSAGE));
    assert!(broker.try_reserve(1).is_err());
}

#[test]
fn evict_repays_the_pool_first_whichever_messages_were_borrowed() {
    let (broker, _idle) = broker_at(96, 1);
    let mut queue = Queue::new(&broker, 0, MESSAGE);
    queue.pull(1).unwrap_err();
    queue.push(10);
    assert_eq!((queue.pull(10), borrowed(&broker)), (Ok(10), 10 * MESSAGE));

    // The borrowed messages stay in flight. The next ones are cached in free bytes.
    broker.decrease(50 * MIB).unwrap();
    queue.push(10);
    broker.increase(54 * MIB - 10 * MESSAGE).unwrap();
    assert_eq!((queue.cursor.evict(u64::MAX), borrowed(&broker)), (10 * MESSAGE, 0));
    assert!(broker.try_reserve(1).is_err());
}

/// At 80 %, only a queue with consumers caches a new message.
#[test]
fn a_queue_still_has_consumers_after_an_evict_that_frees_nothing() {
    for (evicted, cached_afterwards) in [(0, 1), (1, 0)] {
        let (broker, _idle) = broker_at(80, 1);
        let mut queue = Queue::new(&broker, 0, MESSAGE);
        queue.pull(1).unwrap_err();
        queue.push(evicted);
        assert_eq!(queue.cursor.evict(u64::MAX), evicted * MESSAGE);
        // A backlog would stop the cache too.
        queue.cursor.clear();
        queue.push(1);
        assert_eq!(cached(&queue), cached_afterwards);
    }
}
