//! Which new messages stay in memory.

use crate::broker::{GIB, KIB, MIB, Queue, borrowed, broker, empty_queues};
use crate::bytes;
use queuecore::cursor::Wait;

#[test]
fn idle_queues_leave_memory_for_producers_and_for_a_busy_queue() {
    for size in [64 * KIB, 40 * MIB] {
        let broker = broker(0);
        let mut idle = empty_queues(&broker, 23, size);
        idle.iter_mut().for_each(|queue| queue.push(800));
        assert!(bytes(&broker) < GIB * 90 / 100);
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
#[cfg_attr(sample, ignore = "large scale")]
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
fn new_messages_for_consumers_that_keep_up_are_not_read_back_at_a_full_broker() {
    let broker = broker(GIB);
    let mut queue = Queue::new(&broker, 0, KIB);
    for _ in 0..100 {
        queue.pull_all();
        queue.ack_all();
        queue.push(10);
    }
    assert_eq!(queue.fetches(), 0);
}

#[test]
fn a_cache_does_not_take_what_is_held_back_for_a_producer() {
    let broker = broker(GIB);
    let mut queue = Queue::new(&broker, 0, 50 * MIB);
    let ticket = broker.reserve_async(150 * MIB, |_| ()).unwrap().ticket().unwrap();
    assert!(broker.try_reserve(KIB).is_err(), "this begins the hold");
    broker.decrease(100 * MIB).unwrap();
    queue.pull_all();
    queue.push(1);
    assert_eq!(bytes(&broker) - borrowed(&broker), GIB - 100 * MIB);
    broker.cancel(ticket).unwrap();
}
