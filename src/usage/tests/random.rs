//! Randomized tests. Those with one thread compare the tracker with a plain count. Those with many threads check its
//! invariants while they run, and the count at the end.

use super::counter::Wakeups;
use super::waiting::search_keys::{Keys, NO_NEED};
use super::waiting::treap::{Node, Treap};
use super::*;
use crate::random::{rounds, sampled, unless_miri};
use crate::sync::{AtomicI64, Mutex, SIMULATED_CPU};
use fastrand::Rng;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;

#[test]
fn one_thread_matches_a_plain_count() {
    for seed in 0..sampled(300) * rounds() {
        let mut random = Rng::with_seed(seed);
        let mut limit = random.choice([10, 99, 1000, 100_000, 1 << 20, 1 << 40]).unwrap();
        let usage = tracker(limit, None);
        if seed % 3 == 0 {
            usage.counter.shards.allocate();
        }
        let step = random.choice([1, 1, 10, 15]).unwrap();
        usage.set_percent_step(step as u32).unwrap();
        let events = Arc::new(Mutex::new(Vec::new()));
        let listens = random.bool();
        if listens {
            let events = events.clone();
            usage.listen(move |old, new| events.lock().push((old, new))).unwrap();
        }
        let (mut bytes, mut percent) = (0, 0);
        for _ in 0..2000 {
            let most = random.choice([limit / 100 + 1, limit / 3 + 1, limit + limit / 2]).unwrap();
            let amount = random.i64(0..most);
            match random.i64(0..40) {
                0 => {
                    limit = limit * random.choice([1, 2, 3]).unwrap() / 2 + 1;
                    usage.set_limit(limit as u64).unwrap();
                }
                1 => {
                    bytes = amount;
                    usage.set_bytes(bytes).unwrap();
                }
                2..10 => {
                    let admitted = usage.try_reserve(amount as u64).is_ok();
                    assert_eq!(admitted, amount == 0 || bytes + amount <= limit && amount <= limit);
                    bytes += if admitted { amount } else { 0 };
                }
                10..20 if bytes < 2 * limit => {
                    usage.increase(amount as u64).unwrap();
                    bytes += amount;
                }
                _ => {
                    let amount = amount.min(bytes);
                    usage.decrease(amount as u64).unwrap();
                    bytes -= amount;
                }
            }
            if random.i64(0..4) == 0 {
                usage.check(bytes);
            }
            let now = (bytes * 100 / limit) as i32 / step * step;
            assert_eq!(usage.percent(), now);
            let expected = if listens && now != percent { vec![(percent, now)] } else { vec![] };
            assert_eq!(std::mem::take(&mut *events.lock()), expected);
            percent = now;
        }
    }
}

/// The threads count only by reserving, so no limit may be exceeded at any moment, and every wait must complete.
#[test]
fn many_threads_reserve_on_two_levels() {
    for seed in 0..sampled(30).max(3) * rounds() {
        let limit = [1 << 10, 1 << 20, 1 << 30][seed as usize % 3];
        let parent = tracker(limit, None);
        let children: Vec<_> = (0..3).map(|_| tracker(limit / 2, Some(&parent))).collect();
        let levels = || children.iter().chain([&parent]);
        levels().for_each(|level| level.counter.shards.allocate());
        let running = AtomicI64::new(0);
        thread::scope(|scope| {
            for number in 0..4 + seed % 5 {
                let (children, running) = (&children, &running);
                running.fetch_add(1, SeqCst);
                scope.spawn(move || {
                    let mut random = Rng::with_seed(seed * 100 + number);
                    let mut held: Vec<(&Shared<Usage>, u64)> = Vec::new();
                    for _ in 0..2000 {
                        let child = &children[random.usize(0..3)];
                        let most = random.choice([limit / 1000, limit / 10, limit / 2]).unwrap();
                        let bytes = random.i64(0..=most) as u64;
                        match random.i64(0..12) {
                            0 => {
                                held.drain(..).for_each(|(child, bytes)| child.decrease(bytes).unwrap());
                                child.reserve(bytes, None).unwrap();
                                held.push((child, bytes));
                            }
                            1 if child.reserve(bytes, Some(Duration::from_micros(20))).is_ok() => {
                                held.push((child, bytes));
                            }
                            2 => {
                                // The callback releases the bytes that it is granted.
                                let usage = child.clone();
                                let ended = Arc::new(AtomicI64::new(0));
                                let end = ended.clone();
                                let submitted = child.reserve_async(bytes, move |result| {
                                    assert_eq!(end.fetch_add(1, SeqCst), 0);
                                    result.unwrap();
                                    usage.decrease(bytes).unwrap();
                                });
                                match submitted.unwrap().ticket() {
                                    None => child.decrease(bytes).unwrap(),
                                    Some(ticket) if random.bool() => {
                                        let is_cancelled = child.cancel(ticket).is_ok();
                                        assert_eq!(ended.load(SeqCst), i64::from(!is_cancelled));
                                    }
                                    Some(_) => {}
                                }
                            }
                            3..6 if child.try_reserve(bytes).is_ok() => held.push((child, bytes)),
                            _ if !held.is_empty() => {
                                let index = random.usize(..held.len());
                                let (child, bytes) = held.swap_remove(index);
                                child.decrease(bytes).unwrap();
                            }
                            _ => {}
                        }
                    }
                    held.drain(..).for_each(|(child, bytes)| child.decrease(bytes).unwrap());
                    running.fetch_sub(1, SeqCst);
                });
            }
            while running.load(SeqCst) > 0 {
                levels().for_each(|level| assert!(level.bytes() <= level.limit() as i64));
                thread::yield_now();
            }
        });
        levels().for_each(|level| level.check(0));
    }
}

