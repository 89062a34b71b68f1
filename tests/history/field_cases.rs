//! Bugs that other brokers and we had, as tests of `history`. The window is `W` unless a test says otherwise.
#![allow(clippy::unwrap_used, reason = "a test")]

use queuecore::history::{Entry, History, NO_TIME, Options, Presence, Presence::*};
use queuecore::{Error, Heap};

const W: i64 = 120;
const SECOND: i64 = 1_000_000_000;

fn history(window: i64, options: Options) -> History {
    History::new(window, &options, &Heap::system().unwrap()).unwrap()
}

fn key(number: u64) -> [u8; 16] {
    u128::from(number).to_le_bytes()
}

/// Inserts a message, and returns what was known of its key.
fn insert(history: &mut History, number: u64, now: i64) -> Presence {
    history.insert(&key(number), number, now, now).unwrap().before
}

/// Inserts a new message.
fn add(history: &mut History, number: u64, now: i64) -> Entry {
    let lookup = history.insert(&key(number), number, now, now).unwrap();
    assert_eq!(lookup.before, Absent);
    lookup.entry.unwrap()
}

#[test]
fn duplicates_do_not_extend_the_window_nats_server_7302() {
    let mut history = history(W, Options::default());
    let entry = add(&mut history, 1, 0);
    history.erase(entry).unwrap();
    assert_eq!([60, 119, 120].map(|now| insert(&mut history, 1, now)), [Remembered, Remembered, Absent]);
}

#[test]
fn keys_expire_without_gc_hermes_agent_10494() {
    let mut history = history(W, Options::default());
    let entry = add(&mut history, 1, 0);
    history.erase(entry).unwrap();
    assert_eq!([119, 120].map(|now| history.find(&key(1), now).before), [Remembered, Absent]);
}

#[test]
fn an_acknowledgement_does_not_forget_elasticmq_354_localstack_8146() {
    let mut history = history(W, Options::default());
    let entry = add(&mut history, 1, 0);
    history.erase(entry).unwrap();
    assert_eq!(insert(&mut history, 1, 2), Remembered);
}

#[test]
fn gc_leaves_nothing_however_messages_were_erased_rabbitmq_message_deduplication_52() {
    let mut history = history(W, Options::default());
    let entries: Vec<Entry> = (0..1000).map(|number| add(&mut history, number, 0)).collect();
    // By entry, while iterating, and after the window.
    entries[..300].iter().for_each(|entry| history.erase(*entry).unwrap());
    let mut next = history.next(None);
    for _ in 0..300 {
        let entry = next.unwrap();
        next = history.next(Some(entry));
        history.erase(entry).unwrap();
    }
    history.gc(W, 100);
    entries[600..].iter().for_each(|entry| history.erase(*entry).unwrap());
    while history.gc(W, 100).more {}
    assert_eq!((history.stats().live, history.stats().remembered), (0, 0));
    assert!((0..1000).all(|number| history.find(&key(number), NO_TIME).before == Absent));
}

#[test]
fn gc_counts_what_it_removes_nats_server_8594() {
    let mut history = history(W, Options::default());
    for number in 0..1000 {
        let entry = add(&mut history, number, 0);
        history.erase(entry).unwrap();
    }
    assert_eq!([(); 2].map(|()| history.gc(W, 1_000_000).removed), [1000, 0]);
}

#[test]
fn clear_forgets_everything_nats_server_1668_elasticmq_437() {
    let mut history = history(W, Options::default());
    let empty = history.bytes();
    let entries: Vec<Entry> = (0..10_000).map(|number| add(&mut history, number, 0)).collect();
    history.erase(entries[0]).unwrap();
    history.clear();
    assert!(history.bytes() <= empty + 1000, "{} bytes are left", history.bytes());
    assert_eq!((history.stats().live, history.stats().remembered, history.next(None)), (0, 0, None));
    add(&mut history, 0, 1);
    add(&mut history, 1, 1);
    for entry in entries {
        assert!(history.erase(entry).is_err() && history.get(entry).is_err());
    }
    assert_eq!(history.stats().live, 2);
}

