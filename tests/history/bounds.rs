//! Patterns of use in which a history must keep its limits, its keys, and little memory.
#![allow(clippy::unwrap_used, reason = "a test")]

use queuecore::Heap;
use queuecore::history::{Entry, History, Options, Presence};
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ops::Range;

const SECOND: i64 = 1_000_000_000;
const MIB: u64 = 1 << 20;

thread_local!(static ALLOCATIONS: Cell<u64> = const { Cell::new(0) });

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: all calls go to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        // SAFETY: as the caller promises.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: as the caller promises.
        unsafe { System.dealloc(block, layout) }
    }
}

fn history(window: i64, max_remembered: u64) -> History {
    History::new(window, &Options { max_remembered, hash_seed: 1, max_live: 0 }, &Heap::system().unwrap())
        .unwrap()
}

fn add(history: &mut History, number: u128, now: i64) -> Entry {
    history.insert(&number.to_le_bytes(), 0, now, now).unwrap().entry.unwrap()
}

fn remember(history: &mut History, numbers: Range<u128>, now: i64) {
    for number in numbers {
        let entry = add(history, number, now);
        history.erase(entry).unwrap();
    }
}

fn remembers(history: &History, mut numbers: Range<u128>, now: i64) -> bool {
    numbers.all(|number| history.find(&number.to_le_bytes(), now).before == Presence::Remembered)
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn retries_while_the_store_is_down_leave_nothing() {
    let mut history = history(300 * SECOND, 1000);
    for now in 0..3_000_000 {
        let entry = add(&mut history, 0, now);
        history.forget(entry).unwrap();
    }
    assert!(history.bytes() < MIB / 100, "{} bytes", history.bytes());
    remember(&mut history, 0..2000, SECOND);
    assert_eq!(history.stats().remembered, 1000);
}

#[test]
fn the_limit_holds_behind_a_backlog() {
    let mut history = history(SECOND, 10);
    (100..100_000).for_each(|number| _ = add(&mut history, number, 0));
    remember(&mut history, 0..100, 0);
    assert_eq!((history.stats().remembered, history.stats().forgotten_early), (10, 90));
    assert!(remembers(&history, 90..100, 0));
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn inserts_free_what_clear_has_left() {
    let mut history = history(10, 0);
    remember(&mut history, 0..2_000_000, 0);
    history.clear();
    (0..10_000).for_each(|number| remember(&mut history, number..number + 1, number as i64));
    assert!(history.bytes() < MIB / 10, "{} bytes", history.bytes());
}

#[test]
fn an_earlier_time_forgets_nothing() {
    let mut history = history(SECOND, 0);
    remember(&mut history, 0..1000, 10 * SECOND);
    assert_eq!(history.gc(8 * SECOND, usize::MAX).removed, 0);
    remember(&mut history, 1000..1030, 0);
    assert!(remembers(&history, 0..1030, 0));
    assert_eq!(history.gc(10 * SECOND, usize::MAX).removed, 30);
    assert!(remembers(&history, 0..1000, 10 * SECOND));
}

#[test]
fn a_time_in_the_future_does_not_stop_the_cleanup() {
    for (future, remembered) in [(1_000_000, 11), (1 << 50, 10), (i64::MAX, 10)] {
        let mut history = history(10, 0);
        remember(&mut history, 0..1, future);
        (1..10_000).for_each(|number| remember(&mut history, number..number + 1, number as i64));
        assert_eq!(history.stats().remembered, remembered);
    }
}

/// The allocations of 200 rounds, after as many to warm up.
fn allocations(mut round: impl FnMut(u128)) -> u64 {
    (0..200).for_each(&mut round);
    ALLOCATIONS.set(0);
    (200..400).for_each(round);
    ALLOCATIONS.get()
}

#[test]
fn clearing_a_small_history_allocates_nothing() {
    for size in [1, 100] {
        let mut history = history(SECOND, 0);
        let broadcast = |round| {
            (0..size).for_each(|number| _ = add(&mut history, round * size + number, 0));
            history.clear();
        };
        assert_eq!(allocations(broadcast), 0);
    }
}

#[test]
fn bursts_allocate_nothing_and_their_memory_goes_when_they_end() {
    let mut history = history(0, 0);
    let burst = |round| {
        (0..1000).for_each(|number| _ = add(&mut history, round * 1000 + number, 0));
        while let Some(entry) = history.next(None) {
            history.erase(entry).unwrap();
        }
        history.gc(0, 1000);
    };
    assert_eq!(allocations(burst), 0);
    while history.gc(0, 10).more {}
    assert!(history.bytes() < 1000, "{} bytes", history.bytes());
}

#[test]
#[cfg_attr(portable, ignore = "only on Linux does the heap map its blocks")]
#[cfg_attr(sample, ignore = "large scale")]
fn histories_that_grow_together_need_few_mappings() {
    let mappings = || std::fs::read_to_string("/proc/self/maps").unwrap().lines().count();
    let before = mappings();
    let (mut kept, mut destroyed) = (history(SECOND, 0), history(SECOND, 0));
    for first in (0..1_000_000).step_by(1000) {
        remember(&mut kept, first..first + 1000, 0);
        remember(&mut destroyed, first..first + 1000, 0);
    }
    drop(destroyed);
    // It has 1,000 chunks. The threads of other tests have mappings too.
    assert!(mappings() < before + 200, "{before} mappings have become {}", mappings());
}

/// The mean bytes of histories with `keys` remembered keys. The seed decides which of them need overflow buckets.
fn mean_bytes(keys: u128) -> u64 {
    const SEEDS: u64 = 500;
    let bytes_with = |hash_seed| {
        let options = Options { hash_seed, ..Options::default() };
        let mut history = History::new(SECOND, &options, &Heap::system().unwrap()).unwrap();
        remember(&mut history, 0..keys, 0);
        size_of::<History>() as u64 + history.bytes()
    };
    (1..=SEEDS).map(bytes_with).sum::<u64>() / SEEDS
}

/// The bound leaves room for `malloc`'s overhead within the documented 3,500 bytes.
#[test]
fn ten_keys_take_little_memory() {
    let bytes = mean_bytes(10);
    assert!(bytes <= 3200, "{bytes} bytes");
}

/// The bound leaves room for `malloc`'s overhead within the documented 7,500 bytes.
#[test]
fn a_hundred_keys_take_little_memory() {
    let bytes = mean_bytes(100);
    assert!(bytes <= 6500, "{bytes} bytes");
}

#[test]
fn a_clock_at_its_maximum_does_not_cost_a_chunk_per_key() {
    let [usual, at_maximum] = [0, i64::MAX].map(|now| {
        let heap = Heap::system().unwrap();
        let mut history = History::new(300 * SECOND, &Options::default(), &heap).unwrap();
        remember(&mut history, 0..10_000, now);
        assert!(remembers(&history, 0..10_000, now));
        heap.bytes()
    });
    assert!(at_maximum <= usual + usual / 10, "{at_maximum} bytes instead of {usual}");
}
