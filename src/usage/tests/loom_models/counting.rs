//! Models of counting, precharge and limits, without waiting requests.

use super::*;

#[test]
fn two_threads_cross_the_limit() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(8);
        let other = spawn(1, &usage, |usage| {
            usage.change(1);
            usage.change(-4);
        });
        usage.change(5);
        other.join().unwrap();
        usage.check(10);
    });
}

#[test]
fn the_thread_that_reaches_the_limit_sees_it() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(5);
        let other = spawn(1, &usage, |usage| {
            usage.change(2);
            usage.change(-2);
        });
        usage.change(5);
        assert!(usage.is_full());
        usage.change(-5);
        assert!(!usage.is_full());
        other.join().unwrap();
        usage.check(5);
    });
}

/// Both threads have detected contention, and each uses the shards as soon as its own `allocate` returns.
#[test]
fn two_threads_allocate_the_shards() {
    model(1, || {
        let usage = tracker(BIG, None);
        usage.change(6);
        usage.counter.countdown.store(0, Relaxed);
        let grow_and_count = |usage: &Shared<Usage>| {
            usage.counter.shards.allocate();
            usage.change(1);
            usage.change(-3);
        };
        let other = spawn(1, &usage, grow_and_count);
        grow_and_count(&usage);
        other.join().unwrap();
        usage.check(2);
    });
}

/// The usage stays below 10 %, while the precharge takes `total` above 10 %.
#[test]
fn precharge_is_not_mistaken_for_usage() {
    model(2, || {
        let usage = tracker(BIG, None);
        usage.counter.shards.allocate();
        usage.counter.countdown.store(0, Relaxed);
        let other = spawn(1, &usage, |usage| (0..2).for_each(|_| usage.change(1)));
        assert!(usage.is_below(10));
        other.join().unwrap();
        usage.check(2);
    });
}

#[test]
fn the_thread_that_crosses_a_threshold_sees_it() {
    model(1, || {
        let usage = sharded_tracker();
        assert!(usage.is_below(70));
        let other = spawn(1, &usage, |usage| [1, 1, -1].into_iter().for_each(|change| usage.change(change)));
        usage.change(65);
        assert!(!usage.is_below(70));
        other.join().unwrap();
        usage.check(68);
    });
}

#[test]
fn precharge_is_drained_while_it_is_used() {
    model(1, || {
        let usage = sharded_tracker();
        let other = spawn(1, &usage, |usage| {
            usage.change(4);
            usage.change(-3);
        });
        usage.change(BIG - 3);
        usage.change(-1);
        other.join().unwrap();
        usage.check(BIG - 1);
    });
}

#[test]
fn precharge_is_added_while_the_limit_is_crossed() {
    model(1, || {
        let usage = sharded_tracker();
        let other = spawn(1, &usage, |usage| (0..3).for_each(|_| usage.change(4)));
        usage.change(BIG);
        assert!(usage.is_full());
        usage.change(-BIG);
        other.join().unwrap();
        usage.check(14);
    });
}

#[test]
fn precharge_is_added_near_a_lower_bound() {
    model(1, || {
        let usage = tracker(1 << 16, None);
        usage.listen(|_, _| {}).unwrap();
        let first = counter::percent::lowest_usage_at(5, 1 << 16);
        usage.change(first + 150);
        usage.counter.shards.allocate();
        usage.counter.countdown.store(0, Relaxed);
        let other = spawn(1, &usage, |usage| usage.change(1));
        usage.change(-153);
        other.join().unwrap();
        usage.check(first - 2);
    });
}

#[test]
fn reservations_stay_within_the_limit() {
    model(1, || {
        let usage = sharded_tracker();
        let other = spawn(1, &usage, |usage| _ = usage.try_reserve(4));
        let is_reserved = usage.try_reserve(BIG as u64 - 3).is_ok();
        other.join().unwrap();
        assert!(is_reserved || usage.bytes() == 6, "one of them fits");
        assert!(usage.bytes() <= BIG);
        usage.check(usage.bytes());
    });
}

#[test]
fn only_one_request_is_admitted_beyond_the_limit() {
    model(1, || {
        let usage = sharded_tracker();
        let other = spawn(1, &usage, |usage| _ = usage.try_admit(100));
        _ = usage.try_admit(100);
        other.join().unwrap();
        usage.check(102);
    });
}

/// Another thread keeps releasing bytes into a shard, while the main thread puts the usage above the limit in each of
/// three ways.
#[test]
fn no_precharge_can_be_reserved_once_the_limit_is_exceeded() {
    let calls: [fn(&Shared<Usage>); 3] = [
        |usage| usage.change(BIG),
        |usage| usage.try_admit(100).unwrap(),
        |usage| usage.set_limit(2).unwrap(),
    ];
    for exceed_limit in calls {
        model(1, move || {
            let usage = sharded_tracker();
            usage.change(8);
            assert!(usage.is_sharded());
            let other =
                spawn(0, &usage, |usage| [-1, -2].into_iter().for_each(|change| usage.change(change)));
            exceed_limit(&usage);
            assert!(usage.try_reserve(1).is_err());
            other.join().unwrap();
        });
    }
}
