//! Tests a tracker's size, and the cost of waiting requests. `random.rs` also limits the depth of their search tree.

use super::simulated::simulated_tracker;
use super::waiting::search_keys::Keys;
use super::waiting::treap::{Node, Treap};
use super::*;
use std::cell::Cell;
use std::thread;

/// `docs/usage.md` states this size.
#[test]
fn an_unused_tracker_does_not_outgrow_its_documented_size() {
    let heap = Heap::system().unwrap();
    let _usage = Usage::new(Options::default(), &heap).unwrap();
    assert!(heap.bytes() <= 780, "{} bytes", heap.bytes());
}

#[test]
fn finding_the_request_that_fits_does_not_scan_the_others() {
    let (mut tree, fitting) = (Treap::EMPTY, 5_000);
    for ticket in 0..10_000 {
        let keys = Keys { need: if ticket == fitting { 1 } else { 2 }, ..Keys::NONE };
        tree.insert(Node::new(ticket, keys, (), &Heap::default()).unwrap());
    }
    let comparisons = Cell::new(0);
    let fits = |keys: &Keys| {
        comparisons.set(comparisons.get() + 1);
        keys.need <= 1
    };
    assert_eq!(tree.oldest(fits).unwrap().ticket, fitting);
    assert_eq!(tree.newest(fits).unwrap().ticket, fitting);
    assert!(comparisons.get() < 300, "{} comparisons", comparisons.get());
}

/// The test holds the tracker's lock, so the counting thread would block if it looked at the waiting requests.
#[test]
fn a_request_that_is_far_from_fitting_does_not_make_counting_take_the_lock() {
    let usage = simulated_tracker(1000 << 20, None);
    usage.increase(500 << 20).unwrap();
    assert!(usage.reserve_async(600 << 20, |_| ()).unwrap().ticket().is_some());
    let (done, is_done) = std::sync::mpsc::channel();
    thread::scope(|scope| {
        let _locked = usage.lock();
        scope.spawn(|| {
            sync::SIMULATED_CPU.set(Some(0));
            for _ in 0..10_000 {
                usage.increase(1024).unwrap();
                usage.decrease(1024).unwrap();
            }
            done.send(()).unwrap();
        });
        assert_eq!(is_done.recv_timeout(Duration::from_secs(60)), Ok(()));
    });
}

/// The test holds the locks of both levels in turn, so the polling thread would block if it took one.
#[test]
fn polling_a_full_tracker_takes_no_lock_and_counts_each_refusal() {
    let root = tracker(100, None);
    let queue = tracker(0, Some(&root));
    queue.increase(100).unwrap();
    for level in [&queue, &root] {
        let (done, is_done) = std::sync::mpsc::channel();
        thread::scope(|scope| {
            let _locked = level.lock();
            scope.spawn(|| {
                done.send([queue.try_reserve(1), queue.try_admit(1)]).unwrap();
            });
            assert_eq!(is_done.recv_timeout(Duration::from_secs(60)), Ok([Err(full(100)); 2]));
        });
    }
    assert_eq!((queue.stats().refusals, root.stats().refusals), (4, 4));
    queue.check(100);
}
