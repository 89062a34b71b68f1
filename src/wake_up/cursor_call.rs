//! Records which calls of C cursors are in progress on this thread, so that wake-up callbacks can wait for them.
//!
//! A C broker may destroy a cursor from its `on_ready`, so the call of a waiting cursor collects the wake-ups that it
//! causes, and runs them when the cursor is free again (`CursorCall` in `defer_ready.rs`). Such a call can also run the
//! broker's allocator, `discard` or a tracker callback, which may switch to another fiber for any length of time. The
//! call is therefore *interrupted* around the broker's code. Meanwhile, other calls on this thread postpone the wake-up
//! of the interrupted call's own cursor. The wake-ups that it has already collected may also wait until it ends.
//!
//! # Invariant
//! No call is in `RUNNING` while the broker's code runs. A fiber therefore never finds another fiber's call there, and
//! `interrupt` can restore its own call in whatever order the fibers resume.

use crate::sync::{AddressSet, thread_local};
use std::cell::Cell;
use std::ptr::NonNull;

/// The head of a list of `WakeUp`s whose callbacks are due. The type is erased because the allocator depends on this
/// file, whereas `WakeUp` depends on the allocator.
pub(crate) type Due = Option<NonNull<()>>;

#[derive(Clone, Copy)]
struct Call {
    /// The address of the cursor's `WakeUp`.
    wake_up: usize,
    due: Due,
}

thread_local! {
    static RUNNING: Cell<Option<Call>> = Cell::default();
}

thread_local! {
    /// The `WakeUp` addresses of the cursors whose calls are interrupted.
    static INTERRUPTED: AddressSet = AddressSet::default();
}

#[cfg(all(feature = "capi", not(loom)))]
#[inline]
pub(crate) fn begin(wake_up: usize) {
    let outer = RUNNING.with(|running| running.replace(Some(Call { wake_up, due: None })));
    debug_assert!(outer.is_none(), "the broker's code has run outside `interrupt`");
}

/// Ends the running call, and returns the wake-ups that it has collected.
#[cfg(all(feature = "capi", not(loom)))]
#[inline]
pub(crate) fn end() -> Due {
    RUNNING.with(Cell::take)?.due
}

pub(crate) fn is_running() -> bool {
    RUNNING.with(Cell::get).is_some()
}

/// Replaces the head of the running call's list, and returns the old one.
pub(crate) fn replace_due(due: Due) -> Due {
    RUNNING.with(|running| running.replace(running.get().map(|call| Call { due, ..call })))?.due
}

pub(crate) fn is_interrupted(wake_up: usize) -> bool {
    INTERRUPTED.with(|interrupted| interrupted.count(wake_up)) > 0
}

pub(crate) fn has_interrupted() -> bool {
    !INTERRUPTED.with(AddressSet::is_empty)
}

/// Runs one of the broker's C functions, and marks the running call as interrupted meanwhile. The function cannot
/// unwind.
#[inline]
pub(crate) fn interrupt<T>(function: impl FnOnce() -> T) -> T {
    let Some(call) = RUNNING.with(Cell::take) else { return function() };
    INTERRUPTED.with(|interrupted| interrupted.insert(call.wake_up));
    let result = function();
    INTERRUPTED.with(|interrupted| interrupted.remove(call.wake_up));
    RUNNING.with(|running| running.set(Some(call)));
    result
}
