//! The life of a request, from the refused call to its [`Outcome`].
//!
//! A request *ends* when it gets its outcome. A grant, a timeout, a cancellation and a shutdown can all race to end one
//! request, from different levels and with no tracker's lock held. They all go through `end`, where the request's own
//! lock picks one winner.
//!
//! ```text
//! submit --> register --> attempt -------------------> end --> callback, or the thread wakes --> unregister
//!                          |   ^                        ^
//!               queued where it was refused             cancel, timeout, stop, close, set_limit
//! ```
//! No timer enforces timeouts. A sleeping thread ends its own request at its deadline, and a request with a callback or
//! a waker ends only inside some thread's call to a tracker.
//!
//! # Invariants
//! 1. A request is registered at the tracker where it was made (its `origin`) and at all parents, so that `stop` and
//!    `set_limit` find it at any of them. It is queued at no more than one level, the last one that refused it.
//! 2. The bytes are charged before a request is granted, so a woken producer never has to compete for them again. If
//!    another outcome wins the race, the thread that charged them subtracts them.

use super::callback_panics::call_broker;
use super::grant_order::Waiters;
use super::large_reservations::SHORTEST_STALL;
use super::request_state::{Doom, Outcome, Request, Requester, Stage};
use super::search_keys::{FOR_SPACE, Keys, QUEUED};
use super::timer_thread;
use super::tracker_pin::{Access, OwnRequest};
use super::treap::{Node, Removed};
use super::wait_conditions::Goal;
use crate::error::{Error, Result, messages};
use crate::memory::{Heap, OnDemand, Shared};
use crate::sync::{self, Ordering::*};
use crate::usage::counter::Wakeups;
use crate::usage::hierarchy::Charge;
use crate::usage::tracker_fields::{Usage, full};
use std::time::Duration;

/// Whether a call of `attempt` or `end` has ended the request, that is, has set its outcome.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::usage) enum EndResult {
    /// The request still waits, or another call has ended it or is about to.
    NotEnded,
    /// This call has ended the request, and the thread that made the request will unregister it.
    Ended,
    /// This call has ended and unregistered the request.
    Unregistered,
    /// This call has ended the request, and woken its sleeping thread.
    WokeThread,
}

impl Shared<Usage> {
    /// Registers a request at all levels, and then either grants or queues it.
    pub(super) fn submit(&self, request: Request) -> Result<OwnRequest> {
        let request = OwnRequest::new(request)?;
        for level in self.path() {
            if let Err(error) = level.register(request.share(), level.heap()) {
                self.run_wakeups(self.unregister(&request, None));
                return Err(error);
            }
        }
        if let Requester::Cursor { .. } = request.requester {
            request.payer().refusals.fetch_add(1, Relaxed);
        }
        let wakeups = match request.goal {
            Goal::Below(_) => self.enqueue(&request),
            _ => request.access().attempt(None).1,
        };
        self.run_wakeups(wakeups);
        Ok(request)
    }
}

/// The bookkeeping for a request at one level.
impl Usage {
    /// Registers a request at this level, or fails if the request must not wait here. The level's `Waiters` struct is
    /// allocated on first use, from this tracker's heap (`own_heap`). The request's heap will not do, because it may
    /// belong to a child that is destroyed before this tracker.
    fn register(&self, request: Shared<Request>, own_heap: &Heap) -> Result<()> {
        let keys = Keys { kinds: if request.is_for_space_at(self) { FOR_SPACE } else { 0 }, ..Keys::NONE };
        let heap = request.heap().clone();
        // Freeing `spare` or `node` calls the broker's allocator, which must not run under the tracker's lock. Both are
        // therefore declared before the lock guard, so that they are dropped after it.
        let mut spare = OnDemand::<Waiters>::default();
        let node = Node::new(request.ticket, keys, request, &heap)?;
        let (mut locked, request) = (self.lock(), &node.value);
        if !locked.waiters.is_allocated() {
            drop(locked);
            spare.get_or_allocate(own_heap)?;
            locked = self.lock();
            // Another producer may have registered a request while this thread was allocating. Replacing the `Waiters`
            // would then lose that request.
            if !locked.waiters.is_allocated() {
                std::mem::swap(&mut locked.waiters, &mut spare);
            }
        }
        let is_for_broker = !matches!(request.requester, Requester::Cursor { .. });
        if locked.is_stopped || is_for_broker && request.origin.is_destroyed.load(Relaxed) {
            return Err(Error::Stopped);
        }
        if is_for_broker && request.goal.exceeds(self.counter.limit()) {
            return Err(full(self.counter.limit()));
        }
        // Reject a blocking call from a callback that this tracker's notifier is running. Only the notifier retries the
        // requests that are queued here, so the thread would wait for itself and deadlock.
        if request.is_sleeper() && locked.notifier == Some(sync::thread_number()) {
            return Err(messages::WAIT_IN_CALLBACK);
        }
        let waiters = locked.waiters.get_mut().ok_or(Error::Internal)?;
        waiters.waiting += u64::from(request.is_for_space_at(self));
        waiters.timer.futures += u32::from(request.requester == Requester::Future);
        waiters.requests.insert(node);
        Ok(())
    }

