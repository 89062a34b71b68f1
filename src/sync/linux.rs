//! The CPU number, the CPU count and a coarse clock on Linux. `portable.rs` has the same functions for other systems.

#[inline(always)]
pub(super) fn current_cpu() -> usize {
    // SAFETY: the function takes no arguments and only reads.
    unsafe { libc::sched_getcpu() as usize }
}

pub(super) fn cpu_count() -> usize {
    // A container may report fewer CPUs than the affinity mask of its threads allows, so use the larger count.
    // SAFETY: all zeros is a valid `cpu_set_t`, and the call writes no more than its size. `sysconf` only reads.
    let (configured, allowed) = unsafe {
        let mut set: libc::cpu_set_t = std::mem::zeroed();
        libc::sched_getaffinity(0, size_of_val(&set), &raw mut set);
        (libc::sysconf(libc::_SC_NPROCESSORS_CONF), libc::CPU_COUNT(&set))
    };
    configured.max(allowed.into()) as usize
}

pub(super) fn milliseconds() -> u32 {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes to `now`, and to nothing else.
    unsafe { libc::clock_gettime(libc::CLOCK_MONOTONIC_COARSE, &raw mut now) };
    (now.tv_sec as u32).wrapping_mul(1000).wrapping_add(now.tv_nsec as u32 / 1_000_000)
}
