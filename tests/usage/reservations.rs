//! Merging reservations neither loses bytes nor releases them twice.

use super::tracker;
use queuecore::Error;

#[test]
fn merged_bytes_are_released_once_by_their_new_owner() {
    let usage = tracker(100, None);
    let mut batch = usage.try_acquire_owned(60).unwrap();
    let mut message = usage.try_acquire(40).unwrap();
    batch.merge(&mut message).unwrap();
    assert_eq!((batch.bytes(), message.bytes()), (100, 0));
    drop(message);
    assert_eq!(usage.bytes(), 100);
    drop(batch);
    assert_eq!(usage.bytes(), 0);
}

#[test]
fn bytes_cannot_move_to_a_different_tracker() {
    let parent = tracker(100, None);
    for other in [tracker(100, None), tracker(100, Some(&parent))] {
        let (mut ours, mut theirs) = (parent.try_acquire(60).unwrap(), other.try_acquire(30).unwrap());
        let result = ours.merge(&mut theirs);
        assert!(matches!(result, Err(Error::Misuse(..))), "{result:?}");
        assert_eq!((ours.bytes(), theirs.bytes()), (60, 30));
        drop((ours, theirs));
        assert_eq!((parent.bytes(), other.bytes()), (0, 0));
    }
}

#[test]
fn a_merge_cannot_exceed_the_largest_amount() {
    let usage = tracker(0, None);
    let (mut largest, mut one) = (usage.adopt(1 << 56).unwrap(), usage.adopt(1).unwrap());
    let result = largest.merge(&mut one);
    assert_eq!((largest.detach(), one.detach()), (1 << 56, 1));
    assert!(matches!(result, Err(Error::Invalid { .. })), "{result:?}");
}
