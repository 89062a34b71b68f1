//! What people who run brokers ran into with memory counters. The names in brackets say where.

use super::common::sampled;
use super::tracker;
use queuecore::usage::Usage;
use queuecore::{Error, Shared};
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Barrier};
use std::thread;
use std::time::Duration;

/// Waits until so many requests are registered.
fn await_waiting(usage: &Shared<Usage>, count: u64) {
    while usage.stats().waiting != count {
        thread::yield_now();
    }
}

/// [opencast 2964]
#[test]
fn a_child_is_full_with_its_parent() {
    let parent = tracker(1_503_238_554, None);
    let child = tracker(1_503_238_554, Some(&parent));
    child.increase(366_732_408).unwrap();
    parent.increase(1_503_321_772 - 366_732_408).unwrap();
    assert_eq!((child.percent(), parent.percent()), (24, 100));
    assert!(child.is_full());
}

/// [pulsar 26469]
#[test]
fn a_second_release_never_admits_more_than_the_limit() {
    let usage = tracker(1000, None);
    usage.increase(100).unwrap();
    usage.decrease(100).unwrap();
    assert!(matches!(usage.decrease(100), Err(Error::Misuse(..))));
    assert_eq!((usage.bytes(), usage.percent()), (0, 0));
    assert!(matches!(usage.try_reserve(1050), Err(Error::Full { .. })));
    assert!(matches!(usage.reserve(1050, None), Err(Error::Full { .. })));
    usage.try_reserve(1000).unwrap();
    assert!(matches!(usage.try_reserve(1), Err(Error::Full { .. })));
}

/// [datafusion 4328, comet 6127]
#[test]
fn free_space_never_wraps_around() {
    let usage = tracker(100, None);
    usage.increase(100).unwrap();
    usage.increase(50).unwrap();
    assert_eq!(usage.percent(), 150);
    assert!(usage.try_reserve(20).is_err());
}

/// [golang 80183, pulsar 21804]
#[test]
fn amounts_out_of_range_change_nothing() {
    let usage = tracker(100, None);
    usage.increase(100).unwrap();
    for bytes in [u64::MAX, 1 << 63, (1 << 56) + 1] {
        assert!(matches!(usage.increase(bytes), Err(Error::Invalid { .. })));
        assert!(matches!(usage.decrease(bytes), Err(Error::Invalid { .. })));
        assert!(matches!(usage.try_reserve(bytes), Err(Error::Invalid { .. })));
        assert!(matches!(usage.set_limit(bytes), Err(Error::Invalid { .. })));
    }
    usage.increase(0).unwrap();
    usage.decrease(0).unwrap();
    usage.try_reserve(0).unwrap();
    assert_eq!((usage.bytes(), usage.limit()), (100, 100));
}

/// [pulsar 10142, 16002]
#[test]
fn no_wake_up_is_lost() {
    let usage = tracker(1, None);
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                for _ in 0..sampled(100_000) {
                    usage.reserve(1, None).unwrap();
                    usage.decrease(1).unwrap();
                }
            });
        }
    });
    assert_eq!(usage.bytes(), 0);
}

/// [kafka 1314, 1304]
#[test]
fn waits_time_out_once_for_all_levels_and_leave_nothing() {
    let parent = tracker(10, None);
    let child = tracker(10, Some(&parent));
    child.increase(10).unwrap();
    thread::scope(|scope| {
        for _ in 0..20 {
            scope.spawn(|| {
                for _ in 0..50 {
                    assert_eq!(child.reserve(1, Some(Duration::from_millis(5))), Err(Error::Timeout));
                }
            });
        }
    });
    assert_eq!((parent.stats().waiting, child.stats().waiting, child.stats().waits), (0, 0, 1000));
}

/// [netty 4739]
#[test]
fn the_last_report_is_the_final_state() {
    for _ in 0..200 {
        let usage = tracker(1000, None);
        // If both changes are seen as one, there is nothing to report.
        let last = Arc::new(AtomicI32::new(99));
        let seen = last.clone();
        usage.increase(990).unwrap();
        usage.listen(move |_, new| seen.store(new, SeqCst)).unwrap();
        let start = Barrier::new(2);
        thread::scope(|scope| {
            scope.spawn(|| {
                start.wait();
                usage.increase(20).unwrap();
            });
            start.wait();
            usage.decrease(20).unwrap();
        });
        assert!(!usage.is_full());
        assert_eq!((usage.percent(), last.load(SeqCst)), (99, 99));
    }
}

