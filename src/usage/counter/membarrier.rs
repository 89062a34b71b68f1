//! Ends the ownership of all counters with one heavy fence, and bounds the time that the process spends in such fences.
//!
//! A heavy fence takes 5 to 15 µs on two CPUs, and interrupts every CPU of the process. With one fence per counter,
//! moving 10,000 queues to another thread would stall it for up to 150 ms. So, as in HotSpot's bulk revocation of
//! biased locks, ownership (`single_thread.rs`) is granted for the current *generation* of the process, and one fence
//! ends that generation for all counters. Their owners notice at their next change, and step down without a system
//! call.
//!
//! The next generation grants no ownership until a pause of `PAUSE_FACTOR` times the duration of the fence has passed.
//! That bounds the cost for any pattern of hand-overs, and adapts to machines on which a fence is slower.
//!
//! This module has no lock, so a forked child cannot inherit a locked one.
//!
//! # Invariants
//! 1. `current` and `fenced` only grow, and `fenced <= current`.
//! 2. `fenced` exceeds a generation only after a heavy fence that began when `current` already exceeded it. So if an
//!    owner stores, makes a light fence and still finds its generation current, its store is visible to any thread that
//!    has returned from `end` for that generation.

use crate::sync::{self, AtomicBool, AtomicU32, AtomicU64, Ordering::*, tsan};
use std::time::Duration;

/// Limits the fences to 0.5 % of a thread's time. In any one second, they take at most 5 ms plus the last fence.
const PAUSE_FACTOR: u32 = 200;
/// A fence can seem to take arbitrarily long, for example if a debugger stops the process.
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// How long to wait instead of a fence that the kernel has refused.
const WAIT_WITHOUT_FENCE: Duration = Duration::from_millis(5);

/// Every owner reads `current` for every change, so nothing that is often written may share its cache lines.
#[repr(align(128))]
pub(in crate::usage) struct Generations {
    current: AtomicU64,
    /// All earlier generations have ended, and the stores of their owners are visible.
    fenced: AtomicU64,
    /// The end of the latest pause, on the clock of `sync::system_milliseconds`.
    pause_end: AtomicU32,
    has_tried_to_register: AtomicBool,
    is_registered: AtomicBool,
    is_disabled: AtomicBool,
}

