//! Models of the two invariants in `excess_release.rs`.

use super::*;

fn pass_message(usage: &Shared<Usage>, bytes: u64) -> Result<()> {
    usage.increase(bytes)?;
    usage.decrease(bytes)
}

/// The reader can sum one shard before an increase, and the other after the matching decrease.
#[test]
fn a_correct_program_is_never_corrected() {
    model(2, || {
        let usage = sharded_tracker();
        usage.change(-2);
        let other = spawn(0, &usage, |usage| {
            usage.increase(3).unwrap();
            on(1, || usage.decrease(3).unwrap());
        });
        assert!(usage.bytes() >= 0);
        other.join().unwrap();
        usage.check(0);
        assert_eq!(usage.stats().excess_releases, 0);
    });
}

/// The excess release can take the other thread's bytes at the child before they have reached the root.
#[test]
fn an_excess_release_beside_a_correct_thread_leaves_no_bytes() {
    for excess in [3, 5] {
        model(1, move || {
            let root = tracker(10, None);
            let queue = tracker(0, Some(&root));
            let other = spawn(1, &queue, |queue| _ = pass_message(queue, 3));
            _ = queue.decrease(excess);
            other.join().unwrap();
            assert_eq!((queue.counter.usage(), root.counter.usage()), (0, 0));
            assert!(root.stats().excess_releases > 0);
        });
    }
}

#[test]
fn an_excess_release_that_races_with_a_drain_is_corrected() {
    model(1, || {
        let usage = sharded_tracker();
        let other = spawn(1, &usage, |usage| _ = usage.decrease(3));
        usage.set_limit(2 * BIG as u64).unwrap();
        other.join().unwrap();
        assert_eq!((usage.bytes(), usage.stats().excess_releases), (0, 1));
    });
}

/// Java's `close` can subtract bytes that have not reached the root yet, or that another thread is about to release.
/// That thread then clears the tracker again.
#[test]
fn closing_a_tracker_during_a_change_is_no_excess_release() {
    for change in [3, -3] {
        model(2, move || {
            let root = tracker(10, None);
            let queue = tracker(0, Some(&root));
            queue.change(3);
            let other = spawn(1, &queue, move |queue| queue.change(change));
            queue.close();
            queue.clear_closed();
            other.join().unwrap();
            queue.clear_closed();
            assert_eq!((queue.bytes(), root.bytes(), root.stats().excess_releases), (0, 0, 0));
        });
    }
}
