//! Models of the reservations that cursors make for pages, and of the bytes that they abandon.

use super::*;

#[test]
fn a_page_and_a_producer_do_not_take_the_same_space() {
    model(2, || {
        let usage = tracker(10, None);
        usage.change(10);
        let (goal, requester) =
            (Goal::Page { bytes: 8, start: 50, end: 100 }, Requester::Cursor { is_for_parent: false });
        let mut page = Pending::new(&usage, goal, requester, || ()).unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-10));
        let reserved = usage.try_reserve(4).map_or(0, |()| 4);
        let taken = page.take() as i64;
        drop(page);
        other.join().unwrap();
        assert!(reserved + taken <= 10);
        usage.check(reserved + taken);
    });
}

#[test]
fn two_pages_do_not_exceed_their_percentage() {
    model(2, || {
        let usage = tracker(100, None);
        usage.change(90);
        let other = spawn(1, &usage, |usage| _ = usage.reserve_up_to(4, 95));
        usage.reserve_up_to(4, 95);
        other.join().unwrap();
        usage.check(95);
    });
}

/// One thread abandons bytes while another cancels the request that waits for them. Both threads then try to release
/// the 4 abandoned bytes, so the usage must fall from 10 to exactly 6.
#[test]
fn abandoned_bytes_are_released_once() {
    model(1, || {
        let usage = tracker(10, None);
        let owner = PoolOwner::new(&usage).unwrap();
        usage.change(10);
        let ticket = usage.reserve_async(10, |_| {}).unwrap().ticket().unwrap();
        let other = spawn(1, &usage, move |usage| {
            usage.cancel(ticket).unwrap();
            usage.tick();
        });
        let mut reserved = ReservedBytes::default();
        reserved[Source::Free] = 4;
        owner.abandon(reserved);
        owner.release_abandoned();
        other.join().unwrap();
        usage.check(6);
    });
}

/// One thread abandons bytes at a tenant that is already on the root's list, while a tick takes the tenant off the
/// list. After one more tick, all 3 abandoned bytes must have been released.
#[test]
fn abandoned_bytes_are_found_by_the_next_tick() {
    model(2, || {
        let root = tracker(10, None);
        let tenant = tracker(0, Some(&root));
        let owner = PoolOwner::new(&tenant).unwrap();
        tenant.change(10);
        let ticket = root.reserve_async(10, |_| {}).unwrap().ticket().unwrap();
        owner.abandon(ReservedBytes { free: 1, ..ReservedBytes::default() });
        let other = spawn(1, &root, |root| root.tick_pools());
        owner.abandon(ReservedBytes { free: 2, ..ReservedBytes::default() });
        other.join().unwrap();
        root.tick_pools();
        assert_eq!(root.bytes(), 7);
        root.cancel(ticket).unwrap();
    });
}

/// Both threads race to allocate the tracker's `Waiters`, and one thread also calls `trim`, which frees the `Waiters`
/// if they are empty.
#[test]
fn a_trim_loses_no_request() {
    model(2, || {
        let usage = tracker(10, None);
        usage.change(10);
        usage.trim();
        let other = spawn(1, &usage, |usage| _ = usage.reserve_async(4, |_| {}).unwrap());
        let ticket = usage.reserve_async(5, |_| {}).unwrap().ticket().unwrap();
        usage.cancel(ticket).unwrap();
        usage.trim();
        other.join().unwrap();
        usage.change(-10);
        usage.check(4);
    });
}
