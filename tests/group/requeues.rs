//! When `sent` postpones a release in a queue that has recently requeued. `tests/loads/rejections.cpp` has the workloads
//! that depend on it.

use crate::broker::{Host, KIB, MIB, Producer, filled, tracker};
use crate::reclaim::{OVERHEAD, reclaiming, released, send};
use queuecore::group::{QueueId, QueueOptions};
use queuecore::usage::Usage;
use queuecore::{Shared, cursor};

/// One percent of it is 100 messages.
const LIMIT: u64 = 10_000 * KIB;
const PERCENT: u64 = LIMIT / 100;

fn group_below(parent: &Shared<Usage>, percent: u32) -> Host {
    let mut host = Host::new(parent);
    host.group.set_reclaim_percent(percent).unwrap();
    host
}

/// Returns a broker whose other memory is above the reclaim percentage.
fn under_pressure() -> (Shared<Usage>, Host) {
    let (broker, host) = reclaiming(LIMIT);
    broker.increase(55 * PERCENT).unwrap();
    (broker, host)
}

/// The consumer rejects a new message, and acknowledges its redelivery.
fn reject_one(host: &mut Host, queue: QueueId) {
    host.push(queue, 1);
    let sequence = host.hold(queue, 1)[0];
    host.group.requeue(queue, sequence).unwrap();
    host.consume(queue, 1);
}

fn add_worker_with(host: &mut Host, options: QueueOptions) -> QueueId {
    let queue = host.add_with(KIB, options);
    reject_one(host, queue);
    queue
}

fn add_worker(host: &mut Host) -> QueueId {
    add_worker_with(host, QueueOptions::default())
}

/// Publishes and sends messages one at a time, and returns how many of them keep their bodies.
fn kept_of(host: &mut Host, queue: QueueId, messages: u64) -> u64 {
    let released_before = released(host, queue);
    for _ in 0..messages {
        assert_eq!(host.push(queue, 1), 1);
        send(host, queue, 1);
    }
    messages - (released(host, queue) - released_before)
}

#[test]
fn a_worker_that_hangs_after_a_rejection_does_not_keep_its_bodies_under_pressure() {
    let (_broker, mut host) = under_pressure();
    let queue = add_worker(&mut host);
    kept_of(&mut host, queue, 50);
    host.tick(1000);
    assert!(host.eventually(|host| released(host, queue) == 50));
}

#[test]
fn the_bodies_of_a_worker_that_keeps_rejecting_block_no_producer() {
    for is_at_queue_limit in [false, true] {
        for waits in [false, true] {
            let (broker, mut host) = under_pressure();
            let queue = add_worker_with(&mut host, QueueOptions::default().with_limit(MIB));
            let usage = if is_at_queue_limit { host.group.usage(queue).unwrap().clone() } else { broker };
            let bytes = if is_at_queue_limit { MIB } else { 45 * PERCENT } - 10 * KIB;
            kept_of(&mut host, queue, 50);
            let producer = waits.then(|| Producer::reserves(&usage, bytes));
            let is_granted = host.eventually(|host| {
                _ = host.group.requeue(queue, 2); // its redelivery may be waiting for memory
                send(host, queue, 1);
                producer.as_ref().map_or_else(|| usage.try_reserve(bytes).is_ok(), Producer::has_resumed)
            });
            assert!(is_granted, "at the queue's limit: {is_at_queue_limit}, waits: {waits}");
        }
    }
}

#[test]
fn rule_calls_that_requeue_nothing_do_not_delay_releases() {
    let (_broker, mut host) = under_pressure();
    let queue = host.add(KIB);
    host.group.requeue_all(queue).unwrap();
    host.group.requeue(queue, 1).unwrap_err();
    assert_eq!(kept_of(&mut host, queue, 1), 0);
    host.group.requeue_all(queue).unwrap();
    host.consume(queue, 1);
    assert_eq!(kept_of(&mut host, queue, 1), 1);
}

#[test]
fn rule_postponed_bodies_do_not_add_to_a_usage_above_the_eviction_threshold() {
    for (used_percent, kept) in [(84, 1), (85, 0)] {
        let mut host = group_below(&tracker(0, Some(&filled(LIMIT, used_percent))), 50);
        let queue = add_worker(&mut host);
        assert_eq!(kept_of(&mut host, queue, 1), kept, "at {used_percent} %");
    }
}

#[test]
fn rule_one_worker_keeps_at_most_a_hundredth_of_the_limit() {
    let (_broker, mut host) = under_pressure();
    let worker = add_worker(&mut host);
    assert_eq!(kept_of(&mut host, worker, 900), 100);
}

