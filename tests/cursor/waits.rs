//! A wait ends when it can, and queues that wait or borrow are fair to others.

use crate::broker::{GIB, KIB, MIB, Queue, borrowed, broker, empty_queues, take_first_half};
use crate::store::TestStore;
use crate::{bytes, tracker};
use queuecore::cursor::{Cursor, Message, Options, Pull, Wait};
use queuecore::{Error, Heap};
use std::task::{Context, Poll, Waker};

/// A queue whose consumers hold all that it has loaded, and whose other messages are in the store.
fn holding(mut queue: Queue, messages: usize) -> Queue {
    (0..messages).for_each(|_| assert_eq!(queue.pull(1), Ok(1)));
    queue.cursor.evict(u64::MAX);
    queue
}

#[test]
fn without_ticks_no_memory_is_held_back_from_a_batch() {
    for is_behind_producer in [false, true] {
        let broker = broker(0);
        let _others = empty_queues(&broker, 998, KIB);
        let [mut large, mut batch] =
            [2_048, 99].map(|held| holding(Queue::new(&broker, 9_000, 4 * KIB), held));
        broker.increase(GIB - bytes(&broker)).unwrap();
        let _stalled = take_first_half(&broker);
        if is_behind_producer {
            broker.reserve_async(500 * MIB, |_| ()).unwrap();
        }
        assert_eq!([large.pull(1), batch.pull(1)], [Err(Wait::Parent); 2]);
        broker.decrease(70 * MIB).unwrap();
        assert!(batch.is_ready());
        assert_eq!(batch.pull(1), Ok(1));
        broker.stop();
    }
}

#[test]
fn a_queue_waits_for_less_when_its_consumers_hold_less() {
    let broker = broker(0);
    let _others = empty_queues(&broker, 999, KIB);
    let mut queue = holding(Queue::new(&broker, 9_000, 4 * KIB), 2_048);
    broker.increase(GIB).unwrap();
    let _stalled = take_first_half(&broker);
    assert_eq!(queue.pull(1), Err(Wait::Parent));
    queue.ack(2_040);
    assert!(queue.is_ready());
}

#[test]
fn a_higher_limit_wakes_queues_that_can_borrow_now() {
    let broker = tracker(100 * KIB, None);
    broker.increase(MIB).unwrap();
    let mut first = holding(Queue::new(&broker, 99, KIB), 5);
    let mut second = Queue::new(&broker, 99, 6 * KIB).with_hard_limit();
    assert_eq!([first.pull(1), second.pull(1)], [Err(Wait::Parent); 2]);
    broker.set_limit(MIB).unwrap();
    assert_eq!([first.is_ready(), second.is_ready()], [true; 2]);
    assert_eq!([first.pull(1), second.pull(1)], [Ok(1); 2]);
}

#[test]
fn with_ticks_a_large_message_gets_its_turn_at_the_budget() {
    let broker = broker(GIB);
    let mut small: Vec<_> = (0..300).map(|_| Queue::new(&broker, 999, MIB).with_hard_limit()).collect();
    small.iter_mut().for_each(Queue::pull_all);
    let mut large = Queue::new(&broker, 0, 8 * MIB).with_hard_limit();
    large.push(1);
    assert_eq!(large.pull(1), Err(Wait::Parent));
    broker.tick();
    for step in (0..3_000_000).take_while(|_| !large.is_ready()) {
        let queue = &mut small[step % 300];
        queue.ack_all();
        queue.pull_all();
    }
    assert!(large.is_ready());
    assert_eq!(large.pull(1), Ok(1));
}

#[test]
fn reads_take_nothing_from_a_waiting_producer() {
    let broker = broker(600 * MIB);
    let mut queues: Vec<_> = (0..1_000).map(|_| Queue::new(&broker, 999, 8 * KIB)).collect();
    broker.reserve_async(816 * MIB, |_| ()).unwrap();
    broker.try_reserve(200 * MIB).expect("so much may overtake it");
    assert!(broker.try_reserve(300 * MIB).is_err(), "this begins the hold");
    queues[..100].iter_mut().for_each(|queue| {
        queue.push(1);
        assert!(queue.pull(100).is_ok());
    });
    assert_eq!(bytes(&broker) - borrowed(&broker), 800 * MIB);
    broker.stop();
}

