//! The futures that the `ready` method of a group or a bare cursor returns.

use super::WakeUp;
use crate::memory::Shared;
use crate::sync::{lock, next_number};
use crate::usage::call_broker;
use std::collections::BTreeMap;
use std::mem::{swap, take};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

/// The wakers of the pending futures, by future number. A future is complete once its entry is gone. Wakers run the
/// broker's code, so none is cloned, woken or dropped under the lock.
pub(super) type Wakers = BTreeMap<u64, Waker>;

/// Removes all wakers. Returns `None` in the usual case that there are none, which is cheaper to drop than an empty
/// map.
#[inline]
pub(super) fn take_wakers(wakers: &mut Wakers) -> Option<Wakers> {
    (!wakers.is_empty()).then(|| take(wakers))
}

#[inline]
pub(super) fn wake_all(wakers: Option<Wakers>) {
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
}

impl WakeUp {
    pub fn has_futures(&self) -> bool {
        !lock(&self.calls).futures.is_empty()
    }

    /// Completes the futures without running the callback, for when the broker's own call has ended the wait.
    pub fn complete_futures(&self) {
        let futures = take_wakers(&mut lock(&self.calls).futures);
        wake_all(futures);
    }
}