#[test]
fn rule_queues_without_a_recent_requeue_do_not_dilute_the_allowance() {
    let (broker, mut host) = under_pressure();
    add_worker(&mut host);
    host.tick(1000);
    let removed = add_worker(&mut host);
    host.group.remove_queue(removed).unwrap();
    add_worker(&mut group_below(&broker, 50)); // this group is dropped at once
    let mut always_releasing = group_below(&broker, 0);
    add_worker(&mut always_releasing);

    let [queue, ..] = [(); 10].map(|()| add_worker(&mut host));
    reject_one(&mut host, queue);
    assert_eq!(kept_of(&mut host, queue, 110), 100);
}

/// Nine backlogs have quotas of 278 KiB, so a page of 1 MiB takes four quotas.
#[test]
fn rule_postponed_bodies_give_way_to_backlogs_that_compete_for_pages() {
    let (_broker, mut host) = under_pressure();
    for _ in 0..9 {
        let backlog = host.add_backlog(64);
        host.pull(backlog, 1);
    }
    let [queue, ..] = [(); 10].map(|()| add_worker(&mut host));
    assert_eq!(kept_of(&mut host, queue, 100), 25);
}

#[test]
fn rule_postponed_bodies_do_not_stop_a_queue_at_a_low_high_water_mark() {
    let (_broker, mut host) = under_pressure();
    let low_mark = cursor::Options { high_percent: 5, ..Default::default() };
    let options = QueueOptions::default().with_limit(2000 * KIB).with_cursor_options(low_mark);
    let queue = add_worker_with(&mut host, options);
    assert_eq!(kept_of(&mut host, queue, 500), 10);
}

#[test]
fn rule_postponed_bodies_do_not_add_to_a_shortage_at_the_queue_limit() {
    for (used_percent, kept) in [(49, 1), (50, 0)] {
        let (_broker, mut host) = under_pressure();
        let queue = add_worker_with(&mut host, QueueOptions::default().with_limit(1000 * KIB));
        let usage = host.group.usage(queue).unwrap().clone();
        let _used = usage.try_acquire(used_percent * 10 * KIB).unwrap();
        assert_eq!(kept_of(&mut host, queue, 1), kept, "at {used_percent} %");
    }
}

#[test]
fn rule_a_queue_that_waits_for_memory_releases_its_bodies_at_once() {
    let (_broker, mut host) = under_pressure();
    let low_mark = cursor::Options { high_percent: 20, ..Default::default() };
    let queue =
        add_worker_with(&mut host, QueueOptions::default().with_limit(MIB).with_cursor_options(low_mark));
    host.push(queue, 1);
    assert_eq!(host.hold(queue, 1), [2]);
    host.group.usage(queue).unwrap().increase(300 * KIB).unwrap();
    host.push(queue, 1);
    assert_eq!(host.pull(queue, 1), []);
    assert!(host.group.waits_for_memory(queue).unwrap());
    host.group.sent(queue, 2).unwrap();
    assert_eq!(u64::from(host.group.ack(queue, 2).unwrap().size_bytes), OVERHEAD);
}

/// Each of these requires the tracker to be almost empty.
const PRODUCERS: [fn(&Shared<Usage>) -> Producer; 2] = [
    |usage| Producer::waits(usage, usage.limit() / 100 * 98),
    |usage| Producer::pauses_until_below(usage, 2),
];

#[test]
fn rule_a_hung_worker_does_not_keep_postponed_bodies_once_the_shortage_is_over() {
    let (broker, mut host) = under_pressure();
    let queue = add_worker(&mut host);
    assert_eq!(kept_of(&mut host, queue, 50), 50);
    broker.decrease(55 * PERCENT).unwrap();
    assert_eq!(kept_of(&mut host, queue, 5), 5);
    host.tick(999);
    assert_eq!(released(&host, queue), 0, "the worker may still reject them");
    host.tick(1);
    assert_eq!(released(&host, queue), 50, "the last five were not sent during a shortage");

    host.group.requeue_all(queue).unwrap();
    send(&mut host, queue, 55);
    host.tick(1000);
    assert_eq!(released(&host, queue), 0, "the redeliveries were not sent during a shortage");
}

