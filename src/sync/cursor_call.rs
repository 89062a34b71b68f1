//! Records which calls of C cursors are in progress on this thread, so that wake-up callbacks can wait for them.
//!
//! A C broker may destroy a cursor from its `on_ready`, so a call that ends the cursor's wait postpones the wake-up
//! callbacks until the cursor is free again (`cursor/ready.rs`). Such a call can also run the broker's allocator,
//! `discard` or a tracker callback, which may switch to another fiber for any length of time. The call is therefore
//! *interrupted* around the broker's code, and then postpones only the callback of its own cursor.
//!
//! A call is identified by the address of its cursor's notifier, which is never dereferenced.
//!
//! # Invariant
//! `RUNNING` is 0 whenever the broker's code runs. So no fiber finds it set by another one.

use super::{AddressSet, thread_local};
use std::cell::Cell;

thread_local! {
    static RUNNING: Cell<usize> = Cell::default();
}

thread_local! {
    static INTERRUPTED: AddressSet = AddressSet::default();
}

#[inline]
pub(crate) fn begin(notifier: usize) {
    let outer = RUNNING.with(|running| running.replace(notifier));
    debug_assert_eq!(outer, 0, "the broker's code has run outside `interrupt`");
}

#[inline]
pub(crate) fn end() {
    RUNNING.with(|running| running.set(0));
}

/// Returns whether this thread must not run the notifier's callback yet.
pub(crate) fn postpones(notifier: usize) -> bool {
    RUNNING.with(Cell::get) != 0 || INTERRUPTED.with(|interrupted| interrupted.count(notifier)) > 0
}

/// Runs a C function of the broker, which cannot unwind.
#[inline]
pub(crate) fn interrupt<T>(function: impl FnOnce() -> T) -> T {
    let notifier = RUNNING.with(Cell::take);
    if notifier == 0 {
        return function();
    }
    INTERRUPTED.with(|interrupted| interrupted.insert(notifier));
    let result = function();
    INTERRUPTED.with(|interrupted| interrupted.remove(notifier));
    begin(notifier);
    result
}
