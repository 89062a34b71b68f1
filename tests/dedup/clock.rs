//! Replaces the system's clocks, which the deduplicator reads itself. Each thread has its own, so tests can run in parallel.

use std::cell::Cell;
use std::time::Duration;

/// The wall clock when a test starts, in nanoseconds since 1970.
pub const START: i64 = 1_800_000_000_000_000_000;

thread_local! {
    /// The monotonic and the wall clock, once this thread has stopped them.
    static CLOCKS: Cell<Option<(i64, i64)>> = const { Cell::new(None) };
    static NANOSECONDS_PER_READING: Cell<i64> = const { Cell::new(0) };
}

/// Stops this thread's clocks if they are still running, and moves both forward.
pub fn advance(time: Duration) {
    let (monotonic, wall) = CLOCKS.get().unwrap_or((1_000_000_000, START));
    CLOCKS.set(Some((monotonic + time.as_nanos() as i64, wall + time.as_nanos() as i64)));
}

pub fn step_wall_clock(seconds: i64) {
    CLOCKS.set(CLOCKS.get().map(|(monotonic, wall)| (monotonic, wall + seconds * 1_000_000_000)));
}

pub fn wall_clock() -> i64 {
    CLOCKS.get().unwrap().1
}

/// Makes time pass whenever it is read, as if the work between two readings took this long.
pub fn advance_at_each_reading(time: Duration) {
    NANOSECONDS_PER_READING.set(time.as_nanos() as i64);
}

/// # Safety
/// `time` is valid for a write.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> i32 {
    let Some((monotonic, wall)) = CLOCKS.get() else {
        // SAFETY: these are the arguments of that system call.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) } as i32;
    };
    advance(Duration::from_nanos(NANOSECONDS_PER_READING.get() as u64));
    let now = if clock == libc::CLOCK_REALTIME { wall } else { monotonic };
    // SAFETY: as the caller promises.
    unsafe { time.write(libc::timespec { tv_sec: now / 1_000_000_000, tv_nsec: now % 1_000_000_000 }) };
    0
}
