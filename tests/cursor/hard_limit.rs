//! With a hard limit, no queue may overdraw. Many queues with messages above a page must not wait for each other.

use crate::broker::{GIB, KIB, MIB, Queue, borrowed, broker, empty_queues};
use crate::common::{Random, rounds};
use crate::{bytes, tracker};
use queuecore::Shared;
use queuecore::cursor::{Options, Wait};
use queuecore::usage::Usage;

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
        if self.queue.held.len() == self.batch {
            self.queue.ack_all();
            self.messages_left -= self.batch;
            return true;
        }
        if self.messages_left == 0 || (self.is_waiting && !self.queue.is_ready()) {
            return false;
        }
        self.is_waiting = self.queue.pull(self.batch - self.queue.held.len()).is_err();
        true
    }
}

/// Plays until nothing happens any more, and returns how many queues still have messages.
fn count_starved(broker: &Shared<Usage>, consumers: &mut [Consumer]) -> usize {
    // Queues that only wake each other would go on for ever.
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
    (0..30 * rounds()).for_each(|seed| play(Random::new(seed)));
}

/// If each gave its turn to the other one and asked again, they would wake each other without end.
#[test]
fn a_queue_keeps_its_turn_while_it_waits_for_the_loan() {
    let broker = broker(GIB);
    let _others = empty_queues(&broker, 1_000, KIB);
    let mut batches = [(); 2].map(|()| Queue::new(&broker, 100, 5 * MIB).with_hard_limit());
    batches.iter_mut().for_each(|queue| assert_eq!(queue.pull(1), Ok(1)));
    // These fill the first half of the budget and then the second one.
    let mut stalled: Vec<_> = (0..18).map(|_| Queue::new(&broker, 1, 5 * MIB).with_hard_limit()).collect();
    stalled.iter_mut().for_each(|queue| assert_eq!(queue.pull(1), Ok(1)));
    batches.iter_mut().for_each(|queue| assert_eq!(queue.pull(1), Err(Wait::Parent)));

    // This makes room for one turn, but another queue takes the loan.
    let mut next = Queue::new(&broker, 1, 5 * MIB).with_hard_limit();
    assert_eq!(next.pull(1), Err(Wait::Parent));
    stalled[0].ack_all();
    assert_eq!(next.pull(1), Ok(1));
    assert!(batches[0].is_ready());
    assert_eq!(batches[0].pull(1), Err(Wait::Parent));
    assert!(!batches[0].is_ready() && !batches[1].is_ready());
    stalled[1].ack_all();
    assert_eq!(batches[0].pull(1), Ok(1));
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
