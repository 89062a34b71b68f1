//! The bodies of the tracker's calls that a broker makes for every message. `usage.rs` exports them.
//!
//! They chain the steps of `usage/per_message.rs` with tail calls, so that the common cases need no stack frame. That
//! is why each step is a function that is never inlined, and why it is `extern "C"`: a call that could unwind cannot be
//! a tail call. An unoptimized build makes no tail calls, and needs about 300 KiB of stack for a tree of 1,000 levels.
//!
//! The steps take a level as a pointer, because the last one may run a callback that destroys the tracker. A reference
//! argument would have to stay valid until its function returns.

#[cfg(test)]
mod tests;

use super::common::{fail, qc_status};
use super::usage::{arguments, qc_usage};
use super::usage_handle::{call_usage, tracker};
use crate::error::Error;
use crate::memory::Shared;
use crate::usage::{Changed, Next, SlowPath, Usage};

/// Starts the calling function at a cache line, which makes a message about 6 % faster, and keeps unrelated changes
/// from moving that figure. Stable Rust has no attribute for this. However, each function has its own section, whose
/// alignment the directive raises. Its last argument forbids more than one byte of padding in the function itself.
#[inline(always)]
fn align_function() {
    #[cfg(all(target_os = "linux", target_arch = "x86_64", not(miri)))]
    // SAFETY: the directive emits at most a `nop`.
    unsafe {
        std::arch::asm!(".p2align 6, , 1", options(nomem, nostack, preserves_flags));
    }
}

/// Calls the step that a [`Next`] names. It is a macro because a function would have to take the level by reference.
macro_rules! take_step {
    ($usage:ident, $amount:ident, $next:expr) => {
        match $next {
            Next::Done => qc_status::QC_OK,
            Next::Slots(level) => add_to_slots::<SIGN>($usage, $amount, level),
            Next::Totals(level) => add_to_totals::<SIGN>($usage, $amount, level),
            Next::Shard(level, unit) => add_to_shard::<SIGN>($usage, $amount, level, unit),
            Next::Finish(level, slow_path) => finish($usage, signed::<SIGN>($amount), level, slow_path),
            Next::WithCalls(level) => add_with_calls($usage, signed::<SIGN>($amount), level),
        }
    };
}

/// Adds the bytes if `SIGN` is 1, and subtracts them if it is -1.
///
/// # Safety
/// `usage` is NULL, or a tracker that is valid when the call begins.
#[inline(always)]
pub(super) unsafe fn count<const SIGN: i64>(usage: *const qc_usage, bytes: u64) -> qc_status {
    align_function();
    // SAFETY: the caller guarantees the pointer, and `found` is its tracker.
    unsafe {
        let Ok((found, amount)) = arguments(usage, bytes) else { return refuse(usage, bytes) };
        take_step!(usage, amount, found.add_to_slots(signed::<SIGN>(amount)))
    }
}

/// Returns the change for an amount. Telling the compiler that the amount is not negative saves each step a sign test.
///
/// # Safety
/// `amount` is not negative.
#[inline(always)]
unsafe fn signed<const SIGN: i64>(amount: i64) -> i64 {
    // SAFETY: the caller guarantees this.
    unsafe { std::hint::assert_unchecked(amount >= 0) };
    amount * SIGN
}

/// # Safety
/// `usage` is valid when the call begins, and `level` is its tracker or an ancestor, which the tracker keeps alive. An
/// `amount` is one that `arguments` has returned, so it is not negative.
#[inline(never)]
unsafe extern "C" fn add_to_slots<const SIGN: i64>(
    usage: *const qc_usage,
    amount: i64,
    level: *const Usage,
) -> qc_status {
    align_function();
    // SAFETY: the caller guarantees the arguments, and the next step is at this level or above.
    unsafe { take_step!(usage, amount, (*level).add_to_slots(signed::<SIGN>(amount))) }
}

/// # Safety
/// As for `add_to_slots`.
#[inline(never)]
unsafe extern "C" fn add_to_totals<const SIGN: i64>(
    usage: *const qc_usage,
    amount: i64,
    level: *const Usage,
) -> qc_status {
    align_function();
    // SAFETY: the caller guarantees the arguments, and the next step is at this level or above.
    unsafe { take_step!(usage, amount, (*level).add_to_totals(signed::<SIGN>(amount))) }
}

/// # Safety
/// As for `add_to_slots`.
#[inline(never)]
unsafe extern "C" fn add_to_shard<const SIGN: i64>(
    usage: *const qc_usage,
    amount: i64,
    level: *const Usage,
    unit: i64,
) -> qc_status {
    align_function();
    // SAFETY: the caller guarantees the arguments, and the next step is at this level or above.
    unsafe { take_step!(usage, amount, (*level).add_to_shard(signed::<SIGN>(amount), unit)) }
}

