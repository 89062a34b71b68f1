//! Fails waiting requests when a tracker is stopped or closed, or when its limit changes.

use super::request_state::{Doom, Outcome, Request, Requester};
use crate::memory::Shared;
use crate::sync::{self, Ordering::*};
use crate::usage::counter::Wakeups;
use crate::usage::tracker_fields::Usage;
use std::cell::Cell;

sync::thread_local! {
    /// This thread's unfinished calls of `end_all`. On fibers, they can finish in any order.
    static END_ALL_CALLS: Cell<usize> = Cell::default();
}

/// Whether this thread is already inside `end_all`, which means that the current call comes from a callback, or from
/// another fiber while a callback is suspended.
fn is_ending_all() -> bool {
    END_ALL_CALLS.with(Cell::get) > 0
}

impl Shared<Usage> {
    pub(in crate::usage) fn stop_requests(&self) {
        let was_stopped = std::mem::replace(&mut self.lock().is_stopped, true);
        // `end_all` runs callbacks, which may call `stop` again. Such a nested call can skip the scan, because the
        // first `stop` fails all existing requests, and a stopped tracker accepts no new ones.
        if !(was_stopped && is_ending_all()) {
            self.end_all(Doom::Stop, |_| Some(Outcome::Stopped));
        }
        #[cfg(feature = "engine")]
        if !was_stopped {
            self.call_watchers();
        }
    }

    /// Changes the limit, and fails the broker's reservations that are now too large. The requests of cursors get
    /// `Outcome::AskAgain`, because a cursor computes its `Goal` from the limit, and so has to make a new request.
    pub(in crate::usage) fn change_limit(&self, limit: i64) {
        let mut locked = self.lock();
        if self.counter.limit() == limit {
            return;
        }
        let mut wakeups = self.counter.configure(|counter| counter.limit.store(limit, Relaxed));
        self.counter.allowance.fetch_min(limit / 2, Relaxed);
        wakeups |= self.update_and_invalidate(&mut locked, None).1;
        self.cursors.note_new_limit();
        locked.has_unannounced_request |= cfg!(feature = "engine");
        let changed_at = sync::next_number();
        drop(locked);
        self.run_wakeups(wakeups);
        self.end_all(Doom::NewLimit, |request| match request.requester {
            _ if request.ticket > changed_at => None,
            Requester::Broker | Requester::Future => {
                request.goal.exceeds(limit).then_some(Outcome::TooLarge(limit))
            }
            Requester::Cursor { .. } => Some(Outcome::AskAgain),
        });
    }

    /// Fails the requests that were made at this tracker with `Outcome::Stopped`; those of its children keep waiting.
    /// This runs in `close`, and when the last pointer to the tracker is dropped.
    pub(in crate::usage) fn end_own_requests(&self) {
        self.end_all(Doom::Close, |request| request.origin.is_same(self).then_some(Outcome::Stopped));
    }

    /// Ends every registered request for which `outcome_of` returns an outcome.
    ///
    /// This takes two passes. The first, under the tracker's lock, calls `Request::doom` on each of these requests,
    /// after which `attempt` will not grant them. The second ends them one by one. Without the first pass, ending one
    /// request could free memory, and some thread could grant that memory to a request that was meant to fail.
    ///
    /// The second pass runs callbacks, which may call `end_all` again, for example through `stop`. If the first pass of
    /// such a nested call changes nothing, that call leaves the requests to the outer one, which bounds the recursion.
    /// A call on another thread always makes the second pass itself, because the outer call may be blocked in a
    /// callback that waits for that thread.
    fn end_all(&self, doom: Doom, outcome_of: impl Fn(&Request) -> Option<Outcome>) {
        let mut has_doomed = false;
        for request in self.lock().waiters.registered_from(0).filter(|request| outcome_of(request).is_some())
        {
            has_doomed |= request.doom(doom);
        }
        if !has_doomed && is_ending_all() {
            return;
        }
        END_ALL_CALLS.with(|calls| calls.update(|calls| calls + 1));
        let (mut next, mut wakeups) = (0, Wakeups::NotNeeded);
        loop {
            let locked = self.lock();
            let mut doomed = locked.waiters.registered_from(next).filter(|request| request.is_doomed(doom));
            let Some((outcome, request)) = doomed.find_map(|it| Some((outcome_of(it)?, it.clone()))) else {
                break;
            };
            drop(doomed);
            next = request.ticket + 1;
            wakeups |= self.with_origin_pinned(locked, request, |request| request.end(outcome)).1;
        }
        END_ALL_CALLS.with(|calls| calls.update(|calls| calls - 1));
        self.run_wakeups(wakeups);
    }

    /// Waits until no other thread is running the callback of a request that was made at this tracker. `close` calls
    /// this after `end_own_requests`, and waits only for the requests on which that method has set `Doom::Close`.
    pub(in crate::usage) fn join_own_callbacks(&self) {
        let is_own = |request: &Request| request.origin.is_same(self) && request.is_doomed(Doom::Close);
        let mut from = 0;
        self.wait_while(|waiters| {
            let Some(ending) =
                waiters.registered_from(from).find(|it| is_own(it) && it.is_ending_on_another_thread())
            else {
                return false;
            };
            from = ending.ticket;
            true
        });
    }
}
