//! Models of the C interface's steps on up to three levels, which race with each other and with calls of the Rust API.

use super::*;
use crate::usage::per_message::Next;

/// Takes the same steps as `qc_usage_increase` and `qc_usage_decrease`.
fn change_in_steps(usage: &Shared<Usage>, change: i64) {
    let mut next = usage.add_to_slots(change);
    let changed = loop {
        next = match next {
            Next::Done => break Changed::Done,
            Next::Slots(level) => level.add_to_slots(change),
            Next::Totals(level) => level.add_to_totals(change),
            Next::Shard(level, unit) => level.add_to_shard(change, unit),
            Next::Finish(level, slow_path) => break level.finish_adding(change, slow_path),
            Next::WithCalls(level) => break level.add_with_calls(change),
        };
    };
    usage.run_wakeups(changed.wakeups());
}

/// Takes the same steps as `qc_usage_is_full`.
fn is_full_in_steps(usage: &Usage) -> bool {
    let level = usage.first_in_exact_mode().and_then(Usage::first_possibly_full);
    level.is_some_and(|level| level.is_clearly_full() || level.is_full())
}

/// Builds a chain of `levels` trackers that starts with `root`, and returns the leaf. Only the root has a limit.
fn leaf_of(root: &Shared<Usage>, levels: usize) -> Shared<Usage> {
    (1..levels).fold(root.clone(), |parent, _| tracker(0, Some(&parent)))
}

#[test]
fn the_thread_that_fills_the_root_sees_it_at_any_depth() {
    for levels in 1..=3 {
        model(1, move || {
            let root = tracker(10, None);
            let leaf = leaf_of(&root, levels);
            leaf.change(5);
            let other = spawn(1, &leaf, |leaf| [2, -2].into_iter().for_each(|change| leaf.change(change)));
            change_in_steps(&leaf, 5);
            assert!(is_full_in_steps(&leaf));
            change_in_steps(&leaf, -5);
            assert!(!is_full_in_steps(&leaf));
            other.join().unwrap();
            leaf.check(5);
            root.check(5);
        });
    }
}

#[test]
fn a_release_wakes_a_sleeper_at_the_root() {
    for levels in 2..=3 {
        model(1, move || {
            let root = tracker(10, None);
            let leaf = leaf_of(&root, levels);
            leaf.change(8);
            let other = spawn(1, &leaf, |leaf| change_in_steps(leaf, -4));
            root.reserve(5, None).unwrap();
            other.join().unwrap();
            leaf.check(4);
            root.check(9);
        });
    }
}

#[test]
fn draining_the_roots_shards_loses_no_change() {
    for levels in 1..=3 {
        model(1, move || {
            let root = sharded_tracker();
            let leaf = leaf_of(&root, levels);
            let other =
                spawn(1, &leaf, |leaf| [4, -3].into_iter().for_each(|change| change_in_steps(leaf, change)));
            change_in_steps(&leaf, BIG - 2);
            assert!(is_full_in_steps(&leaf));
            other.join().unwrap();
            root.check(BIG + 1);
        });
    }
}

#[test]
fn a_change_in_a_childs_shard_reaches_the_root_and_wakes_its_sleeper() {
    model(1, || {
        let root = tracker(10, None);
        let leaf = tracker(BIG, Some(&root));
        leaf.change(8);
        leaf.make_sharded();
        let other = spawn(1, &leaf, |leaf| change_in_steps(leaf, -3));
        root.reserve(5, None).unwrap();
        other.join().unwrap();
        leaf.check(5);
        root.check(10);
    });
}
