//! Random calls, compared with a simple model: a map of entries, and the list of live ones in order.
//!
//! The same test runs against the Rust API and against the C functions.
#![allow(clippy::unwrap_used, reason = "a test")]
#![cfg_attr(fuzzing, no_main, allow(unused, reason = "only the random test runs"))]

#[path = "../common/mod.rs"]
mod common;

use common::{Random, rounds, sampled, unless_miri};
use queuecore::history::{Entry, History, NO_TIME, Options, Position, Presence};
use queuecore::{Error, Heap, HostAllocator};
use std::alloc::Layout;
use std::cell::Cell;
use std::collections::{BTreeMap, HashMap};
use std::ffi::c_void;

type Key = [u8; 16];

/// What a lookup or an insertion returns: the entry, or 0, and what was known before.
type Lookup = (u64, Presence);

/// The calls of a history, in the types of C.
trait Subject {
    fn new(window: i64) -> Self;
    fn insert(&mut self, key: &Key, value: u64, inserted_at: i64, now: i64, is_readmit: bool) -> Lookup;
    fn insert_batch(&mut self, keys: &[Key], values: &[u64], now: i64) -> Vec<Lookup>;
    fn erase(&mut self, entry: u64) -> bool;
    fn forget(&mut self, entry: u64) -> bool;
    fn find(&mut self, key: &Key, now: i64) -> Lookup;
    fn next(&mut self, entry: u64) -> u64;
    /// Key, value and time.
    fn get(&mut self, entry: u64) -> Option<(Key, u64, i64)>;
    /// All entries: key, value and entry.
    fn scan(&mut self) -> Vec<(Key, u64, u64)>;
    fn gc(&mut self, now: i64, max: usize) -> (usize, bool);
    fn clear(&mut self);
    fn set_window(&mut self, window: i64);
    /// Live, remembered, bytes, most moved entries.
    fn stats(&self) -> (u64, u64, u64, u64);
}

impl Subject for History {
    fn new(window: i64) -> History {
        History::new(window, &Options::default(), &Heap::system().unwrap()).unwrap()
    }
    fn insert(&mut self, key: &Key, value: u64, inserted_at: i64, now: i64, is_readmit: bool) -> Lookup {
        let call = if is_readmit { History::readmit } else { History::insert };
        let lookup = call(self, key, value, inserted_at, now).unwrap();
        (lookup.entry.map_or(0, Entry::to_bits), lookup.before)
    }
    fn insert_batch(&mut self, keys: &[Key], values: &[u64], now: i64) -> Vec<Lookup> {
        let mut results = Vec::new();
        let push = |lookup: queuecore::history::Lookup| {
            results.push((lookup.entry.map_or(0, Entry::to_bits), lookup.before));
        };
        History::insert_batch(self, keys, values, now, push).unwrap();
        results
    }
    fn erase(&mut self, entry: u64) -> bool {
        History::erase(self, Entry::from_bits(entry).unwrap()).is_ok()
    }
    fn forget(&mut self, entry: u64) -> bool {
        History::forget(self, Entry::from_bits(entry).unwrap()).is_ok()
    }
    fn find(&mut self, key: &Key, now: i64) -> Lookup {
        let lookup = History::find(self, key, now);
        (lookup.entry.map_or(0, Entry::to_bits), lookup.before)
    }
    fn next(&mut self, entry: u64) -> u64 {
        History::next(self, Entry::from_bits(entry)).map_or(0, Entry::to_bits)
    }
    fn get(&mut self, entry: u64) -> Option<(Key, u64, i64)> {
        let record = History::get(self, Entry::from_bits(entry).unwrap()).ok()?;
        Some((record.key, record.value, record.inserted_at))
    }
    fn scan(&mut self) -> Vec<(Key, u64, u64)> {
        let mut position = Position::default();
        let next = || History::scan(self, &mut position);
        let record = |record: queuecore::history::Record| {
            (record.key, record.value, record.entry.map_or(0, Entry::to_bits))
        };
        std::iter::from_fn(next).map(record).collect()
    }
    fn gc(&mut self, now: i64, max: usize) -> (usize, bool) {
        let cleaned = History::gc(self, now, max);
        (cleaned.removed, cleaned.more)
    }
    fn clear(&mut self) {
        History::clear(self);
    }
    fn set_window(&mut self, window: i64) {
        History::set_window(self, window).unwrap();
    }
    fn stats(&self) -> (u64, u64, u64, u64) {
        let stats = History::stats(self);
        (stats.live, stats.remembered, self.bytes(), stats.max_moved)
    }
}