#[test]
fn an_evicted_message_does_not_wait_for_the_size_of_a_later_one() {
    let mut queue = holding(Queue::new(&tracker(MIB, None), 2, KIB), 1).with_hard_limit().with_async_store();
    queue.disk.message_bytes.set(2 * MIB);
    assert_eq!(queue.pull(1), Err(Wait::Commit));
    queue.cursor.requeue(1).unwrap();
    queue.cursor.evict(1);
    queue.finish_read();
    queue.disk.message_bytes.set(KIB);
    queue.disk.is_async.set(false);
    assert_eq!(queue.pull(1), Ok(1));
}

#[test]
fn a_higher_limit_wakes_a_queue_whose_message_exceeded_the_limit_or_the_budget() {
    for (held, size, others) in [(1, 2 * MIB, 0), (0, MIB / 2, 10 * MIB)] {
        let broker = tracker(MIB, None);
        let mut queue = holding(Queue::new(&broker, 2, KIB), held).with_hard_limit();
        broker.increase(others).unwrap();
        queue.disk.message_bytes.set(size);
        assert_eq!(queue.pull(1), Err(Wait::Parent));
        broker.set_limit(10 * MIB).unwrap();
        assert!(queue.is_ready());
        assert_eq!(queue.pull(1), Ok(1));
    }
}

#[test]
fn a_dropped_future_leaves_the_wake_up_to_a_later_callback() {
    let mut cursor =
        Cursor::new(broker(0), TestStore::with([]), Options::default(), &Heap::default()).unwrap();
    cursor.pull(1, drop).unwrap();
    drop(cursor.ready());
    cursor.push(Message { sequence: 1, ..Message::default() }, false).unwrap();
    let (sender, calls) = std::sync::mpsc::channel();
    cursor.on_ready(move || sender.send(()).unwrap()).unwrap();
    assert_eq!(calls.try_iter().count(), 1);
}

#[test]
fn a_hard_limit_does_not_wait_for_the_size_of_a_later_message() {
    let mut queue = Queue::new(&broker(GIB), 0, KIB).with_hard_limit();
    let mut stalled = Queue::new(queue.usage.parent().unwrap(), 9, MIB);
    stalled.pull_all();
    queue.push(10);
    queue.disk.message_bytes.set(100 * MIB);
    queue.push(1);
    queue.disk.message_bytes.set(KIB);
    assert_eq!(queue.pull(10), Ok(10));
}

#[test]
fn a_message_that_did_not_fit_may_take_the_last_free_memory() {
    let broker = tracker(100 * MIB, None);
    broker.increase(100 * MIB).unwrap();
    let mut stalled = Queue::new(&broker, 1, 8 * MIB).with_hard_limit();
    let mut queue = Queue::new(&broker, 1, 3 * MIB).with_hard_limit();
    assert_eq!([stalled.pull(1), queue.pull(1)], [Ok(1), Err(Wait::Parent)]);
    broker.decrease(12 * MIB).unwrap();
    assert!(queue.is_ready());
    assert_eq!(queue.pull(1), Ok(1));
}

#[test]
fn a_batch_that_waits_for_a_large_message_loses_no_wake_up() {
    for freed in 1..12 {
        let broker = tracker(100 * MIB, None);
        let _idle = empty_queues(&broker, 100, KIB);
        let mut queue = Queue::new(&broker, 0, 200 * KIB).with_hard_limit();
        queue.push(1);
        assert_eq!(queue.pull(1), Ok(1));
        broker.increase(100 * MIB).unwrap();
        let _stalled = take_first_half(&broker);
        queue.disk.message_bytes.set(4 * MIB);
        queue.push(1);
        assert_eq!(queue.pull(1), Err(Wait::Parent));
        broker.decrease(freed * MIB).unwrap();
        assert_eq!(queue.is_ready(), queue.pull(1).is_ok(), "{freed}");
    }
}

