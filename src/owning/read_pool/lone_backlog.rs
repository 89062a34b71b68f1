//! Drains one backlog in simulated time, beside a connection that hangs.

use super::schedule::{ReaderId, Request, Schedule};
use std::time::Duration;

/// Worker 0 hangs for a second in each of its first `hangs` queries, and every `error_interval`th read of the others
/// fails. Returns the number of hangs, the share of the time that they took, and the reads that worker 0 has served.
fn drain(workers: usize, reads: u64, read_ms: u64, hangs: u32, error_interval: u64) -> (u32, f64, u64) {
    let (mut schedule, start) = (Schedule::new(workers), crate::sync::now());
    let (mut now, mut timeouts, mut served) = (start, 0, 0);
    for read in 0..reads {
        schedule.add(Request { reader: ReaderId(1), queue: 1 }, (), now);
        // Worker 0 always asks first, which is the worst case.
        let worker = loop {
            match (0..workers).find(|worker| schedule.start(*worker, now).is_some()) {
                Some(worker) => break worker,
                None => now += Duration::from_millis(10),
            }
        };
        let has_hung = worker == 0 && timeouts < hangs;
        now += Duration::from_millis(if has_hung { 1000 } else { read_ms });
        if has_hung {
            schedule.time_out(worker);
            timeouts += 1;
        }
        let has_succeeded = !has_hung && (worker == 0 || !read.is_multiple_of(error_interval));
        schedule.finish(worker, has_succeeded, now);
        if has_succeeded {
            schedule.forgive(now);
            served += u64::from(worker == 0);
        }
        schedule.start(worker, now); // it finds no read, and becomes idle
    }
    (timeouts, f64::from(timeouts) / (now - start).as_secs_f64(), served)
}

#[test]
fn a_repaired_connection_comes_back_into_use() {
    assert_eq!(drain(2, 500, 100, 1, u64::MAX).2, 500 - 1 - 200);
    assert_eq!(drain(2, 5000, 100, 3, u64::MAX).2, 5000 - 3 - 200 - 2 * 1000);
}

#[test]
fn a_connection_that_always_hangs_costs_two_timeouts_per_backlog_and_little_time_in_a_long_run() {
    for workers in [2, 3, 8] {
        for (read_ms, error_interval) in [(1, u64::MAX), (1, 10), (50, 10), (900, u64::MAX)] {
            let case = format!("{workers} workers, reads of {read_ms} ms, an error in {error_interval}");
            let (timeouts, ..) = drain(workers, 1000, read_ms, u32::MAX, error_interval);
            assert!(timeouts <= 2, "{case}: {timeouts} timeouts");
            let (timeouts, share, _) = drain(workers, 100_000, read_ms, u32::MAX, error_interval);
            assert!(timeouts > 2 && share < 0.1, "{case}: {timeouts} timeouts took {share} of the time");
        }
    }
}