/// [netty 5743, 13389]
#[test]
fn the_limit_is_exact() {
    let usage = tracker(1000, None);
    usage.increase(999).unwrap();
    assert_eq!((usage.percent(), usage.is_full()), (99, false));
    usage.try_reserve(1).unwrap();
    assert_eq!((usage.percent(), usage.is_full()), (100, true));
    assert!(usage.try_reserve(1).is_err());
    usage.decrease(1).unwrap();
    assert_eq!((usage.percent(), usage.is_full()), (99, false));
}

/// [pulsar 15737]
#[test]
fn a_listener_may_release_memory() {
    let usage = tracker(100, None);
    let (depth, last) = (Arc::new(AtomicI32::new(0)), Arc::new(AtomicI32::new(0)));
    let (listened, inner, seen) = (usage.clone(), depth.clone(), last.clone());
    let listener = move |_, new| {
        assert_eq!(inner.fetch_add(1, SeqCst), 0, "no recursion");
        seen.store(new, SeqCst);
        if new >= 90 {
            listened.decrease(10).unwrap();
        }
        inner.fetch_sub(1, SeqCst);
    };
    usage.listen(listener).unwrap();
    usage.increase(100).unwrap();
    assert_eq!((usage.bytes(), last.load(SeqCst), depth.load(SeqCst)), (80, 80, 0));
    usage.stop_listening();
}

#[test]
fn a_panic_in_a_callback_ends_there() {
    let usage = tracker(100, None);
    usage.listen(|_, new| assert!(new < 50, "a test")).unwrap();
    usage.increase(60).unwrap();
    usage.decrease(20).unwrap();
    assert_eq!(usage.percent(), 40);
}

/// [activemq 778]
#[test]
fn children_take_their_bytes_with_them() {
    let parent = tracker(1 << 20, None);
    for _ in 0..10_000 {
        tracker(0, Some(&parent)).increase(100).unwrap();
    }
    assert_eq!((parent.bytes(), parent.percent()), (0, 0));
}

/// [velox 4785]
#[test]
fn races_with_refusals_leave_nothing() {
    let parent = tracker(100, None);
    let children = [tracker(80, Some(&parent)), tracker(80, Some(&parent))];
    thread::scope(|scope| {
        for child in [&children[0], &children[0], &children[1], &children[1]] {
            scope.spawn(|| {
                for _ in 0..20_000 {
                    if child.try_reserve(60).is_ok() {
                        child.decrease(60).unwrap();
                    }
                }
            });
        }
    });
    assert_eq!((parent.bytes(), children[0].bytes(), children[1].bytes()), (0, 0, 0));
}

/// [XFS, 2010]
#[test]
fn credit_of_other_threads_hides_nothing() {
    let usage = tracker(100_000, None);
    let start = Barrier::new(8);
    let count = AtomicU64::new(0);
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                for _ in 0..10_000 {
                    usage.increase(1).unwrap();
                    usage.decrease(1).unwrap();
                }
                if start.wait().is_leader() {
                    usage.increase(99_999).unwrap();
                }
                start.wait();
                count.fetch_add(usage.try_reserve(1).is_ok().into(), SeqCst);
            });
        }
    });
    assert_eq!((count.load(SeqCst), usage.bytes()), (1, 100_000));
}

#[test]
fn an_idle_destination_does_not_block_others() {
    let parent = tracker(1 << 20, None);
    let (idle, busy) = (tracker(0, Some(&parent)), tracker(0, Some(&parent)));
    idle.increase((1 << 20) / 100 * 99).unwrap();
    busy.reserve(1024, Some(Duration::ZERO)).unwrap();
}

