//! Tracks whether a queue has consumers. They arrive with a pull, and leave with `consumers_left`.
//!
//! A polling consumer leaves after every poll. If its queue lost its cache each time, every poll would cost a store
//! read. Consumers that have returned within `POLLING_TICKS` are therefore expected to return again, and their queue
//! counts as having consumers between polls.
//!
//! | Event | `NoneYet` | `Attached` | `Polling` | `BetweenPolls` | `Gone` |
//! |---|---|---|---|---|---|
//! | A pull within `POLLING_TICKS` of a departure | | | | `Polling` | `Polling` |
//! | Any other pull | `Attached` | | | `Attached` | `Attached` |
//! | `consumers_left` | | `Gone` | `BetweenPolls` | | |
//! | `POLLING_TICKS` pass after a departure | | | | `Gone` | |

use super::Queue;
use super::readiness::Readiness;
use crate::cursor::{Directive, Store};

/// Polling consumers are expected back for this many ticks. Otherwise each poll at a full broker would read a whole
/// page, only to have it evicted. That costs little if polls are less frequent.
pub const POLLING_TICKS: u64 = 1000;

/// Whether consumers that come back now count as polling.
pub fn is_poll(left_at: u64, now: u64) -> bool {
    now - left_at < POLLING_TICKS
}

#[derive(Clone, Copy)]
pub enum Consumers {
    Attached,
    /// Attached again after a short absence.
    Polling,
    BetweenPolls(Departure),
    Gone(Departure),
    NoneYet,
}
use Consumers::*;

#[derive(Clone, Copy)]
pub struct Departure {
    pub tick: u64,
    /// The consumers asked for a message, and left during its read or before a pull collected it. They are then *owed*
    /// that message: see `owed_bytes` in `queue/eviction.rs`.
    pub is_before_delivery: bool,
}

impl Consumers {
    /// True from a pull with credit until `consumers_left`. Unlike "has consumers", it is false between polls.
    #[inline]
    pub fn are_present(&self) -> bool {
        matches!(self, Attached | Polling)
    }

    /// This is what "has consumers" means in the rules.
    #[inline]
    pub fn are_present_or_between_polls(&self) -> bool {
        matches!(self, Attached | Polling | BetweenPolls(_))
    }

    pub fn are_between_polls(&self) -> bool {
        matches!(self, BetweenPolls(_))
    }

    #[inline]
    pub fn are_owed_a_message(&self) -> bool {
        matches!(self, BetweenPolls(departure) | Gone(departure) if departure.is_before_delivery)
    }

    pub fn arrive(&mut self, now: u64) {
        *self = match *self {
            BetweenPolls(departure) | Gone(departure) if is_poll(departure.tick, now) => Polling,
            NoneYet | BetweenPolls(_) | Gone(_) => Attached,
            Attached | Polling => *self,
        };
    }

    pub fn leave(&mut self, departure: Departure) {
        *self = match *self {
            Attached => Gone(departure),
            Polling => BetweenPolls(departure),
            NoneYet | BetweenPolls(_) | Gone(_) => *self,
        };
    }

    pub fn stop_expecting(&mut self) {
        if let BetweenPolls(departure) = *self {
            *self = Gone(departure);
        }
    }
}

impl<S: Store> Queue<S> {
    /// Requeues the messages in flight, and returns their number.
    ///
    /// A queue that is idle between polls has the lowest weight, so evictions would take the page that its last poll
    /// has asked for. It therefore keeps that poll's window. The bound `equal_quota` keeps thousands of such windows
    /// from filling the memory.
    pub fn note_departure(&mut self, now: u64, equal_quota: u64) -> u64 {
        let kept_window = self.window_bytes().min(equal_quota);
        let is_before_delivery = self.has_waiting_pull() && self.cursor.has_read_or_next();
        self.consumers.leave(Departure { tick: now, is_before_delivery });
        self.readiness = Readiness::default();
        self.forget_window();
        if self.consumers.are_between_polls() {
            self.restore_window(kept_window);
        }
        let requeued = self.cursor.requeue_all();
        // A pull of 0 messages cannot fail.
        _ = self.cursor.pull(0, |_| {});
        self.cursor.follow(Directive::ExpectPoll(self.consumers.are_between_polls()));
        self.cursor.release_abandoned();
        requeued
    }

    pub fn stop_expecting_consumers(&mut self) {
        self.consumers.stop_expecting();
        self.cursor.follow(Directive::ExpectPoll(false));
        self.forget_window();
    }
}
