//! The rules, one by one. Each threshold has a test that names it, says what it is for, and fails when it changes. So
//! the expected values are written out, not computed from the thresholds.
#![allow(clippy::unwrap_used, reason = "these are tests")]

mod caching;
mod large_requests;
mod legacy;
mod lending;
mod reading;

use super::reading::Need;
use super::{Demand, Options, Parent};

/// The pool has 10,000 bytes, and a fair share 1,000.
const PARENT: Parent = Parent { limit: 100_000, queues: 10 };

fn queue() -> Demand {
    Demand { page_bytes: 5_000, ..Demand::default() }
}

fn with_in_flight(held_bytes: u64) -> Demand {
    Demand { has_consumers: true, held_bytes, ..queue() }
}

fn need(in_flight_bytes: u64) -> Need {
    Need {
        queue: with_in_flight(in_flight_bytes),
        refused_bytes: None,
        smallest_bytes: 0,
        can_evict: false,
        has_hard_limit: false,
    }
}

#[test]
fn the_stricter_parent_has_the_lower_limit_and_the_smaller_share() {
    let stricter = PARENT.stricter(Parent::new(1_000_000, 1_000));
    assert_eq!((stricter.limit, stricter.share()), (100_000, 100));
}

/// `POOL_DIVISOR`
#[test]
fn cursors_add_at_most_a_tenth_to_a_full_broker() {
    assert_eq!((PARENT.budget(), PARENT.share()), (10_000, 1_000));
}

/// `MAX_PAGE_MESSAGES`, `MAX_PAGE_BYTES`
#[test]
fn a_broker_that_asks_for_endless_pages_gets_bounded_ones() {
    let options =
        Options { page_messages: usize::MAX, page_bytes: u64::MAX, ..Options::default() }.check().unwrap();
    assert_eq!((options.page_messages, options.page_bytes), (65_536, 1 << 40));
}
