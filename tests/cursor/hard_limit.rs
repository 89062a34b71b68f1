//! With a hard limit, no queue may overdraw. Queues wait for their turn, and none waits indefinitely.

use crate::broker::{GIB, KIB, MIB, Queue, borrowed, broker, empty_queues, holding};
use crate::common::{Random, rounds, sampled};
use crate::{bytes, tracker};
use queuecore::cursor::{Options, Wait};
use queuecore::usage::Usage;
use queuecore::{Error, Shared};

/// Answers each `on_ready`, and acknowledges each batch as soon as it is complete.
struct Consumer {
    queue: Queue,
    batch: usize,
    messages_left: usize,
    is_waiting: bool,
}

impl Consumer {
    fn new(parent: &Shared<Usage>, batches: usize, batch: usize, message_bytes: u64) -> Consumer {
        let messages_left = batches * batch;
        let queue = Queue::new(parent, messages_left as u64, message_bytes).with_hard_limit();
        Consumer { queue, batch, messages_left, is_waiting: false }
    }

    /// Makes one kind of call, so that the steps of many queues overlap. Returns false if it can only wait.
    fn step(&mut self) -> bool {
        if self.queue.finish_read() {
            return true;
        }
        if self.queue.in_flight.len() == self.batch {
            self.queue.ack_all();
            self.messages_left -= self.batch;
            return true;
        }
        if self.messages_left == 0 || (self.is_waiting && !self.queue.is_ready()) {
            return false;
        }
        self.is_waiting = self.queue.pull(self.batch - self.queue.in_flight.len()).is_err();
        true
    }
}

