//! Runs random mixes of all calls. The tests check that no call takes many steps or frees much memory, that memory use
//! follows the number of keys, and that exactly the right keys are removed.
#![allow(clippy::unwrap_used, reason = "these are tests")]

use super::{Entry, History, Key, Lookup, NO_TIME, Options, Position, Presence, Record};
use crate::Heap;
use crate::random::{Random, rounds};
use std::cell::Cell;
use std::collections::{BTreeMap, HashMap};

thread_local! {
    /// Counts the accesses to chunks and overflow buckets. The work within one of them is bounded by its size.
    pub(super) static STEPS: Cell<u64> = const { Cell::new(0) };
}

/// Enough for a few passes through the tree.
const MAX_STEPS: u64 = 1000;
const MAX_BYTES_PER_KEY: u64 = 500;
/// Allows for the tail, a thin chunk, and the memory that is kept for the next burst.
const MAX_SPARE_BYTES: u64 = 320 << 10;

/// Runs a call, and checks the work that it does.
fn bounded<T>(history: &mut History, call: impl FnOnce(&mut History) -> T) -> T {
    let bytes = history.bytes();
    STEPS.set(0);
    let result = call(history);
    assert!(STEPS.get() <= MAX_STEPS, "{} steps", STEPS.get());
    assert!(history.bytes().abs_diff(bytes) < 128 << 10, "from {bytes} to {} bytes", history.bytes());
    result
}

struct Test {
    history: History,
    random: Random<'static>,
    now: i64,
    /// The number of calls so far. Each message gets it as its value, so the values show the insertion order.
    calls: u64,
    live: BTreeMap<u64, Record>,
    /// All records that were not forgotten. The history may already have removed the expired ones.
    known: HashMap<Key, Record>,
    stale: Option<Entry>,
}

impl Test {
    fn insert(&mut self, key: Key) {
        let (value, now) = (self.calls, self.now);
        bounded(&mut self.history, |history| history.prefetch(&key));
        let lookup = bounded(&mut self.history, |history| history.readmit(&key, value, now, now)).unwrap();
        if lookup.before != Presence::Live {
            let record = Record { key, value, inserted_at: now, entry: lookup.entry };
            self.live.insert(value, record);
            self.known.insert(key, record);
        }
    }

    fn restore(&mut self, key: Key) {
        let (record, now) = (Record { key, value: self.calls, inserted_at: self.now, entry: None }, self.now);
        bounded(&mut self.history, |history| history.restore(&[record], now, now)).unwrap();
        self.known.insert(key, record);
    }

    /// Erases or forgets the first live message whose value is at least `from`.
    fn end(&mut self, from: u64, is_forget: bool) {
        let Some((&value, &record)) = self.live.range(from..).next() else { return };
        let end = if is_forget { History::forget } else { History::erase };
        bounded(&mut self.history, |history| end(history, record.entry.unwrap())).unwrap();
        self.live.remove(&value);
        self.known.remove(&record.key);
        self.known.extend((!is_forget).then_some((record.key, Record { entry: None, ..record })));
        let next = self.live.range(value..).next().and_then(|(_, next)| next.entry);
        assert_eq!(bounded(&mut self.history, |history| history.next(record.entry)), next);
        self.stale = record.entry;
    }

