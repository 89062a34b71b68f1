//! Simulates producers and consumers, and compares how long the producers wait at a real tracker with how long they
//! wait in a simple model of the rules in `waiting/large_reservations.rs`.

use super::simulated::{now, pass_time, simulated_tracker};
use super::*;
use crate::sync::{AtomicU64, SIMULATED_MILLISECONDS};
use crate::usage::Submitted;
use std::sync::Arc;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;
const LIMIT: u64 = 64 * MIB;

fn using(used: u64) -> Shared<Usage> {
    let usage = simulated_tracker(LIMIT, None);
    usage.increase(used).unwrap();
    usage
}

/// The time at which a request was granted, or `u64::MAX` while it waits.
type Grant = Arc<AtomicU64>;

trait Engine {
    fn request(&mut self, bytes: u64) -> Grant;
    fn release(&mut self, bytes: u64);
    fn on_timer(&mut self);
}

impl Engine for Shared<Usage> {
    fn request(&mut self, bytes: u64) -> Grant {
        let grant = Arc::new(AtomicU64::new(u64::MAX));
        let shared = grant.clone();
        if self.reserve_async(bytes, move |_| shared.store(now(), Relaxed)).unwrap() == Submitted::Done {
            grant.store(now(), Relaxed);
        }
        grant
    }

    fn release(&mut self, bytes: u64) {
        self.decrease(bytes).unwrap();
    }

    fn on_timer(&mut self) {
        self.tick();
    }
}

#[derive(Default)]
struct Model {
    free: u64,
    line: Vec<(u64, Grant)>,
    overtaken_bytes: u64,
    is_setting_aside: bool,
    setting_aside_since: u64,
    last_change: u64,
    longest_pause: u64,
    backoff: u64,
    cooldown_until: u64,
}

impl Model {
    fn grant_waiting(&mut self) {
        let mut at = 0;
        while let Some(&(bytes, _)) = self.line.get(at) {
            let is_smaller_refused = bytes > self.free && bytes < self.line[0].0;
            if !self.is_setting_aside {
                self.setting_aside_since = now();
            }
            self.is_setting_aside |=
                now() >= self.cooldown_until && (is_smaller_refused || self.overtaken_bytes >= LIMIT / 2);
            if bytes > self.free || (self.is_setting_aside && at > 0) {
                at += 1;
                continue;
            }
            self.overtaken_bytes = if at == 0 { 0 } else { self.overtaken_bytes + bytes };
            (self.free, self.last_change, self.is_setting_aside) = (self.free - bytes, now(), false);
            self.line.remove(at).1.store(now(), Relaxed);
        }
        if self.line.is_empty() {
            (self.longest_pause, self.backoff) = (0, 0);
        }
    }
}

impl Engine for Model {
    fn request(&mut self, bytes: u64) -> Grant {
        let grant = Arc::new(AtomicU64::new(u64::MAX));
        self.line.push((bytes, grant.clone()));
        self.grant_waiting();
        grant
    }

    fn release(&mut self, bytes: u64) {
        self.longest_pause = self.longest_pause.max(now() - self.last_change);
        (self.free, self.last_change) = (self.free + bytes, now());
        self.grant_waiting();
    }

    fn on_timer(&mut self) {
        let timeout = (4 * self.longest_pause).clamp(10, 10_000).max(self.backoff);
        let is_in_the_way = self.is_setting_aside && self.line.iter().any(|(bytes, _)| *bytes <= self.free);
        if is_in_the_way && now() - self.last_change >= timeout {
            (self.is_setting_aside, self.overtaken_bytes, self.longest_pause) = (false, 0, 0);
            self.backoff = (2 * timeout).min(700);
            self.cooldown_until = now() + 20 * (now() - self.setting_aside_since).min(10_000 + timeout);
            self.line.rotate_left(1);
            self.grant_waiting();
        }
    }
}

/// A producer with one request at a time, and a consumer that releases a batch after each pause. Times are
/// milliseconds.
#[derive(Clone, Default, Debug)]
struct Flow {
    bytes: u64,
    send_gap: u64,
    pause: u64,
    batch: u64,
    most_held: u64,
    held: u64,
    next_send: u64,
    waiting: Option<(u64, Grant)>,
    longest_wait: u64,
}

impl Flow {
    fn produce(&mut self, engine: &mut impl Engine) {
        loop {
            if let Some((since, grant)) = &self.waiting {
                let granted = grant.load(Relaxed);
                self.longest_wait = self.longest_wait.max(granted.min(now()) - since);
                if granted == u64::MAX {
                    return;
                }
                (self.waiting, self.held, self.next_send) = (None, self.held + 1, granted + self.send_gap);
            }
            if now() < self.next_send || self.held == self.most_held {
                return;
            }
            self.waiting = Some((now(), engine.request(self.bytes)));
        }
    }
}