#[test]
fn a_hard_limit_reads_into_free_memory_when_the_budget_is_spent() {
    let broker = tracker(100 * MIB, None);
    broker.increase(100 * MIB).unwrap();
    let _stalled = holding(Queue::new(&broker, 1, 9_500 * KIB).with_hard_limit(), 1);
    let mut queue = Queue::new(&broker, 1_000, KIB).with_hard_limit();
    assert_eq!(queue.pull(1), Err(Wait::Parent));
    broker.decrease(17 * MIB).unwrap();
    assert!(queue.is_ready());
    assert_eq!(queue.pull(1), Ok(1));
}

#[test]
fn a_waiting_pull_asks_only_for_what_its_claim_lacks() {
    let broker = tracker(1_000, None);
    let message = |(sequence, size_bytes)| Message { sequence, size_bytes, ..Message::default() };
    let store = TestStore::with([(1, 52), (2, 29), (3, 418)].map(message));
    let options = Options { page_messages: 1, ..Options::default() };
    let mut cursor = Cursor::new(tracker(0, Some(&broker)), store, options, &Heap::default()).unwrap();
    let (sender, calls) = std::sync::mpsc::channel();
    cursor.on_ready(move || _ = sender.send(())).unwrap();
    cursor.open(1, 3).unwrap();
    broker.increase(544).unwrap();
    while let Pull::Messages(_) = cursor.pull(3, drop).unwrap() {}
    broker.decrease(43).unwrap();
    assert_eq!(calls.try_iter().count(), 1, "501 + 52 + 29 + 418 bytes fit");
    assert_eq!(cursor.pull(3, drop), Ok(Pull::Messages(1)));
}

#[test]
fn stopping_the_queue_ends_its_wait_for_the_parent() {
    let mut queue = take_first_half(&broker(GIB));
    assert_eq!(queue.pull(1), Err(Wait::Parent));
    queue.usage.stop();
    assert!(queue.is_ready());
    assert_eq!(queue.cursor.pull(1, drop), Err(Error::Stopped));
}

#[test]
fn a_pull_that_waits_completes_no_future_of_another_task() {
    let mut cursor =
        Cursor::new(broker(0), TestStore::with([]), Options::default(), &Heap::default()).unwrap();
    let mut futures = [(); 2].map(|()| {
        assert_eq!(cursor.pull(1, drop), Ok(Pull::Nothing(Wait::Messages)));
        Box::pin(cursor.ready())
    });
    let mut poll = || futures.each_mut().map(|it| it.as_mut().poll(&mut Context::from_waker(Waker::noop())));
    assert_eq!(poll(), [Poll::Pending; 2]);
    cursor.push(Message { sequence: 1, ..Message::default() }, false).unwrap();
    assert_eq!(poll(), [Poll::Ready(()); 2]);
}

#[test]
fn a_hard_limit_waits_for_a_message_as_large_as_the_limit() {
    let broker = tracker(MIB, None);
    broker.increase(MIB / 2).unwrap();
    let mut queue = Queue::new(&broker, 1, MIB).with_hard_limit();
    assert_eq!(queue.pull(1), Err(Wait::Parent));
    broker.decrease(MIB / 2).unwrap();
    assert_eq!(queue.pull(1), Ok(1));
}

#[test]
fn room_that_was_granted_stays_until_the_pull_unless_the_queue_needs_none() {
    let broker = broker(GIB);
    let mut queue = take_first_half(&broker);
    broker.decrease(GIB / 2).unwrap();
    let reserved = || bytes(&broker) - borrowed(&broker) - GIB / 2;
    queue.ack(1);
    assert!(queue.is_ready() && reserved() > 0);
    queue.ack_all();
    assert_eq!(reserved(), 0);
}

#[test]
fn a_queue_that_producers_fill_gets_a_message_while_its_consumers_hold_none() {
    let mut queue = Queue::new(&broker(0), 10, KIB);
    queue.usage.increase(64 * MIB).unwrap();
    assert_eq!(queue.pull(1), Ok(1));
}

#[test]
fn a_queue_whose_consumers_hold_nothing_gets_a_message_beyond_the_budget() {
    let broker = tracker(MIB, None);
    broker.increase(MIB).unwrap();
    assert_eq!(Queue::new(&broker, 1, MIB).pull(1), Ok(1));
}
