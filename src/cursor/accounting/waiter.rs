//! The state of a waiting pull: why it returned nothing, its requests at the trackers, and the wake-up callback.
//!
//! A wait ends either through a call on this cursor (`call.rs`), or when a request completes, which happens on
//! whichever thread has freed the memory. A cursor is not thread-safe, so that thread only invokes the wake-up
//! callback. The granted bytes stay in the request until a later call on the cursor collects them.

use super::account::Account;
use super::borrowing::{self, Attempt, Goals};
use crate::cursor::policy::borrowing::surplus_before_wait;
use crate::cursor::policy::own_limit::{Fill, Start};
use crate::cursor::policy::{Need, own_limit};
use crate::cursor::{Options, Wait};
use crate::error::Result;
use crate::memory::{Heap, Shared};
use crate::usage::{Goal, Pending, PerSource, Requester, Source};
use crate::wake_up::{Callback, WakeUp};

/// Whether a read has the memory to start.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Memory {
    Reserved,
    /// The memory is not available, so the queue has submitted requests to the trackers and has to wait.
    Requested(Wait),
}

pub(crate) struct Waiter {
    /// The request at each source. `free` also serves for waiting until the queue's own usage has fallen.
    requests: PerSource<Option<Pending>>,
    wake_up: Shared<WakeUp>,
    /// What the last pull waits for, if it returned nothing. The value remains after `on_ready`, until the next pull.
    reason: Option<Wait>,
}

/// Methods that begin and end a wait, and notify the broker.
impl Waiter {
    pub fn new() -> Result<Waiter> {
        // Use the default heap, because other threads may hold the `WakeUp` after the cursor's allocator is gone.
        let wake_up = Shared::new(WakeUp::default(), &Heap::default())?;
        Ok(Waiter { requests: PerSource::default(), wake_up, reason: None })
    }

    /// Whether the last pull returned nothing, and `on_ready` has not been triggered since.
    #[inline]
    pub fn is_waiting(&self) -> bool {
        self.wake_up.is_waiting()
    }

    #[inline]
    pub fn reason(&self) -> Option<Wait> {
        self.reason
    }

    /// If a pull is waiting, returns a guard that postpones `on_ready` until the current C API call ends.
    #[cfg(all(feature = "capi", not(loom)))]
    #[inline]
    pub fn begin_c_call(&self) -> Option<crate::wake_up::CursorCall> {
        self.is_waiting().then(|| crate::wake_up::CursorCall::begin(&self.wake_up))
    }

    /// Whether the broker has set a wake-up callback, or holds a pending `ready` future.
    pub fn has_listener(&self) -> bool {
        self.wake_up.has_listener()
    }

    pub fn set_callback(&self, callback: Option<Callback>) {
        self.wake_up.set_callback(callback);
    }

    pub fn future(&self) -> impl Future<Output = ()> + Send + use<> {
        self.wake_up.future()
    }

    /// Begins a wait, as the last step of a pull. Returns false if a request has already completed. That completion may
    /// have invoked no wake-up callback, so the pull has to try again.
    pub fn try_begin(&mut self, reason: Wait) -> bool {
        // Set the waiting flag first, so that a thread that completes a request after the check below sees the flag and
        // invokes the callback. Both threads swap the flag with `AcqRel`, so if the other thread was first, this one
        // sees the outcome. If there is no callback or future, the other thread does not swap the flag. A later
        // `on_ready` or `ready` then finds the outcome after taking the lock of the `WakeUp`.
        self.wake_up.set_waiting(true);
        if self.has_outcome() {
            self.wake_up.set_waiting(false);
            return false;
        }
        self.reason = Some(reason);
        true
    }

    /// Ends the wait at the start of a new pull without calling `on_ready`, and returns whether there was a wait. The
    /// requests keep their places in line.
    #[inline]
    pub fn end_for_pull(&mut self) -> bool {
        self.reason = None;
        let was_waiting = self.wake_up.is_waiting();
        if was_waiting {
            self.wake_up.set_waiting(false);
        }
        was_waiting
    }

    /// Completes the pending `ready` futures without calling `on_ready`, for example after a pull that does not wait.
    pub fn complete_futures(&self) {
        self.wake_up.complete_futures();
    }

    /// Ends the wait, if there is one, with a call of `on_ready`.
    pub fn notify(&self) {
        self.wake_up.notify();
    }

    /// Updates the reason for the wait, but only if the last pull returned nothing.
    pub fn change_reason(&mut self, reason: Wait) {
        if self.reason.is_some() {
            self.reason = Some(reason);
        }
    }

    pub fn set_reason(&mut self, reason: Wait) {
        self.reason = Some(reason);
    }
}

/// Methods that manage the queue's requests for memory at the trackers.
impl Waiter {
    #[inline]
    pub fn has_request(&self) -> bool {
        self.requests.free.is_some() || self.requests.pool.is_some() || self.requests.turn.is_some()
    }

    #[inline]
    pub fn has_outcome(&self) -> bool {
        let has_outcome = |request: &Option<Pending>| request.as_ref().is_some_and(Pending::has_outcome);
        has_outcome(&self.requests.free)
            || has_outcome(&self.requests.pool)
            || has_outcome(&self.requests.turn)
    }

