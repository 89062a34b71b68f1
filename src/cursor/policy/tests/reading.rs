//! Tests the rules that decide whether a read may start, and how large its page is.

use super::*;
use crate::Heap;
use crate::cursor::messages::backlog::Position;
use crate::cursor::policy::failed_reads::*;
use crate::cursor::policy::own_limit::*;
use crate::cursor::policy::page_size::*;
use crate::cursor::read_causes::diagnosis::ReadBounds;
use crate::cursor::read_state::{Read, ReadState};
use crate::cursor::{Fetch, Message};

/// A pull of 10 messages from a long backlog, with messages of 100 bytes.
const FACTS: PageFacts = PageFacts {
    credit: 10,
    range_sequences: 1_000_000,
    range_max_messages: 1_000_000,
    max_retry_messages: usize::MAX,
    largest_bytes: Some(100),
    queue_free_bytes: u64::MAX,
    is_in_group: false,
    quota_bytes: u64::MAX,
};

/// Returns the decision of `may_start` for a queue with a limit of 1,000 bytes.
fn start(need: &Need, fill: Fill, usage_percent: u32) -> Start {
    may_start(&Options::default(), need, fill, 1_000, |percent| usage_percent < percent).0
}

/// This test fails if `RESUME_GAP_DIVISOR` changes.
#[test]
fn a_full_queue_does_not_resume_reading_until_it_is_well_below_its_high_water_mark() {
    assert_eq!([Fill::NotFull, Fill::Full].map(|fill| fill.full_from_percent(&Options::default())), [70, 62]);
    assert_eq!(Fill::Full.full_from_percent(&Options { high_percent: 100, ..Options::default() }), 88);
    assert_eq!(start(&need(1), Fill::NotFull, 69), Start::Now);
    assert_eq!(start(&need(1), Fill::Full, 69), Start::WhenBelow { percent: 62 });
}

#[test]
fn a_full_queue_waits_only_if_it_can_free_bytes_itself() {
    assert_eq!(start(&need(0), Fill::Full, 100), Start::Now);
    let large = Need { refused_bytes: Some(600), ..need(0) };
    assert_eq!(start(&large, Fill::NotFull, 50), Start::Now);
    assert_eq!(
        start(&Need { can_evict: true, ..large }, Fill::NotFull, 50),
        Start::WhenBelow { percent: 40 }
    );
}

/// This test fails if `FILLED_BY_PRODUCERS_PERCENT` changes.
#[test]
fn a_queue_that_producers_nearly_fill_does_not_read_tiny_pages() {
    assert_eq!([979, 980].map(|usage| queue_free_bytes(usage, 1_000, false)), [21, 100]);
}

/// This test fails if `FILLED_QUEUE_READ_PERCENT` changes.
#[test]
fn a_queue_that_producers_fill_may_read_up_to_110_percent_of_its_limit() {
    assert_eq!([1_000, 1_099, 1_100].map(|usage| queue_free_bytes(usage, 1_000, false)), [100, 1, 0]);
}

/// This test fails if `FIRST_PAGE_PERCENT` changes.
#[test]
fn after_a_restart_a_nearly_full_broker_prefetches_nothing() {
    let first = PageFacts { largest_bytes: None, ..FACTS };
    let messages = |usage_percent| {
        plan_page(&Options::default(), &first, |percent| usage_percent < percent).messages.max
    };
    assert_eq!([89, 90].map(messages), [200, 10]);
    assert_eq!(
        plan_page(&Options::default(), &FACTS, |_| false).messages.max,
        200,
        "pages must be whole once a message size is known"
    );
}

/// This test fails if `PAGE_HEADROOM_FACTOR` changes.
#[test]
fn a_page_stays_whole_if_its_messages_are_twice_as_large_as_the_last_ones() {
    assert_eq!(plan_page(&Options::default(), &FACTS, |_| true).bytes.max, 200 * 200);
}

/// This test fails if `RETRY_PAGE_DIVISOR` changes.
#[test]
fn a_few_failed_reads_find_an_unreadable_message_and_a_few_good_ones_restore_the_page() {
    let after_failure =
        |asked_messages| next_max_retry_messages(usize::MAX, Outcome::Failed { asked_messages });
    assert_eq!([200, 50, 12, 3].map(after_failure), [50, 12, 3, 1]);
    assert_eq!(next_max_retry_messages(50, Outcome::Loaded { messages: 50 }), 200);
}

/// This test fails if `MAX_REMOVED_DURING_READ` changes.
#[test]
fn a_slow_read_remembers_a_bounded_number_of_removed_messages() {
    let is_stale_after = |removed: u64| {
        let mut read_state = ReadState::new();
        let end = Position { previous: 1 << 40, not_cached: 0 };
        read_state.begin_read(&Heap::default()).unwrap();
        let one = Bound::full_page(1);
        let bounds = ReadBounds {
            last_sequence: 1 << 40,
            is_reread: false,
            end_of_range: crate::cursor::ReadCause::EndOfBacklog,
            messages: one,
            bytes: one,
        };
        read_state.keep(Read::new(
            Fetch { first: 1, last: 1 << 40, max_bytes: 1 },
            bounds,
            end,
            &Heap::default(),
        ));
        (1..=removed).for_each(|sequence| read_state.note_deleted(sequence));
        read_state.take_read().unwrap().is_stale()
    };
    assert_eq!([65_536, 65_537].map(is_stale_after), [false, true]);
}

#[test]
fn the_first_message_of_a_page_exceeds_the_limit_only_if_no_wait_can_help() {
    let fitting = |size_bytes, can_free_bytes| {
        let page = [Message { size_bytes, ..Message::default() }; 3];
        fit_page(&page, 500, 1_000, can_free_bytes).messages
    };
    assert_eq!(
        [fitting(250, true), fitting(600, true), fitting(600, false), fitting(995, true)],
        [2, 0, 1, 1]
    );
}

#[test]
fn a_read_requests_no_bytes_beyond_the_queue_limit_unless_producers_have_filled_the_queue() {
    for (usage, in_flight, room) in [(0, 0, 1_000), (950, 0, 50), (990, 1, 10), (990, 0, 100), (1_070, 0, 30)]
    {
        assert_eq!(
            queue_free_bytes(usage, 1_000, in_flight > 0),
            room,
            "a usage of {usage} with {in_flight} bytes in flight must leave {room} bytes for a page"
        );
    }
}

#[test]
fn a_retry_in_a_group_reserves_no_whole_page_for_a_few_messages() {
    let bytes = |is_in_group, max_retry_messages| {
        let facts = PageFacts { largest_bytes: None, max_retry_messages, is_in_group, ..FACTS };
        plan_page(&Options { page_bytes: 200_000, ..Options::default() }, &facts, |_| true).bytes.max
    };
    assert_eq!([1, 50, 200].map(|messages| bytes(true, messages)), [1_000, 50_000, 200_000]);
    assert_eq!(bytes(false, 1), 200_000);
}
