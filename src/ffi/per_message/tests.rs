//! Calls the exported functions as a C program would. Unlike such a program, these tests run under Miri, and do not
//! fall back to `add_with_calls` under ThreadSanitizer.
#![allow(clippy::unwrap_used, reason = "these are tests")]

use super::*;
use crate::ffi::usage::*;
use crate::ffi::usage_handle::into_pointer;
use crate::memory::Heap;
use crate::random::{Random, rounds, sampled, unless_miri};
use crate::sync::{AtomicI64, AtomicPtr, Ordering::*, SIMULATED_CPU};
use crate::usage::Options;
use std::cell::UnsafeCell;
use std::sync::Arc;
use std::thread;

/// A tracker, with the pointer that a C program would hold.
struct Level {
    handle: *mut qc_usage,
    usage: Shared<Usage>,
}

// SAFETY: any thread may use a `qc_usage`.
unsafe impl Sync for Level {}

impl Level {
    fn change(&self, bytes: i64) {
        let call = if bytes < 0 { qc_usage_decrease } else { qc_usage_increase };
        // SAFETY: the handle is valid until `drop`.
        assert_eq!(unsafe { call(self.handle, bytes.unsigned_abs()) }, qc_status::QC_OK);
    }

    fn percent(&self) -> i64 {
        // SAFETY: the handle is valid until `drop`.
        unsafe { qc_usage_percent(self.handle).into() }
    }

    fn is_full(&self) -> bool {
        // SAFETY: the handle is valid until `drop`.
        unsafe { qc_usage_is_full(self.handle) == 1 }
    }
}

impl Drop for Level {
    fn drop(&mut self) {
        // SAFETY: nothing else destroys the handle.
        unsafe { qc_usage_destroy(self.handle) };
    }
}

/// Trackers with these limits, starting at the root.
fn chain(limits: &[i64]) -> Vec<Level> {
    let mut levels: Vec<Level> = Vec::new();
    for &limit in limits {
        let parent = levels.last().map(|parent| parent.usage.clone());
        let options = Options { parent, limit: limit as u64, ..Options::default() };
        let usage = Usage::new(options, &Heap::default()).unwrap();
        levels.push(Level { handle: into_pointer(usage.clone()), usage });
    }
    levels
}

#[test]
fn no_level_misses_a_change_or_its_limit_at_any_depth() {
    let (mut sharded, mut exact, mut owned, mut full) = (0, 0, 0, 0);
    for seed in 0..unless_miri(sampled(60).max(6) * rounds(), 6) {
        let mut random = Random::new(seed);
        let limits: Vec<i64> = (0..=seed % 6).map(|_| 50_000_000 + random.below(50_000_000) as i64).collect();
        let levels = chain(&limits);
        for level in &levels {
            if random.one_in(2) {
                level.usage.make_sharded();
            }
        }
        let watched = random.below(limits.len() as u64) as usize;
        let reported = Arc::new(AtomicI64::new(0));
        let report = reported.clone();
        levels[watched].usage.listen(move |_, percent| report.store(percent.into(), Relaxed)).unwrap();

        let mut bytes = vec![0; limits.len()];
        for step in 0..unless_miri(10_000, 40) {
            SIMULATED_CPU.set(Some(random.below(2) as usize));
            let origin = random.below(limits.len() as u64) as usize;
            if random.one_in(20) {
                owned += u64::from(levels[origin].usage.own());
            }
            let most = if random.one_in(unless_miri(300, 3)) { 60_000_000 } else { 2000 };
            let size = random.below(most) as i64;
            let own_bytes = bytes[origin] - bytes.get(origin + 1).unwrap_or(&0);
            let is_increase = bytes[0] < 150_000_000 && random.one_in(2);
            let change = if is_increase { size } else { -size.min(own_bytes) };
            *(if levels[origin].usage.is_sharded() { &mut sharded } else { &mut exact }) += 1;
            levels[origin].change(change);
            bytes[..=origin].iter_mut().for_each(|bytes| *bytes += change);

            let mut is_full = false;
            for (index, level) in levels.iter().enumerate() {
                is_full |= bytes[index] >= limits[index];
                assert_eq!(level.is_full(), is_full, "seed {seed}, step {step}, level {index}");
                level.usage.check(bytes[index]);
            }
            let percent = bytes[watched] * 100 / limits[watched];
            assert_eq!(reported.load(Relaxed), percent, "seed {seed}, step {step}");
            // Polling the percentage keeps a tracker out of sharded mode, so this is rare.
            if random.one_in(unless_miri(500, 5)) {
                let percent = bytes[origin] * 100 / limits[origin];
                assert_eq!(levels[origin].percent(), percent, "seed {seed}, step {step}");
            }
            full += u64::from(is_full);
        }
    }
    assert!(sharded.min(exact).min(full) > unless_miri(sampled(10_000), 0), "{sharded}, {exact}, {full}");
    assert!(owned > 100 || cfg!(any(miri, portable)), "{owned}");
}

