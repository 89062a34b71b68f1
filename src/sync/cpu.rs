//! Finds the CPU on which the calling thread runs, so that a tracker can select its per-CPU shard.
//!
//! CPUs are numbered from 0, in the order in which the process first counts bytes on them. A process that is confined
//! to the system's CPUs 2 and 6 therefore sees them as 0 and 1, and uses only two shards.

use super::{AtomicU32, Ordering::Relaxed};

/// Maps the system's number of a CPU to our number plus 1, or to 0 if none has been assigned yet.
static NUMBERS: [AtomicU32; 1024] = [const { AtomicU32::new(0) }; 1024];
static IN_USE: AtomicU32 = AtomicU32::new(0);
/// The number of CPUs that the system reports, or 0 until the first tracker is created.
static OF_MACHINE: AtomicU32 = AtomicU32::new(0);

#[cfg(test)]
thread_local! {
    /// Overrides the system's CPU number for this thread, so that a test can simulate a large machine.
    pub(crate) static SIMULATED_CPU: std::cell::Cell<Option<usize>> = const { std::cell::Cell::new(None) };
}

/// Returns the number of the CPU that runs this thread. It is only a hint, because the thread can migrate at any
/// moment.
#[inline(always)]
pub(crate) fn current_cpu() -> usize {
    look_up(1)
}

/// Like `current_cpu`, for detecting contention. Samples are rare, so each counts as several lookups towards the expiry
/// of a cached number. Otherwise, threads that have migrated to different CPUs would seem to share one for a long time.
pub(crate) fn sampled_cpu() -> usize {
    look_up(8)
}

#[inline(always)]
fn look_up(weight: u32) -> usize {
    let system = rseq::current_cpu().unwrap_or_else(|| ask_system(weight));
    #[cfg(test)]
    let system = SIMULATED_CPU.get().unwrap_or(system);
    number_of(system).unwrap_or_else(|| assign_number(system))
}

#[cfg(not(all(not(portable), target_arch = "aarch64", not(miri))))]
#[inline(always)]
fn ask_system(_weight: u32) -> usize {
    super::system::current_cpu()
}

/// On aarch64, `sched_getcpu` makes a system call unless the C library uses rseq, because the vDSO lacks `getcpu`. Each
/// thread then reuses the answer for a while. Until the next refresh, an outdated number can make two CPUs share a
/// shard, or mislead the detection of contention. Neither affects the count.
#[cfg(all(not(portable), target_arch = "aarch64", not(miri)))]
#[inline]
fn ask_system(weight: u32) -> usize {
    /// An operation can need several lookups, most of all at a limit or in a deep tree.
    const LOOKUPS_PER_SYSTEM_CALL: u32 = 512;
    thread_local! {
        /// The CPU's number, and how many more lookups may use it.
        static CACHED: std::cell::Cell<(usize, u32)> = const { std::cell::Cell::new((0, 0)) };
    }
    if rseq::is_registered() {
        return super::system::current_cpu();
    }
    let (number, lookups_left) = match CACHED.get() {
        (_, 0) => (super::system::current_cpu(), LOOKUPS_PER_SYSTEM_CALL),
        cached => cached,
    };
    CACHED.set((number, lookups_left.saturating_sub(weight)));
    number
}

/// Like `current_cpu`, but returns `None` if finding the number would require a function call.
#[inline(always)]
pub(crate) fn known_cpu() -> Option<usize> {
    if cfg!(test) { Some(current_cpu()) } else { number_of(rseq::current_cpu()?) }
}

#[inline(always)]
fn number_of(system: usize) -> Option<usize> {
    (NUMBERS[system % NUMBERS.len()].load(Relaxed) as usize).checked_sub(1)
}

#[cold]
#[inline(never)]
fn assign_number(system: usize) -> usize {
    let number = &NUMBERS[system % NUMBERS.len()];
    // The compare-and-swap selects one thread to assign this CPU's number. Until it has done so, other threads use 0.
    if number.compare_exchange(0, 1, Relaxed, Relaxed).is_ok() {
        number.store(IN_USE.fetch_add(1, Relaxed) + 1, Relaxed);
    }
    number_of(system).unwrap_or(0)
}

