//! Measures a broker at its memory limit, where producers and 4 consumers share 64 MiB.

use crate::engines::{Engine, Tracker};
use crossbeam_utils::CachePadded;
use fastrand::Rng;
use std::hint::black_box;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering::*};
use std::thread;
use std::time::{Duration, Instant};

const LIMIT: i64 = 64 << 20;
const CONSUMERS: usize = 4;
const SMALLEST: i64 = 1 << 10;
pub const LARGEST: i64 = 16 << 10;

pub struct AtLimit {
    /// Messages per second.
    pub rate: f64,
    /// Context switches per 1,000 messages.
    pub switches: f64,
    /// The 99.9th percentile and the maximum of the waits, in milliseconds.
    pub p999: f64,
    pub longest: f64,
    /// The maximum overshoot of the limit, in bytes.
    pub overshoot: f64,
}

/// The producer reserves before it sends.
pub fn reserve(tracker: &Tracker, bytes: i64) {
    tracker.0.reserve(bytes as u64, Some(Duration::from_secs(10))).expect("space");
}

/// The producer waits while the usage is at the limit, and then counts its bytes.
pub fn wait<E: Engine>(engine: &E, bytes: i64) {
    engine.wait_for_space(Duration::from_secs(10));
    engine.increase(bytes);
}

pub fn at_limit<E: Engine>(producers: usize, take: fn(&E, i64)) -> AtLimit {
    let engine = E::new(LIMIT);
    let rings: Vec<_> = (0..producers).map(|_| Ring::new()).collect();
    let (stop, running, messages) = (AtomicBool::new(false), AtomicUsize::new(producers), AtomicU64::new(0));
    let (seconds, switches, mut waits, overshoot) = thread::scope(|scope| {
        let (engine, rings) = (&engine, &rings);
        let (stop, running, messages) = (&stop, &running, &messages);
        let (before, start) = (context_switches(), Instant::now());
        for consumer in 0..CONSUMERS {
            scope.spawn(move || {
                let mut count = 0;
                loop {
                    let is_last = running.load(SeqCst) == 0;
                    let mut found = false;
                    for ring in rings.iter().skip(consumer).step_by(CONSUMERS) {
                        if let Some(bytes) = ring.pop() {
                            if !stop.load(Relaxed) {
                                work();
                                count += 1;
                            }
                            engine.decrease(bytes);
                            found = true;
                        }
                    }
                    if !found && is_last {
                        break;
                    } else if !found {
                        thread::yield_now();
                    }
                }
                messages.fetch_add(count, SeqCst);
            });
        }
        let producers: Vec<_> = rings
            .iter()
            .enumerate()
            .map(|(number, ring)| {
                scope.spawn(move || {
                    let (mut random, mut most, mut waits) = (Rng::with_seed(number as u64), 0, Vec::new());
                    while !stop.load(Relaxed) {
                        let bytes = random.i64(SMALLEST..=LARGEST);
                        let start = Instant::now();
                        take(engine, bytes);
                        waits.push(start.elapsed().as_secs_f32() * 1e3);
                        most = most.max(engine.bytes());
                        while !ring.push(bytes) {
                            thread::yield_now();
                        }
                    }
                    running.fetch_sub(1, SeqCst);
                    (waits, most)
                })
            })
            .collect();
        thread::sleep(Duration::from_secs(1));
        let (seconds, switches) = (start.elapsed().as_secs_f64(), context_switches() - before);
        stop.store(true, SeqCst);
        let (mut waits, mut most) = (Vec::new(), 0);
        for producer in producers {
            let result = producer.join().expect("no panics");
            waits.extend(result.0);
            most = most.max(result.1);
        }
        (seconds, switches, waits, (most - LIMIT).max(0) as f64)
    });
    assert_eq!(engine.bytes(), 0);
    waits.sort_by(|a, b| b.total_cmp(a));
    let messages = messages.load(SeqCst) as f64;
    AtLimit {
        rate: messages / seconds,
        switches: switches * 1000.0 / messages,
        p999: waits[waits.len() / 1000].into(),
        longest: waits[0].into(),
        overshoot,
    }
}

/// Simulates one microsecond of a consumer's work.
fn work() {
    static STEPS: OnceLock<u64> = OnceLock::new();
    let spin = |steps| {
        let mut random = Rng::with_seed(1);
        (0..steps).for_each(|_| _ = black_box(random.u64(..)));
    };
    spin(*STEPS.get_or_init(|| {
        let start = Instant::now();
        spin(10_000_000);
        (10_000_000 * 1000 / start.elapsed().as_nanos()) as u64
    }));
}

fn context_switches() -> f64 {
    // SAFETY: all fields may be 0, and the call writes no more than them.
    unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_SELF, &raw mut usage);
        usage.ru_nvcsw as f64
    }
}

/// A queue from one producer to one consumer.
struct Ring {
    slots: Box<[AtomicI64]>,
    head: CachePadded<AtomicUsize>,
    tail: CachePadded<AtomicUsize>,
}

impl Ring {
    fn new() -> Ring {
        let slots = (0..2 * LIMIT / SMALLEST).map(|_| AtomicI64::new(0)).collect();
        Ring { slots, head: CachePadded::default(), tail: CachePadded::default() }
    }

    fn push(&self, bytes: i64) -> bool {
        let head = self.head.load(Relaxed);
        if head - self.tail.load(Acquire) == self.slots.len() {
            return false;
        }
        self.slots[head % self.slots.len()].store(bytes, Relaxed);
        self.head.store(head + 1, Release);
        true
    }

    fn pop(&self) -> Option<i64> {
        let tail = self.tail.load(Relaxed);
        if tail == self.head.load(Acquire) {
            return None;
        }
        let bytes = self.slots[tail % self.slots.len()].load(Relaxed);
        self.tail.store(tail + 1, Release);
        Some(bytes)
    }
}
