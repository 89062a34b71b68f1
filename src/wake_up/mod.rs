//! Runs the wake-up callback of a group or a bare cursor, and completes its futures, when a wait is over.
//!
//! Any thread that releases memory may trigger the callback, but only one thread runs it at a time. A second thread
//! that triggers it meanwhile sets `must_call`, so that the first one runs it again. The second thread must not wait
//! instead, because brokers take locks in their callbacks.
//!
//! A thread that holds a [`DeferReady`] does not run the callback, but adds the `WakeUp` to a thread-local list. A
//! `WakeUp` is on at most one list, and its callback stays due until some thread runs it. A C call of a waiting cursor
//! has such a list too, and while that call is interrupted, the cursor's own `WakeUp` goes on the thread's list.
//! `cursor_call.rs` explains why.

pub(crate) mod cursor_call;
#[cfg(all(test, loom))]
mod loom_models;

use crate::error::{Error, Result};
use crate::memory::{Heap, Shared};
use crate::sync::Ordering::*;
use crate::sync::{
    AtomicBool, Condvar, Mutex, MutexGuard, ThreadNumber, lock, next_number, thread_local, thread_number,
    wait,
};
use crate::usage::call_broker;
use allocator_api2::boxed::Box;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::mem::{ManuallyDrop, replace, swap, take};
use std::pin::Pin;
use std::ptr::NonNull;
use std::task::{Context, Poll, Waker};

pub(crate) type Callback = Shared<Box<dyn Fn() + Send + Sync, Heap>>;

/// The wake-up callback and the futures of one group or cursor.
#[derive(Default)]
pub(crate) struct WakeUp {
    /// Whether the wake-up is armed: the last pull or `next_ready` found nothing, and no wake-up has been triggered
    /// since.
    is_waiting: AtomicBool,
    calls: Mutex<Calls>,
    /// Notified when the callback has returned, for `set_callback`.
    returned: Condvar,
}

#[derive(Default)]
struct Calls {
    callback: Option<Callback>,
    futures: Wakers,
    /// A wake-up has been triggered, but no thread has started to deliver it yet.
    must_call: bool,
    /// The thread that is running the callback now.
    running: Option<ThreadNumber>,
    /// Whether this `WakeUp` is on a list of deferred wake-ups. `next` links it to the following one.
    is_deferred: bool,
    next: Option<Shared<WakeUp>>,
}

impl Calls {
    fn has_listener(&self) -> bool {
        self.callback.is_some() || !self.futures.is_empty()
    }
}

/// The wakers of the pending futures, by future number. A future is complete once its entry is gone. Wakers run the
/// broker's code, so none is cloned, woken or dropped under the lock.
type Wakers = BTreeMap<u64, Waker>;

/// Removes all wakers. Returns `None` in the usual case that there are none, which is cheaper to drop than an empty
/// map.
#[inline]
fn take_wakers(wakers: &mut Wakers) -> Option<Wakers> {
    (!wakers.is_empty()).then(|| take(wakers))
}

#[inline]
fn wake_all(wakers: Option<Wakers>) {
    if let Some(wakers) = wakers {
        wakers.into_values().for_each(|waker| call_broker(|| waker.wake()));
    }
}

/// The future that the `ready` method of a group or a cursor returns.
struct Ready {
    wake_up: Shared<WakeUp>,
    number: u64,
}

impl Future for Ready {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let mut waker = context.waker().clone();
        let mut calls = lock(&self.wake_up.calls);
        let Some(registered) = calls.futures.get_mut(&self.number) else { return Poll::Ready(()) };
        swap(registered, &mut waker);
        Poll::Pending
    }
}

impl Drop for Ready {
    fn drop(&mut self) {
        let mut calls = lock(&self.wake_up.calls);
        let _dropped_after_the_lock = calls.futures.remove(&self.number);
        if calls.futures.is_empty() {
            // Replace the map, because an emptied `BTreeMap` keeps its last node allocated.
            calls.futures = Wakers::new();
        }
        drop(calls);
    }
}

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
    pub(super) fn begin(wake_up: &WakeUp) -> CursorCall {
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
    pub(crate) fn future(&self) -> impl Future<Output = ()> + Send + use<> {
        let number = next_number();
        // `notify` takes the same lock, so either this check sees that the wait is over, or `notify` finds the waker.
        let mut calls = lock(&self.calls);
        if self.is_waiting() {
            calls.futures.insert(number, Waker::noop().clone());
        }
        Ready { wake_up: self.clone(), number }
    }

    /// Runs or defers the callback and completes the futures, if the wake-up is armed. Any thread may call it.
    pub(crate) fn notify(&self) {
        let mut calls = lock(&self.calls);
        if !calls.has_listener() {
            // Stay armed, so that a callback or future that is added later still gets its wake-up.
            return;
        }
        if !self.is_waiting.swap(false, AcqRel) {
            return;
        }
        calls.must_call = true;
        self.call_or_defer(calls);
    }

    fn call_or_defer<'a>(&'a self, mut calls: MutexGuard<'a, Calls>) {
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

impl WakeUp {
    fn address(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }

    #[inline]
    pub fn is_waiting(&self) -> bool {
        self.is_waiting.load(Relaxed)
    }

    pub fn has_listener(&self) -> bool {
        lock(&self.calls).has_listener()
    }

    pub fn has_futures(&self) -> bool {
        !lock(&self.calls).futures.is_empty()
    }

    pub fn set_waiting(&self, is_waiting: bool) {
        self.is_waiting.swap(is_waiting, AcqRel);
    }

    /// Completes the futures without running the callback, for when the broker's own call has ended the wait.
    pub fn complete_futures(&self) {
        let futures = take_wakers(&mut lock(&self.calls).futures);
        wake_all(futures);
    }

    /// Delivers the wake-ups that are due, unless a call further up the stack or on another thread is already doing so.
    fn call<'a>(&'a self, mut calls: MutexGuard<'a, Calls>) {
        if calls.running.is_some() {
            return;
        }
        calls.running = Some(thread_number());
        while take(&mut calls.must_call) {
            let (callback, futures) = (calls.callback.clone(), take_wakers(&mut calls.futures));
            drop(calls);
            wake_all(futures);
            callback.inspect(|callback| call_broker(&***callback));
            calls = lock(&self.calls);
        }
        calls.running = None;
        self.returned.notify_all();
    }

    /// Replaces the callback, and blocks until the old one has returned if another thread is running it.
    pub fn set_callback(&self, callback: Option<Callback>) {
        let mut calls = lock(&self.calls);
        let old = replace(&mut calls.callback, callback);
        if calls.callback.is_none() && take(&mut calls.must_call) {
            // Arm the wake-up again, so that the next callback receives the one that was due.
            self.set_waiting(true);
        }
        while calls.running.is_some_and(|thread| thread != thread_number()) {
            calls = wait(&self.returned, calls, None);
        }
        drop(calls);
        drop(old);
    }
}

/// Allocates a wake-up callback from `heap`.
pub(crate) fn callback(closure: impl Fn() + Send + Sync + 'static, heap: &Heap) -> Result<Callback> {
    let closure = Box::try_new_in(closure, heap.clone()).map_err(|_| Error::NoMemory)?;
    Shared::new(allocator_api2::unsize_box!(closure), heap)
}
