//! The wrapper around every call that changes a cursor.
//!
//! Almost any call can unblock a waiting pull, or change what it has to wait for, and one call that overlooked this
//! would hang the queue. So every public method that changes the cursor runs inside [`Cursor::call`] or
//! [`Cursor::try_call`], which updates the pull's requests and invokes the wake-up callback if the pull can continue.
//! Debug builds also check the cursor's invariants here.

use super::Cursor;
use super::accounting::waiter::Memory;
use super::policy::Wait;
use super::read::NextRange;
use super::store::Store;
use crate::error::Result;

/// Selects when the end of a cursor call invokes the wake-up callback for a waiting pull.
#[derive(Clone, Copy)]
pub(super) enum Notify {
    /// Invokes the wake-up callback if the pull can continue now. This is right for nearly all calls.
    IfReady,
    /// Like `IfReady`, but cheaper, for a call that has only removed a message in flight.
    AfterAck,
    /// Cancels the requests and always wakes a waiting pull, for example because the options have changed.
    Always,
    /// Leaves the wait alone. This is for calls that cannot affect it, and for pulls, which must not call `on_ready`.
    Never,
}

/// Whether a pull that has returned nothing could make progress if it were repeated now.
#[derive(PartialEq)]
enum Readiness {
    Ready,
    NotReady,
}

impl<S: Store> Cursor<S> {
    #[inline(always)]
    pub(super) fn call<T>(&mut self, notify: Notify, work: impl FnOnce(&mut Self) -> T) -> T {
        self.begin_call();
        let result = work(self);
        self.end_call(notify);
        result
    }

    /// Like `call`, for fallible work. An error wakes nobody, so failed work must change nothing that a pull waits for.
    #[inline(always)]
    pub(super) fn try_call<T>(
        &mut self,
        notify: Notify,
        work: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.begin_call();
        match work(self) {
            Ok(value) => {
                self.end_call(notify);
                Ok(value)
            }
            Err(error) => {
                self.end_call(Notify::Never);
                Err(error)
            }
        }
    }

    /// Checks the invariants in debug builds, to catch a method that has changed the cursor outside `call`.
    #[inline(always)]
    fn begin_call(&self) {
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
    }

    #[inline(always)]
    fn end_call(&mut self, notify: Notify) {
        match notify {
            Notify::IfReady | Notify::AfterAck => {
                self.account.release_abandoned();
                if (self.waiter.is_waiting() || self.wants_memory())
                    && !(matches!(notify, Notify::AfterAck) && self.unchanged_wait().is_some())
                    && self.review_wait() == Readiness::Ready
                {
                    self.waiter.notify();
                }
            }
            Notify::Always => self.end_wait(),
            Notify::Never => {}
        }
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
    }

    /// Cancels the cursor's requests for memory, and wakes a waiting pull so that it tries again.
    pub(super) fn end_wait(&mut self) {
        self.stop_wanting_memory();
        self.account.release_abandoned();
        self.waiter.notify();
    }

    /// Returns whether a waiting pull can continue, and updates its wait reason and requests. Memory stays reserved
    /// only if the queue has waited for it and still needs it, because its consumers may never return to use it.
    #[inline(never)]
    fn review_wait(&mut self) -> Readiness {
        if self.has_next() {
            self.stop_wanting_memory();
            return Readiness::Ready;
        }
        if let NextRange::None(reason) = self.next_range() {
            self.waiter.change_reason(reason);
            self.stop_wanting_memory();
            return Readiness::NotReady;
        }

        // The next pull has to read, but needs no memory to report a failed read or to evict later messages first.
        let need = self.need();
        if self.read_state.has_failed() || need.can_evict {
            self.stop_wanting_memory();
            return Readiness::Ready;
        }
        // A request has completed. Keep any granted bytes for the next pull, unless that pull can use the overdraft.
        if self.waiter.has_outcome() && !need.may_overdraw() {
            return Readiness::Ready;
        }
        // An error from `reserve_or_request` counts as ready: the next pull gets the same error, and returns it.
        if self.waiter.is_waiting()
            && let Ok(Memory::Requested(reason)) =
                self.waiter.reserve_or_request(&mut self.account, &mut self.fill, &self.options, &need)
        {
            // Keep the reserved bytes only during a wait for a parent, where the requests ask just for the remainder.
            if reason != Wait::Parent {
                self.account.release_reserved();
            }
            self.waiter.set_reason(reason);
            return Readiness::NotReady;
        }
        self.stop_wanting_memory();
        Readiness::Ready
    }

    /// Whether the cursor has a request or reserved bytes.
    #[inline]
    pub(super) fn wants_memory(&self) -> bool {
        self.waiter.has_request() || !self.account.reserved().is_empty()
    }

    /// Cancels all requests, and releases the reserved bytes unless a read needs them.
    #[inline(always)]
    pub(super) fn stop_wanting_memory(&mut self) {
        if self.wants_memory() {
            self.end_requests_and_release();
        }
    }

    #[inline(never)]
    fn end_requests_and_release(&mut self) {
        self.waiter.end_all_requests(&mut self.account);
        if !self.has_read_for_reserved() {
            self.account.release_reserved();
        }
    }

    /// Asserts the cursor's invariants, in the order in which `mod.rs` lists them.
    fn check_invariants(&self) {
        self.cache.check_invariants(self.account.charged_bytes());
        self.account.check_invariants();
        self.uncommitted.check_invariants();
        self.backlog.check_invariants();
        assert!(
            self.cache.last_delivered() < self.backlog.first_sequence(),
            "the backlog must begin after the last delivered message"
        );
        let first_uncommitted = self.uncommitted.first_sequence();
        assert!(
            self.cache.last_delivered() < first_uncommitted,
            "deliveries must stop before the oldest uncommitted write"
        );
        if let Some(fetch) = self.read_state.current() {
            assert!(fetch.last < first_uncommitted, "a read must end before the oldest uncommitted write");
            assert!(!self.waiter.has_request(), "a queue must not wait for memory during a read");
        }
        if self.read_state.is_queued() {
            assert!(
                !self.read_state.is_reading() && !self.waiter.has_request(),
                "a queue with a queued read must neither be reading nor wait for memory"
            );
        }
        if self.has_hard_limit && self.waiter.has_request() {
            assert_eq!(
                self.account.reserved().bytes(),
                0,
                "a queue with a hard limit must not hold reserved bytes while it waits"
            );
        }
        if self.waiter.is_waiting() && self.waiter.has_listener() {
            let waits_for_broker = matches!(self.next_range(), NextRange::None(_));
            assert!(
                !self.has_next() && (waits_for_broker || self.waiter.has_request()),
                "lost wake-up: a waiting pull could already continue, or nothing is left to wake it"
            );
        }
    }
}
