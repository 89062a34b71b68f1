//! What the model does not cover: keys, misuse, time, limits and memory.

use super::*;
use Outcome::*;
use queuecore::Error;
use queuecore::history::key_from_bytes;

#[test]
fn a_message_that_differs_in_any_part_has_another_key() {
    let dedup = new(Options::default());
    let parts = ["", "1", "12", "2"].map(str::as_bytes);
    let mut keys = std::collections::HashSet::new();
    for [queue, producer, id, body] in (0..256).map(|n| [0, 2, 4, 6].map(|shift| parts[n >> shift & 3])) {
        match dedup.key_of(queue, producer, id, body) {
            Some(key) => assert!(keys.insert(key), "{queue:?} {producer:?} {id:?} {body:?}"),
            None => assert_eq!(id, b""),
        }
    }
    assert_eq!(keys.len(), 192);
}

#[test]
fn stored_keys_keep_their_derivation() {
    let chain = |parts: &[&str]| parts.iter().fold(SECRET, |key, part| key_from_bytes(part.as_bytes(), &key));
    let (with_body, alone) = (new(Options::default()), new(Options { id_alone: true, ..Options::default() }));
    assert_eq!(with_body.key_of(b"q", b"p", b"id", b"body"), Some(chain(&["q", "p", "id", "body"])));
    assert_eq!(with_body.key_of(b"q", b"", b"id", b""), Some(chain(&["q", "id", ""])));
    assert_eq!(alone.key_of(b"q", b"p", b"id", b"body"), Some(chain(&["q", "p", "id"])));
    assert_eq!(alone.key_of(b"q", b"", b"id", b"body"), Some(chain(&["q", "id"])));
}

#[test]
fn a_window_in_the_wrong_unit_and_a_missing_secret_are_refused() {
    let create = |window, secret| Dedup::new(window, secret, &Options::default(), &Heap::default()).map(drop);
    for window in
        [Duration::ZERO, Duration::from_millis(300), Duration::from_secs(300_000_000), Duration::MAX]
    {
        assert!(matches!(create(window, SECRET), Err(Error::Invalid { .. })), "{window:?}");
    }
    assert!(matches!(create(WINDOW, [0; 16]), Err(Error::Misuse(..))));
}

#[test]
fn the_handles_of_another_deduplicator_change_nothing() {
    let [mut ours, mut other] = [(); 2].map(|()| new(Options::default()));
    let _pending = [1, 2, 3].map(|number| begin(&mut ours, number));
    let [first, second] = [1, 2].map(|number| begin(&mut other, number).unwrap());
    assert!(matches!(ours.stored(first), Err(Error::Misuse(..))));
    assert!(matches!(ours.reject(second), Err(Error::Misuse(..))));
    assert!(matches!(ours.begin_write(other.arrive(None, 0, 0).unwrap()), Err(Error::Misuse(..))));
    assert_eq!(answers(&mut ours), []);
}

#[test]
fn a_write_outage_does_not_use_up_the_window() {
    let mut dedup = new(Options::default());
    let write = begin(&mut dedup, 1).unwrap();
    clock::advance(WINDOW * 3);
    dedup.stored(write).unwrap();
    assert_eq!(answers(&mut dedup), [(1, Stored(1))]);
    clock::advance(WINDOW - Duration::from_nanos(1));
    assert_eq!(publish(&mut dedup, 1), Duplicate(0));
    clock::advance(Duration::from_millis(2));
    assert_eq!(publish(&mut dedup, 1), Stored(1));
}

#[test]
fn steps_of_the_wall_clock_neither_expire_nor_prolong_an_id() {
    let mut dedup = new(Options::default());
    publish(&mut dedup, 1);
    clock::step_wall_clock(1_000_000);
    dedup.tick();
    assert_eq!(publish(&mut dedup, 1), Duplicate(0));
    clock::step_wall_clock(-2_000_000);
    clock::advance(WINDOW * 2);
    assert_eq!(publish(&mut dedup, 1), Stored(1));
}

#[test]
fn the_cap_refuses_only_new_ids_and_recovers_without_a_timer() {
    let mut dedup = new(Options { max_ids: 2, ..Options::default() });
    assert_eq!(dedup.stats().room, 2);
    let outcomes = [1, 2, 3, 1, 0].map(|number| publish(&mut dedup, number));
    assert_eq!(outcomes, [Stored(1), Stored(2), Refused, Duplicate(0), Stored(0)]);
    assert_eq!(dedup.stats().room, 0);
    clock::advance(WINDOW * 2);
    assert_eq!(publish(&mut dedup, 3), Stored(3));
}

#[test]
fn the_age_of_the_oldest_write_grows_without_any_call() {
    let mut dedup = new(Options::default());
    let _waiting = dedup.arrive(Some(key(9)), 0, 9).unwrap();
    clock::advance(Duration::from_secs(1));
    let without_id = begin(&mut dedup, 0).unwrap();
    clock::advance(Duration::from_secs(2));
    let second = begin(&mut dedup, 2).unwrap();
    clock::advance(Duration::from_secs(4));
    assert_eq!(dedup.stats().oldest_write_age.as_secs(), 6);
    dedup.stored(without_id).unwrap();
    assert_eq!(dedup.stats().oldest_write_age.as_secs(), 4);
    dedup.reject(second).unwrap();
    assert_eq!(dedup.stats().oldest_write_age, Duration::ZERO);
}

