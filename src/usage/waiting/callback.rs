//! Calls into the host.

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Runs a callback. If it panics, the panic hook has reported that, and the caller goes on.
pub(crate) fn call_host(callback: impl FnOnce()) {
    crate::sync::assert_locks(0);
    if cfg!(loom) {
        return callback();
    }
    _ = catch_unwind(AssertUnwindSafe(callback));
}