impl Generations {
    /// Returns the generations of this copy of the library. A plugin can have another copy, so a counter remembers the
    /// generations that it was created with. Its owner and a thread that disowns it then always use the same ones.
    pub(in crate::usage) fn of_this_library() -> &'static Generations {
        sync::process_wide!(Generations {
            current: AtomicU64::new(0),
            fenced: AtomicU64::new(0),
            pause_end: AtomicU32::new(0),
            has_tried_to_register: AtomicBool::new(false),
            is_registered: AtomicBool::new(false),
            is_disabled: AtomicBool::new(false),
        })
    }

    /// Registers the process for heavy fences when it creates its first tracker. Registering on demand would stall a
    /// message for milliseconds, and a seccomp filter that kills the process would do so under load instead of at
    /// startup.
    pub(in crate::usage) fn prepare(&self) {
        // ThreadSanitizer could not see the order that the fences establish. Loom's models appoint their owners
        // directly.
        if cfg!(loom) || tsan::is_active() || self.is_disabled.load(SeqCst) {
            return;
        }
        if !self.has_tried_to_register.load(Relaxed) && !self.has_tried_to_register.swap(true, Relaxed) {
            self.is_registered.store(sync::register_heavy_fence(), SeqCst);
        }
    }

    #[inline(always)]
    pub(super) fn current(&self) -> u64 {
        self.current.load(Relaxed)
    }

    /// Returns the current generation, if a thread may become an owner now.
    pub(super) fn open(&self) -> Option<u64> {
        // Load `current` first. If `disable` runs meanwhile, this thread either sees the flag, or returns a generation
        // that `disable` ends.
        let generation = self.current.load(SeqCst);
        let is_open = self.is_registered.load(SeqCst)
            && !self.is_disabled.load(SeqCst)
            && self.fenced.load(Acquire) == generation
            && !is_paused(self.pause_end.load(Relaxed), sync::system_milliseconds());
        is_open.then_some(generation)
    }

    /// Ends a generation, unless that has been done. Afterwards, each store of one of its owners is either visible to
    /// this thread, or its owner will find that the generation has ended.
    pub(super) fn end(&self, generation: u64) {
        if self.fenced.load(Acquire) > generation {
            return;
        }
        let start = sync::now();
        self.current.fetch_max(generation + 1, SeqCst);
        if !sync::heavy_fence() {
            // A seccomp filter that was installed after the registration has refused the call. The only way left is to
            // wait until the owners' stores are visible. No CPU manual promises a time for that, but it takes
            // microseconds in practice. Sleeping would need another system call that the filter may forbid.
            self.is_disabled.store(true, SeqCst);
            let refused = sync::Instant::now();
            while refused.elapsed() < WAIT_WITHOUT_FENCE {
                std::hint::spin_loop();
            }
        }
        extend_pause(&self.pause_end, sync::system_milliseconds(), sync::now() - start);
        self.fenced.fetch_max(generation + 1, Release);
    }

    /// Ends all ownership permanently, so that calls that start afterwards need no heavy fence. It does not wait for
    /// the fences of other threads, because a forked child could then wait for a thread that it does not have.
    pub(in crate::usage) fn disable(&self) {
        self.is_disabled.store(true, SeqCst);
        if self.is_registered.load(SeqCst) {
            self.end(self.current.load(SeqCst));
            self.is_registered.store(false, SeqCst);
        }
    }
}

/// Several threads can make a fence for the same generation, and the longest of their pauses applies.
fn extend_pause(pause_end: &AtomicU32, now: u32, fence: Duration) {
    let pause = fence.saturating_mul(PAUSE_FACTOR).min(LONGEST_PAUSE);
    let new = now.wrapping_add(pause.as_millis() as u32 + 1);
    _ = pause_end.try_update(Relaxed, Relaxed, |old| (!is_paused(old, new)).then_some(new));
}

/// The clock wraps around every 49 days, so an old pause can recur that often, which only costs some speed.
fn is_paused(pause_end: u32, now: u32) -> bool {
    (1..=LONGEST_PAUSE.as_millis() as u32 + 1).contains(&pause_end.wrapping_sub(now))
}

/// Stops this process from using the system call `membarrier`, which interrupts every CPU that runs one of its threads.
/// Trackers then always count with atomic instructions, which is slower on one thread, but equally exact.
///
/// Call it before you create the first tracker if your threads have isolated cores, or if a seccomp filter forbids that
/// system call. Any thread may also call it later, in which case it makes one last `membarrier` itself, as may the
/// calls that other threads have already begun. A plugin with its own copy of the library must call this function too.
pub fn disable_membarrier() {
    Generations::of_this_library().disable();
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    #[test]
    fn a_pause_lasts_200_times_the_longest_fence_but_at_most_10_seconds_even_if_the_clock_wraps() {
        for now in [0, 5_000, u32::MAX - 1] {
            for (microseconds, milliseconds) in [(1, 1), (15, 4), (4_000, 801), (3_600_000_000, 10_001)] {
                let pause_end = AtomicU32::new(now);
                extend_pause(&pause_end, now, Duration::from_micros(microseconds));
                extend_pause(&pause_end, now, Duration::ZERO);
                let end = pause_end.load(Relaxed);
                assert!(is_paused(end, now) && is_paused(end, now.wrapping_add(milliseconds - 1)));
                assert!(!is_paused(end, now.wrapping_add(milliseconds)));
                assert!(!is_paused(end, now.wrapping_add(1 << 31)));
            }
        }
    }
}