/// Plays until nothing happens any more, and returns how many queues still have messages.
fn count_starved(broker: &Shared<Usage>, consumers: &mut [Consumer]) -> usize {
    // Queues that only wake each other would loop indefinitely.
    for _ in 0..100_000 {
        let mut has_moved = false;
        for consumer in &mut *consumers {
            has_moved |= consumer.step();
            assert!(bytes(broker) <= broker.limit() + broker.limit() / 10);
        }
        if !has_moved {
            break;
        }
    }
    consumers.iter().filter(|consumer| consumer.messages_left > 0).count()
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn all_queues_are_served_after_a_restart_with_large_messages() {
    for (used, is_async) in [(0, false), (0, true), (GIB / 100 * 96, false), (GIB, true)] {
        let broker = broker(used);
        let mut consumers: Vec<_> = (0..2_000).map(|_| Consumer::new(&broker, 1, 1, 2 * MIB)).collect();
        consumers.iter().for_each(|consumer| consumer.queue.disk.is_async.set(is_async));
        assert_eq!(count_starved(&broker, &mut consumers), 0, "{used} bytes used, asynchronous: {is_async}");
    }
}

fn play(mut random: Random) {
    const LIMIT: u64 = 128 * MIB;
    let (seed, root) = (random.seed, tracker(LIMIT, None));
    let parents = [root.clone(), tracker(0, Some(&root)), tracker(LIMIT, Some(&root))];
    root.increase(LIMIT / 100 * [0, 50, 93, 96, 100][random.below(5) as usize]).unwrap();
    let page_bytes = [64 * KIB, MIB][random.below(2) as usize];
    let largest = [2 * page_bytes, LIMIT / 20][random.below(2) as usize];
    // The manual promises progress while the batches take less than 5 % of the limit together.
    let mut left_for_batches = LIMIT / 20 - largest;
    let mut consumers = Vec::new();
    for _ in 0..200 + random.below(400) {
        let size = if random.one_in(10) { KIB } else { page_bytes + 1 + random.below(largest - page_bytes) };
        let mut batch = 1;
        if random.one_in(10) && 5 * size < left_for_batches {
            batch = 5;
            left_for_batches -= 5 * size;
        }
        let parent = &parents[random.below(3) as usize];
        let mut consumer = Consumer::new(parent, 1 + random.below(3) as usize, batch, size);
        consumer.queue.disk.is_async.set(random.one_in(2));
        consumer.queue.cursor.configure(Options { page_bytes, ..Options::default() }).unwrap();
        consumers.push(consumer);
    }
    assert_eq!(count_starved(&root, &mut consumers), 0, "seed {seed}");
    assert_eq!(borrowed(&root), 0, "seed {seed}");
}

#[test]
fn random_brokers_with_messages_above_a_page_end() {
    (0..sampled(30) * rounds()).for_each(|seed| play(Random::new(seed)));
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn with_a_hard_limit_queues_are_served_in_turn() {
    for used in [0, GIB] {
        let broker = broker(used);
        let mut queues: Vec<_> = (0..10_000).map(|_| Queue::new(&broker, 9, MIB).with_hard_limit()).collect();
        let served = queues.iter_mut().filter_map(|queue| queue.pull(1).ok()).count();
        assert!(bytes(&broker) <= GIB + GIB / 10);
        let mut next = served;
        for oldest in 0..10_000 {
            // It asks for more at once, but the others have waited for longer.
            queues[oldest].ack(1);
            assert!(next > 9_990 || queues[oldest].pull(1) == Err(Wait::Parent));
            while queues.get_mut(next).is_some_and(|queue| queue.is_ready() && queue.pull(1) == Ok(1)) {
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
    let mut queues: Vec<_> = (0..5).map(|_| Queue::new(&broker, 0, KIB).with_hard_limit()).collect();
    for queue in &mut queues {
        queue.push(1);
        _ = queue.pull(1);
    }
    let ways: [fn(&mut Queue); 4] = [
        Queue::ack_all,
        |queue| _ = queue.pull(0),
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
fn a_hard_limit_does_not_wait_for_the_size_of_a_later_message() {
    let mut queue = Queue::new(&broker(GIB), 0, KIB).with_hard_limit();
    let mut stalled = Queue::new(queue.usage.parent().unwrap(), 9, MIB);
    stalled.pull_all();
    queue.push(10);
    queue.disk.message_bytes.set(100 * MIB);
    queue.push(1);
    queue.disk.message_bytes.set(KIB);
    queue.fill_batch(10, 10);
}

#[test]
fn a_hard_limit_reads_into_free_memory_when_the_budget_is_spent() {
    let broker = tracker(100 * MIB, None);
    broker.increase(100 * MIB).unwrap();
    let _stalled = holding(Queue::new(&broker, 1, 9_500 * KIB).with_hard_limit(), 1);
    let mut queue = Queue::new(&broker, 1_000, MIB).with_hard_limit();
    assert_eq!(queue.pull(1), Err(Wait::Parent));
    broker.decrease(17 * MIB).unwrap();
    assert!(queue.is_ready());
    assert_eq!(queue.pull(1), Ok(1));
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

/// Each queue reserves a little for the read that shows it the size of its message.
#[test]
fn queues_with_a_hard_limit_keep_no_room_while_they_wait_for_a_large_message() {
    let broker = tracker(10_000, None);
    broker.increase(5_000).unwrap();
    let mut queues: Vec<_> = (0..40).map(|_| Queue::new(&broker, 1, 9_000).with_hard_limit()).collect();
    queues.iter_mut().for_each(|queue| assert_eq!(queue.pull(1), Err(Wait::Parent)));
    broker.decrease(5_000).unwrap();
    while !queues.is_empty() {
        let mut queue =
            queues.remove(queues.iter().position(Queue::is_ready).expect("a queue that is ready"));
        assert_eq!(queue.pull(1), Ok(1));
        queue.ack_all();
    }
}

/// Each batch has 50 of its 80 messages. A turn for the whole large message would leave none to them.
#[test]
fn a_large_message_that_waits_does_not_block_the_batches_that_it_waits_for() {
    let broker = broker(GIB);
    let _idle = empty_queues(&broker, 100, KIB);
    let mut consumers: Vec<_> = (0..5).map(|_| Consumer::new(&broker, 1, 80, 100 * KIB)).collect();
    for consumer in &mut consumers {
        (0..50).for_each(|_| assert_eq!(consumer.queue.pull(1), Ok(1)));
    }
    consumers.insert(0, Consumer::new(&broker, 1, 1, 80 * MIB));
    consumers[0].queue.usage.set_limit(0).unwrap();
    assert_eq!(count_starved(&broker, &mut consumers), 0);
}

/// The messages fit into the pool only once the batch is acknowledged. If they kept turns, these would fill the FIFO half.
#[test]
fn many_large_messages_that_wait_do_not_block_a_batch() {
    let broker = tracker(100 * MIB, None);
    broker.increase(100 * MIB).unwrap();
    let mut batch = Consumer::new(&broker, 1, 20, 100 * KIB);
    (0..10).for_each(|_| assert_eq!(batch.queue.pull(1), Ok(1)));
    let mut consumers: Vec<_> = (0..30).map(|_| Consumer::new(&broker, 1, 1, 9_500 * KIB)).collect();
    consumers.push(batch);
    assert_eq!(count_starved(&broker, &mut consumers), 0);
}