#[test]
fn concurrent_changes_are_not_lost() {
    for depth in 1..=unless_miri(5, 3) as usize {
        let levels = chain(&vec![1 << 24; depth]);
        levels.iter().step_by(2).for_each(|level| level.usage.make_sharded());
        let leaf = &levels[depth - 1];
        let work = |thread: usize| {
            SIMULATED_CPU.set(Some(thread));
            let mut random = Random::new(thread as u64);
            for _ in 0..unless_miri(20_000, 20) {
                let size = if random.one_in(500) { 1 << 24 } else { random.below(2000) as i64 };
                leaf.change(size + 1);
                assert!(leaf.is_full() || size < 1 << 24, "this thread alone has filled the limit");
                leaf.change(-size);
            }
        };
        thread::scope(|scope| (0..4).for_each(|thread| _ = scope.spawn(move || work(thread))));
        levels.iter().for_each(|level| level.usage.check(4 * unless_miri(20_000, 20) as i64));
    }
}

/// ThreadSanitizer and Miri report a race on the data unless the tracker orders the two threads. The change crosses no
/// bound, because the wake-ups for that would order them anyway.
#[test]
fn a_thread_that_sees_a_change_also_sees_the_writes_before_it() {
    struct Data(UnsafeCell<usize>);
    // SAFETY: the reader waits for the writer's change, which is what this test checks.
    unsafe impl Sync for Data {}

    // ThreadSanitizer can miss a single race while other tests keep it busy.
    for depth in (1..=5).cycle().take(unless_miri(200, 5) as usize) {
        let (levels, data) = (chain(&vec![0; depth]), Data(UnsafeCell::new(0)));
        let (leaf, data) = (&levels[depth - 1], &data);
        thread::scope(|scope| {
            scope.spawn(move || {
                // SAFETY: the other thread does not read until it sees the change.
                unsafe { *data.0.get() = depth };
                leaf.change(1);
            });
            while levels[0].usage.bytes() == 0 {
                thread::yield_now();
            }
            // SAFETY: the other thread wrote before its change, and does not write again.
            assert_eq!(unsafe { *data.0.get() }, depth);
        });
    }
}

/// Miri reports a step that still holds a reference to a level at that moment.
#[test]
fn a_callback_may_free_every_level_during_the_call() {
    #[derive(Clone, Copy, PartialEq)]
    enum Path {
        Totals,
        Shards,
        /// Test builds always know the CPU, so the exported functions never choose this one.
        WithCalls,
    }

    for (depth, path) in
        (1..=4).flat_map(|depth| [Path::Totals, Path::Shards, Path::WithCalls].map(|path| (depth, path)))
    {
        let mut levels = chain(&vec![1 << 24; depth]);
        let leaf = std::mem::take(&mut levels[depth - 1].handle);
        let handle = Arc::new(AtomicPtr::new(leaf));
        let owned = handle.clone();
        // SAFETY: the swap passes the handle on only once.
        let destroy = move |_, _| unsafe { qc_usage_destroy(owned.swap(std::ptr::null_mut(), SeqCst)) };
        levels[depth - 1].usage.listen(destroy).unwrap();
        if path == Path::Shards {
            levels.iter().for_each(|level| level.usage.make_sharded());
        }
        let level: *const Usage = &*levels[depth - 1].usage;
        // From here on, only `leaf` keeps the trackers alive.
        drop(levels);
        let mut bytes = 0;
        while !handle.load(SeqCst).is_null() {
            assert!(bytes < 1 << 20, "the listener was not called after {bytes} bytes");
            bytes += 2000;
            // SAFETY: the listener has not destroyed the handle yet.
            let status = unsafe {
                if path == Path::WithCalls {
                    add_with_calls(leaf, 2000, level)
                } else {
                    qc_usage_increase(leaf, 2000)
                }
            };
            assert_eq!(status, qc_status::QC_OK);
        }
    }
}

#[test]
fn a_tracker_keeps_applying_backpressure_after_a_panic() {
    let levels = chain(&[1000]);
    let handle = levels[0].handle;
    // SAFETY: the handle is valid until `levels` is dropped, and NULL is allowed.
    unsafe {
        assert_eq!((qc_usage_is_full(handle), qc_usage_is_under_pressure(handle, 50)), (0, 0));
        let status = call_usage(handle, |_| std::panic::resume_unwind(Box::new(())));
        assert_eq!(status, qc_status::QC_ERR_INTERNAL);
        assert_eq!(qc_usage_is_full(handle), 1);
        assert_eq!(qc_usage_is_under_pressure(handle, 50), 1);
        assert_eq!(qc_usage_is_below(handle, 50), 0);
        assert_eq!(qc_usage_is_full(std::ptr::null()), 0);
        assert_eq!(qc_usage_is_under_pressure(std::ptr::null(), 50), 0);
    }
}
