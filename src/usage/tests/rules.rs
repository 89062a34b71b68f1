//! Tests each rule of `waiting/large_reservations.rs` at its boundary, with a simulated clock.

use super::simulated::{pass_time, simulated_tracker};
use super::traffic::request;
use super::waiting::Outcome;
use super::*;

const LIMIT: u64 = 1600;

fn with_free(bytes: u64) -> Shared<Usage> {
    let usage = simulated_tracker(LIMIT, None);
    usage.increase(LIMIT - bytes).unwrap();
    usage
}

/// Returns how many bytes repeated calls of `try_acquire` get before the first refusal, without advancing the clock.
fn overtaking_bytes(usage: &Shared<Usage>) -> u64 {
    10 * (0..LIMIT).take_while(|_| usage.try_acquire(10).is_ok()).count() as u64
}

fn milliseconds_until(is_done: impl Fn() -> bool) -> Option<u64> {
    (1..20_000).inspect(|_| pass_time(1)).find(|_| is_done())
}

#[test]
fn later_requests_overtake_until_they_have_taken_half_of_the_limit() {
    for limit in [LIMIT, LIMIT - 200] {
        let usage = with_free(300);
        _ = request(&usage, 500);
        usage.set_limit(limit).unwrap();
        assert_eq!(overtaking_bytes(&usage), limit / 2);
        usage.close();
    }
}

#[test]
fn only_a_smaller_request_that_does_not_fit_begins_setting_aside() {
    for (bytes, begins_setting_aside) in [(101, true), (499, true), (500, false), (501, false)] {
        let usage = with_free(100);
        _ = (request(&usage, 500), request(&usage, bytes));
        assert_eq!(usage.try_reserve(1).is_err(), begins_setting_aside, "{bytes}");
        usage.close();
    }
}

#[test]
fn setting_aside_stalls_after_four_times_the_longest_pause() {
    for (pause, timeout) in [(0, 10), (3, 12), (100, 400), (3000, 10_000)] {
        let usage = with_free(0);
        usage.tick();
        // The time before the first request must not count as a pause of the consumers.
        pass_time(5000);
        let (_first, smaller) = (request(&usage, 500), request(&usage, 10));
        pass_time(pause);
        usage.decrease(10).unwrap();
        let waited = milliseconds_until(|| {
            usage.tick();
            smaller()
        });
        assert_eq!(waited, Some(timeout));
        usage.close();
    }
}

#[test]
fn after_a_stall_nothing_is_set_aside_for_a_while() {
    let usage = with_free(100);
    _ = (request(&usage, 500), request(&usage, 500));
    assert_eq!(overtaking_bytes(&usage), LIMIT / 2);
    assert_eq!(milliseconds_until(|| usage.try_acquire(10).is_ok()), Some(10));
    assert_eq!(overtaking_bytes(&usage), 10 * LIMIT);
    let begins_setting_aside = || usage.try_acquire(200).is_err() && usage.try_acquire(10).is_err();
    assert_eq!(milliseconds_until(begins_setting_aside), Some(200));
    usage.close();
}

#[test]
fn a_stalled_request_moves_to_the_back_and_allows_more_overtaking() {
    let usage = with_free(100);
    let (first, second) = (request(&usage, 500), request(&usage, 400));
    assert_eq!(milliseconds_until(|| usage.try_acquire(10).is_ok()), Some(10));
    pass_time(1000);
    usage.decrease(400).unwrap();
    assert_eq!((first(), second(), overtaking_bytes(&usage)), (false, true, 4 * LIMIT));
    usage.close();
}

#[test]
fn without_ticks_bytes_are_set_aside_for_a_sixteenth_of_the_limit_at_most() {
    for (bytes, has_ticks, is_set_aside) in [(100, false, true), (101, false, false), (101, true, true)] {
        let usage = with_free(0);
        if has_ticks {
            usage.tick();
        }
        let (_first, smaller) = (request(&usage, bytes), request(&usage, 10));
        usage.decrease(50).unwrap();
        assert_eq!((smaller(), request(&usage, 10)()), (!is_set_aside, !is_set_aside));
        usage.close();
    }
}

