//! Decides when `next_ready` returns a queue, and releases the memory that was granted for a pull that never came.
//!
//! After a pull that returned nothing, the cursor's wake-up callback posts the queue as ready. After any other pull,
//! the cursor does not call back, so the group has to post the queue itself.

use super::Queue;
use crate::cursor::Store;
use crate::group::deadlines::TWO_TICKS;
use crate::group::deadlines::{Reminder, Timer};
use crate::group::wake_up::{Event, Inbox};

/// When the group itself has to post the queue as ready.
#[derive(Clone, Copy, PartialEq, Default)]
enum Report {
    #[default]
    NotDue,
    /// The last pull has delivered messages.
    WhenNotEmpty,
    /// The last pull has failed. A reminder follows.
    AfterFailure,
}

#[derive(Default)]
pub struct Readiness {
    report: Report,
    /// The group itself has posted a ready event for the queue, and has not handled it yet.
    is_posted: bool,
    /// The low bits of the tick at which `next_ready` returned the queue with memory reserved for a pull, until that
    /// pull follows. The consumers may have lost their credit, in which case it never does, so the grant expires.
    grant_handed_out_at: Option<u16>,
}

impl<S: Store> Queue<S> {
    #[inline(always)]
    fn has_undelivered(&self) -> bool {
        self.cursor.has_cached() || self.cursor.has_backlog()
    }

    #[inline(always)]
    pub fn post_if_ready(&mut self, inbox: &Inbox) {
        if self.readiness.report == Report::WhenNotEmpty && self.has_undelivered() {
            self.readiness.report = Report::NotDue;
            if !self.readiness.is_posted {
                self.readiness.is_posted = true;
                inbox.post(Event::Ready(self.id.slot()));
            }
        }
    }

    /// Whether `next_ready` has yet to return the queue, now or once it can deliver.
    pub fn will_be_ready(&self, inbox: &Inbox) -> bool {
        self.readiness.report != Report::NotDue
            || self.cursor.awaits_wake_up()
            || inbox.has_ready(self.id.slot())
    }

    /// Records that `next_ready` has taken the queue's ready event from the inbox.
    #[inline(always)]
    pub fn note_handed_out(&mut self, timer: &mut Timer) {
        self.readiness.is_posted = false;
        if self.cursor.has_unused_grant() {
            self.readiness.grant_handed_out_at = Some(timer.now() as u16);
            timer.remind(Reminder::UnusedGrant, self.id.slot());
        }
    }

    #[inline(always)]
    pub fn note_successful_pull(&mut self, messages: usize) {
        self.readiness.grant_handed_out_at = None;
        self.readiness.report = if messages > 0 { Report::WhenNotEmpty } else { Report::NotDue };
    }

    pub fn note_failed_pull(&mut self, timer: &mut Timer) {
        self.readiness.grant_handed_out_at = None;
        self.readiness.report = Report::AfterFailure;
        timer.remind(Reminder::FailedPull, self.id.slot());
    }

    /// Handles [`Reminder::FailedPull`], unless a pull or a departure has made it obsolete.
    pub fn post_after_failure(&mut self, inbox: &Inbox) {
        if self.readiness.report == Report::AfterFailure {
            self.readiness.report = Report::WhenNotEmpty;
            self.post_if_ready(inbox);
        }
    }

    /// Handles [`Reminder::UnusedGrant`], unless a pull or a departure has made it obsolete.
    pub fn expire_unused_grant(&mut self, timer: &mut Timer) {
        let Some(tick) = self.readiness.grant_handed_out_at else { return };
        if u64::from((timer.now() as u16).wrapping_sub(tick)) >= TWO_TICKS {
            self.readiness.grant_handed_out_at = None;
            self.cursor.release_unused_grant();
        } else {
            timer.remind(Reminder::UnusedGrant, self.id.slot());
        }
    }

    /// Checks invariant 2 of `group/mod.rs`, and the part of invariant 5 that concerns grants.
    pub fn check_readiness(&self, inbox: &Inbox, has_reminder: impl Fn(Reminder) -> bool) {
        let slot = self.id.slot();
        let Readiness { report, is_posted, grant_handed_out_at } = self.readiness;
        match report {
            Report::NotDue => {}
            Report::WhenNotEmpty => assert!(!self.has_undelivered(), "a ready queue is not posted"),
            Report::AfterFailure => assert!(has_reminder(Reminder::FailedPull), "a failed pull is forgotten"),
        }
        assert!(!is_posted || inbox.has_ready(slot), "a ready event is lost");
        assert!(grant_handed_out_at.is_none() || has_reminder(Reminder::UnusedGrant), "a grant is forgotten");
    }
}
