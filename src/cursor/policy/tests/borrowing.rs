//! Tests what a queue requests from its parent, and how much it may borrow from the reserve pool.

use super::*;
use crate::cursor::accounting::lent_shares::LentShares;
use crate::cursor::policy::borrowing::*;
use crate::usage::{Goal, ReservedBytes};

const SMALL: Shortfall = Shortfall { missing: 10, worthwhile: 50 };

fn pool(pool_used: u64, fifo_half_used: u64) -> PoolUsage {
    PoolUsage { parent: PARENT, share_with_lent: PARENT.fair_share(), pool_used, fifo_half_used }
}

/// This test fails if `FREE_END_PERCENT` changes.
#[test]
fn pages_leave_the_last_5_percent_to_producers() {
    assert_eq!([94_000, 95_000].map(|usage| free_page_bytes(PARENT, usage)), [1_000, 0]);
    assert_eq!(free_goal(PARENT, 10, SMALL), Goal::Page { bytes: 50, start: 94, end: 95 });
}

/// This test fails if `FIFO_HALF_DIVISOR` changes.
#[test]
fn one_queue_gets_at_most_half_of_the_pool_on_its_turn() {
    let greedy = Demand { wanted_bytes: Some(u64::MAX), ..with_in_flight(0) };
    assert_eq!(borrowed_page_bytes(pool(0, 0), &greedy), 5_000);
}

#[test]
fn only_a_message_that_is_too_large_for_the_fifo_half_takes_the_last_free_bytes() {
    assert!(matches!(free_goal(PARENT, 5_000, SMALL), Goal::Page { .. }));
    assert_eq!(free_goal(PARENT, 5_001, SMALL), Goal::Reserve(10));
}

/// This test fails if `WORTHWHILE_READ_DIVISOR` changes.
#[test]
fn a_queue_with_many_bytes_in_flight_does_not_read_after_every_acknowledgement() {
    assert_eq!(worthwhile_bytes(PARENT, &with_in_flight(800)), 100);
}

/// This test fails if `MIN_READ_CAP_DIVISOR` changes.
#[test]
fn a_read_of_unknown_size_waits_for_at_most_1_percent_of_the_parent_limit() {
    assert_eq!(worthwhile_bytes(PARENT, &with_in_flight(80_000)), 1_000);
    assert_eq!(min_read_bytes(PARENT, &Need { smallest_bytes: 4_000, ..need(1) }), 1_000);
    assert_eq!(min_read_bytes(PARENT, &Need { has_hard_limit: true, ..need(1) }), 1_000);
    assert_eq!(
        min_read_bytes(PARENT, &Need { refused_bytes: Some(4_000), ..need(1) }),
        4_000,
        "a read must reserve the whole size of a message that did not fit before"
    );
}

/// This test fails if `OUT_OF_TURN_DIVISOR` changes.
#[test]
fn borrowing_out_of_turn_leaves_enough_of_the_pool_for_the_other_queues() {
    // 41 % of the pool must be unused: 10 queues × 800 bytes in flight / 2, plus a minimal read of 100 bytes.
    let goal = pool_goal(PARENT, &with_in_flight(800), SMALL, false);
    assert_eq!(goal, PoolGoal::OutOfTurn(Goal::Page { bytes: 50, start: 59, end: 100 }));
}

#[test]
fn a_queue_with_a_turn_or_with_nothing_in_flight_may_take_the_last_bytes_of_the_pool() {
    assert_eq!(pool_goal(PARENT, &with_in_flight(800), SMALL, true), PoolGoal::Entitled(Goal::Reserve(10)));
    assert_eq!(pool_goal(PARENT, &with_in_flight(0), SMALL, false), PoolGoal::Entitled(Goal::Reserve(10)));
}

/// This test fails if `QUEUES_PER_CONCURRENT_READ` changes.
#[test]
fn pages_out_of_turn_shrink_as_the_pool_runs_out() {
    let page = |pool_used| borrowed_page_bytes(pool(pool_used, 5_000), &with_in_flight(0));
    assert_eq!([5_000, 8_000, 9_500].map(page), [1_000, 400, 100]);
}

/// This test fails if `MIN_CONCURRENT_READS` changes.
#[test]
fn a_page_borrowed_out_of_turn_does_not_exhaust_the_pool() {
    let alone = PoolUsage { parent: Parent::new(100_000, 1), share_with_lent: 10_000, ..pool(8_000, 5_000) };
    assert_eq!(borrowed_page_bytes(alone, &with_in_flight(0)), 1_000);
}

/// This test fails if `HARD_LIMIT_PAGE_DIVISOR` changes.
#[test]
fn a_queue_with_a_hard_limit_does_not_read_tiny_pages_when_reservations_fill_the_pool() {
    let reserved = ReservedBytes { free: 0, pool: 800, turn: 0 };
    let room = PageRoom { borrowed_bytes: 1, reserved, kept_after_departure: None };
    assert_eq!(
        [true, false].map(|has_hard_limit| page_bytes(PARENT, &queue(), room, has_hard_limit)),
        [100, 800]
    );
}