fn small(pause: u64, batch: u64) -> Flow {
    Flow { bytes: 10 * KIB, pause, batch, most_held: u64::MAX, ..Flow::default() }
}

fn large(bytes: u64) -> Flow {
    Flow { bytes, send_gap: 5000, next_send: 5000, ..small(100, 1) }
}

fn fast() -> Flow {
    Flow { send_gap: 1, ..small(1, 100) }
}

/// Simulates 200 seconds, and returns the longest wait of each flow.
fn simulate(engine: &mut impl Engine, flows: &[Flow], has_timer: bool) -> Vec<u64> {
    let mut flows = flows.to_vec();
    for time in 0..200_000 {
        SIMULATED_MILLISECONDS.set(Some(time));
        if has_timer && time % 10 == 0 {
            engine.on_timer();
        }
        for flow in &mut flows {
            flow.produce(engine);
            for _ in 0..if time % flow.pause == 0 { flow.batch.min(flow.held) } else { 0 } {
                flow.held -= 1;
                engine.release(flow.bytes);
                flow.produce(engine);
            }
        }
    }
    flows.iter().map(|flow| flow.longest_wait).collect()
}

fn assert_as_good_as_the_model(never_released: u64, flows: &[Flow], has_timer: bool) {
    let mut usage = using(never_released);
    let waits = simulate(&mut usage, flows, has_timer);
    usage.close();
    let model = simulate(&mut Model { free: LIMIT - never_released, ..Model::default() }, flows, true);
    let is_as_good = waits.iter().zip(&model).all(|(wait, model)| *wait <= model * 3 / 2 + 50);
    assert!(is_as_good, "{waits:?} against {model:?} for {flows:?}");
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn a_full_tracker_grants_large_requests() {
    for (pause, batch) in [(1, 1), (10, 1), (50, 1), (1000, 100), (5000, 100)] {
        for (bytes, has_timer) in [(256 * KIB, true), (4 * MIB, false), (8 * MIB, true)] {
            assert_as_good_as_the_model(0, &[large(bytes), small(pause, batch)], has_timer);
            assert_as_good_as_the_model(0, &[large(bytes), small(pause, batch), fast()], has_timer);
        }
    }
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn memory_that_is_never_released_does_not_block_other_producers() {
    for has_timer in [false, true] {
        for (never_released, bytes) in [(40 * MIB, 30 * MIB), (62 * MIB, 3 * MIB), (LIMIT - MIB / 2, MIB)] {
            assert_as_good_as_the_model(never_released, &[large(bytes), fast()], has_timer);
        }
        assert_as_good_as_the_model(40 * MIB, &[large(30 * MIB), small(1, 1)], has_timer);
    }
    let never_fits = Flow { next_send: 0, ..large(30 * MIB) };
    assert_as_good_as_the_model(40 * MIB, &[large(3 * MIB), never_fits, small(1, 1)], true);
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn a_slow_consumer_does_not_starve_a_large_request() {
    for (pause, batch) in [(1, 1), (5, 1), (40, 1), (1000, 100), (3000, 800)] {
        let slow = Flow { most_held: 4096, ..small(pause, batch) };
        assert_as_good_as_the_model(0, &[large(30 * MIB), slow], true);
    }
}

#[test]
fn a_paced_poll_is_seldom_refused_beside_a_request_that_cannot_fit() {
    for pace in [1, 5, 100] {
        let mut usage = using(14 * MIB);
        usage.request(60 * MIB);
        let refusals =
            (0..12_000).inspect(|_| pass_time(pace)).filter(|_| usage.try_acquire(16 * KIB).is_err());
        assert!((1..=11).contains(&refusals.count()), "{pace}");
        usage.close();
    }
}

#[test]
fn bytes_that_are_released_and_counted_again_do_not_prolong_setting_aside() {
    let mut usage = using(LIMIT);
    let (_never_fits, small) = (usage.request(30 * MIB), usage.request(KIB));
    for _ in 0..20 {
        usage.tick();
        usage.release(MIB);
        pass_time(1);
        usage.increase(MIB).unwrap();
    }
    assert_eq!(small.load(Relaxed), 10);
    usage.close();
}

#[test]
fn a_trim_keeps_the_cooldown_after_a_stall() {
    let mut usage = using(LIMIT);
    usage.tick();
    let large = usage.reserve_async(MIB, |_| {}).unwrap().ticket().unwrap();
    let small = usage.request(KIB);
    usage.release(KIB);
    pass_time(10);
    usage.tick();
    assert_eq!(small.load(Relaxed), now(), "the large request has stalled");
    usage.cancel(large).unwrap();

    usage.trim();
    assert!(usage.lock().waiters.is_allocated());
    pass_time(200);
    usage.trim();
    assert!(!usage.lock().waiters.is_allocated());
}
