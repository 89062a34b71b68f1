//! Models of waiting requests and listeners, and of trackers that are closed or dropped while a request waits.

use super::*;
use crate::sync::{AtomicU64, Mutex};
use crate::usage::Submitted;
use std::sync::Arc;

#[test]
fn the_ticket_is_stored_before_the_callback_runs() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(8);
        let ticket = Arc::new(AtomicU64::new(0));
        let seen = ticket.clone();
        let other = spawn(1, &usage, |usage| usage.change(-8));
        let callback = move |_| assert_ne!(seen.load(SeqCst), 0);
        _ = usage.call_back(Goal::Reserve(5), callback, |number| ticket.store(number, SeqCst)).unwrap();
        other.join().unwrap();
        usage.check(5);
    });
}

/// The older request never fits. Only the alarm of the sleeping thread can notice the stall.
#[test]
fn a_sleeper_is_granted_after_the_first_in_line_stalls() {
    let_time_run();
    model(1, || {
        let usage = tracker(10, None);
        usage.change(10);
        let ticket = usage.reserve_async(8, |_| {}).unwrap().ticket().unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-4));
        usage.reserve(3, None).unwrap();
        other.join().unwrap();
        usage.cancel(ticket).unwrap();
        usage.check(9);
    });
}

fn check_that_a_release_wakes_a_sleeper() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(8);
        let other = spawn(1, &usage, |usage| {
            usage.change(-1);
            usage.change(-3);
        });
        usage.reserve(5, None).unwrap();
        other.join().unwrap();
        usage.check(9);
    });
}

#[test]
fn a_release_wakes_a_sleeper_in_its_first_10_ms() {
    check_that_a_release_wakes_a_sleeper();
}

#[test]
fn a_release_wakes_a_sleeper_after_its_first_10_ms() {
    let_time_run();
    check_that_a_release_wakes_a_sleeper();
}

#[test]
fn a_release_into_a_shard_wakes_a_sleeper() {
    let_time_run();
    model(1, || {
        let usage = sharded_tracker();
        usage.change(4);
        let other = spawn(1, &usage, |usage| {
            usage.change(-3);
            usage.change(-2);
        });
        usage.reserve(BIG as u64 - 1, None).unwrap();
        other.join().unwrap();
        usage.check(BIG);
    });
}

/// Two requests wait, and the thread that grants the first one is also responsible for granting the second.
#[test]
fn one_release_grants_two_requests() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(10);
        let is_pending = usage.reserve_async(4, |result| result.unwrap()).unwrap().ticket().is_some();
        assert!(is_pending);
        let other = spawn(1, &usage, |usage| usage.reserve(4, None).unwrap());
        usage.change(-9);
        other.join().unwrap();
        usage.check(9);
    });
}

#[test]
fn a_sleeper_that_was_overtaken_is_woken_again() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(5);
        let other = spawn(1, &usage, |usage| usage.reserve(8, None).unwrap());
        usage.change(-5);
        if usage.try_reserve(4).is_ok() {
            usage.change(-4);
        }
        other.join().unwrap();
        usage.check(8);
    });
}

/// Both levels lack space. The other thread first releases bytes at the parent, and then at the child, which releases
/// them at the parent too.
#[test]
fn a_sleeper_moves_between_two_levels() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(8, Some(&parent));
        child.change(6);
        parent.change(3);
        let other = spawn(1, &child, |child| {
            let parent = child.parent().unwrap();
            parent.change(-3);
            child.change(-6);
        });
        child.reserve(8, None).unwrap();
        other.join().unwrap();
        child.check(8);
        parent.check(8);
    });
}

/// The child briefly counts the bytes that its parent refuses, which can make another request wait at the child.
#[test]
fn a_refusal_by_the_parent_wakes_a_sleeper_at_the_child() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(10, Some(&parent));
        parent.change(4);
        let other = spawn(1, &child, |child| assert!(child.try_reserve(7).is_err()));
        child.reserve(5, None).unwrap();
        other.join().unwrap();
        child.check(5);
        parent.check(9);
    });
}