    /// Queues a request at this level, unless another thread has unregistered it meanwhile. Queueing forces the
    /// wake-ups, which notice any memory that was released between the refusal and now.
    fn enqueue(&self, request: &Request) -> Wakeups {
        let child_usage = request.payer().child_usage(self, request.goal);
        let mut locked = self.lock();
        // A blocked thread wakes by itself 10 ms after making its request, and clears `COALESCING` in `wait`. Read the
        // clock under the tracker's lock, so that a notifier cannot set the flag again based on an earlier reading.
        // Nothing would clear it a second time, and a request that fits would keep waiting for 1/64 of the limit.
        let is_coalescing = request.is_sleeper() && sync::now() < request.since + SHORTEST_STALL;
        locked.has_unannounced_request |=
            self.concerns_watchers(request) && !locked.waiters.is_queued(request.ticket);
        if let Some(waiters) = locked.waiters.get_mut() {
            waiters.queue(request, self.counter.limit(), is_coalescing, child_usage);
        }
        self.update_has_admits(&locked.waiters);
        self.counter.require_wakeups()
    }

    /// Takes a request out of this level's queue. Only the notifier does that, and it updates the bounds afterwards.
    fn dequeue(&self, request: &Request) {
        if let Some(waiters) = self.lock().waiters.get_mut() {
            waiters.dequeue(request.ticket);
        }
    }

    /// Unregisters a request here and at all parents. `waited` is the request's waiting time for the statistics, or
    /// `None` if registration failed.
    fn unregister(&self, request: &Request, waited: Option<Duration>) -> Wakeups {
        // Collect the request's tree nodes in `removed`, and free them only after all levels are updated. Freeing a
        // node calls the broker's allocator, which may in turn call any of these trackers.
        let (mut wakeups, mut removed) = (Wakeups::NotNeeded, Removed::default());
        for level in self.levels() {
            // A request is registered from its origin upwards. So if it is not registered at this level, it is not
            // registered at the parents either.
            let Some(more) = level.unregister_here(request, waited, &mut removed) else { break };
            wakeups |= more;
        }
        wakeups
    }

    /// Unregisters a request at this level alone. Returns `None` if the level has no `Waiters` allocated.
    fn unregister_here(
        &self,
        request: &Request,
        waited: Option<Duration>,
        removed: &mut Removed<Shared<Request>>,
    ) -> Option<Wakeups> {
        let mut locked = self.lock();
        let waiters = locked.waiters.get_mut()?;
        let ticket = request.ticket;
        let node = waiters.requests.remove(ticket);
        // A future that is granted while it is queued here was retried by this level's notifier, which is about to
        // update the bounds anyway.
        let is_granted_future = request.requester == Requester::Future && request.is_granted();
        let was_queued = node.as_ref().is_some_and(|node| node.keys.has(QUEUED)) && !is_granted_future;
        let was_waking = waiters.waking.take_if(|waking| waking.get() == ticket).is_some();
        let was_awaited = waiters.awaited_admit.take_if(|awaited| awaited.get() == ticket).is_some();
        self.update_has_admits(waiters);
        // Removing the request can unblock others. If it was queued or awaited, they may have been behind it in line.
        // If it was in `Waiters::waking`, no other blocked thread could be woken here until now.
        let wakeups = if was_queued || was_awaited || was_waking {
            self.counter.require_wakeups()
        } else {
            Wakeups::NotNeeded
        };
        let needs_no_timer =
            node.is_some() && request.requester == Requester::Future && waiters.timer.remove_future();
        if node.is_some() && request.is_for_space_at(self) {
            waiters.waiting -= 1;
            locked.waits += u64::from(waited.is_some());
            locked.waited_us += waited.unwrap_or_default().as_micros() as u64;
        }
        drop(locked);
        if needs_no_timer {
            timer_thread::unsubscribe(self);
        }
        self.changed.notify_all();
        if let Some(node) = node {
            removed.push(node);
        }
        Some(wakeups)
    }
}