/// Each of two tenants has a group with 100 postponed bodies, and no cache for which it would be woken.
#[test]
fn rule_a_reservation_wakes_the_sleeping_groups_whose_postponed_bodies_it_needs() {
    for (tenant_limit, bytes, woken) in
        [(0, 45 * PERCENT - 50 * KIB, 2), (80 * PERCENT, 35 * PERCENT - 50 * KIB, 1)]
    {
        let broker = tracker(LIMIT, None);
        let tenants = [tenant_limit, 0].map(|limit| tracker(limit, Some(&broker)));
        tenants[0].increase(45 * PERCENT).unwrap();
        tenants[1].increase(10 * PERCENT).unwrap();
        let mut hosts = tenants.each_ref().map(|tenant| group_below(tenant, 50));
        for host in &mut hosts {
            for queue in [(); 2].map(|()| add_worker(host)) {
                assert_eq!(kept_of(host, queue, 50), 50);
            }
            host.ready();
        }
        let producer = Producer::waits(&tenants[0], bytes);
        assert_eq!(hosts.iter().map(Host::signals).sum::<u64>(), woken);
        hosts.iter_mut().filter(|host| host.signals() > 0).for_each(|host| _ = host.ready());
        assert_eq!(producer.result(), Some(Ok(())), "with a tenant's limit of {tenant_limit}");
    }
}

#[test]
fn rule_a_request_that_has_ended_before_the_tick_suspends_the_allowance_without_a_gap() {
    let (broker, mut host) = under_pressure();
    let queue = add_worker(&mut host);
    assert_eq!(kept_of(&mut host, queue, 50), 50);
    Producer::waits(&broker, 45 * PERCENT - 10 * KIB);
    host.ready();
    broker.decrease(45 * PERCENT - 10 * KIB).unwrap();
    for tick in 0..3 {
        assert_eq!(kept_of(&mut host, queue, 1), 0, "after {tick} ticks");
        host.tick(1);
    }
}

#[test]
fn rule_postponed_bodies_do_not_block_a_producer_at_the_queue_limit() {
    for start_producer in PRODUCERS {
        let (broker, mut host) = under_pressure();
        let queue = add_worker_with(&mut host, QueueOptions::default().with_limit(MIB));
        host.push(queue, 50);
        for sequence in host.hold(queue, 50).into_iter().rev() {
            host.group.sent(queue, sequence).unwrap();
        }
        broker.decrease(55 * PERCENT).unwrap();
        let producer = start_producer(host.group.usage(queue).unwrap());
        host.ready();
        assert_eq!(producer.result(), Some(Ok(())));
    }
}

#[test]
fn rule_more_postponed_bodies_than_one_call_releases_do_not_block_a_notification_at_the_queue_limit() {
    let broker = filled(1024 * MIB, 55);
    let mut host = group_below(&broker, 50);
    let queue = add_worker_with(&mut host, QueueOptions::default().with_limit(64 * MIB));
    assert_eq!(kept_of(&mut host, queue, 4000), 4000);
    broker.decrease(512 * MIB).unwrap();
    let producer = Producer::pauses_until_below(host.group.usage(queue).unwrap(), 1);
    host.tick(100);
    assert_eq!(producer.result(), Some(Ok(())));
}

#[test]
fn rule_a_reservation_at_the_queue_limit_gets_thousands_of_postponed_bodies_without_a_tick() {
    let mut host = group_below(&filled(1024 * MIB, 55), 50);
    let queue = add_worker_with(&mut host, QueueOptions::default().with_limit(64 * MIB));
    assert_eq!(kept_of(&mut host, queue, 4000), 4000);
    let producer = Producer::waits(host.group.usage(queue).unwrap(), 63 * MIB);
    host.ready();
    assert_eq!(producer.result(), Some(Ok(())));
}

/// Otherwise, the offline cache would stay larger, and refuse the same size again once the bodies have returned.
#[test]
fn rule_a_reservation_that_evictions_can_serve_costs_no_postponed_bodies_in_next_ready() {
    for waits in [false, true] {
        let (broker, mut host) = reclaiming(LIMIT);
        host.add_cached(6500);
        let queue = add_worker(&mut host);
        assert_eq!(kept_of(&mut host, queue, 50), 50);
        host.tick(1);
        if waits {
            Producer::waits(&broker, 40 * PERCENT);
        } else {
            assert!(broker.try_acquire(40 * PERCENT).is_err());
        }
        host.ready();
        assert_eq!(released(&host, queue), 0, "waits: {waits}");
    }
}

#[test]
fn rule_a_busy_worker_does_not_refill_its_allowance_while_a_producer_waits() {
    for start_producer in PRODUCERS {
        for is_at_queue_limit in [false, true] {
            let (broker, mut host) = under_pressure();
            let queue = add_worker_with(&mut host, QueueOptions::default().with_limit(MIB));
            host.push(queue, 50);
            let sequence = host.hold(queue, 50)[0];
            start_producer(if is_at_queue_limit { host.group.usage(queue).unwrap() } else { &broker });
            host.tick(if is_at_queue_limit { 0 } else { 2 });
            host.group.sent(queue, sequence).unwrap();
            assert_eq!(released(&host, queue), 1);
        }
    }
}

