//! Tests that a large request is granted despite steady small traffic, and that the traffic is not blocked by a request
//! that never fits. The clock is simulated.

use super::played::{pass_time, played_tracker};
use super::*;
use crate::sync::AtomicU64;
use std::sync::Arc;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;
const LIMIT: u64 = 64 * MIB;
const PIECE: u64 = 16 * KIB;

/// Calls `reserve_async`, and increments `served` when the bytes are reserved.
fn request_into(usage: &Shared<Usage>, bytes: u64, served: &Arc<AtomicU64>) {
    let counter = served.clone();
    let ticket =
        usage.reserve_async(bytes, move |result| _ = counter.fetch_add(result.is_ok().into(), SeqCst));
    served.fetch_add(ticket.unwrap().is_none().into(), SeqCst);
}

/// Calls `reserve_async`, and returns a function that tells whether the request has been granted.
pub(super) fn request(usage: &Shared<Usage>, bytes: u64) -> impl Fn() -> bool + use<> {
    let served = Arc::default();
    request_into(usage, bytes, &served);
    move || served.load(SeqCst) == 1
}

#[derive(Clone, Copy, Debug)]
enum Producer {
    /// In each step, the producer calls `try_reserve` until it has been refused this many times.
    Polls(u64),
    /// The producer always has one `reserve_async` request waiting.
    CallsBack,
}

/// A producer and a consumer of small messages of `piece` bytes each.
struct Traffic {
    usage: Shared<Usage>,
    producer: Producer,
    piece: u64,
    requested: u64,
    reserved: Arc<AtomicU64>,
    freed: u64,
}

impl Traffic {
    /// Starts the traffic, whose producer immediately fills the tracker.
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

    /// Simulates 1 ms: releases one message, if there is one, and runs the producer. Returns the bytes released so far.
    fn step(&mut self) -> u64 {
        pass_time(1);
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

    /// Runs the traffic until `is_served` returns true. Returns false if that has not happened in the time needed to
    /// release twice the limit.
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
        [(Producer::Polls(1), PIECE), (Producer::Polls(30), 100 * KIB), (Producer::CallsBack, PIECE)]
    {
        for bytes in [200 * KIB, 2 * MIB, 4 * MIB, 30 * MIB, LIMIT - 4 * piece] {
            let usage = played_tracker(LIMIT, None);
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
fn two_full_levels_do_not_refuse_a_request_in_turn() {
    let broker = played_tracker(LIMIT, None);
    let queue = played_tracker(LIMIT / 4, Some(&broker));
    let mut own = Traffic::new(&queue, Producer::Polls(1), PIECE);
    let mut others = Traffic::new(&broker, Producer::Polls(1), PIECE);
    let is_served = request(&queue, 8 * MIB);
    assert!((0..LIMIT / PIECE).any(|_| own.step() + others.step() > 0 && is_served()));
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn memory_that_is_never_freed_does_not_stop_small_traffic() {
    let polls = Producer::Polls(1);
    for (producer, stuck, bytes) in [
        (polls, 40, 30),
        (polls, 60, 8),
        (polls, 1, 64),
        (Producer::CallsBack, 40, 30),
        (Producer::CallsBack, 58, 8),
    ] {
        let usage = played_tracker(LIMIT, None);
        usage.increase(stuck * MIB).unwrap();
        let mut traffic = Traffic::new(&usage, producer, PIECE);
        let is_served = request(&usage, bytes * MIB);
        assert!((0..4 * LIMIT / PIECE).any(|_| traffic.step() >= 3 * LIMIT), "{producer:?} {stuck}");
        assert!(!is_served(), "{producer:?} {stuck}");
    }
}

#[test]
fn a_request_that_cannot_be_served_does_not_starve_the_next_one() {
    let usage = played_tracker(LIMIT, None);
    usage.increase(40 * MIB).unwrap();
    let mut traffic = Traffic::new(&usage, Producer::Polls(1), PIECE);
    let (_hopeless, next) = (request(&usage, 30 * MIB), request(&usage, 20 * MIB));
    assert!(traffic.serves(next));
}

#[test]
fn a_trickle_does_not_keep_a_request_from_free_memory() {
    let usage = played_tracker(LIMIT, None);
    usage.tick();
    usage.increase(40 * MIB).unwrap();
    let (_hopeless, medium) = (request(&usage, 30 * MIB), request(&usage, 10 * MIB));
    for _ in 0..100 {
        drop(usage.try_acquire(100));
        pass_time(1);
        usage.tick();
    }
    assert!(medium());
}