/// Granting and ending a request. These methods run only that request's callback, and leave the wake-ups to the caller.
impl Access<'_> {
    /// Grants the request, or queues it at the level that refuses it. `queued_at` is the level where it has been queued
    /// so far, or `None` on the first attempt.
    pub(in crate::usage) fn attempt(self, queued_at: Option<&Usage>) -> (EndResult, Wakeups) {
        let (charge, mut wakeups) = if let Goal::Admit(_) = self.goal
            && let Some(level) = self.level_that_blocks_admit(queued_at)
        {
            (Charge::RefusedBy(level), Wakeups::Needed)
        } else {
            self.payer().charge(self.goal, Some(&self))
        };
        // A future has no callback, so `end` unregisters it right after the grant, which also takes it out of the
        // queue.
        let mut still_queued_at = None;
        if let Some(level) = queued_at
            && !matches!(charge, Charge::RefusedBy(refusing) if std::ptr::eq(refusing, level))
        {
            match charge {
                Charge::Counted if self.requester == Requester::Future => still_queued_at = Some(level),
                _ => level.dequeue(&self),
            }
            self.moved_from.store(level.address(), Relaxed);
            level.forget_refused_goal(self.goal);
        }
        if let Charge::RefusedBy(level) = charge {
            if queued_at.is_none() {
                self.keep_order_at_origin();
            }
            // Queue the request even if it is already queued at that level, to recompute its search keys. With stale
            // keys, for example after its queue has stopped being a small queue, `Waiters::update` could keep selecting
            // a request that `charge` keeps refusing, and the notifier would loop indefinitely.
            return (EndResult::NotEnded, wakeups | level.enqueue(&self));
        }
        // The bytes are charged, but another thread may have cancelled the request, or be about to fail it in
        // `end_all`. Nobody would ever release the bytes then, so this function subtracts them at its end.
        // `is_doomed` tests for the given `Doom` or a higher one, so `NewLimit` also covers `Stop` and `Close`.
        let mut ending = EndResult::NotEnded;
        if !self.is_doomed(Doom::NewLimit) {
            if queued_at.is_none() {
                // The call may have been refused just before it made this request, and groups could still evict for
                // that refusal (`paging/shortage.rs`). The request was never queued, so we do not know which
                // level refused. Discard the refusal at all of them.
                self.payer().levels().for_each(|level| level.forget_refused_goal(self.goal));
            }
            let more;
            (ending, more) = self.end(Outcome::Granted);
            wakeups |= more;
        }
        if ending != EndResult::Unregistered
            && let Some(level) = still_queued_at
        {
            level.dequeue(&self);
        }
        if ending == EndResult::NotEnded {
            wakeups |= self.payer().add(-self.bytes()).wakeups();
        }
        (ending, wakeups)
    }

    /// Sets the request's outcome, unless the request already has one. For any outcome but `Cancelled`, this method
    /// then wakes the request's thread or task, or runs its callback.
    pub(in crate::usage) fn end(self, outcome: Outcome) -> (EndResult, Wakeups) {
        let Some((stage, waker)) = self.decide(outcome) else {
            return (EndResult::NotEnded, Wakeups::NotNeeded);
        };
        match stage {
            // In these two stages, the thread that made the request will see the outcome and unregister it.
            Stage::Sleeping => return (EndResult::WokeThread, Wakeups::NotNeeded),
            Stage::Running => return (EndResult::Ended, Wakeups::NotNeeded),
            _ => debug_assert!(stage == Stage::Published, "a request gets one outcome"),
        }
        let mut wakeups = Wakeups::NotNeeded;
        if outcome != Outcome::Cancelled
            && let Some(callback) = &self.callback
        {
            wakeups |= self.origin.before_callback();
            call_broker(|| callback(outcome));
        }
        wakeups |= self.unregister();
        if let Some(waker) = waker {
            call_broker(|| waker.wake());
        }
        (EndResult::Unregistered, wakeups)
    }

    pub(super) fn unregister(self) -> Wakeups {
        self.origin.unregister(&self, Some(sync::now() - self.since))
    }
}