/// The C functions, which the library exports with or without a header.
mod c {
    use super::{Key, Lookup, Presence, Subject};
    use std::ptr::{null, null_mut};

    #[repr(C)]
    #[derive(Clone, Copy, Default)]
    struct CLookup {
        entry: u64,
        value: u64,
        before: u32,
    }

    #[repr(C)]
    #[derive(Clone, Copy, Default)]
    struct Record {
        key: Key,
        value: u64,
        inserted_at: i64,
        entry: u64,
    }

    #[repr(C)]
    #[derive(Default)]
    struct Stats {
        struct_size: usize,
        live: u64,
        remembered: u64,
        forgotten_early: u64,
        bytes: u64,
        max_moved: u64,
    }

    type Insert = unsafe extern "C" fn(*mut (), &Key, u64, i64, i64, &mut CLookup) -> i32;

    unsafe extern "C" {
        fn qc_history_create(window: i64, options: *const (), out: &mut *mut ()) -> i32;
        fn qc_history_destroy(history: *mut ());
        fn qc_history_insert(
            history: *mut (),
            key: &Key,
            value: u64,
            inserted_at: i64,
            now: i64,
            out: &mut CLookup,
        ) -> i32;
        fn qc_history_readmit(
            history: *mut (),
            key: &Key,
            value: u64,
            inserted_at: i64,
            now: i64,
            out: &mut CLookup,
        ) -> i32;
        fn qc_history_insert_batch(
            history: *mut (),
            keys: *const Key,
            values: *const u64,
            count: usize,
            now: i64,
            out: *mut CLookup,
            done: &mut usize,
        ) -> i32;
        fn qc_history_erase(history: *mut (), entry: u64) -> i32;
        fn qc_history_forget(history: *mut (), entry: u64) -> i32;
        fn qc_history_find(history: *mut (), key: &Key, now: i64, out: &mut CLookup) -> i32;
        fn qc_history_next(history: *mut (), entry: u64) -> u64;
        fn qc_history_get(history: *mut (), entry: u64, out: &mut Record) -> i32;
        fn qc_history_scan(
            history: *mut (),
            position: &mut u64,
            out: *mut Record,
            capacity: usize,
            count: &mut usize,
        ) -> i32;
        fn qc_history_gc(history: *mut (), now: i64, max: usize, removed: &mut usize, more: &mut i32) -> i32;
        fn qc_history_clear(history: *mut ()) -> i32;
        fn qc_history_set_window(history: *mut (), window: i64) -> i32;
        fn qc_history_get_stats(history: *const (), out: &mut Stats) -> i32;
    }

    impl From<CLookup> for Lookup {
        fn from(lookup: CLookup) -> Lookup {
            let before = [Presence::Absent, Presence::Live, Presence::Remembered][lookup.before as usize];
            (lookup.entry, before)
        }
    }

    pub struct History(*mut ());

    impl Drop for History {
        fn drop(&mut self) {
            // SAFETY: the history exists, and is not used any more.
            unsafe { qc_history_destroy(self.0) };
        }
    }