#[test]
fn a_listener_sees_a_chain_of_values() {
    model(1, || {
        let usage = tracker(10, None);
        let last = Arc::new(AtomicU64::new(0));
        let seen = last.clone();
        let listener = move |old: i32, new: i32| assert_eq!(seen.swap(new as u64, SeqCst), old as u64);
        usage.listen(listener).unwrap();
        let other = spawn(1, &usage, |usage| {
            usage.change(1);
            usage.change(-1);
        });
        usage.change(2);
        other.join().unwrap();
        assert_eq!(last.load(SeqCst), 20);
        usage.check(2);
    });
}

/// The broker holds a lock that only the request's callback takes, so `stop_listening` must not wait for that callback.
#[test]
fn removing_a_listener_waits_for_its_call_alone() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(10);
        let broker = Arc::new((Mutex::new(()), AtomicU64::new(0)));
        let (locking, listening) = (broker.clone(), broker.clone());
        _ = usage.reserve_async(1, move |_| drop(sync::lock(&locking.0))).unwrap();
        usage
            .listen(move |_, _| {
                assert_eq!(listening.1.fetch_add(1, SeqCst) & 8, 0, "a call after the end");
            })
            .unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-5));
        // Take the lock only once the listener has run. Before that, this thread may have to run the request's callback
        // itself.
        let guard = (broker.1.load(SeqCst) > 0).then(|| sync::lock(&broker.0));
        usage.stop_listening();
        broker.1.fetch_add(8, SeqCst);
        drop(guard);
        other.join().unwrap();
        usage.check(6);
    });
}

/// Either the callback runs and has returned, or `cancel` has prevented it.
#[test]
fn a_request_is_cancelled_while_it_succeeds() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(8);
        let calls = Arc::new(AtomicU64::new(0));
        let counter = calls.clone();
        let callback = move |result: Result<()>| {
            result.unwrap();
            counter.fetch_add(1, SeqCst);
        };
        let ticket = usage.reserve_async(5, callback).unwrap().ticket().unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-8));
        let is_cancelled = usage.cancel(ticket).is_ok();
        assert_eq!(calls.load(SeqCst), u64::from(!is_cancelled));
        other.join().unwrap();
        usage.check(if is_cancelled { 0 } else { 5 });
    });
}

/// A request above the new limit must not look as if it fitted when the usage is negative.
#[test]
fn the_limit_is_lowered_below_a_request() {
    model(1, || {
        let usage = tracker(10, None);
        usage.allow_negative();
        usage.change(8);
        let calls = Arc::new(AtomicU64::new(0));
        let counter = calls.clone();
        let callback = move |result: Result<()>| _ = counter.fetch_add(1 + u64::from(result.is_ok()), SeqCst);
        usage.reserve_async(9, callback).unwrap().ticket().unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-20));
        usage.set_limit(5).unwrap();
        other.join().unwrap();
        usage.check(if calls.load(SeqCst) == 2 { -3 } else { -12 });
    });
}

#[test]
fn a_low_watermark_notification_is_not_lost() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(8);
        let calls = Arc::new(AtomicU64::new(0));
        let counter = calls.clone();
        let other = spawn(1, &usage, |usage| usage.change(-4));
        let request = usage.notify_below(50, move |_| _ = counter.fetch_add(1, SeqCst)).unwrap();
        other.join().unwrap();
        assert_eq!(calls.load(SeqCst), u64::from(request != Submitted::Done));
        usage.check(4);
    });
}

#[test]
fn a_wait_fails_when_the_parent_stops() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(5, Some(&parent));
        child.change(5);
        let other = spawn(1, &parent, |parent| parent.stop());
        assert_eq!(child.reserve(1, None), Err(Error::Stopped));
        other.join().unwrap();
        child.check(5);
    });
}

#[test]
fn a_dropped_request_keeps_no_bytes() {
    model(2, || {
        let usage = tracker(10, None);
        usage.change(10);
        let pending = Pending::new(&usage, Goal::Reserve(4), Requester::Broker, || ()).unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-10));
        drop(pending);
        other.join().unwrap();
        usage.check(0);
    });
}

