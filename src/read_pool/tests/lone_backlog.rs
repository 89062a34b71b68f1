//! Drains one backlog in simulated time, beside a connection that hangs.

use crate::random::Random;
use crate::read_pool::schedule_and_backoff::{ReaderId, Request, Schedule};
use std::time::Duration;

/// The first `hangs` queries of worker 0 fail after `hang_ms`, and time out if that is a second. The other workers fail
/// at random. Returns the number of hangs, the share of the time that they took, and the reads that worker 0 has
/// served.
fn drain(
    workers: usize,
    reads: u64,
    read_ms: u64,
    hangs: u64,
    hang_ms: u64,
    error_percent: u64,
) -> (u64, f64, u64) {
    let (mut schedule, mut random, start) =
        (Schedule::new(workers), Random::new(read_ms), crate::sync::now());
    let (mut now, mut hung, mut served, mut first) = (start, 0, 0, 0);
    for _ in 0..reads {
        schedule.add(Request { reader: ReaderId(1), queue: 1 }, (), now);
        // In the worst case, worker 0 asks first, unless its own failure has just sent it to the back of the line.
        let worker = loop {
            match (first..workers).chain(0..first).find(|worker| schedule.start(*worker, now).is_some()) {
                Some(worker) => break worker,
                None => now += Duration::from_millis(10),
            }
        };
        let has_hung = worker == 0 && hung < hangs;
        (hung, first) = (hung + u64::from(has_hung), usize::from(has_hung));
        now += Duration::from_millis(if has_hung { hang_ms } else { read_ms });
        if has_hung && hang_ms == 1000 {
            schedule.time_out(worker);
        }
        let has_succeeded = !has_hung && (worker == 0 || random.below(100) >= error_percent);
        schedule.finish(worker, has_succeeded, now);
        if has_succeeded {
            schedule.forgive(now);
            served += u64::from(worker == 0);
        }
        schedule.start(worker, now); // it finds no read, and becomes idle
    }
    (hung, (hung * hang_ms) as f64 / (now - start).as_millis() as f64, served)
}

#[test]
fn a_repaired_connection_comes_back_into_use() {
    assert_eq!(drain(2, 500, 100, 1, 1000, 0).2, 500 - 1 - 200);
    assert_eq!(drain(2, 5000, 100, 3, 1000, 0).2, 5000 - 3 - 200 - 2 * 1000);
    assert!(drain(2, 20, 1, 1, 1000, 100).2 > 0, "it must take over from a broken connection at once");
}

#[test]
fn a_connection_that_always_hangs_costs_two_timeouts_per_backlog_and_little_time_in_a_long_run() {
    for workers in [2, 3, 8] {
        for (read_ms, errors) in [(1, 0), (900, 0), (1, 10), (50, 10), (90, 10), (150, 2)] {
            let case = format!("{workers} workers, reads of {read_ms} ms, {errors} % errors");
            assert!(drain(workers, 1000, read_ms, u64::MAX, 1000, errors).0 <= 2, "{case}");
            for (hang_ms, errors) in [(1000, errors), (90, 0)] {
                let (hung, share, _) = drain(workers, 30_000, read_ms, u64::MAX, hang_ms, errors);
                assert!(
                    hung > 1 && share < 0.1,
                    "{case}: {hung} hangs of {hang_ms} ms took {share} of the time"
                );
            }
        }
    }
}
