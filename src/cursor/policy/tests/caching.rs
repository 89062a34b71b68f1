//! Does a new message stay in memory?

use super::*;
use crate::cursor::policy::caching::*;

/// The threshold for a message of 10 bytes, if consumers are this many bytes behind.
fn threshold(payment: Payment, cached_bytes: u64) -> u32 {
    parent_threshold(PARENT, &Demand { cached_bytes, message_bytes: 10, ..with_in_flight(0) }, payment)
}

#[test]
fn only_a_queue_with_consumers_borrows_for_a_new_message() {
    let never = || unreachable!("only reserved messages may exceed the thresholds");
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

/// `CACHE_ANY_PERCENT`
#[test]
fn queues_that_will_not_free_their_cache_soon_leave_30_percent_to_the_others() {
    assert_eq!(parent_threshold(PARENT, &queue(), Payment::Due), 70);
    assert_eq!(threshold(Payment::Due, 5_000), 70);
}

/// `FREE_START_PERCENT`
#[test]
fn consumers_that_are_less_than_a_page_behind_get_their_messages_from_memory() {
    assert_eq!([0, 4_999].map(|behind| threshold(Payment::Due, behind)), [94, 94]);
}

/// `RESERVED_KEEPING_UP_PERCENT`, `RESERVED_BEHIND_PERCENT`
#[test]
fn the_bytes_of_a_producer_stay_longest_where_consumers_keep_up() {
    assert_eq!([0, 4_999].map(|behind| threshold(Payment::Reserved, behind)), [98, 90]);
}

/// `KEEPING_UP_DIVISOR`
#[test]
fn up_to_half_a_fair_share_stays_in_memory_at_any_fill() {
    let stays =
        |cached_bytes| parent_keeps_committed(PARENT, 100_000, &Demand { cached_bytes, ..with_in_flight(0) });
    assert_eq!([500, 501].map(stays), [true, false]);
}

/// `MAX_BACKLOG_RANGES`
#[test]
fn cached_messages_split_the_backlog_into_few_reads() {
    assert_eq!([64, 65].map(allows_another_range), [true, false]);
}

/// `TAIL_MESSAGES_PER_WRITE`
#[test]
fn a_backlog_behind_a_long_transaction_is_not_mistaken_for_the_tail() {
    let is_tail = |later_messages| is_only_tail(&Options::default(), later_messages, 10);
    assert_eq!([359, 360].map(is_tail), [true, false]);
}

/// `MESSAGES_PER_UNCOMMITTED_WRITE`
#[test]
fn uncommitted_writes_exceed_the_thresholds_only_while_consumers_wait_for_commits() {
    let stays = |undelivered| {
        may_exceed_thresholds(&Options::default(), &queue(), Write::Uncommitted, undelivered, 10)
    };
    assert_eq!([20, 21].map(stays), [true, false]);
}

#[test]
fn a_queue_has_caught_up_if_less_than_a_page_is_only_delayed() {
    let options = Options::default();
    assert!(may_resume_caching(&options, 199, true));
    assert!(!may_resume_caching(&options, 200, true) && !may_resume_caching(&options, 1, false));
}

#[test]
fn how_far_a_parent_caches() {
    let rows = [
        (false, 0, 1_000, 70),
        (false, 0, 30_000, 40),
        (false, 0, u64::MAX, 0),
        (true, 500, 10, 98),
        (true, 501, 10, 90),
        (true, 4_999, 10, 90),
        (true, 5_000, 10, 70),
    ];
    for row @ (has_consumers, cached_bytes, message_bytes, mark) in rows {
        let queue = Demand { has_consumers, cached_bytes, message_bytes, ..queue() };
        assert_eq!(PARENT.cache_mark(&queue), mark, "{row:?}");
    }
}
