//! Arms, runs and replaces the wake-up callback of a group or a bare cursor.

use super::futures::{take_wakers, wake_all};
use super::{Callback, Calls, WakeUp};
use crate::memory::Shared;
use crate::sync::{MutexGuard, Ordering::*, lock, thread_number, wait};
use crate::usage::call_broker;
use std::mem::{replace, take};

impl Shared<WakeUp> {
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
}

impl WakeUp {
    pub(super) fn address(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }

    #[inline]
    pub fn is_waiting(&self) -> bool {
        self.is_waiting.load(Relaxed)
    }

    pub fn has_listener(&self) -> bool {
        lock(&self.calls).has_listener()
    }

    pub fn set_waiting(&self, is_waiting: bool) {
        self.is_waiting.swap(is_waiting, AcqRel);
    }

    /// Delivers the wake-ups that are due, unless a call further up the stack or on another thread is already doing so.
    pub(super) fn call<'a>(&'a self, mut calls: MutexGuard<'a, Calls>) {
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

impl Calls {
    fn has_listener(&self) -> bool {
        self.callback.is_some() || !self.futures.is_empty()
    }
}
