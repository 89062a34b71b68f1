//! Loom's versions of the items in `primitives.rs`. Each thread of a model chooses its own CPU number. The clock
//! advances only if the model sets `TICK`, and a wait never times out.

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
