//! A large request is served, and one that cannot be does not stop the others. Progress is counted in bytes, not in time.
#![allow(clippy::unwrap_used, clippy::disallowed_types)]

use queuecore::usage::{Options, Usage};
use queuecore::{Heap, Shared};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;
const LIMIT: u64 = 64 * MIB;

fn tracker(limit: u64, parent: Option<&Shared<Usage>>) -> Shared<Usage> {
    Usage::new(Options { limit, parent: parent.cloned(), ..Options::default() }, &Heap::default()).unwrap()
}

/// Adds 1 to a number when the bytes are reserved.
fn request_into(usage: &Shared<Usage>, bytes: u64, served: &Arc<AtomicU64>) {
    let counter = served.clone();
    let ticket =
        usage.reserve_async(bytes, move |result| _ = counter.fetch_add(result.is_ok().into(), SeqCst));
    served.fetch_add(ticket.unwrap().is_none().into(), SeqCst);
}

/// Returns a function that tells whether the request has been served.
fn request(usage: &Shared<Usage>, bytes: u64) -> impl Fn() -> bool + use<> {
    let served = Arc::default();
    request_into(usage, bytes, &served);
    move || served.load(SeqCst) == 1
}

#[derive(Clone, Copy, Debug)]
enum Producer {
    /// Takes all that it gets, until it has been refused so often.
    Polls(u64),
    /// Always has one request with a callback.
    CallsBack,
}

/// Small messages of one size.
struct Traffic {
    usage: Shared<Usage>,
    producer: Producer,
    piece: u64,
    requested: u64,
    reserved: Arc<AtomicU64>,
    freed: u64,
}

impl Traffic {
    /// Begins by filling the tracker.
    fn new(usage: &Shared<Usage>, producer: Producer, piece: u64) -> Traffic {
        let mut traffic = Traffic {
            usage: usage.clone(),
            producer,
            piece,
            requested: 0,
            reserved: Arc::default(),
            freed: 0,
        };
        traffic.step();
        traffic
    }

    /// Frees one message, if there is one, and lets the producer go on. Returns the bytes freed until now.
    fn step(&mut self) -> u64 {
        if self.freed < self.reserved.load(SeqCst) {
            self.usage.decrease(self.piece).unwrap();
            self.freed += 1;
        }
        match self.producer {
            Producer::Polls(refusals) => (0..refusals).for_each(|_| {
                while self.usage.try_reserve(self.piece).is_ok() {
                    self.reserved.fetch_add(1, SeqCst);
                }
            }),
            Producer::CallsBack => {
                while self.requested == self.reserved.load(SeqCst) {
                    self.requested += 1;
                    request_into(&self.usage, self.piece, &self.reserved);
                }
            }
        }
        self.freed * self.piece
    }

    /// Goes on until a request is served, for two turnovers of the limit at most.
    fn serves(&mut self, is_served: impl Fn() -> bool) -> bool {
        (0..2 * LIMIT / self.piece).any(|_| self.step() > 0 && is_served())
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.usage.close();
    }
}

#[test]
fn the_oldest_request_is_served_within_two_turnovers() {
    for (producer, piece) in
        [(Producer::Polls(1), KIB), (Producer::Polls(300), 100 * KIB), (Producer::CallsBack, 4 * KIB)]
    {
        for bytes in [200 * KIB, 2 * MIB, 4 * MIB, 30 * MIB, LIMIT - 4 * piece] {
            let usage = tracker(LIMIT, None);
            if matches!(producer, Producer::CallsBack) && bytes > LIMIT / 16 {
                usage.tick();
            }
            let mut traffic = Traffic::new(&usage, producer, piece);
            let (large, behind) = (request(&usage, bytes), request(&usage, 4 * piece));
            assert!(traffic.serves(large), "{producer:?} {bytes}");
            usage.decrease(bytes).unwrap();
            assert!(traffic.serves(behind), "{producer:?} {bytes}");
        }
    }
}

#[test]
fn a_sleeping_thread_is_served_within_two_turnovers() {
    for producer in [Producer::Polls(1), Producer::CallsBack] {
        let usage = tracker(LIMIT, None);
        let sleeper = tracker(0, Some(&usage));
        let mut traffic = Traffic::new(&usage, producer, KIB);
        thread::scope(|scope| {
            scope.spawn(|| sleeper.reserve(30 * MIB, None));
            // What is held back shows that it is queued.
            while usage.bytes() == LIMIT as i64 && sleeper.bytes() == 0 {
                traffic.step();
            }
            let is_served = traffic.serves(|| sleeper.bytes() > 0);
            usage.stop();
            assert!(is_served, "{producer:?}");
        });
    }
}

#[test]
fn two_full_levels_do_not_refuse_a_request_in_turn() {
    let broker = tracker(LIMIT, None);
    let queue = tracker(LIMIT / 4, Some(&broker));
    let mut own = Traffic::new(&queue, Producer::Polls(1), KIB);
    let mut others = Traffic::new(&broker, Producer::Polls(1), KIB);
    let is_served = request(&queue, 8 * MIB);
    while !is_served() {
        assert!(own.step() + others.step() < 2 * LIMIT);
    }
}

