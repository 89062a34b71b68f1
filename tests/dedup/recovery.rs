//! Restarts, snapshots and replicas.

use super::*;
use Outcome::*;
use queuecore::dedup::{Position, receipt};
use queuecore::history::{self, History, Record, key_from_bytes};

pub fn snapshot(dedup: &Dedup) -> Vec<u8> {
    let mut position = Position::default();
    std::iter::from_fn(|| dedup.save(&mut position).unwrap()).flatten().collect()
}

/// Returns the receipt of a message that is stored now.
fn receipt_of(number: u64) -> Vec<u8> {
    receipt(&begin(&mut new(Options::default()), number)).unwrap()
}

#[test]
fn a_restart_keeps_the_rest_of_each_window_in_whatever_order_the_receipts_come() {
    let older = receipt_of(1);
    clock::advance(WINDOW / 2);
    let newer = receipt_of(2);
    clock::advance(WINDOW / 4);
    let mut restarted = [[&older[..], &newer], [&newer, &older]].map(|receipts| {
        let mut dedup = new(WITH_VALUES);
        assert_eq!(dedup.load(&receipts.concat()), Ok(2));
        assert_eq!(publish(&mut dedup, 1), Duplicate(1));
        dedup
    });
    clock::advance(WINDOW / 2);
    for dedup in &mut restarted {
        dedup.tick();
        assert_eq!(dedup.stats().remembered, 1);
        assert_eq!([1, 2].map(|number| publish(dedup, number)), [Stored(1), Duplicate(2)]);
    }
    assert_eq!(new(WITH_VALUES).load(&[older, newer].concat()), Ok(1));
}

#[test]
fn restarts_do_not_revive_the_ids_of_a_clock_that_was_ahead() {
    clock::advance(Duration::ZERO);
    clock::step_wall_clock(1_000_000);
    let ahead = receipt_of(1);
    clock::step_wall_clock(-1_000_000);
    assert_eq!(new(Options::default()).load(&ahead), Ok(1), "its retry may still come");
    let corrected = receipt_of(2);
    clock::advance(WINDOW * 2);
    assert_eq!(new(Options::default()).load(&[ahead, corrected].concat()), Ok(0));
}

#[test]
fn a_snapshot_leaves_out_unfinished_writes_and_keeps_ages_and_values() {
    let mut primary = new(WITH_VALUES);
    publish(&mut primary, 1);
    clock::advance(WINDOW / 2);
    publish(&mut primary, 2);
    let _pending = begin(&mut primary, 3);
    let _waiting = primary.arrive(Some(key(4)), 0, 4);
    let mut replica = new(WITH_VALUES);
    assert_eq!(replica.load(&snapshot(&primary)), Ok(2));
    clock::advance(WINDOW * 3 / 4);
    let outcomes = [1, 2, 3, 4].map(|number| publish(&mut replica, number));
    assert_eq!(outcomes, [Stored(1), Duplicate(2), Stored(3), Stored(4)]);
}

#[test]
fn a_snapshot_ends_under_traffic_and_has_every_earlier_id() {
    let (mut primary, mut replica) = (new(Options::default()), new(Options::default()));
    let mut numbers = 1..;
    let mut publish_some = |dedup: &mut Dedup| {
        numbers.by_ref().take(10_000).for_each(|number| _ = publish(dedup, number));
    };
    publish_some(&mut primary);
    let (mut position, mut slices) = (Position::default(), 0);
    while let Some(receipt) = primary.save(&mut position).unwrap() {
        replica.load(&receipt).unwrap();
        publish_some(&mut primary);
        slices += 1;
        assert!(slices <= 4);
    }
    assert!((1..=10_000).all(|number| publish(&mut replica, number) == Duplicate(0)));
}

#[test]
fn a_snapshot_has_the_ids_that_are_loaded_again_while_it_is_taken() {
    let (mut primary, mut replica) = (new(Options::default()), new(Options::default()));
    (1..=10_000).for_each(|number| _ = publish(&mut primary, number));
    let mut position = Position::default();
    replica.load(&primary.save(&mut position).unwrap().unwrap()).unwrap();
    clock::advance(Duration::from_secs(1));
    (20_000..21_000).for_each(|number| _ = publish(&mut primary, number));
    primary.load(&receipt_of(9000)).unwrap();
    while let Some(receipt) = primary.save(&mut position).unwrap() {
        replica.load(&receipt).unwrap();
    }
    assert_eq!(publish(&mut replica, 9000), Duplicate(0));
}

#[test]
fn a_waiting_publish_sees_an_id_that_is_loaded_meanwhile() {
    let mut dedup = new(WITH_VALUES);
    let waiting = dedup.arrive(Some(key(1)), 0, 7).unwrap();
    dedup.load(&receipt_of(1)).unwrap();
    assert!(dedup.begin_write(waiting).unwrap().is_none());
    assert_eq!(answers(&mut dedup), [(7, Duplicate(1))]);
}

#[test]
fn a_program_keeps_its_own_derivation_and_the_records_of_its_history() {
    let own_key = |id: &str| key_from_bytes(format!("orders/{id}").as_bytes(), &SECRET);
    let mut dedup = new(WITH_VALUES);
    let (window, now) = (WINDOW.as_nanos() as i64, clock::wall_clock());
    let mut old =
        History::with_remembered_values(window, &history::Options::default(), &Heap::default()).unwrap();
    for (id, time) in [("expired", now - 2 * window), ("unfinished", now - 1), ("stored", now - window / 2)] {
        let entry = old.insert(&own_key(id), 5, time, time).unwrap().entry.unwrap();
        if id != "unfinished" {
            old.erase(entry).unwrap();
        }
    }
    let mut records = Vec::from_iter(old.records());
    records.push(Record { key: own_key("only a key"), inserted_at: now, ..Record::default() });
    assert_eq!(dedup.restore(&records), Ok(2));
    for id in ["expired", "unfinished", "stored", "only a key"] {
        let publish = dedup.arrive(Some(own_key(id)), 0, 0).unwrap();
        if let Some(write) = dedup.begin_write(publish).unwrap() {
            assert_eq!(write.key(), Some(own_key(id)));
            dedup.stored(write).unwrap();
        }
    }
    assert_eq!(
        answers(&mut dedup),
        [Stored(0), Stored(0), Duplicate(5), Duplicate(0)].map(|outcome| (0, outcome))
    );
}