/// Threads mix all kinds of changes. Each listener must see an unbroken chain of percentages that ends with the final
/// one.
#[test]
fn many_threads_count_while_others_listen() {
    for seed in 0..unless_miri(sampled(30).max(3), 2) * rounds() {
        let limit = [100, 1 << 20][seed as usize % 2];
        let parent = tracker(limit, None);
        let child = tracker(limit / 2, Some(&parent));
        let last = [&parent, &child].map(|level| {
            level.counter.shards.allocate();
            let last = Arc::new(AtomicI64::new(0));
            let seen = last.clone();
            let listener = move |old: i32, new: i32| assert_eq!(seen.swap(new.into(), SeqCst), old.into());
            level.listen(listener).unwrap();
            last
        });
        let sum = AtomicI64::new(0);
        thread::scope(|scope| {
            for number in 0..6 {
                let (child, sum) = (&child, &sum);
                scope.spawn(move || {
                    let mut random = Rng::with_seed(seed * 100 + number);
                    let mut held = 0;
                    for _ in 0..unless_miri(4000, 50) {
                        let bytes = random.i64(0..limit / 20);
                        match random.i64(0..4) {
                            0 | 1 if held >= bytes => {
                                child.decrease(bytes as u64).unwrap();
                                held -= bytes;
                            }
                            2 => {
                                child.increase(bytes as u64).unwrap();
                                held += bytes;
                            }
                            _ if child.try_reserve(bytes as u64).is_ok() => held += bytes,
                            _ => _ = child.percent(),
                        }
                    }
                    sum.fetch_add(held, SeqCst);
                });
            }
        });
        [&parent, &child].into_iter().for_each(|level| level.check(sum.load(SeqCst)));
        let last = last.map(|last| last.load(SeqCst));
        assert_eq!(last, [&parent, &child].map(|level| i64::from(level.percent())));
    }
}

