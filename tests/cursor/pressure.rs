//! What hosts may rely on at a broker that is short of memory.

use crate::broker::{GIB, KIB, MIB, Queue, broker, empty_queues, take_first_half};
use crate::common::Random;
use crate::store::TestStore;
use crate::{bytes, tracker};
use queuecore::Heap;
use queuecore::cursor::{Cursor, Message, Options, Pull};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

#[test]
fn a_pull_calls_no_on_ready_and_loses_none() {
    for seed in 0..60 {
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
            assert!(ready() > 0 || queues.iter().any(|(_, held)| !held.is_empty()), "seed {seed} hangs");
            let at = random.below(queues.len() as u64) as usize;
            let (cursor, held) = &mut queues[at];
            if random.one_in(2) {
                left -= held.pop_front().map(|sequence| cursor.ack(sequence).unwrap()).iter().count();
            } else if may_pull[at].swap(false, Relaxed) {
                let before = ready();
                let pull = cursor.pull(random.below(20) as usize, |message| held.push_back(message.sequence));
                assert_eq!(ready(), before, "seed {seed}");
                may_pull[at].store(matches!(pull.unwrap(), Pull::Messages(_)), Relaxed);
            }
        }
    }
}

#[test]
fn a_pull_of_nothing_discards_nothing() {
    let mut queue = Queue::new(&broker(GIB / 100 * 99), 10_000, KIB);
    for _ in 0..10_000 {
        assert_eq!(queue.pull(1), Ok(1));
        queue.ack_all();
        queue.pull(0).unwrap();
    }
    assert_eq!(queue.cursor.stats().loaded, 10_000);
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
fn no_few_queues_take_the_whole_budget() {
    for (count, size, has_hard_limit) in [
        (4, 64 * KIB, false),
        (4, KIB, false),
        (30, 64 * KIB, false),
        (4, 2 * MIB, false),
        (4, 64 * KIB, true),
    ] {
        let broker = tracker(100 * MIB, None);
        broker.increase(100 * MIB).unwrap();
        let stall = |backlog, size| {
            let mut queue = Queue::new(&broker, backlog, size);
            queue.cursor.set_hard_limit(has_hard_limit);
            queue.pull_all();
            queue
        };
        let _stalled: Vec<_> = (0..count).map(|_| stall(6_400 * KIB / size, size)).collect();
        assert_eq!(stall(10, KIB).held.len(), 10, "{count} {size}");
    }
}

#[test]
fn a_hard_limit_claims_a_page_but_loads_only_its_share() {
    let broker = broker(GIB);
    let mut queues: Vec<_> =
        (0..1_000).map(|_| Queue::new(&broker, 999, 8 * KIB).with_hard_limit()).collect();
    let _stalled = take_first_half(&broker);
    for queue in &mut queues[..400] {
        queue.pull_all();
        assert!((1..=GIB / 10_000).contains(&bytes(&queue.usage)));
    }
}

#[test]
fn batches_that_fit_together_do_not_stop_each_other() {
    for (count, batch) in [(100, 100), (1_000, 10)] {
        let broker = broker(GIB / 100 * 85);
        let mut queues: Vec<_> = (0..count).map(|_| Queue::new(&broker, 100_000, 8 * KIB)).collect();
        let options = Options { lazy_dispatch: true, ..Options::default() };
        queues.iter_mut().for_each(|queue| queue.cursor.configure(options).unwrap());
        for step in 0..10 * count {
            let queue = &mut queues[step % count];
            queue.ack_all();
            while queue.held.len() < batch {
                queue.pull(batch - queue.held.len()).expect("the rest of the batch");
            }
        }
    }
}

/// Consumers take all that they get, and acknowledge one message at a time. Returns the numbers of wake-ups and reads.
fn prefetch(queues: &mut [Queue], messages: u64) -> (u64, u64) {
    let reads = |queues: &[Queue]| queues.iter().map(Queue::fetches).sum::<u64>();
    while queues.iter_mut().filter_map(|queue| queue.pull(50).ok()).count() > 0 {}
    let (mut random, mut wake_ups, before) = (Random::new(1), 0, reads(queues));
    for _ in 0..messages {
        queues[random.below(queues.len() as u64) as usize].ack(1);
        while let Some(queue) = queues.iter_mut().find(|queue| queue.is_ready()) {
            queue.pull_all();
            wake_ups += 1;
        }
    }
    (wake_ups, reads(queues) - before)
}

#[test]
fn freed_memory_wakes_only_queues_that_can_read() {
    for used in [0, 96 * MIB] {
        let broker = tracker(100 * MIB, None);
        broker.increase(used).unwrap();
        let mut queues: Vec<_> = (0..300).map(|_| Queue::new(&broker, 100_000, 4 * KIB)).collect();
        let (wake_ups, reads) = prefetch(&mut queues, 20_000);
        assert!(wake_ups <= reads, "{wake_ups} {reads}");
    }
}

/// Messages per read at a full broker. Each of 100 consumers holds up to 200 messages of 16 KiB, and a page has 64.
fn borrowed_page(limit: u64) -> u64 {
    const MESSAGES: u64 = 2_000;
    let broker = tracker(limit, None);
    broker.increase(limit).unwrap();
    let mut queues: Vec<_> = (0..100).map(|_| Queue::new(&broker, MESSAGES, 16 * KIB)).collect();
    let mut acknowledged = 0;
    while acknowledged < 100 * MESSAGES {
        for queue in &mut queues {
            while queue.held.len() < 200 && queue.pull(200 - queue.held.len()).is_ok() {}
            let count = queue.held.len().min(1);
            queue.ack(count);
            acknowledged += count as u64;
        }
    }
    acknowledged / queues.iter().map(Queue::fetches).sum::<u64>()
}

/// The two cases of the manual's limits. The first and the last read of a queue are short.
#[test]
fn borrowed_pages_are_whole_only_if_the_first_half_of_the_budget_has_room_for_all_consumers() {
    assert_eq!(borrowed_page(2_000 * MIB), 21);
    assert!(borrowed_page(20 * 100 * (200 * 16 * KIB + MIB)) >= 60);
}

#[test]
fn small_shares_do_not_shorten_the_pages_of_busy_queues() {
    let broker = tracker(100 * MIB, None);
    let _idle = empty_queues(&broker, 5_000, KIB);
    let mut queues: Vec<_> = (0..5).map(|_| Queue::new(&broker, 100_000, 4 * KIB)).collect();
    let (_, reads) = prefetch(&mut queues, 20_000);
    assert!(reads <= 2 * 20_000 / 200, "{reads}");
}

#[test]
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
        broker.reserve_async(wanted * MIB, notify).unwrap().expect("a full broker");
        let result = (0..1_000).find_map(|_| {
            prefetch(&mut queues, 1_000);
            results.try_recv().ok()
        });
        assert_eq!(result, Some(Ok(())), "{used} {wanted} {count}");
    }
}

