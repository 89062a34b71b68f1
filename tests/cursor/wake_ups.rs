//! A wait ends when it can, and no `on_ready` is lost.

use crate::broker::{GIB, KIB, MIB, Queue, broker, empty_queues, holding, take_first_half};
use crate::common::{Random, sampled};
use crate::store::TestStore;
use crate::tracker;
use queuecore::cursor::{Cursor, Message, Options, Pull, Wait};
use queuecore::{Error, Heap};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};

#[test]
fn a_pull_calls_no_on_ready_and_loses_none() {
    for seed in 0..sampled(60).max(4) {
        let (mut random, broker) = (Random::new(seed), tracker(MIB, None));
        broker.increase([0, 0, 950 * KIB, MIB][seed as usize % 4]).unwrap();
        let largest = [20_000, 20_000, 200_000][seed as usize % 3];
        let mut new_queue = || {
            let message = |sequence| Message {
                sequence,
                size_bytes: 1_000 + random.below(largest) as u32,
                ..Message::default()
            };
            let store = TestStore::with((1..=1_000).map(message));
            let mut cursor =
                Cursor::new(tracker(0, Some(&broker)), store, Options::default(), &Heap::default()).unwrap();
            let may_pull = Arc::new(AtomicBool::new(true));
            let flag = may_pull.clone();
            cursor.open(1, 1_000).unwrap();
            cursor.on_ready(move || flag.store(true, Relaxed)).unwrap();
            ((cursor, VecDeque::new()), may_pull)
        };
        let (mut queues, may_pull): (Vec<_>, Vec<_>) = (0..2 + seed % 5).map(|_| new_queue()).unzip();
        let ready = || may_pull.iter().filter(|flag| flag.load(Relaxed)).count();
        let mut left = 1_000 * queues.len();
        while left > 0 {
            assert!(
                ready() > 0 || queues.iter().any(|(_, in_flight)| !in_flight.is_empty()),
                "seed {seed} hangs"
            );
            let at = random.below(queues.len() as u64) as usize;
            let (cursor, in_flight) = &mut queues[at];
            if random.one_in(2) {
                left -= in_flight.pop_front().map(|sequence| cursor.ack(sequence).unwrap()).iter().count();
            } else if may_pull[at].swap(false, Relaxed) {
                let before = ready();
                let pull =
                    cursor.pull(random.below(20) as usize, |message| in_flight.push_back(message.sequence));
                assert_eq!(ready(), before, "seed {seed}");
                may_pull[at].store(matches!(pull.unwrap(), Pull::Messages(_)), Relaxed);
            }
        }
    }
}

#[test]
fn a_queue_is_woken_by_its_own_acknowledgements_at_a_full_broker() {
    let broker = broker(0);
    let _others = empty_queues(&broker, 999, KIB);
    let mut queue = holding(Queue::new(&broker, 9_000, 4 * KIB), 2_048);
    broker.increase(GIB).unwrap();
    let _stalled = take_first_half(&broker);
    assert_eq!(queue.pull(1), Err(Wait::Parent));
    queue.ack_all();
    assert!(queue.is_ready());
}

#[test]
fn a_higher_limit_wakes_queues_that_can_borrow_now() {
    let broker = tracker(100 * KIB, None);
    broker.increase(MIB).unwrap();
    let mut first = Queue::new(&broker, 99, KIB);
    first.pull_all();
    let mut second = Queue::new(&broker, 99, 9 * KIB).with_hard_limit();
    assert_eq!([first.pull(1), second.pull(1)], [Err(Wait::Parent); 2]);
    broker.set_limit(MIB).unwrap();
    assert_eq!([first.is_ready(), second.is_ready()], [true; 2]);
    assert_eq!([first.pull(1), second.pull(1)], [Ok(1); 2]);
}

#[test]
fn a_higher_limit_wakes_a_queue_whose_message_exceeded_the_limit_or_the_budget() {
    for (in_flight, size, others) in [(1, 2 * MIB, 0), (0, MIB / 2, 10 * MIB)] {
        let broker = tracker(MIB, None);
        let mut queue = holding(Queue::new(&broker, 2, KIB), in_flight).with_hard_limit();
        broker.increase(others).unwrap();
        queue.disk.message_bytes.set(size);
        assert_eq!(queue.pull(1), Err(Wait::Parent));
        broker.set_limit(10 * MIB).unwrap();
        assert!(queue.is_ready());
        assert_eq!(queue.pull(1), Ok(1));
    }
}

#[test]
fn a_batch_that_waits_for_a_large_message_loses_no_wake_up() {
    for freed in 1..20 {
        let broker = tracker(100 * MIB, None);
        let _idle = empty_queues(&broker, 100, KIB);
        let mut queue = Queue::new(&broker, 0, 200 * KIB).with_hard_limit();
        queue.push(1);
        assert_eq!(queue.pull(1), Ok(1));
        broker.increase(100 * MIB).unwrap();
        let _stalled = take_first_half(&broker);
        queue.disk.message_bytes.set(6 * MIB);
        queue.push(1);
        assert_eq!(queue.pull(1), Err(Wait::Parent));
        broker.decrease(freed * MIB).unwrap();
        assert!(queue.is_ready() || queue.pull(1).is_err(), "{freed} MiB were freed");
    }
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
fn tasks_that_wait_for_memory_or_a_read_do_not_wake_each_other() {
    let mut at_own_limit = Queue::new(&broker(0), 1_000, MIB);
    at_own_limit.pull_all();
    let reading = Queue::new(&broker(0), 1_000, KIB).with_async_store();
    for (mut queue, wait) in
        [(take_first_half(&broker(GIB)), Wait::Parent), (at_own_limit, Wait::Memory), (reading, Wait::Commit)]
    {
        let mut futures = [(); 3].map(|()| {
            assert_eq!(queue.pull(1), Err(wait));
            Box::pin(queue.cursor.ready())
        });
        let mut poll =
            || futures.each_mut().map(|it| it.as_mut().poll(&mut Context::from_waker(Waker::noop())));
        assert_eq!(poll(), [Poll::Pending; 3], "{wait:?}");
        drop(queue);
        assert_eq!(poll(), [Poll::Ready(()); 3], "{wait:?}");
    }
}
