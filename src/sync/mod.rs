//! Atomics, locks, clocks and the current CPU's number.
//!
//! The rest of the library imports these from here, and `clippy.toml` forbids the originals elsewhere. Under
//! `--cfg loom`, they are replaced by loom's versions, so that the models check the code that ships.
//!
//! | File | Purpose |
//! |---|---|
//! | `cpu.rs` | The number of the current CPU, which selects a shard |
//! | `linux.rs`, `portable.rs` | The system's CPU numbers and coarse clock |
//! | `membarrier.rs` | The asymmetric fence that lets a counter have an owner |
//! | `tsan.rs` | Annotations for a broker that is built with ThreadSanitizer |
//! | `signals.rs`, `fork.rs` | Signal masks for the library's threads, and detecting forks |
//! | `address_set.rs` | A record of the objects that a thread's unfinished calls are using |
#![allow(clippy::disallowed_types, reason = "all other files take them from here")]
#![allow(dead_code, reason = "each build uses a part")]

pub(crate) use address_set::AddressSet;
pub(crate) use std::sync::atomic::Ordering;
pub(crate) use std::time::Instant;

mod address_set;
#[cfg(not(loom))]
mod cpu;
pub(crate) mod fork;
#[cfg(not(loom))]
mod membarrier;
pub(crate) mod signals;
#[cfg(not(loom))]
#[cfg_attr(any(portable, miri), path = "portable.rs")]
#[cfg_attr(not(any(portable, miri)), path = "linux.rs")]
mod system;
pub(crate) mod tsan;

#[cfg(not(loom))]
mod real {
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
}

/// Loom's versions of the same items. Each thread of a model chooses its own CPU number. The clock advances only if the
/// model sets `TICK`, and a wait never times out.
#[cfg(loom)]
mod real {
    use super::{Instant, Ordering};
    pub(crate) use loom::sync::MutexGuard;
    use std::cell::Cell;
    use std::ops::Deref;
    use std::time::Duration;

    pub(crate) type AtomicBool = Watched<loom::sync::atomic::AtomicBool>;
    pub(crate) type AtomicI32 = Watched<loom::sync::atomic::AtomicI32>;
    pub(crate) type AtomicI64 = Watched<loom::sync::atomic::AtomicI64>;
    pub(crate) type AtomicU8 = Watched<loom::sync::atomic::AtomicU8>;
    pub(crate) type AtomicU32 = Watched<loom::sync::atomic::AtomicU32>;
    pub(crate) type AtomicU64 = Watched<loom::sync::atomic::AtomicU64>;
    pub(crate) type AtomicUsize = Watched<loom::sync::atomic::AtomicUsize>;
    pub(crate) type AtomicPtr<T> = Watched<loom::sync::atomic::AtomicPtr<T>>;
    pub(crate) type Mutex<T> = loom::sync::Mutex<T>;
    pub(crate) type Condvar = loom::sync::Condvar;

    /// Loom 0.7 remembers only the last access to an atomic. If a thread loads a value and then stores it, its own load
    /// hides the loads of other threads, and loom never tries the store before those. So each load first changes a
    /// second atomic, which makes loom try loads in every order.
    #[derive(Default)]
    pub(crate) struct Watched<A> {
        loads: loom::sync::atomic::AtomicUsize,
        atomic: A,
    }

    impl<A> Deref for Watched<A> {
        type Target = A;

        fn deref(&self) -> &A {
            &self.atomic
        }
    }

    macro_rules! watched {
        ($([$($generic:tt)*] $atomic:ty: $value:ty),*) => { $(
            impl<$($generic)*> Watched<$atomic> {
                pub(crate) fn new(value: $value) -> Self {
                    Watched { loads: loom::sync::atomic::AtomicUsize::new(0), atomic: <$atomic>::new(value) }
                }

                pub(crate) fn load(&self, order: Ordering) -> $value {
                    self.loads.fetch_add(1, Ordering::Relaxed);
                    self.atomic.load(order)
                }

                /// Loom has this only under its deprecated name.
                #[allow(dead_code, reason = "only some types are updated this way")]
                pub(crate) fn try_update(
                    &self,
                    set: Ordering,
                    fetch: Ordering,
                    update: impl FnMut($value) -> Option<$value>,
                ) -> Result<$value, $value> {
                    self.atomic.fetch_update(set, fetch, update)
                }
            }
        )* };
    }

