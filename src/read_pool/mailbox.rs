//! Carries the results of deferred reads from any thread to that of the group.
//!
//! # Invariants
//! 1. A thread that posts sets `has_results` and then wakes the group. The group's thread looks at `has_results` after it has armed
//!    its wake-up callback. In any other order, it could sleep on a result.
//! 2. There is room for each result that is expected, so a post cannot fail.
//! 3. No result is dropped under the lock: it has bodies and errors of the host.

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
    /// The mailbox is not in the host's heap: other threads may have it when the group and its allocator are gone.
    pub fn new(inbox: Shared<Inbox>) -> Result<Shared<Mailbox<T>>> {
        let state = Mutex::new(State { results: VecDeque::new(), expected: 0, is_closed: false });
        Shared::new(Mailbox { state, has_results: AtomicBool::new(false), inbox }, &Heap::default())
    }

    /// A read begins. `post` or `stop_expecting` must follow.
    pub fn expect_result(&self) -> Result<()> {
        let state = &mut *lock(&self.state);
        state.results.try_reserve(state.expected + 1).map_err(|_| Error::NoMemory)?;
        state.expected += 1;
        Ok(())
    }

    /// A read has ended without being deferred.
    pub fn stop_expecting(&self) {
        lock(&self.state).expected -= 1;
    }

    /// Drops the result if the group is gone.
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

    /// The group is dropped.
    pub fn close(&self) {
        let mut state = lock(&self.state);
        state.is_closed = true;
        let _dropped_after_the_lock = take(&mut state.results);
        drop(state);
    }
}