/// # Safety
/// As for `add_to_slots`.
#[cold]
#[inline(never)]
unsafe extern "C" fn finish(
    usage: *const qc_usage,
    change: i64,
    level: *const Usage,
    slow_path: SlowPath,
) -> qc_status {
    // SAFETY: the caller guarantees both pointers, and the borrow of `level` ends before any callback runs.
    unsafe { run_wakeups_if_needed(usage, change, (*level).finish_adding(change, slow_path)) }
}

/// # Safety
/// As for `add_to_slots`.
#[inline(never)]
unsafe extern "C" fn add_with_calls(usage: *const qc_usage, change: i64, level: *const Usage) -> qc_status {
    // SAFETY: the caller guarantees both pointers, and the borrow of `level` ends before any callback runs.
    unsafe { run_wakeups_if_needed(usage, change, (*level).add_with_calls(change)) }
}

/// # Safety
/// As for `count`.
#[inline(always)]
unsafe fn run_wakeups_if_needed(usage: *const qc_usage, change: i64, changed: Changed) -> qc_status {
    // SAFETY: the caller guarantees the pointer.
    if changed == Changed::Done { qc_status::QC_OK } else { unsafe { run_wakeups(usage, change, changed) } }
}

/// Grants waiting requests and runs callbacks. An increase can reveal an earlier excess release, but does not fail.
///
/// # Safety
/// As for `count`.
#[cold]
#[inline(never)]
unsafe extern "C" fn run_wakeups(usage: *const qc_usage, change: i64, changed: Changed) -> qc_status {
    let finish = |usage: &Shared<Usage>| {
        if change < 0 { usage.finish_decrease(changed) } else { Ok(usage.run_wakeups(changed.wakeups())) }
    };
    // SAFETY: the caller guarantees the pointer.
    unsafe { call_usage(usage, finish) }
}

/// Reports what is wrong with the arguments.
///
/// # Safety
/// As for `count`.
#[cold]
#[inline(never)]
pub(super) unsafe extern "C" fn refuse(usage: *const qc_usage, bytes: u64) -> qc_status {
    // SAFETY: the caller guarantees the pointer.
    fail(unsafe { arguments(usage, bytes) }.err().unwrap_or(Error::Internal))
}

/// Returns 1 if any level is full.
///
/// # Safety
/// As for `count`.
#[inline(always)]
pub(super) unsafe fn is_full(usage: *const qc_usage) -> i32 {
    align_function();
    // SAFETY: the caller guarantees the pointer, and no callback runs.
    match unsafe { tracker(usage) } {
        Ok(found) => found.first_in_exact_mode().map_or(0, |level| compare_totals(level)),
        // SAFETY: the same pointer.
        Err(_) => unsafe { refuse_as_full(usage) },
    }
}

/// Reports what is wrong with the pointer. Returns 1 for a tracker that has panicked, so that producers stop.
///
/// # Safety
/// As for `count`.
#[cold]
#[inline(never)]
pub(super) unsafe extern "C" fn refuse_as_full(usage: *const qc_usage) -> i32 {
    // SAFETY: the caller guarantees the pointer.
    (unsafe { refuse(usage, 0) } == qc_status::QC_ERR_INTERNAL).into()
}

#[inline(never)]
extern "C" fn compare_totals(level: &Usage) -> i32 {
    align_function();
    match level.first_possibly_full() {
        None => 0,
        Some(level) if level.is_clearly_full() => 1,
        Some(level) => is_full_from(level),
    }
}

#[inline(never)]
extern "C" fn is_full_from(level: &Usage) -> i32 {
    level.is_full().into()
}

/// Returns the bytes in use as a percentage of the limit.
///
/// # Safety
/// As for `count`.
#[inline(always)]
pub(super) unsafe fn percent(usage: *const qc_usage) -> i32 {
    align_function();
    // SAFETY: the caller guarantees the pointer, and no callback runs.
    match unsafe { tracker(usage) } {
        Ok(found) => found.known_percent().unwrap_or_else(|| compute_percent(&found)),
        // SAFETY: the same pointer.
        Err(_) => unsafe { refuse_with_zero(usage) },
    }
}

#[inline(never)]
extern "C" fn compute_percent(usage: &Usage) -> i32 {
    usage.compute_percent()
}

/// Reports what is wrong with the pointer, for a call that has no status and returns 0 instead.
///
/// # Safety
/// As for `count`.
#[cold]
#[inline(never)]
unsafe extern "C" fn refuse_with_zero(usage: *const qc_usage) -> i32 {
    // SAFETY: the caller guarantees the pointer.
    unsafe { refuse(usage, 0) };
    // If the compiler knew the result, it would compute that in the caller instead of making a tail call.
    std::hint::black_box(0)
}