/// Returns how many CPUs have been assigned a number.
pub(crate) fn cpus_in_use() -> usize {
    IN_USE.load(Relaxed) as usize
}

/// Returns how many CPUs can be assigned a number, regardless of the calling thread's affinity.
pub(crate) fn cpus_of_machine() -> usize {
    let highest_seen = NUMBERS.iter().rposition(|number| number.load(Relaxed) != 0).unwrap_or(0);
    (OF_MACHINE.load(Relaxed) as usize).max(highest_seen + 1)
}

/// Runs whenever a tracker is created. It counts the CPUs now instead of at the first contention, because glibc opens a
/// file for that, which a sandbox may forbid after startup.
pub(crate) fn prepare_cpu_numbers() {
    rseq::prepare();
    // Threads that create their first trackers at once each count, so that none returns before the number is stored.
    // Relaxed ordering is enough, because whatever passes a tracker to another thread also publishes this store.
    if OF_MACHINE.load(Relaxed) == 0 {
        OF_MACHINE.fetch_max(super::system::cpu_count().max(1) as u32, Relaxed);
    }
}

/// Since glibc 2.35, the kernel keeps the CPU number in thread-local memory (`struct rseq`). Reading it there avoids a
/// call to the C library, which costs as much as an atomic operation.
#[cfg(all(not(portable), any(target_arch = "x86_64", target_arch = "aarch64"), not(miri)))]
mod rseq {
    use crate::sync::{AtomicBool, AtomicI64, Ordering::Relaxed};
    use std::ffi::CStr;

    /// The offset of `struct rseq` from the thread pointer, or 0 if it is unknown or the struct does not exist.
    static OFFSET: AtomicI64 = AtomicI64::new(0);

    #[cfg(target_arch = "aarch64")]
    #[inline(always)]
    pub(super) fn is_registered() -> bool {
        OFFSET.load(Relaxed) != 0
    }

    /// On aarch64, the C library reads the field for us.
    #[cfg(target_arch = "aarch64")]
    pub(super) fn current_cpu() -> Option<usize> {
        None
    }

    #[cfg(target_arch = "x86_64")]
    #[inline(always)]
    pub(super) fn current_cpu() -> Option<usize> {
        let offset = OFFSET.load(Relaxed);
        if offset == 0 {
            return None;
        }
        let number: u32;
        // SAFETY: the C library has registered a `struct rseq` at this offset from each thread's thread pointer. Its
        // first field always holds a CPU number, and the instruction only reads that field.
        unsafe {
            std::arch::asm!("mov {:e}, dword ptr fs:[{}]", out(reg) number, in(reg) offset,
                options(nostack, preserves_flags, readonly));
        }
        Some(number as usize)
    }

    /// Looks up the offset of `struct rseq`. Only the first call does anything.
    pub(crate) fn prepare() {
        static IS_DONE: AtomicBool = AtomicBool::new(false);
        if IS_DONE.load(Relaxed) || IS_DONE.swap(true, Relaxed) {
            return;
        }
        // SAFETY: `dlsym` only looks up the symbols, and the C library documents the types of both variables.
        let (offset, size) = unsafe {
            let find = |name: &CStr| libc::dlsym(libc::RTLD_DEFAULT, name.as_ptr());
            (find(c"__rseq_offset").cast::<i64>().as_ref(), find(c"__rseq_size").cast::<u32>().as_ref())
        };
        // The size is 0 if the kernel has refused the registration.
        if let (Some(offset), Some(1..)) = (offset, size) {
            OFFSET.store(*offset, Relaxed);
        }
    }
}

#[cfg(not(all(not(portable), any(target_arch = "x86_64", target_arch = "aarch64"), not(miri))))]
mod rseq {
    pub(super) fn current_cpu() -> Option<usize> {
        None
    }

    pub(crate) fn prepare() {}
}
