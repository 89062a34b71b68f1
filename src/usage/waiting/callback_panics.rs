//! Runs the broker's callbacks, wakers and destructors, and contains their panics.
//!
//! A callback runs on whichever thread happened to release memory. If a panic unwound from there, it would hit an
//! unrelated caller, and leave the tracker with a notifier that never finishes.

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Runs code that the broker has supplied. The caller must hold no lock of the library. A panic is caught and
/// discarded, because the panic hook has already reported it.
pub(crate) fn call_broker(callback: impl FnOnce()) {
    crate::sync::assert_locks(0);
    if cfg!(loom) {
        return callback();
    }
    if let Err(payload) = catch_unwind(AssertUnwindSafe(callback)) {
        drop_payload(payload);
    }
}

/// Drops a panic's payload. Its destructor is the broker's code and may panic too, in which case the second payload is
/// leaked.
#[cold]
fn drop_payload(payload: Box<dyn std::any::Any + Send>) {
    std::mem::forget(catch_unwind(AssertUnwindSafe(|| drop(payload))));
}