#[test]
fn without_ticks_requests_that_fit_at_once_do_not_cause_bytes_to_be_set_aside() {
    let usage = with_free(10);
    _ = request(&usage, 100);
    for _ in 0..LIMIT {
        assert!(request(&usage, 10)());
        usage.decrease(10).unwrap();
    }
    usage.close();
}

const CURSOR: Requester = Requester::Cursor { is_for_parent: false };

fn page(usage: &Shared<Usage>, bytes: i64) -> Pending {
    Pending::new(usage, Goal::Page { bytes, start: 50, end: 100 }, CURSOR, || {}).unwrap()
}

#[test]
fn pages_are_granted_in_order_while_the_usage_is_below_their_threshold() {
    let usage = with_free(LIMIT / 2);
    let pages = [10, 10, 1].map(|bytes| page(&usage, bytes));
    usage.decrease(20).unwrap();
    assert_eq!(
        pages.each_ref().map(Pending::outcome),
        [Some(Outcome::Granted), Some(Outcome::Granted), None]
    );
}

#[test]
fn a_page_neither_exceeds_the_limit_nor_takes_set_aside_bytes() {
    for (first, bytes) in [(None, 1000), (Some(1200), 10)] {
        let usage = with_free(0);
        _ = first.map(|bytes| request(&usage, bytes));
        assert!(usage.try_reserve(1).is_err(), "this begins setting aside");
        usage.tick();
        let page = page(&usage, bytes);
        usage.decrease(900).unwrap();
        assert_eq!((page.outcome(), usage.bytes()), (None, 700));
        usage.close();
    }
}

#[test]
fn nothing_is_set_aside_for_a_cursor_that_wants_more_than_the_limit() {
    let usage = with_free(100);
    let goal = Goal::Reserve(LIMIT as i64 + 1);
    let pending = Pending::new(&usage, goal, CURSOR, || {}).unwrap();
    assert_eq!((overtaking_bytes(&usage), pending.outcome()), (10 * LIMIT, None));
    usage.set_limit(2 * LIMIT).unwrap();
    assert_eq!(pending.outcome(), Some(Outcome::AskAgain));
}

#[test]
fn after_a_cooldown_at_most_half_of_the_limit_may_overtake() {
    let usage = with_free(100);
    _ = (request(&usage, 500), request(&usage, 400));
    assert!(milliseconds_until(|| usage.try_acquire(10).is_ok()).is_some());
    pass_time(1000);
    assert!(overtaking_bytes(&usage) <= LIMIT / 2);
    usage.close();
}

#[test]
fn a_request_that_fits_does_not_stall_during_a_slow_listener() {
    let usage = with_free(0);
    let (first, _smaller, polled) = (request(&usage, 100), request(&usage, 10), usage.clone());
    let listener = move |_, _| {
        pass_time(1000);
        _ = polled.try_reserve(10);
    };
    usage.listen(listener).unwrap();
    usage.decrease(100).unwrap();
    assert!(first());
    usage.close();
}

#[test]
fn setting_aside_ends_with_its_request() {
    let usage = with_free(0);
    let (ticket, smaller) = (usage.reserve_async(100, drop).unwrap().ticket().unwrap(), request(&usage, 10));
    usage.decrease(10).unwrap();
    assert!(!smaller());
    usage.cancel(ticket).unwrap();
    assert!(smaller());
}

/// During a burst of changes, the counter reads the clock for only some of them. Decreases that are 5 ms apart must
/// each be timed, or their gaps would add up to one long pause.
#[test]
fn each_of_many_short_pauses_is_timed() {
    let usage = with_free(0);
    _ = (request(&usage, 1000), request(&usage, 900));
    for _ in 0..200 {
        pass_time(5);
        usage.decrease(1).unwrap();
    }
    assert_eq!(usage.counter.pauses.longest(), Duration::from_millis(5));
    usage.close();
}

#[test]
fn a_higher_limit_ends_a_page_that_still_does_not_fit() {
    let usage = with_free(0);
    let page = page(&usage, 10);
    usage.set_limit(2 * LIMIT - 10).unwrap();
    assert_eq!(page.outcome(), Some(Outcome::AskAgain));
}
