//! Tests that a count stops at zero, on simulated CPUs, so that the mistake can hide in a shard.

use super::*;
use crate::error::messages;
use crate::random::{Random, rounds, sampled, unless_miri};
use crate::sync::SIMULATED_CPU;
use std::thread;

const MESSAGE: u64 = 1024;

/// Uses the tracker correctly on two CPUs, until its shards are sized for `MESSAGE`.
fn contend(usage: &Shared<Usage>) {
    usage.counter.shards.allocate();
    for message in 0..200 {
        SIMULATED_CPU.set(Some(message % 2));
        usage.counter.countdown.store(0, Relaxed);
        usage.increase(MESSAGE).unwrap();
        usage.decrease(MESSAGE).unwrap();
    }
}

fn grantable_messages(usage: &Shared<Usage>) -> u64 {
    std::iter::repeat_with(|| usage.try_reserve(MESSAGE)).take_while(Result::is_ok).count() as u64
}

#[test]
fn an_excess_release_does_not_free_the_bytes_of_other_queues() {
    let broker = tracker(1000, None);
    let tenant = tracker(0, Some(&broker));
    let (faulty, other) = (tracker(0, Some(&tenant)), tracker(0, Some(&tenant)));
    other.increase(990).unwrap();
    faulty.increase(10).unwrap();
    other.reserve_async(11, drop).unwrap().ticket().unwrap();
    assert_eq!(faulty.decrease(1 << 56), Err(messages::EXCESS_RELEASE));
    let levels = [&faulty, &other, &tenant, &broker].map(Shared::stats);
    assert_eq!(levels.map(|stats| stats.bytes), [0, 990, 990, 990]);
    assert_eq!(levels.map(|stats| stats.excess_releases), [1, 0, 1, 1]);
    assert_eq!(broker.stats().waiting, 1);
}

#[test]
fn a_release_at_the_wrong_level_is_corrected_once_the_backlog_has_drained() {
    let broker = tracker(1000, None);
    let queue = tracker(0, Some(&broker));
    queue.increase(100).unwrap();
    broker.decrease(30).unwrap();
    assert_eq!(queue.decrease(100), Err(messages::EXCESS_RELEASE));
    queue.check(0);
    broker.check(0);
}

#[test]
fn a_reservation_for_bytes_that_were_released_is_counted_as_an_excess_release() {
    let usage = tracker(1000, None);
    drop(usage.adopt(10).unwrap());
    usage.check(0);
    assert_eq!(usage.stats().excess_releases, 1);
}

#[test]
fn the_count_cannot_be_set_below_zero() {
    let usage = tracker(1000, None);
    usage.increase(10).unwrap();
    assert!(matches!(usage.set_bytes(-1), Err(Error::Invalid { .. })));
    usage.check(10);
}

#[test]
fn set_bytes_reports_that_it_has_overtaken_an_increase() {
    let broker = tracker(1000, None);
    let queue = tracker(0, Some(&broker));
    // Another thread's increase has reached the queue, but not yet the broker.
    _ = queue.counter.add(10, 0);
    assert_eq!(queue.set_bytes(0), Err(messages::EXCESS_IN_SET_BYTES));
    assert_eq!((queue.bytes(), broker.bytes()), (0, 0));
}

#[test]
fn releasing_a_purged_message_does_not_raise_the_limit() {
    let broker = tracker(1000, None);
    let queue = tracker(0, Some(&broker));
    queue.increase(10).unwrap();
    queue.set_bytes(0).unwrap();
    assert_eq!(queue.decrease(10), Err(messages::EXCESS_RELEASE));
    assert_eq!(broker.decrease(10), Err(messages::EXCESS_RELEASE));
    queue.check(0);
    broker.check(0);
}

#[test]
fn an_empty_tracker_still_avoids_contention() {
    let usage = tracker(1 << 30, None);
    contend(&usage);
    assert!(usage.is_sharded());
    assert_eq!(usage.stats().excess_releases, 0);
    assert!(usage.is_sharded(), "reading the statistics must not drain the shards");
}

#[test]
fn a_query_or_a_drain_finds_a_release_that_a_shard_has_hidden() {
    let reveals: [fn(&Shared<Usage>); 3] =
        [|usage| _ = usage.bytes(), |usage| _ = usage.stats(), |usage| usage.set_limit(1 << 29).unwrap()];
    for reveal in reveals {
        let broker = tracker(4 * MESSAGE, None);
        let queue = tracker(1 << 30, Some(&broker));
        broker.increase(2 * MESSAGE).unwrap();
        contend(&queue);
        queue.decrease(MESSAGE).unwrap();
        assert_eq!(broker.percent(), 25);
        reveal(&queue);
        assert_eq!(broker.percent(), 50);
        assert_eq!(grantable_messages(&queue), 2);
        assert_eq!(broker.stats().excess_releases, 1);
    }
}

#[test]
#[cfg_attr(miri, ignore = "too slow")]
fn an_unlimited_queue_cannot_hide_excess_releases_forever() {
    let broker = tracker(1_u64 << 40, None);
    let queue = tracker(0, Some(&broker));
    broker.increase(1 << 39).unwrap();
    contend(&queue);
    let unnoticed = (0..100_000).take_while(|_| queue.decrease(MESSAGE).is_ok()).count();
    assert!((1..20_000).contains(&unnoticed), "{unnoticed} releases went unnoticed");
    broker.check(1 << 39);
}