#[test]
fn without_ticks_loans_begin_no_hold() {
    let broker = tracker(100 * MIB, None);
    broker.increase(90 * MIB).unwrap();
    let _idle = empty_queues(&broker, 1_000, KIB);
    let mut queues: Vec<_> = (0..50).map(|_| Queue::new(&broker, 100_000, 4 * KIB)).collect();
    broker.reserve_async(12 * MIB, |_| ()).unwrap().expect("never granted");
    prefetch(&mut queues, 30_000);
    assert_eq!(broker.reserve_async(MIB, |_| ()), Ok(None));
    broker.stop();
}

/// Keeps so many writes of reserved messages open, and commits them in groups. Each commit is followed by `consume`.
fn produce(queue: &mut Queue, open: u64, group: u64, consume: impl Fn(&mut Queue)) {
    for sequence in 1..=20_000 {
        let usage = queue.usage.clone();
        let mut room = Some(usage.try_acquire(100).expect("room for the producer"));
        queue.cursor.push_reserved(queue.disk.message(sequence), &mut room, true).unwrap();
        if sequence >= open && sequence % group == 0 {
            (1..=group).for_each(|at| queue.cursor.committed(sequence - open + at).unwrap());
            consume(queue);
        }
    }
}

#[test]
fn open_writes_cause_no_reads_while_consumers_keep_up() {
    for (used, open, group, max) in
        [(0, 800, 1, 1), (0, 1_000, 500, 5_000), (GIB - MIB, 10, 1, 50), (GIB - MIB, 10, 5, 50)]
    {
        let mut queue = Queue::new(&broker(used), 0, 100);
        queue.usage.set_limit(100_000).unwrap();
        queue.pull_all();
        produce(&mut queue, open, group, |queue| {
            assert_eq!(queue.pull(max), Ok(group as usize));
            queue.ack_all();
        });
        assert_eq!(queue.fetches(), 0);
    }
}

#[test]
fn with_a_stalled_consumer_committed_messages_keep_to_the_mark() {
    let mut queue = Queue::new(&broker(0), 0, 100);
    queue.usage.set_limit(100_000).unwrap();
    queue.pull_all();
    produce(&mut queue, 1_000, 1_000, |queue| assert!(bytes(&queue.usage) <= 70_000));
    for sequence in 1..=20_000 {
        assert_eq!((queue.pull(1), queue.held[0].sequence), (Ok(1), sequence));
        queue.ack_all();
    }
}

#[test]
fn commits_in_reverse_order_cost_few_more_reads_than_their_excess() {
    let mut queue = Queue::new(&broker(0), 0, KIB);
    let usage = queue.usage.clone();
    usage.set_limit(1_000 * KIB).unwrap();
    queue.pull_all();
    for sequence in 1..=800 {
        let mut room = usage.try_acquire(KIB).ok();
        queue.cursor.push_reserved(queue.disk.message(sequence), &mut room, true).unwrap();
    }
    (1..=800).rev().for_each(|sequence| queue.cursor.committed(sequence).unwrap());
    while queue.pull(1).is_ok() {
        queue.pull_all();
        queue.ack_all();
    }
    assert!(queue.cursor.stats().loaded <= 2 * 101, "{:?}", queue.cursor.stats());
}

#[test]
fn reserved_and_plain_open_writes_in_turn_leave_few_gaps() {
    let mut queue = Queue::new(&broker(GIB / 4 * 3), 0, 100);
    let usage = queue.usage.clone();
    for sequence in (1..=30_000).step_by(2) {
        queue
            .cursor
            .push_reserved(queue.disk.message(sequence), &mut usage.try_acquire(100).ok(), true)
            .unwrap();
        queue.cursor.push(queue.disk.message(sequence + 1), true).unwrap();
    }
    assert!(queue.cursor.stats().in_memory < 100, "each gap makes all later pushes slower");
}