#[test]
fn without_a_window_there_is_no_history_nats_server_7651_blazingmq_494() {
    let mut history = history(0, Options::default());
    let entry = add(&mut history, 1, 0);
    assert_eq!(insert(&mut history, 1, 0), Live);
    history.erase(entry).unwrap();
    assert_eq!((history.find(&key(1), NO_TIME).before, history.stats().remembered), (Absent, 0));
    add(&mut history, 1, 0);
    let error = History::new(-1, &Options::default(), &Heap::default()).err();
    assert!(matches!(error, Some(Error::Invalid { argument: "window_ns", value: -1, .. })));
}

#[test]
fn the_oldest_keys_are_forgotten_at_the_limit_rabbitmq_message_deduplication_80() {
    let mut history = history(W, Options { max_remembered: 2, ..Options::default() });
    let entries = [1, 2, 3].map(|number| add(&mut history, number, 0));
    entries.iter().for_each(|entry| history.erase(*entry).unwrap());
    assert_eq!(
        [1, 2, 3].map(|number| history.find(&key(number), 0).before),
        [Absent, Remembered, Remembered]
    );
    assert_eq!((history.stats().remembered, history.stats().forgotten_early), (2, 1));
}

#[test]
fn iteration_visits_each_message_once_valkey_2257() {
    let mut history = history(W, Options::default());
    (0..5000).for_each(|number| _ = add(&mut history, number, 0));
    let mut next = history.next(None);
    for number in 0..5000 {
        let entry = next.unwrap();
        assert_eq!(history.get(entry).unwrap().value, number);
        next = history.next(Some(entry));
        history.erase(entry).unwrap();
        add(&mut history, 5000 + number, 1);
    }
    assert_eq!(history.get(next.unwrap()).unwrap().value, 5000);
}

/// The bytes are checked for 10 million entries in `history.rs`; this checks what the process keeps.
#[test]
#[cfg_attr(portable, ignore = "only on Linux does the heap map its blocks")]
#[cfg_attr(sample, ignore = "large scale")]
fn drained_memory_goes_back_to_the_system_nats_server_4397_8485() {
    fn resident() -> u64 {
        let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
        pages.split(' ').nth(1).unwrap().parse::<u64>().unwrap() * 4096
    }
    // Freeing a large block raises glibc's threshold for mapping blocks, as it does in any real broker.
    drop(std::hint::black_box(vec![0_u8; 16 << 20]));
    let before = resident();
    let mut history = History::new(W, &Options::default(), &Heap::default()).unwrap();
    for number in 0..3_000_000 {
        let entry = add(&mut history, number, 0);
        history.erase(entry).unwrap();
    }
    let peak = resident() - before;
    let _later_allocations = std::hint::black_box(Vec::from_iter((0..64).map(|_| vec![1_u8; 30_000])));
    while history.gc(W, 100_000).more {}
    // Other tests of this process run at the same time, with a few megabytes of their own.
    let left = resident().saturating_sub(before + (8 << 20));
    assert!(left < peak / 50, "{left} of {peak} bytes are left");
}

#[test]
fn an_entry_of_another_history_erases_nothing() {
    for hash_seed in [0, 7] {
        let [mut ours, mut other] = [(); 2].map(|()| history(W, Options { hash_seed, ..Options::default() }));
        for number in 0..2000 {
            add(&mut ours, number, 0);
            let foreign = add(&mut other, number, 0);
            let not_found = Err(Error::NotFound { argument: "entry", value: foreign.to_bits() });
            assert_eq!(ours.get(foreign).map(drop), not_found);
            assert_eq!(ours.erase(foreign), not_found);
            assert_eq!(ours.forget(foreign), not_found);
        }
        assert_eq!(ours.stats().live, 2000);
    }
}