    /// Runs one workload for long enough to leave a backlog that is old, sparse or empty.
    fn phase(&mut self, is_sparse: bool) {
        let mut per_mille = || [0, 2, 70, 500, 930, 998, 1000][self.random.below(7) as usize];
        let [inserts, ends, forgets, readmits] =
            if is_sparse { [1000, 995, 995, per_mille()] } else { [(); 4].map(|()| per_mille()) };
        let (order, tick) = (if is_sparse { 2 } else { self.random.below(3) }, self.random.below(3) as i64);
        for _ in 0..self.random.below(20_000) {
            self.calls += 1;
            self.now += tick;
            let new_key = u128::from(self.calls).to_le_bytes();
            let any = self.random.below(self.calls);
            if self.random.below(1000) < inserts.max(70) {
                let is_readmit = self.random.below(2000) < readmits;
                self.insert(if is_readmit { u128::from(any).to_le_bytes() } else { new_key });
            } else if self.random.one_in(100) {
                self.restore(new_key);
            }
            if self.random.below(1000) < ends {
                let is_forget = self.random.below(1000) < forgets;
                self.end([0, any, self.calls][order as usize], is_forget);
            }
            if self.random.one_in(100) {
                let late = self.now - any as i64;
                bounded(&mut self.history, |history| history.gc(late, 2));
                bounded(&mut self.history, |history| history.scan(&mut Position(self.stale)));
            }
            let (stats, bytes) = (self.history.stats(), self.history.bytes());
            assert!(stats.remembered <= self.history.max_remembered && stats.max_moved <= 256, "{stats:?}");
            let allowed = MAX_SPARE_BYTES + (stats.live + stats.remembered) * MAX_BYTES_PER_KEY;
            assert!(bytes <= allowed || !self.history.cleared.is_empty(), "{bytes} bytes for {stats:?}");
        }
    }

    /// Checks that after a full cleanup, a scan returns exactly the unexpired records, in order.
    fn compare(&mut self) {
        while bounded(&mut self.history, |history| history.gc(self.now, 2)).more {}
        let (history, mut position) = (&mut self.history, Position::default());
        self.known
            .retain(|_, record| record.entry.is_some() || self.now - record.inserted_at < history.window);
        let mut expected: Vec<Record> = self.known.values().copied().collect();
        expected.sort_by_key(|record| record.value);
        for mut record in expected {
            if history.forgotten_early > 0
                && record.entry.is_none()
                && history.find(&record.key, NO_TIME) == Lookup::ABSENT
            {
                continue;
            }
            if record.entry.is_none() && !history.log.remembers_values {
                record.value = 0;
            }
            assert_eq!(bounded(history, |history| history.scan(&mut position)), Some(record));
        }
        assert_eq!(history.scan(&mut position), None);
    }

    fn purge(&mut self) {
        let mut position = Position::default();
        for record in std::mem::take(&mut self.live).into_values() {
            assert_eq!(bounded(&mut self.history, |history| history.purge(&mut position)), Some(record));
            self.known.insert(record.key, Record { entry: None, ..record });
        }
        assert_eq!(self.history.purge(&mut position), None);
    }
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn work_and_memory_are_bounded_in_every_mix() {
    for seed in 0..12 * rounds() {
        let window = [10, 20_000, 100_000_000][seed as usize % 3];
        let options = Options { max_remembered: seed % 2 * 300, hash_seed: seed + 1, max_live: 0 };
        let new = if seed % 4 < 2 { History::new } else { History::with_remembered_values };
        let history = new(window, &options, &Heap::default()).unwrap();
        let (random, live, known) = (Random::new(seed), BTreeMap::new(), HashMap::new());
        let mut test = Test { history, random, now: 0, calls: 0, live, known, stale: None };
        for phase in 0..25 {
            // Build the sparse backlog first, because many other keys would hide its memory use.
            test.phase(phase < 5);
            match test.random.below(20) {
                0 => test.purge(),
                1 => {
                    test.history.clear();
                    (test.live, test.known) = Default::default();
                }
                2..5 => test.now += window,
                5..9 => test.compare(),
                _ => {}
            }
        }
        test.compare();
    }
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn no_call_walks_through_a_long_sparse_backlog() {
    let mut history = History::new(1 << 40, &Options::default(), &Heap::default()).unwrap();
    let mut stuck = Vec::new();
    for number in 0..3_000_000_u128 {
        let entry = history.insert(&number.to_le_bytes(), 0, 0, 0).unwrap().entry.unwrap();
        if number % 500 == 499 { stuck.push(entry) } else { history.forget(entry).unwrap() }
    }
    assert!(history.bytes() < 150 * stuck.len() as u64, "{} bytes", history.bytes());
    let last = stuck.pop();
    for entry in stuck.into_iter().rev() {
        bounded(&mut history, |history| history.forget(entry)).unwrap();
        assert_eq!(bounded(&mut history, |history| history.next(Some(entry))), last);
    }
    assert_eq!(bounded(&mut history, |history| history.scan(&mut Position::default())).unwrap().entry, last);
}
