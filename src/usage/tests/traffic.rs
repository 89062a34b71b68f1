//! Tests that a large request is granted despite steady small traffic, and that the traffic is not blocked by a request
//! that never fits. The clock is simulated.

use super::simulated::{pass_time, simulated_tracker};
use super::*;
use crate::sync::AtomicU64;
use crate::usage::Submitted;
use std::sync::Arc;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;
const LIMIT: u64 = 64 * MIB;
const MESSAGE_BYTES: u64 = 16 * KIB;

/// Calls `reserve_async`, and increments `granted` when the bytes are reserved.
fn request_into(usage: &Shared<Usage>, bytes: u64, granted: &Arc<AtomicU64>) {
    let counter = granted.clone();
    let submitted =
        usage.reserve_async(bytes, move |result| _ = counter.fetch_add(result.is_ok().into(), SeqCst));
    granted.fetch_add((submitted.unwrap() == Submitted::Done).into(), SeqCst);
}

/// Calls `reserve_async`, and returns a function that tells whether the request has been granted.
pub(super) fn request(usage: &Shared<Usage>, bytes: u64) -> impl Fn() -> bool + use<> {
    let granted = Arc::default();
    request_into(usage, bytes, &granted);
    move || granted.load(SeqCst) == 1
}

#[derive(Clone, Copy, Debug)]
enum Producer {
    /// In each step, the producer calls `try_reserve` until it has been refused this many times.
    Polls(u64),
    /// The producer always has one `reserve_async` request waiting.
    CallsBack,
}

/// A producer and a consumer of small messages of `message_bytes` bytes each.
struct Traffic {
    usage: Shared<Usage>,
    producer: Producer,
    message_bytes: u64,
    requested: u64,
    reserved: Arc<AtomicU64>,
    freed: u64,
}

impl Traffic {
    /// Starts the traffic, whose producer immediately fills the tracker.
    fn new(usage: &Shared<Usage>, producer: Producer, message_bytes: u64) -> Traffic {
        let mut traffic = Traffic {
            usage: usage.clone(),
            producer,
            message_bytes,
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
            self.usage.decrease(self.message_bytes).unwrap();
            self.freed += 1;
        }
        match self.producer {
            Producer::Polls(refusals) => (0..refusals).for_each(|_| {
                while self.usage.try_reserve(self.message_bytes).is_ok() {
                    self.reserved.fetch_add(1, SeqCst);
                }
            }),
            Producer::CallsBack => {
                while self.requested == self.reserved.load(SeqCst) {
                    self.requested += 1;
                    request_into(&self.usage, self.message_bytes, &self.reserved);
                }
            }
        }
        self.freed * self.message_bytes
    }

    /// Runs the traffic until `is_granted` returns true. Returns false if that has not happened in the time needed to
    /// release twice the limit.
    fn runs_until(&mut self, is_granted: impl Fn() -> bool) -> bool {
        (0..2 * LIMIT / self.message_bytes).any(|_| self.step() > 0 && is_granted())
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.usage.close();
    }
}

#[test]
fn the_oldest_request_is_granted_before_twice_the_limit_is_released() {
    for (producer, message_bytes) in [
        (Producer::Polls(1), MESSAGE_BYTES),
        (Producer::Polls(30), 100 * KIB),
        (Producer::CallsBack, MESSAGE_BYTES),
    ] {
        for bytes in [200 * KIB, 2 * MIB, 4 * MIB, 30 * MIB, LIMIT - 4 * message_bytes] {
            let usage = simulated_tracker(LIMIT, None);
            if matches!(producer, Producer::CallsBack) && bytes > LIMIT / 16 {
                usage.tick();
            }
            let mut traffic = Traffic::new(&usage, producer, message_bytes);
            let (large, behind) = (request(&usage, bytes), request(&usage, 4 * message_bytes));
            assert!(traffic.runs_until(large), "{producer:?} {bytes}");
            usage.decrease(bytes).unwrap();
            assert!(traffic.runs_until(behind), "{producer:?} {bytes}");
        }
    }
}

#[test]
fn two_full_levels_do_not_refuse_a_request_in_turn() {
    let broker = simulated_tracker(LIMIT, None);
    let queue = simulated_tracker(LIMIT / 4, Some(&broker));
    let mut own = Traffic::new(&queue, Producer::Polls(1), MESSAGE_BYTES);
    let mut others = Traffic::new(&broker, Producer::Polls(1), MESSAGE_BYTES);
    let is_granted = request(&queue, 8 * MIB);
    assert!((0..LIMIT / MESSAGE_BYTES).any(|_| own.step() + others.step() > 0 && is_granted()));
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn memory_that_is_never_released_does_not_block_small_messages() {
    let polls = Producer::Polls(1);
    for (producer, never_released, bytes) in [
        (polls, 40, 30),
        (polls, 60, 8),
        (polls, 1, 64),
        (Producer::CallsBack, 40, 30),
        (Producer::CallsBack, 58, 8),
    ] {
        let usage = simulated_tracker(LIMIT, None);
        usage.increase(never_released * MIB).unwrap();
        let mut traffic = Traffic::new(&usage, producer, MESSAGE_BYTES);
        let is_granted = request(&usage, bytes * MIB);
        assert!(
            (0..4 * LIMIT / MESSAGE_BYTES).any(|_| traffic.step() >= 3 * LIMIT),
            "{producer:?} {never_released}"
        );
        assert!(!is_granted(), "{producer:?} {never_released}");
    }
}

#[test]
fn a_request_that_never_fits_does_not_starve_the_next_one() {
    let usage = simulated_tracker(LIMIT, None);
    usage.increase(40 * MIB).unwrap();
    let mut traffic = Traffic::new(&usage, Producer::Polls(1), MESSAGE_BYTES);
    let (_never_fits, next) = (request(&usage, 30 * MIB), request(&usage, 20 * MIB));
    assert!(traffic.runs_until(next));
}

#[test]
fn light_traffic_does_not_block_a_request_that_fits() {
    let usage = simulated_tracker(LIMIT, None);
    usage.tick();
    usage.increase(40 * MIB).unwrap();
    let (_never_fits, medium) = (request(&usage, 30 * MIB), request(&usage, 10 * MIB));
    for _ in 0..100 {
        drop(usage.try_acquire(100));
        pass_time(1);
        usage.tick();
    }
    assert!(medium());
}