    // SAFETY of all calls: the history exists, one thread uses it, and the arrays are as long as their
    // counts.
    #[allow(clippy::undocumented_unsafe_blocks)]
    impl Subject for History {
        fn new(window: i64) -> History {
            let mut history = null_mut();
            assert_eq!(unsafe { qc_history_create(window, null(), &mut history) }, 0);
            History(history)
        }
        fn insert(&mut self, key: &Key, value: u64, inserted_at: i64, now: i64, is_readmit: bool) -> Lookup {
            let call: Insert = if is_readmit { qc_history_readmit } else { qc_history_insert };
            let mut result = CLookup::default();
            assert_eq!(unsafe { call(self.0, key, value, inserted_at, now, &mut result) }, 0);
            result.into()
        }
        fn insert_batch(&mut self, keys: &[Key], values: &[u64], now: i64) -> Vec<Lookup> {
            let (mut results, mut done) = (vec![CLookup::default(); keys.len()], 0);
            let (count, out) = (keys.len(), results.as_mut_ptr());
            let status = unsafe {
                qc_history_insert_batch(self.0, keys.as_ptr(), values.as_ptr(), count, now, out, &mut done)
            };
            assert_eq!((status, done), (0, count));
            results.into_iter().map(Lookup::from).collect()
        }
        fn erase(&mut self, entry: u64) -> bool {
            unsafe { qc_history_erase(self.0, entry) == 0 }
        }
        fn forget(&mut self, entry: u64) -> bool {
            unsafe { qc_history_forget(self.0, entry) == 0 }
        }
        fn find(&mut self, key: &Key, now: i64) -> Lookup {
            let mut result = CLookup::default();
            assert_eq!(unsafe { qc_history_find(self.0, key, now, &mut result) }, 0);
            result.into()
        }
        fn next(&mut self, entry: u64) -> u64 {
            unsafe { qc_history_next(self.0, entry) }
        }
        fn get(&mut self, entry: u64) -> Option<(Key, u64, i64)> {
            let mut record = Record::default();
            let status = unsafe { qc_history_get(self.0, entry, &mut record) };
            (status == 0).then_some((record.key, record.value, record.inserted_at))
        }
        fn scan(&mut self) -> Vec<(Key, u64, u64)> {
            let (mut all, mut position, mut count) = (Vec::new(), 0, 1);
            while count > 0 {
                let mut part = [Record::default(); 100];
                let out = part.as_mut_ptr();
                assert_eq!(unsafe { qc_history_scan(self.0, &mut position, out, 100, &mut count) }, 0);
                all.extend(part[..count].iter().map(|record| (record.key, record.value, record.entry)));
            }
            all
        }
        fn gc(&mut self, now: i64, max: usize) -> (usize, bool) {
            let (mut removed, mut more) = (0, 0);
            assert_eq!(unsafe { qc_history_gc(self.0, now, max, &mut removed, &mut more) }, 0);
            (removed, more != 0)
        }
        fn clear(&mut self) {
            assert_eq!(unsafe { qc_history_clear(self.0) }, 0);
        }
        fn set_window(&mut self, window: i64) {
            assert_eq!(unsafe { qc_history_set_window(self.0, window) }, 0);
        }
        fn stats(&self) -> (u64, u64, u64, u64) {
            let mut stats = Stats { struct_size: size_of::<Stats>(), ..Stats::default() };
            assert_eq!(unsafe { qc_history_get_stats(self.0, &mut stats) }, 0);
            (stats.live, stats.remembered, stats.bytes, stats.max_moved)
        }
    }
}

#[derive(Debug)]
struct Known {
    inserted_at: i64,
    /// The place in the order of live messages, the entry and the value.
    live: Option<(u64, u64, u64)>,
    /// The key had expired before the clock jumped or the window changed, so it may have been removed.
    may_be_gone: bool,
}

struct Test<S> {
    history: S,
    window: i64,
    known: HashMap<Key, Known>,
    live: BTreeMap<u64, Key>,
    stale: Vec<u64>,
    now: i64,
    calls: u64,
}

/// How a run behaves.
#[derive(Clone, Copy)]
struct Plan {
    steps: u64,
    keys: u64,
    /// About how many messages are live.
    live: usize,
    window: i64,
    /// The clock advances by up to this much per call.
    tick: u64,
    /// The clock sometimes jumps, and the window sometimes changes.
    is_wild: bool,
}