/// A call at the root grants or fails a request of the leaf, while the broker closes the leaf and its parent. The
/// broker must be the one to drop their last pointers, so their bytes have left the root when it has done so.
#[test]
fn no_pin_outlasts_a_closed_tracker() {
    let calls: [fn(&Shared<Usage>); 3] =
        [|root| root.change(-9), Shared::stop, |root| root.set_limit(2).unwrap()];
    for (call, left) in calls.into_iter().zip([0, 9, 9]) {
        model(1, move || {
            let root = tracker(10, None);
            let middle = tracker(0, Some(&root));
            let leaf = tracker(0, Some(&middle));
            root.change(9);
            middle.change(1);
            _ = leaf.reserve_async(4, |_| {}).unwrap();
            let other = spawn(1, &root, call);
            [middle, leaf].into_iter().for_each(|level| level.close());
            assert_eq!(root.bytes() % 9, 0);
            other.join().unwrap();
            root.check(left);
        });
    }
}

#[test]
fn the_older_of_two_admits_is_granted() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(10, Some(&parent));
        child.change(10);
        let ask = |usage| Pending::new(usage, Goal::Admit(10), Requester::Broker, || ()).unwrap();
        let (older, younger) = (ask(&parent), ask(&child));
        let other = spawn(1, &child, |child| child.change(-1));
        child.change(-1);
        other.join().unwrap();
        assert!(older.is_granted() && !younger.is_granted());
    });
}

/// Returns a request for so many bytes that it fills both levels, so that no second one can be granted.
fn large_admit(usage: &Shared<Usage>) -> Pending {
    Pending::new(usage, Goal::Admit(20), Requester::Broker, || ()).unwrap()
}

/// A release at the child makes this thread move the older request to the parent, which is still full. Meanwhile, the
/// other thread frees the parent and sends the producer's next message.
#[test]
fn a_new_admit_does_not_overtake_one_that_moves_to_the_parent() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(5, Some(&parent));
        child.change(5);
        parent.change(6);
        let older = large_admit(&child);
        let other = spawn(1, &child, |child| {
            child.parent().unwrap().change(-6);
            assert!(
                child.admit_async(20, |_| {}).unwrap().ticket().is_some(),
                "the newer request was granted first"
            );
        });
        child.change(-1);
        other.join().unwrap();
        assert!(older.is_granted());
        drop(older);
        child.check(24);
    });
}

/// The older request waits at the parent, and the newer one at the child, which has filled up since. A release at the
/// parent makes this thread move the older request to the child, while the other thread frees the child.
#[test]
fn a_queued_admit_does_not_overtake_one_that_moves_to_the_child() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(5, Some(&parent));
        parent.change(10);
        let older = large_admit(&child);
        child.change(5);
        let newer = large_admit(&child);
        let other = spawn(1, &child, |child| child.change(-1));
        parent.change(-10);
        other.join().unwrap();
        assert!(!newer.is_granted(), "the newer request was granted first");
        assert!(older.is_granted());
        drop(older);
        assert!(newer.is_granted());
        drop(newer);
        child.check(4);
    });
}

/// If an immediate grant made another `admit` wait, each one would force the next onto the slow path, long after the
/// tracker has stopped being full.
#[test]
fn an_admit_that_is_granted_at_once_does_not_make_another_wait() {
    model(1, || {
        let parent = tracker(100, None);
        let child = tracker(0, Some(&parent));
        let other = spawn(1, &child, |child| assert_eq!(child.admit_async(1, |_| {}), Ok(Submitted::Done)));
        let request = large_admit(&child);
        other.join().unwrap();
        drop(request);
        assert_eq!(child.stats().waits, 1);
        child.check(1);
    });
}

#[test]
fn a_child_that_is_dropped_during_a_grant_leaves_no_bytes() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(0, Some(&parent));
        parent.change(9);
        child.change(1);
        _ = child.reserve_async(4, |_| {}).unwrap();
        let other = spawn(1, &parent, |parent| parent.change(-9));
        drop(child);
        other.join().unwrap();
        parent.check(0);
    });
}

#[test]
fn small_queues_share_one_sixteenth() {
    model(1, || {
        let parent = tracker(256, None);
        let children = [(); 17].map(|()| tracker(0, Some(&parent)));
        parent.change(256);
        let ticket = parent.reserve_async(200, |_| {}).unwrap().ticket().unwrap();
        assert!(parent.try_reserve(1).is_err());
        parent.change(-100);
        children[2..].iter().for_each(|child| child.try_reserve(1).unwrap());
        let other = spawn(1, &children[0], |child| _ = child.try_reserve(1));
        _ = children[1].try_reserve(1);
        other.join().unwrap();
        parent.cancel(ticket).unwrap();
        parent.check(156 + 16);
    });
}
