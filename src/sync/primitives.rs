//! The atomics, locks and clocks of every build but those for loom.

use super::{Instant, tsan};
pub(crate) use super::{cpu::*, membarrier::*};
use std::ops::{Deref, DerefMut};

// These are type aliases, because the ban in `clippy.toml` would also apply to re-exports.
pub(crate) type AtomicBool = std::sync::atomic::AtomicBool;
pub(crate) type AtomicI32 = std::sync::atomic::AtomicI32;
pub(crate) type AtomicI64 = std::sync::atomic::AtomicI64;
pub(crate) type AtomicU8 = std::sync::atomic::AtomicU8;
pub(crate) type AtomicU32 = std::sync::atomic::AtomicU32;
pub(crate) type AtomicU64 = std::sync::atomic::AtomicU64;
pub(crate) type AtomicUsize = std::sync::atomic::AtomicUsize;
pub(crate) type AtomicPtr<T> = std::sync::atomic::AtomicPtr<T>;
pub(crate) type Mutex<T> = parking_lot::Mutex<T>;
pub(crate) type Condvar = parking_lot::Condvar;

/// A lock guard that reports locking and unlocking to ThreadSanitizer.
pub(crate) struct MutexGuard<'a, T>(parking_lot::MutexGuard<'a, T>);

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<T> Drop for MutexGuard<'_, T> {
    fn drop(&mut self) {
        tsan::release(&*self.0);
        if cfg!(debug_assertions) {
            LOCKS.set(LOCKS.get() - 1);
        }
    }
}

fn track_guard<T>(guard: parking_lot::MutexGuard<'_, T>) -> MutexGuard<'_, T> {
    tsan::acquire(&*guard);
    if cfg!(debug_assertions) {
        LOCKS.set(LOCKS.get() + 1);
    }
    MutexGuard(guard)
}

thread_local! {
    /// How many locks this thread holds. Only debug builds count them.
    static LOCKS: std::cell::Cell<u32> = const { std::cell::Cell::new(0) };
}

/// In debug builds, checks how many locks of the library this thread holds.
#[inline]
#[track_caller]
pub(crate) fn assert_locks(expected: u32) {
    debug_assert_eq!(LOCKS.get(), expected, "the number of locks that this thread holds");
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    track_guard(mutex.lock())
}

pub(crate) fn try_lock<T>(mutex: &Mutex<T>) -> Option<MutexGuard<'_, T>> {
    mutex.try_lock().map(track_guard)
}

/// Blocks until `condition` is notified or `deadline`, if there is one, has passed. It can also wake spuriously.
pub(crate) fn wait<'a, T>(
    condition: &Condvar,
    mut guard: MutexGuard<'a, T>,
    deadline: Option<Instant>,
) -> MutexGuard<'a, T> {
    tsan::release(&*guard);
    match deadline {
        Some(deadline) => _ = condition.wait_until(&mut guard.0, deadline),
        None => condition.wait(&mut guard.0),
    }
    tsan::acquire(&*guard);
    guard
}

#[cfg(test)]
thread_local! {
    /// Overrides this thread's clocks, so that a test can simulate time.
    pub(crate) static SIMULATED_MILLISECONDS: std::cell::Cell<Option<u64>> = const { std::cell::Cell::new(None) };
    static SIMULATION_START: Instant = Instant::now();
}

pub(crate) fn now() -> Instant {
    #[cfg(test)]
    if let Some(simulated) = SIMULATED_MILLISECONDS.get() {
        return SIMULATION_START.with(|start| *start + std::time::Duration::from_millis(simulated));
    }
    Instant::now()
}

/// Reads a coarse clock, which is cheap, and accurate to a few milliseconds.
pub(crate) fn milliseconds() -> u32 {
    #[cfg(test)]
    if let Some(simulated) = SIMULATED_MILLISECONDS.get() {
        return simulated as u32;
    }
    system_milliseconds()
}

/// Like `milliseconds`, but ignores a test's simulated time, which must not affect state that all threads share.
pub(crate) fn system_milliseconds() -> u32 {
    super::system::milliseconds()
}

/// Returns a number that no other running thread has.
pub(crate) fn thread_number() -> super::ThreadNumber {
    thread_local! {
        static HERE: u8 = const { 0 };
    }
    HERE.with(|here| std::ptr::NonNull::from(here).addr())
}
