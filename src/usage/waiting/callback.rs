//! Calls into the host.

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Runs a callback. If it panics, the panic hook has reported that, and the caller goes on.
pub(crate) fn call_host(callback: impl FnOnce()) {
    crate::sync::assert_locks(0);
    if cfg!(loom) {
        return callback();
    }
    if let Err(payload) = catch_unwind(AssertUnwindSafe(callback)) {
        drop_payload(payload);
    }
}

/// A payload is a value of the host, so dropping it may panic too.
#[cold]
fn drop_payload(payload: Box<dyn std::any::Any + Send>) {
    std::mem::forget(catch_unwind(AssertUnwindSafe(|| drop(payload))));
}