/// This test fails if `LENT_PAGE_GROWTH_FACTOR` changes.
#[test]
fn a_slow_consumer_does_not_return_to_whole_pages_right_after_a_reclaim() {
    let pool = PoolUsage { share_with_lent: 10_000, ..pool(0, 0) };
    let mut lent_shares = LentShares::new();
    lent_shares.note_reclaim();
    let pages = [(); 5].map(|()| {
        let bytes = lent_shares.share_for_page(pool, 0);
        lent_shares.note_borrowed_page(bytes);
        bytes
    });
    assert_eq!(pages, [1_000, 2_000, 4_000, 8_000, 10_000]);
}

/// This test fails if `KEPT_SHARE_DIVISOR` changes.
#[test]
fn consumers_that_come_back_find_half_a_fair_share_in_memory() {
    assert_eq!(bytes_kept_after_departure(pool(0, 0), 0), 500);
}

/// This test fails if `KEPT_POOL_PERCENT` changes.
#[test]
fn queues_without_consumers_and_the_fifo_half_leave_a_tenth_of_the_pool() {
    assert_eq!(
        [8_900, 9_000].map(|pool_used| bytes_kept_after_departure(pool(pool_used, 5_000), 0)),
        [100, 0]
    );
}

#[test]
fn a_queue_with_a_hard_limit_releases_its_bytes_and_any_unneeded_turn_before_it_waits() {
    let hard = Need { has_hard_limit: true, ..need(1) };
    let reserved = ReservedBytes { free: 1, pool: 2, turn: 3 };
    assert_eq!(surplus_before_wait(&hard, reserved, true), ReservedBytes { turn: 0, ..reserved });
    assert_eq!(surplus_before_wait(&hard, reserved, false), reserved);
    assert_eq!(surplus_before_wait(&Need { has_hard_limit: true, ..need(0) }, reserved, true), reserved);
    assert!(surplus_before_wait(&Need { can_evict: true, ..hard }, reserved, true).is_empty());
    assert!(surplus_before_wait(&need(1), reserved, true).is_empty());
}

#[test]
fn borrowed_page_bytes_matches_the_example_in_its_documentation() {
    const MESSAGE: u64 = 4 << 10;
    const MIB: u64 = 1 << 20;
    let messages = |pool_used, in_flight: u64, wanted: u64| {
        let parent = Parent::new(100 * MIB, 100);
        let pool =
            PoolUsage { parent, share_with_lent: parent.fair_share(), pool_used, fifo_half_used: pool_used };
        let queue = Demand {
            in_flight_bytes: in_flight * MESSAGE,
            wanted_bytes: Some(wanted * MESSAGE),
            ..Demand::default()
        };
        borrowed_page_bytes(pool, &queue) / MESSAGE
    };
    assert_eq!([messages(0, 0, 10), messages(0, 0, 50)], [25, 50]);
    assert_eq!([messages(5 * MIB, 10, 10), messages(5 * MIB - 1, 160, 10)], [25, 20]);
}

/// `Cursor::unchanged_wait` relies on `keeps_goals` to skip recomputing the requests of a waiting queue.
#[test]
fn a_waiting_queue_never_keeps_outdated_requests_for_memory() {
    let queue_counts = [1, 3, 10, 1_000];
    let mut kept = 0;
    for (page_bytes, missing) in [(10, 1), (500, 1), (500, 700), (1 << 20, 1), (1 << 20, 6_000)] {
        let queue = |in_flight_bytes| Demand {
            in_flight_bytes,
            page_bytes,
            message_bytes: missing,
            ..Demand::default()
        };
        let goals = |parent, in_flight_bytes| {
            let worthwhile = missing.max(worthwhile_bytes(parent, &queue(in_flight_bytes)));
            let shortfall = Shortfall { missing, worthwhile };
            let pool = pool_goal(parent, &queue(in_flight_bytes), shortfall, false);
            (free_goal(parent, missing, shortfall), pool, turn_goal(shortfall))
        };
        for (queues_before, queues) in queue_counts.into_iter().flat_map(|a| queue_counts.map(|b| (a, b))) {
            let parent = Parent::new(100_000, queues);
            for (in_flight, acknowledged) in
                (0..30_000).step_by(7).flat_map(|in_flight| [(in_flight, 1), (in_flight, 5_000)])
            {
                let before = goals(Parent::new(100_000, queues_before), in_flight + acknowledged);
                let (PoolGoal::OutOfTurn(asked) | PoolGoal::Entitled(asked)) = before.1;
                if keeps_goals(parent, &queue(in_flight), asked) {
                    assert_eq!(
                        goals(parent, in_flight),
                        before,
                        "the requests must be unchanged with {in_flight} bytes in flight and {queues} queues"
                    );
                    kept += 1;
                }
            }
        }
    }
    assert!(kept > 1_000);
}
