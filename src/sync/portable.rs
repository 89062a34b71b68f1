//! The functions of `linux.rs`, implemented with only the standard library. Miri uses them too, because it has no
//! `sched_getcpu`.

use super::{Instant, Ordering::Relaxed, Tally};
use std::sync::LazyLock;

/// Assigns CPU numbers to threads round-robin. Each thread keeps its number, wherever it actually runs.
pub(super) fn current_cpu() -> usize {
    static THREADS: Tally = Tally::new(0);
    thread_local! {
        static NUMBER: usize = THREADS.fetch_add(1, Relaxed) % cpu_count();
    }
    NUMBER.with(|number| *number)
}

pub(super) fn cpu_count() -> usize {
    static CPU_COUNT: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    *CPU_COUNT
}

pub(super) fn milliseconds() -> u32 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed().as_millis() as u32
}
