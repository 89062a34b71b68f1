//! Carries the results of deferred reads from any thread to the group's thread.
//!
//! # Invariants
//! 1. The posting thread sets `has_results` and then wakes the group. The group's thread checks `has_results` after it
//!    has armed its wake-up callback. In any other order, it could go to sleep while a result is waiting.
//! 2. Room is allocated in advance for each expected result, so `post` cannot fail.
//! 3. No result is dropped under the lock, because the destructors of its bodies and errors are the broker's code.

use crate::error::{Error, Result};
use crate::group::Inbox;
use crate::memory::{Heap, Shared};
use crate::sync::{AtomicBool, Mutex, MutexGuard, Ordering::Relaxed, lock};
use std::collections::VecDeque;
use std::mem::take;

pub struct Mailbox<T> {
    state: Mutex<State<T>>,
    has_results: AtomicBool,
    inbox: Shared<Inbox>,
}

struct State<T> {
    results: VecDeque<T>,
    expected: usize,
    is_closed: bool,
}

impl<T> Mailbox<T> {
    /// The mailbox does not use the broker's allocator, because other threads may still refer to it after the group and
    /// its allocator are gone.
    pub fn new(inbox: Shared<Inbox>) -> Result<Shared<Mailbox<T>>> {
        let state = Mutex::new(State { results: VecDeque::new(), expected: 0, is_closed: false });
        Shared::new(Mailbox { state, has_results: AtomicBool::new(false), inbox }, &Heap::default())
    }

    /// Allocates room for the result of a read that is about to begin. `post` or `stop_expecting` must follow.
    pub fn expect_result(&self) -> Result<()> {
        let state = &mut *lock(&self.state);
        state.results.try_reserve(state.expected + 1).map_err(|_| Error::NoMemory)?;
        state.expected += 1;
        Ok(())
    }

    /// Cancels `expect_result` for a read that has completed without being deferred.
    pub fn stop_expecting(&self) {
        lock(&self.state).expected -= 1;
    }

    /// Queues an expected result and wakes the group, or drops the result if the group is gone.
    pub fn post(&self, result: T) {
        let mut state = lock(&self.state);
        state.expected -= 1;
        self.push(state, result);
    }

    /// Posts a result without `expect_result`, and so ends the process if it cannot allocate room. A mailbox uses
    /// either this or `post`.
    #[cfg(all(feature = "capi", any(test, not(loom))))]
    pub fn post_unreserved(&self, result: T) {
        self.push(lock(&self.state), result);
    }

    fn push(&self, mut state: MutexGuard<'_, State<T>>, result: T) {
        if state.is_closed {
            return drop(state);
        }
        state.results.push_back(result);
        self.has_results.store(true, Relaxed);
        drop(state);
        self.inbox.wake();
    }

    #[inline]
    pub fn has_results(&self) -> bool {
        self.has_results.load(Relaxed)
    }

    pub fn take_oldest(&self) -> Option<T> {
        let mut state = lock(&self.state);
        self.has_results.store(state.results.len() > 1, Relaxed);
        state.results.pop_front()
    }

    /// Drops the queued results and all later ones. The group calls it when it is dropped.
    pub fn close(&self) {
        let mut state = lock(&self.state);
        state.is_closed = true;
        let _dropped_after_the_lock = take(&mut state.results);
        drop(state);
    }
}
