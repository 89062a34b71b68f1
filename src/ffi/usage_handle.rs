//! What a `qc_usage *` refers to, and how a call checks it.
//!
//! Other objects of the C API are wrapped in an `Object`. A `qc_usage *` points directly at the tracker instead,
//! because a wrapper would cost each message a cache miss in a broker with many queues. The tracker begins with a tag,
//! as an `Object` does, so the same checks apply. A tracker has at most one such pointer, which owns one reference.

use super::common::{fail, qc_status};
use super::handles::{call, check_tag};
use super::usage::qc_usage;
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::sync::Ordering::Relaxed;
use crate::usage::Usage;
use std::mem::ManuallyDrop;

const TAG: u32 = 0x7163_0002;
/// Replaces `TAG` when a call has panicked, and may have left the tracker inconsistent.
const BROKEN_TAG: u32 = 0x7163_0102;

/// The broker's reference, borrowed for one call. It must not be used once a callback could have destroyed the tracker.
pub(super) type Borrowed = ManuallyDrop<Shared<Usage>>;

/// Returns the pointer that the broker will own.
pub(super) fn into_pointer(usage: Shared<Usage>) -> *mut qc_usage {
    usage.tag.store(TAG, Relaxed);
    usage.into_raw().cast_mut().cast()
}

/// Returns the tracker behind a pointer, even if a call on it has panicked.
///
/// # Safety
/// The pointer is NULL, or `into_pointer` returned it and `destroy` has not been called. The result is not used after
/// any of the broker's code has run that may destroy the tracker.
#[inline(always)]
pub(super) unsafe fn find_tracker(argument: &'static str, usage: *const qc_usage) -> Result<Borrowed> {
    // SAFETY: the caller guarantees the pointer, and a tracker begins with its tag.
    unsafe { check_tag(argument, usage, |tag| tag == TAG || tag == BROKEN_TAG) }?;
    // SAFETY: the pointer is from `Shared::into_raw`, and this copy of its reference is never dropped.
    Ok(ManuallyDrop::new(unsafe { Shared::from_raw(usage.cast()) }))
}

/// Returns the tracker behind a pointer, for work that cannot panic. Fails if an earlier call has panicked.
///
/// # Safety
/// As for `find_tracker`.
#[inline(always)]
pub(super) unsafe fn tracker(usage: *const qc_usage) -> Result<Borrowed> {
    // SAFETY: as in `find_tracker`, whose requirements the caller meets.
    unsafe {
        match check_tag("usage", usage, |tag| tag == TAG) {
            Ok(()) => Ok(ManuallyDrop::new(Shared::from_raw(usage.cast()))),
            Err(_) => Err(find_tracker("usage", usage).err().unwrap_or(Error::Internal)),
        }
    }
}

/// Runs a call that may run callbacks. A callback may destroy the broker's pointer, so this takes a reference of its
/// own, which writes to memory that all threads share.
///
/// # Safety
/// The pointer is NULL, or valid when the call begins.
#[inline(never)]
pub(super) unsafe fn call_usage(
    usage: *const qc_usage,
    body: impl FnOnce(&Shared<Usage>) -> Result<()>,
) -> qc_status {
    // SAFETY: the caller guarantees the pointer, and the borrow ends with this statement.
    let usage = unsafe { tracker(usage) }.map(|usage| Shared::clone(&usage));
    let status = call(|| body(usage.as_ref().map_err(|error| *error)?));
    if let (Ok(usage), qc_status::QC_ERR_INTERNAL) = (&usage, status) {
        // This fails if a callback has destroyed the pointer, which must then stay invalid.
        _ = usage.tag.compare_exchange(TAG, BROKEN_TAG, Relaxed, Relaxed);
    }
    status
}

/// Closes the tracker and drops the broker's reference. Ignores NULL, and reports other misuse to `qc_last_error`.
///
/// # Safety
/// As for `find_tracker`. Nobody uses the pointer afterwards.
pub(super) unsafe fn destroy(usage: *mut qc_usage) {
    if usage.is_null() {
        return;
    }
    // SAFETY: the caller guarantees the pointer, and gives up its reference.
    match unsafe { find_tracker("usage", usage) }.map(ManuallyDrop::into_inner) {
        Ok(usage) => {
            usage.tag.store(0, Relaxed);
            usage.is_destroyed.store(true, Relaxed);
            // A broken tracker may panic again.
            call(move || Ok(usage.close()));
        }
        Err(error) => _ = fail(error),
    }
}
