//! Postpones wake-up callbacks while the thread holds a [`DeferReady`], or is inside a C call of a waiting cursor.

use super::{Calls, WakeUp, cursor_call};
use crate::memory::Shared;
use crate::sync::{MutexGuard, lock, thread_local};
use std::cell::Cell;
use std::marker::PhantomData;
use std::mem::{ManuallyDrop, replace};
use std::ptr::NonNull;

/// A thread's number of `DeferReady` guards, and its list of deferred wake-ups. The struct has no destructor, so it
/// remains usable while the thread exits.
#[derive(Default)]
struct Deferred {
    guards: Cell<usize>,
    first: Cell<ManuallyDrop<Option<Shared<WakeUp>>>>,
}

thread_local! {
    static DEFERRED: Deferred = Deferred::default();
}

/// A guard that postpones the wake-up callbacks that this thread would run, of all cursors (`on_ready`) and groups
/// (`on_signal`). They run when the thread's last guard is dropped.
///
/// Create it before you take a lock that such a callback also takes. Do not sleep or switch to another fiber while you
/// hold it.
///
/// ```
/// # let queues = std::sync::Mutex::new(());
/// let _later = queuecore::cursor::DeferReady::begin();
/// let queues = queues.lock(); // is released first
/// ```
#[must_use = "the calls are deferred only while it exists"]
#[derive(Debug)]
pub struct DeferReady(PhantomData<*const ()>);

impl DeferReady {
    /// Starts to defer this thread's wake-up callbacks. Guards may be nested.
    pub fn begin() -> DeferReady {
        DEFERRED.with(|deferred| deferred.guards.update(|guards| guards + 1));
        DeferReady(PhantomData)
    }

    /// Ends one guard of this thread, and runs the deferred callbacks if it was the last. Returns false if there is no
    /// guard.
    pub(crate) fn end() -> bool {
        let guards =
            DEFERRED.with(|deferred| deferred.guards.replace(deferred.guards.get().saturating_sub(1)));
        if guards == 1 {
            call_deferred();
        }
        guards > 0
    }
}

impl Drop for DeferReady {
    fn drop(&mut self) {
        DeferReady::end();
    }
}

/// A guard that spans a C call of a waiting cursor. Dropping it runs the callbacks that became due during the call.
#[cfg(all(feature = "capi", not(loom)))]
pub(crate) struct CursorCall(());

#[cfg(all(feature = "capi", not(loom)))]
impl CursorCall {
    #[inline(never)]
    pub(crate) fn begin(wake_up: &WakeUp) -> CursorCall {
        cursor_call::begin(wake_up.address());
        CursorCall(())
    }
}

#[cfg(all(feature = "capi", not(loom)))]
impl Drop for CursorCall {
    #[inline(never)] // Inlining would also slow down the calls of cursors that are not waiting.
    fn drop(&mut self) {
        let due = from_due(cursor_call::end());
        // The cursor's own `WakeUp` is on the thread's list if it became due while this call was interrupted. Run it
        // first. Otherwise, another callback could call this cursor, and a `DeferReady` in there would run it.
        if !is_deferring() {
            call_deferred();
        }
        call_all(due);
    }
}

/// Runs the callbacks on this thread's list, except those of cursors whose calls are interrupted.
#[inline]
fn call_deferred() {
    let mut list = replace_deferred(None);
    if list.is_some() && cursor_call::has_interrupted() {
        list = put_back_interrupted(list);
    }
    call_all(list);
}

/// Moves the wake-ups of interrupted calls back to the thread's list, and returns the others in their original order.
///
/// This must happen before any callback runs. A callback may yield, and an interrupted call that ends meanwhile has to
/// find its `WakeUp` on the thread's list.
#[cold]
fn put_back_interrupted(mut next: Option<Shared<WakeUp>>) -> Option<Shared<WakeUp>> {
    let (mut first, mut last) = (None, None);
    while let Some(wake_up) = next {
        next = lock(&wake_up.calls).next.take();
        if cursor_call::is_interrupted(wake_up.address()) {
            lock(&wake_up.calls).next = replace_deferred(Some(wake_up.clone()));
        } else if let Some(previous) = last.replace(wake_up.clone()) {
            lock(&previous.calls).next = Some(wake_up);
        } else {
            first = Some(wake_up);
        }
    }
    first
}

/// Replaces the head of this thread's list, and returns the old one.
#[inline]
fn replace_deferred(first: Option<Shared<WakeUp>>) -> Option<Shared<WakeUp>> {
    ManuallyDrop::into_inner(DEFERRED.with(|deferred| deferred.first.replace(ManuallyDrop::new(first))))
}

#[inline]
fn is_deferring() -> bool {
    DEFERRED.with(|deferred| deferred.guards.get()) > 0
}

/// Takes ownership of a list whose head `cursor_call` has returned.
#[inline]
fn from_due(due: cursor_call::Due) -> Option<Shared<WakeUp>> {
    // SAFETY: only `call_or_defer` stores such a pointer, which it gets from `into_raw`. `cursor_call` returns each one
    // once, when it is replaced or the call ends.
    due.map(|first| unsafe { Shared::from_raw(first.cast::<WakeUp>().as_ptr()) })
}

#[inline]
fn call_all(mut next: Option<Shared<WakeUp>>) {
    while let Some(wake_up) = next {
        let mut calls = lock(&wake_up.calls);
        calls.is_deferred = false;
        next = calls.next.take();
        wake_up.call_or_defer(calls);
    }
}

impl Shared<WakeUp> {
    pub(super) fn call_or_defer<'a>(&'a self, mut calls: MutexGuard<'a, Calls>) {
        let is_for_thread = is_deferring() || cursor_call::is_interrupted(self.address());
        if !is_for_thread && !cursor_call::is_running() {
            return self.call(calls);
        }
        if replace(&mut calls.is_deferred, true) {
            return;
        }
        calls.next = if is_for_thread {
            replace_deferred(Some(self.clone()))
        } else {
            from_due(cursor_call::replace_due(NonNull::new(self.clone().into_raw().cast_mut().cast())))
        };
    }
}
