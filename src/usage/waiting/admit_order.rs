//! Grants waiting `admit` requests in FIFO order, although they can be queued at different levels.
//!
//! Each level retries its oldest `admit` first, but that alone is not enough. After a release, a child's wake-ups run
//! before its parent's, so a request that is queued at the child would overtake older ones at the parent. A request
//! therefore also yields to an older one that is queued at any of its other levels.
//!
//! That check locks one level at a time, and a notifier moves a request by dequeueing it at one level and then queueing
//! it at another. The check can thus miss an older request that is being moved. Between requests of different trackers,
//! this looks as if the release that caused the move had come a little later. Between asynchronous requests of the same
//! tracker, it would grant a producer's requests out of order. From its first refusal, such a request therefore carries
//! the flag `OWN_ADMIT` at its origin, where it stays registered during a move. A root needs no such flag, because its
//! requests never move.
//!
//! # Invariants
//! 1. Once an asynchronous `admit` has returned without an outcome, none that starts later at the same tracker is
//!    charged until the first has been charged or has failed. Only the charges are ordered: the newer call can return
//!    before the older one's callback has run.
//! 2. `Waiters::awaited_admit` names a request that is registered at that level, and holds up only newer requests. The
//!    thread that unregisters it clears the field and runs the wake-ups.
//! 3. `Usage::has_admits` is true while an `admit` is queued at that level, or one with `OWN_ADMIT` is registered
//!    there. A new asynchronous `admit` then skips the fast path, and is checked here.

use super::grant_order::Waiters;
use super::request_state::{Request, Requester};
use super::search_keys::{ADMIT, OWN_ADMIT};
use super::wait_conditions::Goal;
use crate::sync::Ordering::Relaxed;
use crate::usage::tracker_fields::Usage;
use std::num::NonZeroU64;
use std::ptr;

impl Request {
    /// Sets `OWN_ADMIT` after the first refusal, before the request is queued. A request that nothing has refused must
    /// not have the flag, which sends other threads' admits down the slow path, where they would do the same to the
    /// next.
    pub(super) fn keep_order_at_origin(&self) {
        if self.is_own_admit_at(&self.origin)
            && let Some(waiters) = self.origin.lock().waiters.get_mut()
        {
            waiters.requests.change_keys(self.ticket, |keys| keys.kinds |= OWN_ADMIT);
            self.origin.update_has_admits(waiters);
        }
    }

    /// Whether this request gets the flag `OWN_ADMIT` at `level`. Cursors have no messages to keep in order, and their
    /// requests can be for a parent alone.
    fn is_own_admit_at(&self, level: &Usage) -> bool {
        matches!(self.goal, Goal::Admit(_))
            && !self.is_sleeper()
            && !matches!(self.requester, Requester::Cursor { .. })
            && level.parent.is_some()
            && ptr::eq(level, &**self.origin)
    }

    /// Returns the level at which this `admit` request has to wait, because that level is full or an older request
    /// comes first. `selected_at` is the level whose notifier has just selected the request as its oldest `admit`.
    pub(super) fn level_that_blocks_admit(&self, selected_at: Option<&Usage>) -> Option<&Usage> {
        let mut predecessor = None;
        for level in self.payer().levels() {
            if !level.is_below(100) {
                return Some(level);
            }
            let is_own = self.is_own_admit_at(level);
            if is_own || !selected_at.is_some_and(|selected_at| ptr::eq(selected_at, level)) {
                let waiters = &level.lock().waiters;
                if waiters.has_admit_before(self.ticket) {
                    return Some(level);
                }
                if is_own {
                    predecessor = waiters.waiting_own_admit_before(self.ticket);
                }
            }
        }
        // An older request of the same origin was queued at none of the levels, so another thread is moving or granting
        // it. Wait at the origin. Without `awaited_admit`, the notifier there would retry this request in a busy loop.
        let predecessor = predecessor?;
        if let Some(waiters) = self.origin.lock().waiters.get_mut()
            && waiters.get(predecessor).is_some()
        {
            waiters.awaited_admit = NonZeroU64::new(predecessor);
        }
        Some(&self.origin)
    }
}

impl Waiters {
    /// Skips requests that have an outcome, because they stay registered while their callbacks run.
    fn waiting_own_admit_before(&self, ticket: u64) -> Option<u64> {
        let oldest_from = |ticket| self.requests.oldest_from(ticket, |keys| keys.has(OWN_ADMIT));
        std::iter::successors(oldest_from(0), |node| oldest_from(node.ticket + 1))
            .take_while(|node| node.ticket < ticket)
            .find(|node| !node.value.has_outcome())
            .map(|node| node.ticket)
    }
}

impl Usage {
    /// Updates `has_admits` (invariant 3). The caller holds the tracker's lock.
    pub(super) fn update_has_admits(&self, waiters: &Waiters) {
        self.has_admits.store(waiters.has(ADMIT | OWN_ADMIT), Relaxed);
    }
}