fn key(number: u64) -> Key {
    let mut key = [7; 16];
    key[3..11].copy_from_slice(&number.to_le_bytes());
    key
}

impl<S: Subject> Test<S> {
    /// What a lookup of a key that is not live may return: remembered, absent.
    fn may_be(&self, key: &Key) -> (bool, bool) {
        let Some(known) = self.known.get(key) else { return (false, true) };
        let has_expired = self.has_expired(known);
        (!has_expired, has_expired || known.may_be_gone)
    }

    fn has_expired(&self, known: &Known) -> bool {
        let age = self.now - known.inserted_at;
        age >= self.window || self.window == 0
    }

    /// The clock jumps, or the window changes.
    fn jump(&mut self, now: i64, window: i64) {
        self.note_expired();
        (self.now, self.window) = (now, window);
        self.note_expired();
    }

    fn note_expired(&mut self) {
        let (now, window) = (self.now, self.window);
        for known in self.known.values_mut().filter(|known| known.live.is_none()) {
            let age = now - known.inserted_at;
            known.may_be_gone |= age >= window || window == 0;
        }
    }

    fn check_insert(&mut self, key: Key, value: u64, inserted_at: i64, is_readmit: bool, result: Lookup) {
        self.calls += 1;
        let (entry, before) = result;
        if let Some(Known { live: Some((_, live, _)), .. }) = self.known.get(&key) {
            assert_eq!((entry, before), (*live, Presence::Live));
            return;
        }
        let (may_be_remembered, may_be_absent) = self.may_be(&key);
        assert!(
            if before == Presence::Absent { may_be_absent } else { may_be_remembered },
            "{before:?} at {}, window {}, {:?}",
            self.now,
            self.window,
            self.known.get(&key)
        );
        assert_eq!(entry != 0, is_readmit || before == Presence::Absent);
        if entry != 0 {
            self.live.insert(self.calls, key);
            let live = Some((self.calls, entry, value));
            self.known.insert(key, Known { inserted_at, live, may_be_gone: false });
        }
    }

    fn end(&mut self, key: Key, is_forget: bool) {
        let has_expired = self.has_expired(&self.known[&key]);
        let known = self.known.get_mut(&key).unwrap();
        known.may_be_gone = has_expired;
        let (order, entry, _) = known.live.take().unwrap();
        self.live.remove(&order);
        assert!(if is_forget { self.history.forget(entry) } else { self.history.erase(entry) });
        self.stale.push(entry);
        if is_forget || self.window == 0 {
            self.known.remove(&key);
        }
    }

    fn check_find(&mut self, key: &Key) {
        let (entry, found) = self.history.find(key, self.now);
        if let Some(Known { live: Some((_, live, value)), inserted_at, .. }) = self.known.get(key) {
            assert_eq!((entry, found), (*live, Presence::Live));
            let record = self.history.get(entry).unwrap();
            assert_eq!((record.0, record.1), (*key, *value));
            assert!(
                self.window > 1 << 30 || *inserted_at == record.2 || self.now - inserted_at > self.window
            );
            return;
        }
        let (may_be_remembered, may_be_absent) = self.may_be(key);
        assert!(if found == Presence::Absent { may_be_absent } else { may_be_remembered }, "{found:?}");
        if found == Presence::Remembered {
            assert_eq!(self.history.find(key, NO_TIME).1, Presence::Remembered);
        }
    }

    /// Compares everything that is live, and everything that a scan returns.
    fn check_all(&mut self) {
        let mut entry = 0;
        for key in self.live.values() {
            entry = self.history.next(entry);
            assert_eq!(entry, self.known[key].live.unwrap().1);
        }
        assert_eq!(self.history.next(entry), 0);
        let scanned = self.history.scan();
        let live = scanned.iter().filter(|record| record.2 != 0).map(|record| &record.0);
        assert!(live.eq(self.live.values()));
        let (live, remembered, ..) = self.history.stats();
        assert_eq!((live, live + remembered), (self.live.len() as u64, scanned.len() as u64));
        let seen: HashMap<_, _> = scanned.iter().map(|record| (record.0, record)).collect();
        assert_eq!(seen.len(), scanned.len());
        for (key, known) in &self.known {
            match seen.get(key) {
                Some(record) => {
                    assert_eq!(
                        (record.2, record.1),
                        known.live.map_or((0, 0), |(_, entry, value)| (entry, value))
                    );
                }
                None => assert!(known.live.is_none() && self.may_be(key).1),
            }
        }
    }
}