#[test]
fn memory_that_is_never_freed_does_not_stop_small_traffic() {
    let polls = Producer::Polls(1);
    for (producer, stuck, bytes) in [
        (polls, 40, 30),
        (polls, 60, 8),
        (polls, 1, 64),
        (Producer::CallsBack, 40, 30),
        (Producer::CallsBack, 58, 8),
    ] {
        let usage = tracker(LIMIT, None);
        usage.increase(stuck * MIB).unwrap();
        let mut traffic = Traffic::new(&usage, producer, KIB);
        let is_served = request(&usage, bytes * MIB);
        while traffic.step() < 3 * LIMIT {}
        assert!(!is_served(), "{producer:?} {stuck}");
    }
}

#[test]
fn a_request_that_cannot_be_served_does_not_starve_the_next_one() {
    let usage = tracker(LIMIT, None);
    usage.increase(40 * MIB).unwrap();
    let mut traffic = Traffic::new(&usage, Producer::Polls(1), KIB);
    let (_hopeless, next) = (request(&usage, 30 * MIB), request(&usage, 20 * MIB));
    assert!(traffic.serves(next));
}

/// No other call comes that could notice a stall, so this would hang without alarms and ticks.
#[test]
fn requests_that_wait_go_on_beside_one_that_cannot_be_served() {
    let usage = tracker(LIMIT, None);
    usage.increase(40 * MIB).unwrap();
    let is_served = request(&usage, 30 * MIB);
    (0..LIMIT / KIB).for_each(|_| drop(usage.acquire(KIB, None).unwrap()));
    let mut traffic = Traffic::new(&usage, Producer::CallsBack, 16 * KIB);
    while traffic.step() < 4 * LIMIT {
        usage.tick();
    }
    assert!(!is_served());
}

#[test]
fn one_decrease_serves_many_requests_in_order() {
    let usage = tracker(100_000, None);
    usage.increase(100_000).unwrap();
    let next = Arc::new(AtomicU64::new(0));
    for number in 0..100_000 {
        let next = next.clone();
        usage
            .reserve_async(1, move |_| _ = next.compare_exchange(number, number + 1, SeqCst, SeqCst))
            .unwrap();
    }
    usage.decrease(100_000).unwrap();
    assert_eq!((next.load(SeqCst), usage.stats().waiting), (100_000, 0));
}

/// The pauses are longer than the least patience, and the allowance runs out within a batch.
#[test]
fn a_consumer_that_frees_in_batches_is_waited_for() {
    let usage = tracker(LIMIT, None);
    usage.tick();
    let mut traffic = Traffic::new(&usage, Producer::CallsBack, KIB);
    let is_served = request(&usage, 30 * MIB);
    while !is_served() {
        thread::sleep(Duration::from_millis(15));
        usage.tick();
        traffic.step();
        usage.decrease(1500 * KIB).unwrap();
        traffic.freed += 1500;
        assert!(traffic.step() < 2 * LIMIT);
    }
}

#[test]
fn a_stop_serves_nobody() {
    for stop in [Shared::<Usage>::stop, Shared::<Usage>::close] {
        let usage = tracker(6400, None);
        usage.increase(6340).unwrap();
        let (_large, small) = (request(&usage, 100), request(&usage, 50));
        let was_served = small();
        stop(&usage);
        assert_eq!((small(), usage.stats().waiting), (was_served, 0));
    }
}

#[test]
fn no_parent_holds_memory_back_for_a_request_that_waits_at_a_child() {
    let root = tracker(1000, None);
    let middle = tracker(100, Some(&root));
    let leaf = tracker(50, Some(&middle));
    middle.increase(100).unwrap();
    root.increase(1000).unwrap();
    let is_served = request(&leaf, 40);
    middle.decrease(100).unwrap();
    leaf.increase(50).unwrap();
    root.decrease(1000).unwrap();
    assert!(!is_served() && middle.try_reserve(50).is_ok());
}

#[test]
fn a_trickle_does_not_keep_a_request_from_free_memory() {
    let usage = tracker(LIMIT, None);
    usage.tick();
    usage.increase(40 * MIB).unwrap();
    let (_hopeless, medium) = (request(&usage, 30 * MIB), request(&usage, 10 * MIB));
    for _ in 0..100 {
        drop(usage.try_acquire(100));
        thread::sleep(Duration::from_millis(1));
        usage.tick();
    }
    assert!(medium());
}

#[test]
fn nothing_is_held_back_from_a_wait_for_space() {
    let usage = tracker(LIMIT, None);
    usage.increase(LIMIT).unwrap();
    let is_served = request(&usage, MIB);
    thread::scope(|scope| {
        let waiter = scope.spawn(|| usage.wait_for_space(None));
        while usage.stats().waiting < 2 {
            thread::yield_now();
        }
        // Steadily, so that the turn does not stall.
        while !waiter.is_finished() {
            usage.decrease(32).unwrap();
            thread::sleep(Duration::from_micros(100));
        }
    });
    assert!(!is_served());
}

#[test]
fn a_busy_listener_does_not_starve_requests() {
    let usage = tracker(100, None);
    usage.increase(100).unwrap();
    let (is_served, listened) = (request(&usage, 1), usage.clone());
    usage.listen(move |_, percent| _ = (percent > 0 && !is_served()).then(|| listened.decrease(1))).unwrap();
    usage.decrease(1).unwrap();
    assert!(usage.bytes() > 90);
    usage.close();
}
