//! Tests the rules that decide whether a new message is cached.

use super::*;
use crate::cursor::policy::caching::*;

/// Returns the parent's caching threshold for a message of 10 bytes, at a queue with consumers and `cached_bytes`.
fn threshold(payment: Payment, cached_bytes: u64) -> u32 {
    parent_threshold(PARENT, &Demand { cached_bytes, message_bytes: 10, ..with_in_flight(0) }, payment)
}

#[test]
fn only_a_queue_with_consumers_borrows_for_a_new_message() {
    let never = || unreachable!("`may_exceed` must be called only for reserved messages");
    let rows = [
        (Space::Available, Keep::InFreeBytes, Keep::InFreeBytesOrBorrowed),
        (Space::ParentIsOverThreshold, Keep::No, Keep::Borrowed),
        (Space::QueueIsNotCaching, Keep::No, Keep::No),
    ];
    for (space, without_consumers, with_consumers) in rows {
        assert_eq!(keep(space, Payment::Due, false, never), without_consumers);
        assert_eq!(keep(space, Payment::Due, true, never), with_consumers);
    }
}

#[test]
fn a_reserved_message_never_borrows() {
    assert_eq!(keep(Space::Available, Payment::Reserved, true, || false), Keep::Reserved);
    for space in [Space::ParentIsOverThreshold, Space::QueueIsNotCaching] {
        assert_eq!(keep(space, Payment::Reserved, true, || true), Keep::ReservedBeyondThresholds);
        assert_eq!(keep(space, Payment::Reserved, true, || false), Keep::No);
    }
}

/// This test fails if `CACHE_ANY_PERCENT` changes.
#[test]
fn queues_that_will_not_free_their_cache_soon_leave_30_percent_to_the_others() {
    assert_eq!(parent_threshold(PARENT, &queue(), Payment::Due), 70);
    assert_eq!(threshold(Payment::Due, 5_000), 70);
}

/// This test fails if `FREE_START_PERCENT` changes.
#[test]
fn consumers_that_are_less_than_a_page_behind_get_their_messages_from_memory() {
    assert_eq!([0, 4_999].map(|behind| threshold(Payment::Due, behind)), [94, 94]);
}

/// This test fails if `RESERVED_KEEPING_UP_PERCENT` or `RESERVED_BEHIND_PERCENT` changes.
#[test]
fn reserved_messages_are_cached_up_to_a_higher_usage_if_consumers_keep_up() {
    assert_eq!([0, 4_999].map(|behind| threshold(Payment::Reserved, behind)), [98, 90]);
}

/// This test fails if `KEEPING_UP_DIVISOR` changes.
#[test]
fn a_commit_at_a_full_parent_does_not_evict_a_cache_within_half_a_fair_share() {
    let is_cached =
        |cached_bytes| parent_keeps_committed(PARENT, 100_000, &Demand { cached_bytes, ..with_in_flight(0) });
    assert_eq!([500, 501].map(is_cached), [true, false]);
}

/// This test fails if `MAX_BACKLOG_RANGES` changes.
#[test]
fn caching_does_not_split_the_backlog_into_unboundedly_many_ranges() {
    assert_eq!([64, 65].map(allows_another_range), [true, false]);
}

/// This test fails if `TAIL_MESSAGES_PER_WRITE` changes.
#[test]
fn a_queue_with_a_large_backlog_behind_a_transaction_does_not_count_as_caught_up() {
    let is_tail = |later_messages| is_only_tail(&Options::default(), later_messages, 10);
    assert_eq!([359, 360].map(is_tail), [true, false]);
}

/// This test fails if `MESSAGES_PER_UNCOMMITTED_WRITE` changes.
#[test]
fn uncommitted_writes_exceed_the_thresholds_only_while_consumers_wait_for_commits() {
    let is_cached = |undelivered| {
        may_exceed_thresholds(&Options::default(), &queue(), Write::Uncommitted, undelivered, 10)
    };
    assert_eq!([20, 21].map(is_cached), [true, false]);
}

#[test]
fn caching_resumes_behind_a_short_backlog_that_only_waits_for_a_commit_or_a_read() {
    let options = Options::default();
    assert!(may_resume_caching(&options, 199, true));
    assert!(!may_resume_caching(&options, 200, true) && !may_resume_caching(&options, 1, false));
}

#[test]
fn the_caching_threshold_falls_for_absent_or_lagging_consumers_and_for_large_messages() {
    let rows = [
        (false, 0, 1_000, 70),
        (false, 0, 30_000, 40),
        (false, 0, u64::MAX, 0),
        (true, 500, 10, 98),
        (true, 501, 10, 90),
        (true, 4_999, 10, 90),
        (true, 5_000, 10, 70),
    ];
    for row @ (has_consumers, cached_bytes, message_bytes, threshold) in rows {
        let queue = Demand { has_consumers, cached_bytes, message_bytes, ..queue() };
        assert_eq!(PARENT.caching_threshold(&queue), threshold, "the threshold must match the row {row:?}");
    }
}
