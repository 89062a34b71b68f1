//! Tests the root's list of the trackers that have abandoned bytes.

use super::*;

const ONE_BYTE: ReservedBytes = ReservedBytes { free: 1, pool: 0, turn: 0 };

/// The listener stands in for pulls on other threads: whenever the tick releases a byte, the listener abandons another
/// byte.
#[test]
fn a_tick_releases_the_bytes_listed_before_it_and_returns_although_more_are_abandoned() {
    let root = tracker(100, None);
    let [quiet, busy] = [(); 2].map(|()| tracker(0, Some(&root)));
    let [quiet_owner, busy_owner] = [&quiet, &busy].map(|tenant| PoolOwner::new(tenant).unwrap());
    quiet.change(50);
    busy.change(50);
    let never_fits = root.reserve_async(100, drop).unwrap().ticket().unwrap();
    quiet_owner.abandon(ONE_BYTE);
    busy_owner.abandon(ONE_BYTE);
    let (tenant, owner) = (busy.clone(), busy_owner.clone());
    let abandon_more = move |_, _| {
        if tenant.bytes() > 10 {
            owner.abandon(ONE_BYTE);
        }
    };
    root.listen(abandon_more).unwrap();

    root.tick();
    root.stop_listening();
    // The tick has released two bytes of `busy`, because the second was abandoned while `busy` was still listed. The
    // third byte waits for the next tick.
    assert_eq!((quiet.bytes(), busy.bytes()), (49, 48));
    root.tick();
    assert_eq!(busy.bytes(), 47);
    root.cancel(never_fits).unwrap();
}