#[test]
fn a_tick_frees_a_burst_until_it_is_done_or_out_of_time() {
    let mut dedup = new(Options::default());
    (1..=50_000).for_each(|number| _ = publish(&mut dedup, number));
    clock::advance(WINDOW * 2);
    clock::advance_at_each_reading(Duration::from_micros(100));
    let start = clock::wall_clock();
    dedup.tick();
    assert_eq!((clock::wall_clock() - start) / 1_000_000, 3);
    assert!((30_000..40_000).contains(&dedup.stats().remembered), "{dedup:?}");
    clock::advance_at_each_reading(Duration::ZERO);
    clock::advance(Duration::from_millis(100));
    dedup.tick();
    assert_eq!(dedup.stats().remembered, 0);
}

#[test]
fn resends_during_an_outage_are_freed_with_their_connections() {
    let mut dedup = new(Options::default());
    let _writes = Vec::from_iter((1..=100).map(|number| begin(&mut dedup, number)));
    for connection in 1..=200 {
        (1..=100).for_each(|number| _ = dedup.arrive(Some(key(number)), connection, number).unwrap());
        dedup.close(connection);
        assert_eq!(answers(&mut dedup), Vec::from_iter((1..=100).map(|number| (number, Closed))));
    }
    assert!(dedup.stats().bytes < 50_000, "{dedup:?}");
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn a_producer_cannot_fill_the_memory_with_copies() {
    let mut dedup = new(Options::default());
    let write = begin(&mut dedup, 1).unwrap();
    (0..=1 << 20).for_each(|_| assert!(begin(&mut dedup, 1).is_none()));
    assert_eq!(answers(&mut dedup), [(1, Refused)]);
    dedup.stored(write).unwrap();
    assert_eq!(answers(&mut dedup).iter().filter(|(_, outcome)| outcome.is_stored()).count(), 1 + (1 << 20));
}

#[test]
fn the_memory_of_an_outage_is_released_under_continuous_traffic() {
    let mut dedup = new(Options::default());
    let mut writes =
        std::collections::VecDeque::from_iter((0..70_000).map(|_| begin(&mut dedup, 0).unwrap()));
    let _stuck = dedup.arrive(None, 0, 0);
    let peak = dedup.stats().bytes;
    let mut copies = 0;
    for number in 1..=200 {
        while writes.len() > 10 {
            dedup.stored(writes.pop_front().unwrap()).unwrap();
        }
        copies -= answers(&mut dedup).iter().filter(|answer| answer.1 == Duplicate(0)).count();
        writes.push_back(begin(&mut dedup, number).unwrap());
        dedup.tick();
        copies += usize::from(begin(&mut dedup, number).is_none()); // the smaller table still finds the write
    }
    assert_eq!(copies, 11);
    assert!(dedup.stats().bytes < peak / 10, "{dedup:?} of {peak}");
}

#[test]
fn the_table_of_open_publishes_grows_again_after_it_has_shrunk() {
    let mut dedup = new(Options::default());
    for burst in [0, 1] {
        let numbers = burst * 100_000 + 1..burst * 100_000 + 20_000;
        let writes = Vec::from_iter(numbers.clone().map(|number| begin(&mut dedup, number).unwrap()));
        assert!(numbers.into_iter().all(|number| begin(&mut dedup, number).is_none()));
        writes.into_iter().for_each(|write| dedup.reject(write).unwrap());
        assert_eq!(answers(&mut dedup).len(), 2 * 19_999);
        (0..20).for_each(|_| dedup.tick());
        assert!(dedup.stats().bytes < 250_000, "{dedup:?}");
    }
}

#[test]
fn no_call_moves_all_open_publishes() {
    let mut dedup = new(Options::default());
    let mut bytes = 0;
    for number in 1..=70_000 {
        _ = dedup.arrive(Some(key(number)), number, number).unwrap();
        let growth = dedup.stats().bytes - std::mem::replace(&mut bytes, dedup.stats().bytes);
        assert!(growth <= 8192 + number, "{growth} bytes at {number}"); // only the tables of segments double
    }
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn an_id_uses_at_most_32_bytes_or_40_with_its_value() {
    for (options, max_bytes) in [(Options::default(), 32), (WITH_VALUES, 40)] {
        let mut dedup = new(options);
        // The first IDs expire once there are 2 million.
        for number in 1..=5_000_000 {
            clock::advance(WINDOW / 2_000_000);
            publish(&mut dedup, number);
            if number % 250_000 == 0 && number >= 1_000_000 {
                let (bytes, ids) = (dedup.stats().bytes, number.min(2_000_000));
                println!("{ids} IDs use {:.1} bytes each", bytes as f64 / ids as f64);
                assert!(bytes <= max_bytes * ids, "{bytes} bytes for {ids} IDs");
            }
        }
    }
}