#[test]
fn a_wait_needs_space_on_both_levels() {
    let parent = tracker(100, None);
    let child = tracker(50, Some(&parent));
    child.increase(50).unwrap();
    parent.increase(50).unwrap();
    thread::scope(|scope| {
        let waiter = scope.spawn(|| child.wait_for_space(None));
        await_waiting(&parent, 1);
        parent.decrease(20).unwrap();
        thread::sleep(Duration::from_millis(20));
        assert_eq!(parent.stats().waiting, 1, "the child is still full");
        child.decrease(20).unwrap();
        waiter.join().unwrap().unwrap();
    });
}

/// Requests that are older than a few milliseconds come first.
#[test]
fn a_waiting_thread_is_not_starved() {
    let usage = tracker(6400, None);
    let is_done = AtomicU64::new(0);
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                while is_done.load(SeqCst) < 20 {
                    if usage.try_reserve(100).is_ok() {
                        thread::yield_now();
                        usage.decrease(100).unwrap();
                    }
                }
            });
        }
        usage.increase(6200).unwrap();
        for _ in 0..20 {
            usage.reserve(100, None).unwrap();
            usage.decrease(100).unwrap();
            is_done.fetch_add(1, SeqCst);
        }
    });
    assert_eq!(usage.bytes(), 6200);
}

/// Otherwise it would sleep beside free space, while new reservations of the same size succeed.
#[test]
fn a_small_request_passes_one_that_is_too_large() {
    let usage = tracker(6400, None);
    usage.increase(6400).unwrap();
    let [large, small] = [5000, 10].map(|bytes| {
        let calls = Arc::new(AtomicU64::new(0));
        let counter = calls.clone();
        let ticket = usage.reserve_async(bytes, move |_| _ = counter.fetch_add(1, SeqCst)).unwrap().ticket();
        assert!(ticket.is_some());
        calls
    });
    usage.decrease(3000).unwrap();
    assert_eq!((large.load(SeqCst), small.load(SeqCst)), (0, 1));
    usage.decrease(3400).unwrap();
    assert_eq!((large.load(SeqCst), usage.bytes()), (1, 5010));
}

#[test]
fn new_requests_leave_what_is_held_back_for_older_ones() {
    let usage = tracker(6400, None);
    usage.increase(6400).unwrap();
    assert!(usage.reserve_async(100, |_| {}).unwrap().ticket().is_some());
    let ticket = usage.reserve_async(50, |_| {}).unwrap().ticket().unwrap();
    usage.decrease(60).unwrap();
    usage.decrease(40).unwrap();
    assert_eq!(usage.bytes(), 6400);
    usage.cancel(ticket).unwrap();
}

/// The broker frees the callback's data as soon as `cancel` has returned.
#[test]
fn a_cancel_waits_for_the_callback_that_stop_runs() {
    let usage = tracker(100, None);
    usage.increase(100).unwrap();
    let (started, ended) = (Arc::new(Barrier::new(2)), Arc::new(AtomicU64::new(0)));
    let (start, end) = (started.clone(), ended.clone());
    let callback = move |result| {
        assert_eq!(result, Err(Error::Stopped));
        start.wait();
        thread::sleep(Duration::from_millis(20));
        end.store(1, SeqCst);
    };
    let ticket = usage.reserve_async(1, callback).unwrap().ticket().unwrap();
    thread::scope(|scope| {
        scope.spawn(|| usage.stop());
        started.wait();
        assert!(matches!(usage.cancel(ticket), Err(Error::NotFound { .. })));
        assert_eq!(ended.load(SeqCst), 1);
    });
}

/// The tracker calls back one after the other. So nobody would end this wait.
#[test]
fn a_wait_inside_a_callback_is_an_error() {
    let usage = tracker(100, None);
    let (waiting, errors) = (usage.clone(), Arc::new(AtomicU64::new(0)));
    let counter = errors.clone();
    let listener = move |_, _| {
        let result = waiting.reserve(1, None);
        counter.fetch_add(matches!(result, Err(Error::Misuse(..))).into(), SeqCst);
    };
    usage.listen(listener).unwrap();
    usage.increase(100).unwrap();
    assert_eq!(errors.load(SeqCst), 1);
    usage.stop_listening();
}