#[test]
fn rule_a_producer_that_retries_within_100_ticks_finds_no_postponed_bodies() {
    for is_at_queue_limit in [false, true] {
        let (broker, mut host) = under_pressure();
        let queue = add_worker_with(&mut host, QueueOptions::default().with_limit(MIB));
        let usage = if is_at_queue_limit { host.group.usage(queue).unwrap().clone() } else { broker };
        let bytes = if is_at_queue_limit { MIB } else { 45 * PERCENT } - 10 * KIB;
        assert_eq!(kept_of(&mut host, queue, 50), 50);
        assert!(usage.try_acquire(bytes).is_err());
        host.tick(99);
        assert_eq!(kept_of(&mut host, queue, 50), 0);
        assert!(usage.try_acquire(bytes).is_ok());
        host.tick(101);
        assert_eq!(kept_of(&mut host, queue, 1), 1);
    }
}

#[test]
fn rule_a_requeue_does_not_make_a_worker_lose_its_bodies_before_a_hung_consumer() {
    for ticks in [0, 100] {
        let (broker, mut host) = reclaiming(LIMIT);
        let [worker, hung] = [add_worker(&mut host), host.add(KIB)];
        assert_eq!(kept_of(&mut host, hung, 500), 500);
        host.tick(ticks);
        assert_eq!(kept_of(&mut host, worker, 500), 500);
        broker.increase(42 * PERCENT).unwrap();
        host.tick(100);
        assert_eq!([worker, hung].map(|queue| released(&host, queue)), [0, 500]);
    }
}

#[test]
fn rule_further_rejections_do_not_let_a_hung_worker_keep_postponed_bodies() {
    let (broker, mut host) = reclaiming(LIMIT);
    let queue = add_worker(&mut host);
    for released_before in [0, 20] {
        host.tick(200);
        let shortage = broker.try_acquire(55 * PERCENT).unwrap();
        assert_eq!(kept_of(&mut host, queue, 20), 20);
        drop(shortage);
        for _ in 0..10 {
            assert_eq!(released(&host, queue), released_before);
            reject_one(&mut host, queue);
            host.tick(100);
        }
        assert_eq!(released(&host, queue), released_before + 20);
    }
}

#[test]
fn rule_postponed_bodies_do_not_outlast_the_last_requeue() {
    let (broker, mut host) = under_pressure();
    let queue = add_worker(&mut host);
    host.tick(900);
    assert_eq!(kept_of(&mut host, queue, 20), 20);
    broker.decrease(55 * PERCENT).unwrap();
    host.tick(100);
    assert_eq!(released(&host, queue), 20);
}

#[test]
fn rule_a_suspension_lasts_two_sweeps_even_if_the_requeue_expires_first() {
    for (ticks, kept) in [(1, 0), (50, 0), (150, 1)] {
        let (_broker, mut host) = under_pressure();
        let queue = add_worker_with(&mut host, QueueOptions::default().with_limit(MIB));
        host.tick(995);
        assert_eq!(kept_of(&mut host, queue, 50), 50);
        assert!(host.group.usage(queue).unwrap().try_acquire(MIB - 10 * KIB).is_err());
        host.tick(ticks);
        reject_one(&mut host, queue);
        host.tick(10);
        assert_eq!(kept_of(&mut host, queue, 1), kept, "after {ticks} ticks");
    }
}

/// The first tick of the sweep satisfies the first producer, so its other ticks release nothing.
#[test]
fn rule_a_second_producer_gets_the_postponed_bodies_that_the_first_did_not_need() {
    let (broker, mut host) = reclaiming(10 * LIMIT);
    let shortage = broker.try_acquire(6 * LIMIT).unwrap();
    for _ in 0..2000 {
        let queue = add_worker(&mut host);
        assert_eq!(kept_of(&mut host, queue, 2), 2);
    }
    drop(shortage);
    for percent in [3, 1] {
        let producer = Producer::pauses_until_below(&broker, percent);
        assert_eq!(producer.result(), None);
        host.tick(5);
        assert_eq!(producer.result(), Some(Ok(())), "below {percent} %");
    }
}

#[test]
fn rule_a_worker_that_sends_between_two_ticks_of_a_sweep_is_not_skipped() {
    let (broker, mut host) = reclaiming(LIMIT);
    let [.., last] = [(); 1025].map(|()| add_worker(&mut host));
    host.tick(100);
    assert_eq!(kept_of(&mut host, last, 1), 1);
    broker.increase(55 * PERCENT).unwrap();
    host.tick(1);
    assert_eq!(released(&host, last), 1);
}