fn run<S: Subject>(mut random: Random, plan: Plan) {
    let Plan { steps, keys, live, window, tick, is_wild } = plan;
    let mut test = Test {
        history: S::new(window),
        window,
        known: HashMap::new(),
        live: BTreeMap::new(),
        stale: Vec::new(),
        now: 0,
        calls: 0,
    };
    for step in 0..steps {
        test.now += random.below(tick + 1) as i64;
        if is_wild && random.one_in(5000) {
            let now = test.now + random.below(4 * window as u64) as i64 - 2 * window;
            test.jump(now, test.window);
        }
        match random.below(100) {
            0..40 => {
                // Most messages are inserted at once, some late, a few very late.
                let age = match random.below(10) {
                    0..7 => 0,
                    7..9 => random.below(window as u64 + 1),
                    _ => random.below(1 << 34),
                };
                let (key, value, is_readmit) =
                    (key(random.below(keys)), random.below(1 << 40), random.one_in(10));
                let inserted_at = test.now - age as i64;
                let result = test.history.insert(&key, value, inserted_at, test.now, is_readmit);
                test.check_insert(key, value, inserted_at, is_readmit, result);
            }
            40 => {
                let keys: Vec<Key> = (0..random.below(40)).map(|_| key(random.below(keys))).collect();
                let values: Vec<u64> = keys.iter().map(|_| random.below(1 << 40)).collect();
                let results = test.history.insert_batch(&keys, &values, test.now);
                assert_eq!(results.len(), keys.len());
                for ((key, value), result) in keys.iter().zip(values).zip(results) {
                    test.check_insert(*key, value, test.now, false, result);
                }
            }
            41..90 if test.live.len() > live => {
                // Mostly one of the oldest, but some get stuck.
                let end = if random.one_in(10) { test.live.len() } else { live / 4 + 1 };
                let first = random.below(live as u64 / 8 + 1) as usize;
                let at = (first + random.below(end as u64) as usize).min(test.live.len() - 1);
                let key =
                    if at < 64 { test.live.values().nth(at) } else { test.live.values().nth_back(at % 64) };
                test.end(*key.unwrap(), random.one_in(10));
            }
            90..97 => test.check_find(&key(random.below(keys))),
            97 if !test.stale.is_empty() => {
                let stale = test.stale[random.below(test.stale.len() as u64) as usize];
                assert!(!test.history.erase(stale) && !test.history.forget(stale));
                assert!(test.history.get(stale).is_none());
                let next = test.history.next(stale);
                assert!(next == 0 || test.history.get(next).is_some());
            }
            98 => {
                test.history.gc(test.now, random.below(64) as usize);
            }
            99 if is_wild && random.one_in(20) => {
                let window = random.below(2 * window as u64) as i64;
                test.jump(test.now, window);
                test.history.set_window(window);
            }
            _ => {}
        }
        // From time to time all messages are erased, or expire, or are cleared.
        if random.one_in(steps / 4) {
            for key in test.live.values().copied().collect::<Vec<_>>() {
                test.end(key, false);
            }
        }
        if random.one_in(steps / 4) {
            test.now += test.window;
            while test.history.gc(test.now, 64).1 {}
        }
        if random.one_in(steps) {
            test.history.clear();
            test.stale.extend(test.known.values().filter_map(|known| Some(known.live?.1)));
            test.known.clear();
            test.live.clear();
        }
        if step % (steps / 8) == 0 {
            test.check_all();
        }
    }
    test.check_all();
    for number in 0..keys.min(50_000) {
        test.check_find(&key(number));
    }
    let (.., max_moved) = test.history.stats();
    assert!(max_moved <= 256, "{max_moved} entries were moved by one call");
    // Everything goes, and so does the memory.
    for key in test.live.values().copied().collect::<Vec<_>>() {
        test.end(key, false);
    }
    test.now += 1 << 40;
    if test.window == 0 {
        // Without a window, the history counts as idle only once no message has arrived between two calls.
        test.history.gc(test.now, 1000);
    }
    while test.history.gc(test.now, 1000).1 {}
    let (live, remembered, bytes, _) = test.history.stats();
    assert_eq!((live, remembered), (0, 0));
    assert!(bytes < 20_000, "{bytes} bytes are left");
}

