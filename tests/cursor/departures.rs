//! Consumers leave, and their memory goes to others.

use crate::broker::{GIB, KIB, MIB, Queue, borrowed, broker, empty_queues, take_first_half};
use crate::trackers::tracker_in;
use crate::{bytes, tracker};
use queuecore::Heap;
use queuecore::cursor::Wait;

/// The messages of 4 KiB in a batch that the guarantee of progress covers.
const FOUR_PERCENT: usize = (GIB / 25 / (4 * KIB)) as usize;

#[test]
fn a_pull_without_credit_does_not_have_each_page_read_again() {
    let mut queue = Queue::new(&broker(GIB / 100 * 99), 10_000, KIB);
    for _ in 0..10_000 {
        assert_eq!(queue.pull(1), Ok(1));
        queue.ack_all();
        queue.pull(0).unwrap();
    }
    assert!(queue.cursor.stats().loaded <= 15_000, "{:?}", queue.cursor.stats());
}

#[test]
fn messages_that_leaving_consumers_return_do_not_keep_the_broker_full() {
    let broker = broker(0);
    let mut queues: Vec<_> = (0..30).map(|_| Queue::new(&broker, 1_000, 64 * KIB)).collect();
    queues.iter_mut().for_each(Queue::pull_all);
    queues.iter_mut().for_each(Queue::leave);
    assert!(broker.percent() < 98);
    queues[0].pull(1).unwrap();
    assert_eq!((queues[0].in_flight[0].sequence, queues[0].in_flight[0].redeliveries), (1, 1));
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn consumers_that_leave_free_half_of_the_budget() {
    for (size, is_created_first) in [(KIB, true), (KIB, false), (64 * KIB, true), (MIB, false)] {
        let broker = broker(GIB);
        let mut queues = Vec::new();
        for _ in 0..1_000 {
            queues.push(Queue::new(&broker, 100_000, size));
            queues.last_mut().filter(|_| !is_created_first).map(Queue::pull_all);
        }
        queues.iter_mut().for_each(Queue::pull_all);
        queues.iter_mut().for_each(Queue::leave);
        assert!(borrowed(&broker) <= GIB / 20, "{size} {is_created_first}");
        take_first_half(&broker);
    }
}

#[test]
fn leaving_calls_no_on_ready_but_the_next_call_of_any_cursor_does() {
    let broker = broker(GIB);
    let mut others = empty_queues(&broker, 100, KIB);
    let mut leaving = take_first_half(&broker);
    let mut batch = Queue::new(&broker, 100_000, 4 * KIB);
    batch.pull_all();
    leaving.leave();
    assert!(!batch.is_ready());
    assert_eq!(batch.pull(1), Err(Wait::Parent), "a pull that could succeed would have missed its on_ready");
    others[0].push(1);
    assert!(batch.is_ready());
    batch.fill_batch(FOUR_PERCENT, 1_000);
}

#[test]
fn any_tick_hands_on_the_room_of_consumers_that_have_left() {
    for (waits_at, ticks_at) in [(1, 0), (1, 1), (2, 0), (0, 0), (3, 0), (3, 1)] {
        let broker = broker(GIB);
        let region = tracker(0, Some(&broker));
        let parents = [broker.clone(), tracker(0, Some(&broker)), region.clone(), tracker(0, Some(&region))];
        let _others = empty_queues(&broker, 100, KIB);
        let mut leaving = take_first_half(&parents[3]);
        let mut batch = Queue::new(&parents[waits_at], 100_000, 4 * KIB);
        batch.pull_all();
        leaving.leave();
        assert!(!batch.is_ready());
        parents[ticks_at].tick();
        assert!(batch.is_ready(), "it waits below {waits_at}, and the tick is at {ticks_at}");
        batch.fill_batch(FOUR_PERCENT, 1_000);
    }
}

#[test]
fn a_tick_at_the_broker_serves_a_queue_that_waits_for_the_budget_of_its_tenant() {
    let broker = tracker(0, None);
    let tenant = tracker(GIB, Some(&broker));
    tenant.increase(GIB).unwrap();
    let _others = empty_queues(&tenant, 100, KIB);
    let mut leaving = take_first_half(&tenant);
    let mut batch = Queue::new(&tenant, 100_000, 4 * KIB);
    batch.pull_all();
    leaving.leave();
    broker.tick();
    assert!(batch.is_ready());
}

#[test]
fn a_tenant_whose_room_no_tick_has_handed_on_is_freed() {
    let (broker, heap) = (broker(GIB), Heap::system().unwrap());
    let tenant = tracker_in(&heap, 0, Some(&broker));
    let _others = empty_queues(&broker, 100, KIB);
    let mut leaving = take_first_half(&tenant);
    let mut batch = Queue::new(&broker, 100_000, 4 * KIB);
    batch.pull_all();
    leaving.leave();
    drop((leaving, tenant));
    assert!(batch.is_ready());
    assert_eq!(heap.bytes(), 0);
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn consumers_that_come_for_one_message_load_it_about_once() {
    let broker = broker(GIB);
    let mut queues: Vec<_> = (0..1_000).map(|_| Queue::new(&broker, 100_000, 4 * KIB)).collect();
    for _ in 0..300 {
        for queue in &mut queues {
            assert_eq!(queue.pull(1), Ok(1));
            queue.ack_all();
            queue.leave();
        }
    }
    let loaded: u64 = queues.iter().map(|queue| queue.cursor.stats().loaded).sum();
    let reads: u64 = queues.iter().map(Queue::fetches).sum();
    assert!(loaded <= 450_000 && reads <= 100_000, "{loaded} messages in {reads} reads");
}

#[test]
fn a_consumer_that_polls_an_asynchronous_store_gets_its_message() {
    let broker = broker(GIB);
    let _others = empty_queues(&broker, 1_000, KIB);
    let mut queue = Queue::new(&broker, 10, MIB).with_async_store();
    assert_eq!(queue.pull(1), Err(Wait::Commit));
    queue.leave();
    queue.finish_read();
    queue.leave();
    assert_eq!(queue.pull(1), Ok(1));
}

#[test]
fn a_page_that_arrives_after_the_consumers_have_left_is_no_obstacle() {
    let broker = tracker(10 * MIB, None);
    broker.increase(10 * MIB).unwrap();
    let mut left = Queue::new(&broker, 1_000, 4 * KIB).with_async_store();
    left.pull_all();
    left.leave();
    left.finish_read();
    let _others = empty_queues(&broker, 100, KIB);
    assert!(bytes(&take_first_half(&broker).usage) >= 10 * MIB / 25);
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn consumers_that_return_most_of_their_prefetch_load_each_message_twice_at_most() {
    let broker = tracker(10 * MIB, None);
    broker.increase(10 * MIB).unwrap();
    let mut queues: Vec<_> = (0..100).map(|_| Queue::new(&broker, 500, KIB)).collect();
    for _ in 0..500 {
        for queue in &mut queues {
            while queue.in_flight.len() < 100 && queue.pull(100 - queue.in_flight.len()).is_ok() {}
            queue.ack(1);
            queue.leave();
        }
    }
    assert!(queues.iter().all(|queue| queue.cursor.stats().loaded <= 2 * 500));
}