    /// Returns the requests for free bytes, pool bytes and a turn, if all three exist and none has completed.
    #[inline(always)]
    pub fn pending_requests(&self) -> Option<PerSource<&Pending>> {
        let PerSource { turn: Some(turn), free: Some(free), pool: Some(pool) } = &self.requests else {
            return None;
        };
        (!(free.has_outcome() || pool.has_outcome() || turn.has_outcome())).then_some(PerSource {
            free,
            pool,
            turn,
        })
    }

    /// Reserves the minimum memory for a read, or else submits requests to wait for it. An existing request that still
    /// asks for the right thing keeps its place in line. No read may be in progress.
    #[inline]
    pub fn reserve_or_request(
        &mut self,
        account: &mut Account,
        fill: &mut Fill,
        options: &Options,
        need: &Need,
    ) -> Result<Memory> {
        loop {
            if let Some(memory) = self.try_reserve_or_request(account, fill, options, need)? {
                return Ok(memory);
            }
        }
    }

    /// Makes one attempt for `reserve_or_request`. Returns `None` if the caller has to retry, because a limit or the
    /// reserved bytes have changed meanwhile, or a request has already completed.
    // Inlining would make the compiler hoist the setup of all branches out of a loop that seldom repeats.
    #[inline(never)]
    fn try_reserve_or_request(
        &mut self,
        account: &mut Account,
        fill: &mut Fill,
        options: &Options,
        need: &Need,
    ) -> Result<Option<Memory>> {
        // A concurrent `set_limit` completes the existing requests, but misses one that this thread is still computing
        // from the old limit. Comparing `limit_changes` at the end detects that race.
        let limit_changes = account.usage().limit_changes();
        self.end_requests(account, |_, request| request.has_outcome());

        let usage = account.usage();
        let start;
        (start, *fill) =
            own_limit::may_start(options, need, *fill, usage.limit(), |percent| usage.is_below(percent));
        let (wait, goals) = match start {
            Start::WhenBelow { percent } => {
                (Wait::Memory, Goals { free: Some(Goal::Below(percent as i32)), pool: None, turn: None })
            }
            Start::Now => match borrowing::reserve_minimum(account, need)? {
                Attempt::Refused(goals) => (Wait::Parent, goals),
                Attempt::Reserved => {
                    self.end_all_requests(account);
                    return Ok(Some(Memory::Reserved));
                }
            },
        };

        self.end_requests(account, |source, request| goals[source] != Some(request.goal()));
        if wait == Wait::Parent {
            let surplus =
                |account: &Account| surplus_before_wait(need, account.reserved(), goals.pool.is_some());
            // `goals` ask only for what the reserved bytes lack, so they must be recomputed if any are released.
            if surplus(account).bytes() > 0 {
                self.end_all_requests(account);
                account.release_reserved_up_to(surplus(account));
                return Ok(None);
            }
            account.release_reserved_up_to(surplus(account));
        }
        self.ensure_request(account, wait, Source::Free, goals.free)?;
        self.ensure_request(account, wait, Source::Pool, goals.pool)?;
        self.ensure_request(account, wait, Source::Turn, goals.turn)?;
        let are_current = account.usage().limit_changes() == limit_changes && !self.has_outcome();
        Ok(are_current.then_some(Memory::Requested(wait)))
    }

    /// Cancels all requests, and adds any bytes that they were already granted to the account's reserved bytes.
    #[inline]
    pub fn end_all_requests(&mut self, account: &mut Account) {
        self.end_requests(account, |_, _| true);
    }

    #[inline(always)]
    fn end_requests(&mut self, account: &mut Account, is_chosen: impl Fn(Source, &Pending) -> bool) {
        Source::for_each(
            #[inline(always)]
            |source| {
                if self.requests[source].as_ref().is_some_and(|request| is_chosen(source, request)) {
                    self.end_request(account, source);
                }
            },
        );
    }

    #[cold]
    #[inline(never)]
    fn end_request(&mut self, account: &mut Account, source: Source) {
        if let Some(mut ended) = self.requests[source].take() {
            account.add_granted(source, ended.take());
        }
    }

    /// Submits a request for `goal`, unless the queue already has a request at `source`.
    #[inline(always)]
    fn ensure_request(
        &mut self,
        account: &Account,
        wait: Wait,
        source: Source,
        goal: Option<Goal>,
    ) -> Result<()> {
        match goal {
            Some(goal) if self.requests[source].is_none() => self.make_request(account, wait, source, goal),
            _ => Ok(()),
        }
    }

    #[cold]
    #[inline(never)]
    fn make_request(&mut self, account: &Account, wait: Wait, source: Source, goal: Goal) -> Result<()> {
        let requester = Requester::Cursor { is_for_parent: wait == Wait::Parent && source == Source::Free };
        let wake_up = self.wake_up.clone();
        let request =
            Pending::new(account.tracker_to_ask(source), goal, requester, move || wake_up.notify())?;
        self.requests[source] = Some(request);
        Ok(())
    }
}