/// Runs a plan with several seeds, in Rust and in C.
fn run_all(seeds: u64, plan: Plan) {
    for seed in 0..seeds * rounds() {
        // The test harness shows this output only after a failure.
        println!("seed {seed}, is_wild: {}", plan.is_wild);
        run::<History>(Random::new(seed), plan);
        // These tests declare the C functions with `int` for the enum `qc_status`, which Miri does not take for the same type.
        if !cfg!(miri) {
            run::<c::History>(Random::new(seed), plan);
        }
    }
}

#[cfg(fuzzing)]
libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let steps = input.len() as u64 / 8 + 8;
    let plan = Plan { steps, keys: 200, live: 20, window: 500, tick: 4, is_wild: true };
    run::<c::History>(Random::with_input(0, input), plan);
});

#[test]
fn small() {
    let plan =
        Plan { steps: unless_miri(20_000, 1_000), keys: 200, live: 20, window: 500, tick: 4, is_wild: false };
    let seeds = unless_miri(sampled(20), 1);
    run_all(seeds, plan);
    run_all(seeds, Plan { is_wild: true, ..plan });
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn medium() {
    let plan = Plan { steps: 300_000, keys: 40_000, live: 1000, window: 50_000, tick: 2, is_wild: false };
    run_all(2, plan);
    run_all(2, Plan { is_wild: true, ..plan });
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn large() {
    let plan =
        Plan { steps: 1_500_000, keys: 1 << 40, live: 5000, window: 1_000_000, tick: 2, is_wild: false };
    run::<History>(Random::new(1), plan);
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn many_stuck_messages() {
    let plan = Plan { steps: 300_000, keys: 40_000, live: 10_000, window: 300, tick: 3, is_wild: false };
    run_all(1, plan);
    run_all(1, Plan { is_wild: true, ..plan });
}

/// Every call from an empty history to 10 million entries and back.
#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn no_call_moves_many_entries() {
    const ENTRIES: i64 = 10_000_000;
    let mut history = <History as Subject>::new(ENTRIES);
    let mut live = std::collections::VecDeque::new();
    for now in 0..ENTRIES {
        live.push_back(history.insert(&key(now as u64), 0, now, now).unwrap().entry.unwrap());
        if live.len() > 1000 {
            history.erase(live.pop_front().unwrap()).unwrap();
        }
    }
    let peak = history.bytes();
    live.into_iter().for_each(|entry| history.erase(entry).unwrap());
    while history.gc(2 * ENTRIES, 1000).more {}
    assert_eq!((history.stats().remembered, history.stats().live), (0, 0));
    assert!(history.stats().max_moved <= 256, "{:?}", history.stats());
    assert!(history.bytes() < peak / 50, "{} of {peak} bytes are left", history.bytes());
}

/// One message in a thousand is never acknowledged.
#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn stuck_messages_take_little_memory() {
    const WINDOW: u64 = 20_000;
    let mut history = <History as Subject>::new(WINDOW as i64);
    let mut alone = <History as Subject>::new(WINDOW as i64);
    for number in 0..100 * WINDOW {
        let now = number as i64;
        let entry = history.insert(&key(number), 7, now, now).unwrap().entry.unwrap();
        if number % 1000 == 0 {
            alone.insert(&key(number), 7, 0, 0).unwrap();
        } else {
            history.erase(entry).unwrap();
        }
    }
    while history.gc(101 * WINDOW as i64, 1000).more {}
    assert_eq!((history.stats().live, history.stats().remembered), (alone.stats().live, 0));
    let (bytes, needed) = (history.bytes(), alone.bytes());
    assert!(bytes < 3 * needed, "{bytes} bytes, but the live messages alone need {needed}");
}

thread_local! {
    /// So many allocations succeed before one is refused.
    static UNTIL_REFUSED: Cell<u64> = const { Cell::new(u64::MAX) };
}
unsafe extern "C" fn alloc(_: *mut c_void, size: usize, align: usize) -> *mut c_void {
    UNTIL_REFUSED.set(UNTIL_REFUSED.get().wrapping_sub(1));
    if UNTIL_REFUSED.get() == u64::MAX {
        return std::ptr::null_mut();
    }
    // SAFETY: the size is not 0.
    unsafe { std::alloc::alloc(Layout::from_size_align(size, align).unwrap()).cast() }
}
unsafe extern "C" fn free(_: *mut c_void, block: *mut c_void, size: usize, align: usize) {
    // SAFETY: `alloc` has allocated the block with this layout.
    unsafe { std::alloc::dealloc(block.cast(), Layout::from_size_align(size, align).unwrap()) };
}

fn refusing_history(window: i64) -> History {
    let host = HostAllocator { alloc, free, ctx: std::ptr::null_mut() };
    let options = Options { hash_seed: 1, ..Options::default() };
    // SAFETY: the functions use the global allocator.
    History::new(window, &options, &unsafe { Heap::with_host(host) }.unwrap()).unwrap()
}

/// Refuses every allocation in turn. The call that needed it changes nothing, and the next one works.
#[test]
fn a_full_heap_changes_nothing() {
    for refused in 0..sampled(300) {
        UNTIL_REFUSED.set(u64::MAX);
        let mut history = refusing_history(3000);
        UNTIL_REFUSED.set(refused);
        let mut failures = 0;
        for now in 0..6000 {
            let before = history.stats();
            let lookup = history.insert(&key(now as u64), 7, now, now).or_else(|error| {
                failures += 1;
                assert_eq!(error, Error::NoMemory);
                assert_eq!(history.stats().live, before.live);
                assert_eq!(history.find(&key(now as u64), now).before, Presence::Absent);
                history.insert(&key(now as u64), 7, now, now)
            });
            // Some messages outlive the window, and some of them are erased then.
            if now % 10 > 0 {
                history.erase(lookup.unwrap().entry.unwrap()).unwrap();
            } else if now % 20 == 0 && now > 4000 {
                history.erase(history.next(None).unwrap()).unwrap();
            }
        }
        assert!(failures <= 1);
        for now in 3000..6000 {
            assert_ne!(history.find(&key(now as u64), 5999).before, Presence::Absent, "{now}");
        }
        history.clear();
        assert_eq!(history.stats().live + history.stats().remembered, 0);
    }
}

/// A key whose window has become longer gets all of it, and needs no memory for that.
#[test]
fn no_key_is_lost_without_memory() {
    let mut history = refusing_history(64);
    let first = history.insert(&key(0), 0, 0, 0).unwrap().entry.unwrap();
    // The first chunk is full, and the first message is live beyond its window.
    (1..=64).for_each(|now| _ = history.insert(&key(now as u64), 0, now, now).unwrap());
    (65..128).for_each(|now| _ = history.insert(&key(now as u64), 0, 64, 64).unwrap());
    history.set_window(640).unwrap();
    history.erase(first).unwrap();

    UNTIL_REFUSED.set(0);
    assert!(!history.gc(64, usize::MAX).more);
    assert_eq!(UNTIL_REFUSED.get(), 0, "it needed memory");
    assert_eq!(history.find(&key(0), 64).before, Presence::Remembered);
    history.gc(64, usize::MAX);
    assert_eq!(
        [639, 640].map(|now| history.find(&key(0), now).before),
        [Presence::Remembered, Presence::Absent]
    );
}