#[test]
fn after_the_first_excess_release_none_can_hide() {
    let usage = tracker(1 << 30, None);
    usage.decrease(1).unwrap_err();
    for backlog in [0, 1000] {
        usage.increase(backlog * MESSAGE).unwrap();
        contend(&usage);
        assert_eq!(usage.is_sharded(), backlog > 0);
        (0..backlog).for_each(|_| usage.decrease(MESSAGE).unwrap());
        assert_eq!(usage.decrease(1), Err(messages::EXCESS_RELEASE));
    }
}

#[test]
fn a_parent_that_is_corrected_before_its_child_keeps_no_bytes() {
    for is_child_dropped in [false, true] {
        let broker = tracker(1 << 30, None);
        let queue = tracker(0, Some(&broker));
        contend(&queue);
        assert_eq!(queue.decrease(MESSAGE), Err(messages::EXCESS_RELEASE));
        assert_eq!(queue.counter.usage(), -(MESSAGE as i64), "the child's shard must hide the release");
        if is_child_dropped {
            drop(queue);
        } else {
            assert_eq!(queue.bytes(), 0);
        }
        assert_eq!(broker.bytes(), 0);
    }
}

#[test]
fn a_binding_may_count_below_zero_until_its_tracker_is_freed() {
    let broker = tracker(1 << 30, None);
    let queue = tracker(0, Some(&broker));
    queue.allow_negative();
    queue.decrease(10).unwrap();
    contend(&queue);
    assert!(queue.is_sharded(), "a negative count must not bring the contention back");
    assert_eq!((queue.bytes(), broker.bytes()), (-10, -10));
    drop(queue);
    assert_eq!(broker.stats().excess_releases, 0);
    assert_eq!(broker.decrease(1), Err(messages::EXCESS_RELEASE));
}

#[test]
fn freeing_a_deleted_queue_does_not_bring_the_contention_back() {
    let broker = tracker(1 << 30, None);
    let queue = tracker(0, Some(&broker));
    queue.allow_negative();
    contend(&broker);
    drop(queue);
    assert!(broker.is_sharded());
}

/// The model knows which bytes are really in use. No count may exceed them, and a correct program's counts equal them.
#[test]
fn no_mistake_leaves_bytes_counted_and_no_correct_call_fails() {
    let (mut sharded, mut errors) = (0, 0);
    for seed in 0..unless_miri(sampled(300).max(20) * rounds(), 2) {
        let (mut random, makes_mistakes) = (Random::new(seed), seed % 2 == 1);
        let broker = tracker(1 << (10 + random.below(20)), None);
        let tenant = tracker(0, Some(&broker));
        let levels =
            [broker.clone(), tenant.clone(), tracker(0, Some(&tenant)), tracker(1 << 20, Some(&tenant))];
        levels.iter().filter(|_| !random.one_in(3)).for_each(contend);
        let mut own = [0; 4];
        for _ in 0..unless_miri(2000, 50) {
            SIMULATED_CPU.set(Some(random.below(2) as usize));
            let (index, bytes) = (random.below(4) as usize, 1 + random.below(2000));
            let usage = &levels[index];
            sharded += u64::from(usage.is_sharded());
            let result = match random.below(100) {
                0 if makes_mistakes => usage.decrease(bytes),
                1 => Ok(_ = usage.is_below(random.below(100) as u32)),
                2 => {
                    let in_use = [own.iter().sum(), own[1..].iter().sum(), own[2], own[3]][index] as i64;
                    let lowest = if makes_mistakes { 0 } else { in_use };
                    Ok(assert!((lowest..=in_use).contains(&usage.bytes()), "seed {seed}, level {index}"))
                }
                ..50 => usage.increase(bytes).map(|()| own[index] += bytes),
                _ => usage.decrease(std::mem::take(&mut own[index])),
            };
            assert!(result.is_ok() || makes_mistakes, "seed {seed}");
            errors += u64::from(result.is_err());
        }
        levels.iter().zip(own).for_each(|(usage, bytes)| _ = usage.decrease(bytes));
        assert_eq!([3, 2, 1, 0].map(|index| levels[index].bytes()), [0; 4], "seed {seed}");
        assert!(makes_mistakes || broker.stats().excess_releases == 0, "seed {seed}");
    }
    assert!(cfg!(miri) || sharded.min(errors) > 100, "{sharded} sharded changes, {errors} errors");
}

#[test]
fn threads_that_release_twice_neither_raise_nor_lower_the_limit() {
    for makes_mistakes in [false, true] {
        let broker = tracker(1024 * MESSAGE, None);
        let queues = [tracker(0, Some(&broker)), tracker(0, Some(&broker))];
        queues.iter().for_each(contend);
        let work = |number: usize| {
            let (mut random, queue) = (Random::new(number as u64), &queues[number % 2]);
            for _ in 0..unless_miri(100_000, 20) {
                SIMULATED_CPU.set(Some(random.below(2) as usize));
                queue.try_admit(MESSAGE).unwrap_or_else(|_| queue.increase(MESSAGE).unwrap());
                assert!(queue.decrease(MESSAGE).is_ok() || makes_mistakes);
                match random.below(100) {
                    0 if makes_mistakes => _ = queue.decrease(MESSAGE),
                    1 => assert!(queue.bytes() >= 0 && broker.bytes() >= 0),
                    _ => {}
                }
            }
        };
        thread::scope(|scope| (0..4).for_each(|number| _ = scope.spawn(move || work(number))));
        assert_eq!([&queues[0], &queues[1], &broker].map(|usage| usage.bytes()), [0; 3]);
        assert!(cfg!(miri) || (broker.stats().excess_releases > 0) == makes_mistakes);
        assert_eq!(grantable_messages(&queues[0]), 1024);
    }
}