/// Small changes on many CPUs carry the usage across queried percentages and the limit, mostly in sharded mode.
#[test]
fn precharge_changes_no_result() {
    let (mut steps, mut sharded_steps) = (0, 0);
    for seed in 0..sampled(40).max(4) * rounds() {
        let mut random = Rng::with_seed(seed);
        let limit = random.choice([1_000_003, 64 << 20, 1 << 40]).unwrap();
        let usage = tracker(limit, None);
        let reported = Arc::new(AtomicI64::new(0));
        if seed % 4 == 0 {
            let reported = reported.clone();
            usage.listen(move |_, new| reported.store(new.into(), SeqCst)).unwrap();
        }
        let percentages = [random.i64(0..100), random.i64(0..120)];
        let (mut bytes, mut goal) = (0, 0);
        for step in 0..50_000 {
            if step % 10_000 == 0 {
                goal = limit * random.choice([percentages[0], percentages[1], 100, 0, 50]).unwrap() / 100;
            }
            SIMULATED_CPU.set(Some(random.usize(0..8)));
            let most = if random.i64(0..500) == 0 { limit / 10 } else { limit / 5000 };
            let amount = random.i64(1..=most);
            if (bytes < goal) == (random.i64(0..5) == 0) && amount <= bytes {
                usage.decrease(amount as u64).unwrap();
                bytes -= amount;
            } else if seed % 3 == 0 {
                usage.increase(amount as u64).unwrap();
                bytes += amount;
            } else {
                assert_eq!(usage.try_reserve(amount as u64).is_ok(), bytes + amount <= limit, "seed {seed}");
                bytes += if bytes + amount <= limit { amount } else { 0 };
            }
            let (percent, queried) = (bytes * 100 / limit, random.choice(percentages).unwrap());
            assert_eq!(usage.is_below(queried as u32), percent < queried, "seed {seed}");
            assert!(seed % 4 != 0 || reported.load(SeqCst) == percent, "seed {seed}");
            if seed % 4 == 1 || random.i64(0..3000) == 0 {
                assert_eq!(i64::from(usage.percent()), percent, "seed {seed}");
            }
            usage.check(bytes);
            steps += 1;
            sharded_steps += u64::from(usage.counter.exact().is_none());
        }
    }
    assert!(sharded_steps > steps / 4, "{sharded_steps} of {steps}");
}

#[test]
fn the_tree_finds_what_a_scan_finds() {
    for seed in 0..sampled(20) * rounds() {
        let (mut random, mut tree, mut model) = (Rng::with_seed(seed), Treap::EMPTY, BTreeMap::new());
        for _ in 0..5000 {
            let ticket = random.u64(0..300);
            let [need, small_queue_need, place] =
                [(); 3].map(|()| if random.bool() { NO_NEED } else { random.i64(0..1000) });
            let (below, kinds) = (random.i32(0..1000), 1 << random.i64(0..8));
            let keys =
                Keys { need, small_queue_need, producer_bytes: need, place: place as u64, below, kinds };
            if random.i64(0..3) == 0 {
                assert_eq!(tree.remove(ticket).is_some(), model.remove(&ticket).is_some());
            } else if let Some(old) = model.insert(ticket, keys) {
                assert_eq!(tree.change_keys(ticket, |old| *old = keys), Some(old));
            } else {
                tree.insert(Node::new(ticket, keys, (), &Heap::default()).unwrap());
            }
            let (key, at_most) = (random.usize(0..5), random.i64(0..100));
            let condition = |keys: &Keys| {
                let numbers =
                    [keys.need <= at_most, keys.small_queue_need <= at_most, keys.place <= at_most as u64];
                [numbers[0], numbers[1], numbers[2], keys.below > 900 + at_most as i32, keys.has(kinds)][key]
            };
            let scan =
                |from| model.range(from..).filter(|(_, keys)| condition(keys)).map(|(ticket, _)| *ticket);
            assert_eq!(tree.oldest(condition).map(|node| node.ticket), scan(0).next());
            assert_eq!(tree.oldest_from(ticket, condition).map(|node| node.ticket), scan(ticket).next());
            assert_eq!(tree.newest(condition).map(|node| node.ticket), scan(0).next_back());
            assert_eq!(tree.merged(), model.values().copied().fold(Keys::NONE, Keys::merge));
            assert_eq!(
                tree.first_from(ticket).map(|node| node.ticket),
                model.range(ticket..).next().map(|(at, _)| *at)
            );
        }
    }
}

#[test]
fn the_tree_stays_shallow() {
    for stride in [1, 1024, 10_946] {
        let mut tree = Treap::EMPTY;
        (0..100_000).for_each(|number| {
            tree.insert(Node::new(number * stride, Keys::NONE, (), &Heap::default()).unwrap())
        });
        assert!(tree.depth() < 60, "{}", tree.depth());
    }
}

#[test]
fn wakeups_allocate_shards_only_after_contention() {
    let heap = Heap::system().unwrap();
    let usage = Usage::new(Options::default(), &heap).unwrap();
    let without_shards = heap.bytes();
    for is_contended in [false, true] {
        usage.counter.is_contended.store(is_contended, Relaxed);
        usage.run_wakeups(Wakeups::Needed);
        assert_eq!(heap.bytes() > without_shards, is_contended && !crate::sync::tsan::is_active());
    }
}