    watched! {
        [] loom::sync::atomic::AtomicBool: bool, [] loom::sync::atomic::AtomicI32: i32,
        [] loom::sync::atomic::AtomicI64: i64, [] loom::sync::atomic::AtomicU8: u8,
        [] loom::sync::atomic::AtomicU32: u32,
        [] loom::sync::atomic::AtomicU64: u64, [] loom::sync::atomic::AtomicUsize: usize,
        [T] loom::sync::atomic::AtomicPtr<T>: *mut T
    }

    loom::thread_local! {
        pub(crate) static SIMULATED_CPU: Cell<usize> = Cell::new(0);
    }

    std::thread_local! {
        /// How far the clock advances each time it is read.
        pub(crate) static TICK: Cell<Duration> = const { Cell::new(Duration::ZERO) };
        static NOW: Cell<Option<Instant>> = const { Cell::new(None) };
    }

    pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
        mutex.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    pub(crate) fn try_lock<T>(mutex: &Mutex<T>) -> Option<MutexGuard<'_, T>> {
        mutex.try_lock().ok()
    }

    pub(crate) fn wait<'a, T>(
        condition: &Condvar,
        guard: MutexGuard<'a, T>,
        _deadline: Option<Instant>,
    ) -> MutexGuard<'a, T> {
        condition.wait(guard).unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    pub(crate) fn now() -> Instant {
        let now = NOW.get().unwrap_or_else(Instant::now) + TICK.get();
        NOW.set(Some(now));
        now
    }

    pub(crate) fn milliseconds() -> u32 {
        0
    }

    pub(crate) use milliseconds as system_milliseconds;

    pub(crate) fn light_fence() {
        loom::sync::atomic::fence(Ordering::SeqCst);
    }

    pub(crate) fn heavy_fence() -> bool {
        light_fence();
        true
    }

    pub(crate) fn register_heavy_fence() -> bool {
        true
    }

    pub(crate) fn thread_pointer() -> i64 {
        thread_number().get() as i64
    }

    pub(crate) fn current_cpu() -> usize {
        SIMULATED_CPU.with(Cell::get)
    }

    pub(crate) use current_cpu as sampled_cpu;

    pub(crate) fn known_cpu() -> Option<usize> {
        Some(current_cpu())
    }

    pub(crate) fn prepare_cpu_numbers() {}

    pub(crate) fn assert_locks(_expected: u32) {}

    pub(crate) fn cpus_in_use() -> usize {
        2
    }

    pub(crate) fn cpus_of_machine() -> usize {
        2
    }

    pub(crate) fn thread_number() -> super::ThreadNumber {
        loom::thread_local! {
            static HERE: Box<u16> = Box::new(0);
        }
        HERE.with(|here| std::ptr::NonNull::from(&**here).addr())
    }
}

#[cfg(loom)]
pub(crate) use loom::thread_local;
pub(crate) use real::*;
#[cfg(not(loom))]
pub(crate) use std::thread_local;

/// Returns a reference to a static with this initial value. Under loom, each run of a model gets a new one.
macro_rules! process_wide {
    ($type:ident $fields:tt) => {{
        #[cfg(not(loom))]
        static VALUE: $type = $type $fields;
        #[cfg(loom)]
        loom::lazy_static! {
            static ref VALUE: $type = $type $fields;
        }
        &VALUE
    }};
}
pub(crate) use process_wide;

/// Identifies a running thread.
pub(crate) type ThreadNumber = std::num::NonZeroUsize;

/// An atomic count of references or bytes. This type and the next three remain the standard library's under loom,
/// because modelling them would only make the models slower.
pub(crate) type Tally = std::sync::atomic::AtomicUsize;

/// An atomic reference count whose two 32-bit halves count different kinds of references.
pub(crate) type References = std::sync::atomic::AtomicU64;

/// An atomic integer that only affects when something is done, and never the result.
pub(crate) type Hint = std::sync::atomic::AtomicI32;
pub(crate) type ShortHint = std::sync::atomic::AtomicU16;

/// A value that is set once. Loom does not model it, so a model must set it before starting its threads.
pub(crate) type OnceLock<T> = std::sync::OnceLock<T>;

/// Decrements a reference count, and returns whether that was the last reference. If so, all other threads' uses of the
/// object happen before this call returns.
#[inline]
pub(crate) fn drop_reference(references: &Tally) -> bool {
    tsan::release(references);
    let is_last = references.fetch_sub(1, Ordering::AcqRel) == 1;
    if is_last {
        tsan::acquire(references);
    }
    is_last
}

/// Returns the next number of a process-wide sequence that starts at 1.
pub(crate) fn next_number() -> u64 {
    static NEXT: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}