#[test]
fn an_idle_weekend_is_normal() {
    const SECOND: i64 = 1_000_000_000;
    let mut history = history(300 * SECOND, Options::default());
    for number in 0..100 {
        let entry = add(&mut history, number, 0);
        history.erase(entry).unwrap();
    }
    let monday = 60 * 3600 * SECOND;
    (0..100).for_each(|number| _ = add(&mut history, number, monday));
    assert_eq!(insert(&mut history, 5, monday + SECOND), Live);
}

/// One message is never acknowledged, and the queue is idle until all others have expired.
#[test]
fn a_stuck_message_and_an_idle_queue() {
    let mut history = history(W, Options::default());
    let stuck = add(&mut history, 0, 0);
    for number in 1..1000 {
        let entry = add(&mut history, number, 0);
        history.erase(entry).unwrap();
    }
    while history.gc(W, 100).more {}
    assert_eq!((history.stats().live, history.stats().remembered), (1, 0));
    add(&mut history, 1, W);
    assert_eq!(history.get(stuck).unwrap().value, 0);
}

#[test]
fn late_acknowledgements_are_not_forgotten_early() {
    let mut history = history(W, Options { max_remembered: 10, ..Options::default() });
    let entries: Vec<Entry> = (0..100).map(|number| add(&mut history, number, 0)).collect();
    add(&mut history, 100, 10 * W);
    history.gc(10 * W, 1000);
    entries.iter().for_each(|entry| history.erase(*entry).unwrap());
    assert_eq!(history.stats().forgotten_early, 0);
}

#[test]
fn a_very_old_time_is_not_taken_for_a_new_one() {
    for now in [0, 1 << 40, i64::MAX / 2] {
        let mut history = history(W, Options::default());
        let entry = history.insert(&key(1), 1, i64::MIN, now).unwrap().entry.unwrap();
        assert!(history.get(entry).unwrap().inserted_at <= now - W);
        history.erase(entry).unwrap();
        assert_eq!(history.find(&key(1), now).before, Absent);
    }
}

#[test]
fn a_time_stamp_ahead_of_the_others_keeps_its_window() {
    let mut history = history(300 * SECOND, Options::default());
    let early = add(&mut history, 1, 1150 * SECOND);
    // The clock is more than a window behind.
    (0..40).for_each(|number| _ = add(&mut history, 10 + number, number as i64 * 27 * SECOND));
    history.erase(early).unwrap();
    add(&mut history, 2, 1095 * SECOND);
    assert_eq!([1449, 1451].map(|now| history.find(&key(1), now * SECOND).before), [Remembered, Absent]);
}

#[test]
fn bytes_are_counted_with_the_default_heap() {
    let mut history = History::new(W, &Options::default(), &Heap::default()).unwrap();
    (0..1000).for_each(|number| _ = add(&mut history, number, 0));
    assert!(history.bytes() > 28_000, "{}", history.bytes());
}

#[test]
fn a_batch_with_too_few_or_too_many_values_inserts_nothing() {
    let keys = [key(1), key(2)];
    for values in [&[10][..], &[10, 20, 30]] {
        let mut history = history(W, Options::default());
        let mut results = 0;
        let result = history.insert_batch(&keys, values, 0, |_| results += 1);
        assert!(matches!(result, Err(Error::Invalid { .. })), "{values:?} gave {result:?}");
        assert_eq!(results, 0);
        assert_eq!(keys.map(|key| history.find(&key, 0).before), [Absent; 2]);
    }
}

#[test]
fn a_batch_without_values_is_not_refused() {
    let mut history = history(W, Options::default());
    let keys = [key(1), key(2)];
    assert_eq!(history.insert_batch(&keys, &[], 0, drop), Ok(()));
    assert_eq!(keys.map(|key| history.find(&key, 0).before), [Live; 2]);
}
