//! Who is served, in the cases that hold at any speed. Tests that need a played clock are in `src/usage/tests`.

use super::tracker;
use queuecore::Shared;
use queuecore::usage::{Submitted, Usage};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;
const LIMIT: u64 = 64 * MIB;

/// Only turns a hang into a failure.
const HANG: Duration = Duration::from_secs(120);

/// Adds 1 to a number when the bytes are reserved.
fn request_into(usage: &Shared<Usage>, bytes: u64, served: &Arc<AtomicU64>) {
    let counter = served.clone();
    let submitted =
        usage.reserve_async(bytes, move |result| _ = counter.fetch_add(result.is_ok().into(), SeqCst));
    served.fetch_add((submitted.unwrap() == Submitted::Done).into(), SeqCst);
}

/// Returns a function that tells whether the request has been served.
fn request(usage: &Shared<Usage>, bytes: u64) -> impl Fn() -> bool + use<> {
    let served = Arc::default();
    request_into(usage, bytes, &served);
    move || served.load(SeqCst) == 1
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn one_decrease_serves_many_requests_in_order() {
    let usage = tracker(100_000, None);
    usage.increase(100_000).unwrap();
    let next = Arc::new(AtomicU64::new(0));
    for number in 0..100_000 {
        let next = next.clone();
        _ = usage
            .reserve_async(1, move |_| _ = next.compare_exchange(number, number + 1, SeqCst, SeqCst))
            .unwrap();
    }
    usage.decrease(100_000).unwrap();
    assert_eq!((next.load(SeqCst), usage.stats().waiting), (100_000, 0));
}

#[test]
fn a_stop_serves_nobody() {
    for stop in [Shared::<Usage>::stop, Shared::<Usage>::close] {
        let usage = tracker(6400, None);
        usage.increase(6340).unwrap();
        let (_large, small) = (request(&usage, 100), request(&usage, 50));
        let was_served = small();
        stop(&usage);
        assert_eq!((small(), usage.stats().waiting), (was_served, 0));
    }
}

#[test]
fn no_parent_holds_memory_for_a_request_that_waits_at_a_child() {
    let root = tracker(1000, None);
    let middle = tracker(100, Some(&root));
    let leaf = tracker(50, Some(&middle));
    middle.increase(100).unwrap();
    root.increase(1000).unwrap();
    let is_served = request(&leaf, 40);
    middle.decrease(100).unwrap();
    leaf.increase(50).unwrap();
    root.decrease(1000).unwrap();
    assert!(!is_served() && middle.try_reserve(50).is_ok());
}

#[test]
fn a_busy_listener_does_not_starve_requests() {
    let usage = tracker(100, None);
    usage.increase(100).unwrap();
    let (is_served, listened) = (request(&usage, 1), usage.clone());
    usage.listen(move |_, percent| _ = (percent > 0 && !is_served()).then(|| listened.decrease(1))).unwrap();
    usage.decrease(1).unwrap();
    assert!(usage.bytes() > 90);
    usage.close();
}

/// Small requests take each freed byte at once, so only a hold serves the thread. A busy machine may need several holds.
#[test]
fn a_sleeping_thread_is_served_at_a_tracker_that_stays_full() {
    for is_polling in [false, true] {
        let usage = tracker(LIMIT, None);
        usage.increase(LIMIT).unwrap();
        let (mut requested, mut freed) = (LIMIT / MIB, 0);
        let served = Arc::new(AtomicU64::new(requested));
        thread::scope(|scope| {
            let sleeper = scope.spawn(|| usage.reserve(30 * MIB, Some(HANG)).unwrap());
            while !sleeper.is_finished() {
                while is_polling && usage.try_reserve(MIB).is_ok() {
                    served.fetch_add(1, SeqCst);
                }
                while !is_polling && requested == served.load(SeqCst) {
                    requested += 1;
                    request_into(&usage, MIB, &served);
                }
                if freed < served.load(SeqCst) {
                    freed += 1;
                    usage.decrease(MIB).unwrap();
                }
            }
        });
        usage.close();
    }
}

/// No other call comes that could notice the stall.
#[test]
fn a_sleeping_thread_ends_a_hold_that_has_stalled() {
    let usage = tracker(LIMIT, None);
    usage.increase(LIMIT).unwrap();
    let (is_served, start) = (request(&usage, 30 * MIB), Instant::now());
    thread::scope(|scope| {
        scope.spawn(|| usage.reserve(KIB, Some(HANG)).unwrap());
        // Usually the first alarm of the thread is over by then, and the thread needs a second one.
        thread::sleep(Duration::from_millis(15));
        usage.decrease(24 * MIB).unwrap();
    });
    assert!(!is_served() && start.elapsed() < HANG);
    usage.close();
}

#[test]
fn nothing_is_held_from_a_wait_for_space() {
    let usage = tracker(LIMIT, None);
    usage.increase(LIMIT).unwrap();
    let (first, smaller, start) = (request(&usage, MIB), request(&usage, KIB), Instant::now());
    thread::scope(|scope| {
        scope.spawn(|| usage.wait_for_space(Some(HANG)).unwrap());
        while usage.stats().waiting < 3 {
            thread::yield_now();
        }
        // Neither request fits, so the hold cannot stall.
        usage.decrease(1).unwrap();
    });
    assert!(!first() && !smaller() && start.elapsed() < HANG);
    usage.close();
}
