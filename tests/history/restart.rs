//! What outlives a message or a process: keys from bytes, remembered values, restored records.
#![allow(clippy::unwrap_used, reason = "a test")]

use queuecore::Heap;
use queuecore::history::{Entry, History, Options, Presence::*, Record, key_from_bytes};

/// Brokers store these keys, so the values must never change. They match OpenSSL's SipHash.
#[test]
fn keys_from_bytes_are_fixed() {
    let secret = std::array::from_fn(|at| at as u8);
    for (length, key) in [
        (0, 0xa3817f04ba25a8e66df67214c7550293),
        (1, 0xda87c1d86b99af44347659119b22fc45),
        (7, 0xa1f1ebbed8dbc153c0b84aa61ff08239),
        (8, 0x3b62a9ba6258f5610f83e264f31497b4),
        (15, 0x5493e99933b0a8117e08ec0f97cfc3d9),
        (63, 0x5150d1772f50834a503e069a973fbd7c),
        (300, 0xce005a406d14b36d5386b5f7a7e1b311),
    ] {
        let id: Vec<u8> = (0..length).map(|at: u32| at as u8).collect();
        assert_eq!(key_from_bytes(&id, &secret), u128::to_be_bytes(key));
    }
}

fn record(number: u64, inserted_at: i64) -> Record {
    Record { key: u128::from(number).to_le_bytes(), value: number, inserted_at, entry: None }
}

#[test]
fn remembered_values_take_8_bytes() {
    let records: Vec<Record> = (0..200_000).map(|number| record(number, 0)).collect();
    let [without, with] = [History::new, History::with_remembered_values].map(|new| {
        let mut history =
            new(100, &Options { hash_seed: 1, ..Options::default() }, &Heap::default()).unwrap();
        history.restore(&records, 0, 0).unwrap();
        (history.find(&records[6].key, 0).value, history.bytes())
    });
    assert_eq!((without.0, with.0), (0, 6));
    assert!(without.1 < 32 * 200_000 && with.1 - without.1 <= 8 * 200_000, "{without:?}, {with:?}");
}

#[test]
fn restored_keys_keep_the_rest_of_their_windows_on_any_clock() {
    let origins = [i64::MIN + 1000, -5, 1 << 50, i64::MAX - 1000];
    for (old_now, now) in origins.into_iter().flat_map(|old_now| origins.map(|now| (old_now, now))) {
        for (inserted_at, left) in [(old_now - 70, 30), (old_now - 100, 0), (i64::MIN, 0), (i64::MAX, 100)] {
            let mut history = History::new(100, &Options::default(), &Heap::default()).unwrap();
            let saved = record(1, inserted_at);
            history.restore(&[saved], old_now, now).unwrap();
            assert_eq!(
                (now..now + 200).filter(|now| history.find(&saved.key, *now).before == Remembered).count(),
                left
            );
        }
    }
}

#[test]
fn restore_respects_what_is_there() {
    let options = Options { max_live: 1, max_remembered: 2, hash_seed: 0 };
    let mut history = History::new(100, &options, &Heap::default()).unwrap();
    history.insert(&record(1, 0).key, 0, 50, 50).unwrap();
    let records =
        [(1, 40), (2, 40), (3, 10), (3, 40), (4, 40), (4, 10)].map(|(number, at)| record(number, at));
    history.restore(&records, 50, 50).unwrap();
    let found = [1, 2, 3, 4].map(|number| history.find(&record(number, 0).key, 139).before);
    assert_eq!(found, [Live, Absent, Remembered, Remembered]);
    assert_eq!((history.duplicates(), history.stats().forgotten_early), (0, 1));
}

/// Keys 1 and 2 are from before the restart, and 3 and 4 from after it. This is why the manual says to restore first.
#[test]
fn with_max_remembered_a_restore_after_new_inserts_drops_the_newest_keys() {
    for (restores_first, kept) in [(true, [3, 4]), (false, [1, 2])] {
        let options = Options { max_remembered: 2, ..Options::default() };
        let mut history = History::new(100, &options, &Heap::default()).unwrap();
        let saved = [record(1, 10), record(2, 20)];
        if restores_first {
            history.restore(&saved, 50, 50).unwrap();
        }
        for number in [3, 4] {
            let put = history.insert(&record(number, 0).key, 0, 50, 50).unwrap();
            history.erase(put.entry.unwrap()).unwrap();
        }
        if !restores_first {
            history.restore(&saved, 50, 50).unwrap();
        }
        let is_remembered = |number: &u64| history.find(&record(*number, 0).key, 50).before == Remembered;
        assert_eq!((1..=4).filter(is_remembered).collect::<Vec<_>>(), kept);
        assert_eq!(history.stats().forgotten_early, 2);
    }
}

#[test]
fn restored_live_messages_do_not_push_acknowledged_ones_out() {
    for live in [500..1_500, 0..1_000, 250..1_250] {
        let options = Options { max_remembered: 1_000, ..Options::default() };
        let mut history = History::new(100, &options, &Heap::default()).unwrap();
        for number in 0..1_500 {
            let entry = Entry::from_bits(live.contains(&number).into());
            history.restore(&[Record { entry, ..record(number, 0) }], 0, 0).unwrap();
            assert!(history.stats().remembered <= 1_000);
        }
        live.for_each(|number| _ = history.readmit(&record(number, 0).key, 0, 0, 0).unwrap());
        assert_eq!((history.stats().live, history.stats().remembered), (1_000, 500));
    }
}

#[test]
fn a_purged_message_whose_write_fails_can_be_forgotten() {
    let (mut history, key) = (History::new(100, &Options::default(), &Heap::default()).unwrap(), [1; 16]);
    history.insert(&key, 0, 0, 0).unwrap();
    history.purge(&mut Default::default());
    assert_eq!(history.forget_key(&key).before, Remembered);
    assert_eq!(history.insert(&key, 7, 0, 0).unwrap().before, Absent);
    assert_eq!([history.forget_key(&key).value, history.forget_key(&key).value], [7, 0]);
    assert_eq!((history.stats().live, history.stats().remembered), (0, 0));
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn a_clock_that_wraps_rejects_no_new_message_and_leaks_no_key() {
    const MILLISECOND: i64 = 1_000_000;
    for ids in [65_536, u64::MAX] {
        let mut history = History::new(60_000 * MILLISECOND, &Options::default(), &Heap::default()).unwrap();
        for number in 0..300_000 {
            let now = i64::from((10 * number as u32).wrapping_sub(300_000)) * MILLISECOND;
            let put = history.insert(&record(number % ids, 0).key, 0, now, now).unwrap();
            assert_eq!(put.before, Absent);
            history.erase(put.entry.unwrap()).unwrap();
            if number == 20_000 {
                assert_eq!(history.gc(0, usize::MAX).removed, 0, "one early time forgets nothing");
            }
        }
        assert!((6_000..=6_001).contains(&history.stats().remembered));
    }
}
