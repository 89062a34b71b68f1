//! Futures are woken one after the other, as threads are.
//!
//! If freed memory woke all futures that fit, the first task to run would take the rest of it without waiting. Each of the others
//! would then run for one message, and queue again. So the next future is granted only when the woken one has been polled.
//!
//! A future may never be polled. Two rules keep it from stopping others:
//! 1. Nothing is deferred at a tracker where anything but the reservations of futures is queued. A callback has no clock, and
//!    admits that were deferred would hold up all later ones.
//! 2. A future that is polled while it waits ends the deferral of all that have asked until then. The timer sees to that poll.
//!
//! # Invariant
//! `woken` is the ticket of a future that is being granted, or whose [`Pending`](super::Pending) has yet to call `arrive`.

use super::keys::{EAGER, Keys};
use crate::sync;

/// The tracker's lock guards it.
#[derive(Default)]
pub(in crate::usage) struct Relay {
    woken: Option<u64>,
    /// Older tickets are not deferred.
    released_before: u64,
}

impl Relay {
    /// Whether a request that fits has to wait for the woken future. `queued`: the merged keys of all requests.
    pub fn defers(&self, ticket: u64, queued: Keys) -> bool {
        self.woken.is_some() && !queued.has(EAGER) && ticket > self.released_before
    }

    /// Comes before the grant. Otherwise the task could arrive first on another thread, and nothing would clear this.
    pub fn wake(&mut self, ticket: u64) {
        self.woken = Some(ticket);
    }

    /// The future has been polled or dropped, or was not granted after all. Returns whether it was the woken one.
    pub fn arrive(&mut self, ticket: u64) -> bool {
        self.woken.take_if(|woken| *woken == ticket).is_some()
    }

    /// Rule 2.
    pub fn release_all(&mut self) {
        self.released_before = sync::next_number();
    }
}
