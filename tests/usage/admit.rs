//! Requests of `admit` that wait are granted in the order of asking, among those that their own levels allow.

use super::common::{Random, rounds, sampled};
use super::tracker;
use queuecore::Shared;
use queuecore::usage::{Submitted, Usage};
use std::sync::{Arc, Mutex};

type Log = Arc<Mutex<Vec<usize>>>;

fn send(usage: &Shared<Usage>, bytes: u64, number: usize, log: &Log) {
    let same_log = log.clone();
    if usage.admit_async(bytes, move |_| same_log.lock().unwrap().push(number)).unwrap() == Submitted::Done {
        log.lock().unwrap().push(number);
    }
}

#[test]
fn a_request_from_a_callback_passes_no_older_one() {
    let (usage, log) = (tracker(100, None), Log::default());
    usage.increase(100).unwrap();
    let (same_usage, same_log) = (usage.clone(), log.clone());
    _ = usage.admit_async(1, move |_| send(&same_usage, 1, 2, &same_log)).unwrap();
    send(&usage, 1, 1, &log);
    usage.decrease(100).unwrap();
    assert_eq!(*log.lock().unwrap(), [1, 2]);
}

/// A broker, a tenant and four queues.
const PARENTS: [Option<usize>; 6] = [None, Some(0), Some(0), Some(0), Some(1), Some(1)];

fn path(at: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(Some(at), |at| PARENTS[*at])
}

#[test]
fn the_order_is_that_of_one_list_for_all_levels() {
    for seed in 0..sampled(200) * rounds() {
        let (mut random, log) = (Random::new(seed), Log::default());
        let limits = PARENTS.map(|_| [50, 100, 100][random.below(3) as usize]);
        let mut levels = Vec::new();
        (0..6).for_each(|at| levels.push(tracker(limits[at], PARENTS[at].map(|parent| &levels[parent]))));
        let (mut used, mut waiting, mut granted, mut order) = ([0; 6], Vec::new(), Vec::new(), Vec::new());
        for number in 0..300 {
            if granted.is_empty() || random.one_in(2) {
                let (at, bytes) = (random.below(6) as usize, 1 + random.below(60));
                send(&levels[at], bytes, number, &log);
                waiting.push((number, at, bytes));
            } else {
                let (at, bytes): (usize, u64) =
                    granted.swap_remove(random.below(granted.len() as u64) as usize);
                levels[at].decrease(bytes).unwrap();
                path(at).for_each(|level| used[level] -= bytes);
            }
            while let Some(next) =
                waiting.iter().position(|it| path(it.1).all(|level| used[level] < limits[level]))
            {
                let (number, at, bytes) = waiting.remove(next);
                path(at).for_each(|level| used[level] += bytes);
                granted.push((at, bytes));
                order.push(number);
            }
            assert_eq!(*log.lock().unwrap(), order, "seed {seed}");
        }
    }
}
