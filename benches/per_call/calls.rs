//! `per_call SCALE`: times each call of the deduplicator, `skip_missing` and `remove_through`, through the Rust API.
//! It prints a row and its nanoseconds on each line, for `run.py`, which also describes the workload.

use queuecore::dedup::{Deduplicator, Options, Position, Publish, receipt};
use queuecore::history::{Key, Record};
use queuecore::owning::{Group, Page, QueueOptions, Store};
use queuecore::usage::{self, Usage};
use queuecore::{Heap, Result};
use std::collections::BTreeMap;
use std::hint::black_box;
use std::time::{Duration, Instant, SystemTime};

fn deduplicator(window: Duration) -> Result<Deduplicator<usize>> {
    Deduplicator::new(window, [42; 16], &Options::default(), &Heap::default())
}

#[derive(Default)]
struct Timings(BTreeMap<&'static str, (Duration, usize)>);

impl Timings {
    /// Times `work`, which makes `count` calls or handles that many IDs.
    fn add(&mut self, row: &'static str, count: usize, work: impl FnOnce() -> Result<()>) -> Result<()> {
        let start = Instant::now();
        work()?;
        let elapsed = start.elapsed();
        let total = self.0.entry(row).or_default();
        *total = (total.0 + elapsed, total.1 + count);
        Ok(())
    }

    /// Times `count` calls of `step`.
    fn each(&mut self, row: &'static str, count: usize, step: impl FnMut(usize) -> Result<()>) -> Result<()> {
        self.add(row, count, || (0..count).try_for_each(step))
    }
}

struct Workload {
    ids: usize,
    batch: usize,
    connections: usize,
    dedup: Deduplicator<usize>,
    keys: Vec<Option<Key>>,
    publishes: Vec<Publish>,
    timings: Timings,
}

impl Workload {
    fn derive_keys(&mut self, first: usize) -> Result<()> {
        let body = black_box(&[b'x'; 100][..]);
        let queue = black_box(&b"orders"[..]);
        self.keys.clear();
        self.timings.each("key_of", self.batch, |index| {
            self.keys.push(self.dedup.key_of(queue, b"", &(first + index).to_le_bytes(), body));
            Ok(())
        })
    }

    fn arrive(&mut self, row: &'static str) -> Result<()> {
        self.publishes.clear();
        self.timings.each(row, self.batch, |index| {
            let connection = (index % self.connections) as u64;
            self.publishes.push(self.dedup.arrive(self.keys[index], connection, index)?);
            Ok(())
        })
    }

    fn take_answers(&mut self) -> Result<()> {
        self.timings.each("next_answer", self.batch, |_| {
            assert!(black_box(self.dedup.next_answer()).is_some());
            Ok(())
        })
    }

    fn store_batch(&mut self, first: usize) -> Result<()> {
        self.derive_keys(first)?;
        self.arrive("arrive")?;
        let mut writes = Vec::with_capacity(self.batch);
        self.timings.add("begin_write", self.batch, || {
            for publish in self.publishes.drain(..) {
                writes.extend(self.dedup.begin_write(publish)?);
            }
            Ok(())
        })?;
        self.timings.add("receipt", self.batch, || receipt(&writes).map(black_box).map(drop))?;
        self.timings
            .add("stored", self.batch, || writes.drain(..).try_for_each(|write| self.dedup.stored(write)))?;
        self.take_answers()
    }

    fn retry_and_abandon_batch(&mut self, first: usize) -> Result<()> {
        self.derive_keys(first)?;
        self.arrive("arrive, a duplicate")?;
        self.take_answers()?;
        self.derive_keys(self.ids + first)?;
        self.arrive("arrive")?;
        self.timings.each("stats", self.batch, |_| {
            assert_eq!(black_box(black_box(&self.dedup).stats()).unanswered, self.batch as u64);
            Ok(())
        })?;
        self.timings.each("tick, idle", self.batch, |_| {
            self.dedup.tick();
            Ok(())
        })?;
        self.timings.add("reject", self.batch, || {
            self.publishes.drain(..).try_for_each(|publish| self.dedup.reject(publish))
        })?;
        self.take_answers()?;
        self.arrive("arrive")?;
        self.timings.add("close", self.batch, || {
            (0..self.connections as u64).for_each(|connection| self.dedup.close(connection));
            Ok(())
        })?;
        self.take_answers()
    }

    fn restart(&mut self) -> Result<()> {
        let mut snapshot = vec![1; 24 * self.ids]; // written once now, so that no page fault is timed
        snapshot.clear();
        self.timings.add("save", self.ids, || {
            let mut position = Position::default();
            while let Some(slice) = self.dedup.save(&mut position)? {
                snapshot.extend_from_slice(&slice);
            }
            Ok(())
        })?;
        let mut replica = deduplicator(Duration::from_hours(1))?;
        self.timings.add("load", self.ids, || {
            assert_eq!(replica.load(&snapshot)?, self.ids as u64);
            Ok(())
        })
    }

    fn expire(&mut self) -> Result<()> {
        let mut brief = deduplicator(Duration::from_secs(1))?;
        let keys = (0..self.ids as u128).map(u128::to_le_bytes);
        let mut records: Vec<_> = keys.map(|key| Record { key, ..Record::default() }).collect();
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as i64;
        records.iter_mut().for_each(|record| record.inserted_at = now);
        self.timings.add("restore", self.ids, || {
            assert_eq!(brief.restore(&records)?, self.ids as u64);
            Ok(())
        })?;
        std::thread::sleep(Duration::from_millis(1100));
        self.timings.add("tick, expiring", self.ids, || {
            while brief.stats().remembered > 0 {
                brief.tick();
            }
            Ok(())
        })
    }
}

struct EmptyStore;

impl Store for EmptyStore {
    type Body = ();
    type Error = std::io::Error;

    fn read(&mut self, _page: &mut Page<(), Self::Error>) -> std::io::Result<()> {
        Ok(())
    }
}

fn skip_and_remove(count: usize, timings: &mut Timings) -> Result<()> {
    let heap = Heap::default();
    let memory = Usage::new(usage::Options { limit: 1 << 30, ..usage::Options::default() }, &heap)?;
    let mut group = Group::new(memory, &heap)?;
    let mut queues = Vec::new();
    for _ in 0..count {
        let queue = group.add_queue(EmptyStore, QueueOptions::default())?;
        group.open_counted(queue, 1, 5, 5)?;
        queues.push(queue);
    }
    while group.missing_messages() < 5 * count as u64 {
        queues.iter().for_each(|queue| drop(group.pull(*queue, 1)));
    }
    timings.each("skip_missing", count, |index| group.skip_missing(queues[index]))?;
    let last = 1000 * count as u64;
    queues.iter().try_for_each(|queue| group.open_counted(*queue, 6, last, last - 5))?;
    timings.each("remove_through", count, |index| group.remove_through(queues[index], last / 2))
}

fn main() -> std::result::Result<(), Box<dyn std::error::Error>> {
    let scale: usize = std::env::args().nth(1).ok_or("usage: per_call SCALE")?.parse()?;
    let mut workload = Workload {
        ids: 1_000_000 * scale,
        batch: 4000 * scale,
        connections: 1000 * scale,
        dedup: deduplicator(Duration::from_hours(1))?,
        keys: Vec::new(),
        publishes: Vec::new(),
        timings: Timings::default(),
    };
    (0..workload.ids).step_by(workload.batch).try_for_each(|first| workload.store_batch(first))?;
    (0..workload.ids / 10)
        .step_by(workload.batch)
        .try_for_each(|first| workload.retry_and_abandon_batch(first))?;
    workload.restart()?;
    workload.expire()?;
    skip_and_remove(1000 * scale, &mut workload.timings)?;
    for (row, (elapsed, count)) in workload.timings.0 {
        println!("{row}\t{}", elapsed.as_nanos() as f64 / count as f64);
    }
    Ok(())
}
