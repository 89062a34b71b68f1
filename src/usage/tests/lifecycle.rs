//! Tests the paths of a request that need a simulated clock, or an interleaving that the public API cannot force.

use super::simulated::{pass_time, simulated_tracker};
use super::traffic::request;
use super::*;
use std::thread;

/// Holding the broker's lock pauses the reserving thread after it has seen free space in `tenant`, and before it counts
/// anything.
#[test]
fn a_reservation_that_loses_its_space_at_a_parent_rolls_back_the_levels_below() {
    for _ in 0..5 {
        let broker = simulated_tracker(100, None);
        let tenant = simulated_tracker(100, Some(&broker));
        let queue = simulated_tracker(0, Some(&tenant));
        broker.increase(100).unwrap();
        thread::scope(|scope| {
            let _locked = broker.lock();
            scope.spawn(|| assert!(queue.try_reserve(10).is_err()));
            // If the spawned thread takes longer than this sleep, the reservation fails its first check, and the test
            // still passes.
            thread::sleep(Duration::from_millis(2));
            _ = tenant.counter.add(100, sync::current_cpu());
            _ = broker.counter.add(-100, sync::current_cpu());
        });
        assert_eq!((queue.bytes(), tenant.bytes(), broker.bytes()), (0, 100, 0));
    }
}

#[test]
fn a_request_is_granted_when_the_last_byte_that_it_needs_is_released() {
    let usage = simulated_tracker(2000, None);
    usage.increase(2000).unwrap();
    let before_new_limit = request(&usage, 1000);
    usage.set_limit(1000).unwrap();
    let after_new_limit = request(&usage, 1000);
    for is_granted in [before_new_limit, after_new_limit] {
        usage.set_bytes(1).unwrap();
        assert!(!is_granted());
        usage.decrease(1).unwrap();
        assert!(is_granted());
    }
    let below = Pending::new(&usage, Goal::Below(50), Requester::Broker, || {}).unwrap();
    usage.set_bytes(500).unwrap();
    assert!(!below.is_granted());
    usage.decrease(1).unwrap();
    assert!(below.is_granted());
}

#[test]
fn each_level_counts_the_waits_for_space_and_their_time() {
    let broker = simulated_tracker(100, None);
    let queue = simulated_tracker(100, Some(&broker));
    queue.increase(100).unwrap();
    _ = (request(&queue, 10), request(&queue, 10), queue.notify_below(50, drop).unwrap());
    pass_time(7);
    queue.decrease(100).unwrap();
    broker.stop();
    assert_eq!(queue.reserve(100, None), Err(Error::Stopped));
    for stats in [queue.stats(), broker.stats()] {
        assert_eq!((stats.waiting, stats.waits, stats.waited), (0, 2, Duration::from_millis(14)));
    }
}

#[test]
fn a_callback_may_undo_a_stop_or_a_new_limit_and_repeat_its_request() {
    let endings: [fn(&Shared<Usage>); 2] = [|usage| usage.stop(), |usage| usage.set_limit(1).unwrap()];
    for end_request in endings {
        let usage = simulated_tracker(100, None);
        usage.increase(100).unwrap();
        let same_usage = usage.clone();
        let callback = move |_| {
            same_usage.start();
            same_usage.set_limit(100).unwrap();
            _ = request(&same_usage, 20);
        };
        _ = usage.reserve_async(10, callback).unwrap();
        end_request(&usage);
        usage.decrease(100).unwrap();
        assert_eq!(usage.bytes(), 20);
    }
}

/// The reserving thread sees that the tenant is below 90 %, finds the broker full, and waits for the broker's lock to
/// retry. Meanwhile, the test raises the tenant to 90 % and empties the broker. The thread then charges the queue, is
/// refused by the tenant, and must roll back. A thread that starts late is refused earlier, and the test passes too.
#[test]
fn a_page_that_loses_its_space_below_a_threshold_rolls_back_the_levels_below() {
    for _ in 0..5 {
        let broker = simulated_tracker(100, None);
        let tenant = simulated_tracker(100, Some(&broker));
        let queue = simulated_tracker(0, Some(&tenant));
        broker.increase(100).unwrap();
        thread::scope(|scope| {
            let _locked = broker.lock();
            let page = Goal::Page { bytes: 10, start: 90, end: 100 };
            let queue = &queue;
            scope.spawn(move || assert!(queue.reserve_exactly(page).is_err()));
            thread::sleep(Duration::from_millis(2));
            _ = tenant.counter.add(90, sync::current_cpu());
            _ = broker.counter.add(-100, sync::current_cpu());
        });
        assert_eq!((queue.bytes(), tenant.bytes(), broker.bytes()), (0, 90, 0));
    }
}

/// The test holds the locks of both trackers, so the counting thread would block if it needed either of them.
#[test]
fn far_from_limits_and_thresholds_a_count_takes_no_lock() {
    let broker = tracker(1 << 30, None);
    let queue = tracker(1 << 29, Some(&broker));
    let (done, is_done) = std::sync::mpsc::channel();
    thread::scope(|scope| {
        let _locked = (queue.lock(), broker.lock_inside_timer());
        scope.spawn(|| {
            sync::SIMULATED_CPU.set(Some(0));
            for _ in 0..10_000 {
                queue.increase(1024).unwrap();
                queue.try_reserve(1024).unwrap();
                assert!(!queue.is_full() && queue.is_below(70));
                queue.decrease(2048).unwrap();
            }
            done.send(()).unwrap();
        });
        assert_eq!(is_done.recv_timeout(Duration::from_secs(60)), Ok(()));
    });
}
