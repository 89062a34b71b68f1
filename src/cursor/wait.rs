//! When a pull must wait for memory, and when it is worth another try.
//!
//! Only two things end a wait: a call of this cursor, which ends with `notify_if_ready`, or the outcome of a request.

use super::Cursor;
use super::account::Goals;
use super::policy::{Wait, mark_for};
use super::store::Store;
use crate::error::Result;
use crate::usage::{Asker, Claim, Goal, Lender, Pending, Source, full};
use std::mem::take;

/// One for each [`Source`]. A full queue waits for its own tracker in the place of the parent.
pub(super) type Requests = [Option<Pending>; 3];

impl<S: Store> Cursor<S> {
    /// Claims the least room that a read needs, or makes requests and returns what they wait for.
    pub(super) fn claim_or_wait(&mut self) -> Result<Option<Wait>> {
        loop {
            // A new limit ends the requests, but not one that is being computed from the old limit.
            let limit_changes = self.account.usage.limit_changes();
            self.end_requests(|_, request| request.outcome().is_some());
            let (wait, goals) = match self.queue_mark() {
                Some(mark) => (Wait::Memory, [Some(Goal::Below(mark as i32)), None, None]),
                None => (Wait::Parent, self.claim_at_parent()?),
            };
            self.end_requests(|at, request| goals[at] != Some(request.goal()));
            if goals == Goals::default() {
                return Ok(None);
            }
            if wait == Wait::Parent && self.surplus(goals).bytes() > 0 {
                self.end_requests(|_, _| true);
                self.give_back_surplus(goals);
                continue;
            }
            if wait == Wait::Parent {
                self.give_back_surplus(goals);
            }
            for ((request, goal), source) in self.requests.iter_mut().zip(goals).zip(Source::ALL) {
                let (None, Some(goal)) = (&request, goal) else { continue };
                let budget = self.account.lender.as_ref().filter(|_| source != Source::Free);
                let usage = budget.map_or(&self.account.usage, |lender| lender.tracker(source));
                let asker = Asker::Cursor { is_for_parent: wait == Wait::Parent && budget.is_none() };
                let notifier = self.notifier.clone();
                *request = Some(Pending::new(usage, goal, asker, move || notifier.notify())?);
            }
            if self.account.usage.limit_changes() == limit_changes && !self.has_answer() {
                return Ok(Some(wait));
            }
        }
    }

    /// A queue with a hard limit gets all of its room at once: queues that each kept a part would wait for each other for
    /// ever. It keeps only its turn, and only if it needs that for the loan. An eviction may still complete the part.
    fn surplus(&self, goals: Goals) -> Claim {
        if !self.has_hard_limit || self.can_evict() {
            return Claim::default();
        }
        let mut surplus = self.account.claim;
        if goals[Source::Loan as usize].is_some() && self.held_bytes > 0 {
            surplus[Source::FirstHalf] = 0;
        }
        surplus
    }

    fn give_back_surplus(&mut self, goals: Goals) {
        let surplus = self.account.claim.take(self.surplus(goals));
        self.account.give_back(surplus);
    }

    /// A full queue waits for its consumers, if they hold anything. So does one that has no room for its next message.
    fn queue_mark(&mut self) -> Option<u32> {
        let usage = &self.account.usage;
        let fits_below = self.refused.and_then(|message| mark_for(message.size_bytes.into(), usage.limit()));
        let lacks_room = fits_below.is_some_and(|mark| !usage.is_below(mark)) && self.can_make_room();
        self.is_full = lacks_room || !usage.is_below(self.options.full_mark(self.is_full));
        let mark = self.options.full_mark(true).min(fits_below.unwrap_or(100));
        (lacks_room || (self.is_full && self.held_bytes > 0)).then_some(mark)
    }

    /// Returns no goals if the read can start.
    fn claim_at_parent(&mut self) -> Result<Goals> {
        let Some(rules) = self.account.strictest().filter(|_| !self.may_overdraw()) else {
            return Ok(Goals::default());
        };
        let mut demand = self.demand();
        demand.message_bytes = self.sizes.map_or(0, |sizes| sizes.smallest.into());
        let refused = self.refused.map(|message| message.size_bytes.into());
        let least = refused.unwrap_or(rules.least_claim(&demand, self.has_hard_limit));
        demand.message_bytes = least;
        match self.account.claim_least(rules, &demand, least) {
            Some(_) if least > rules.limit && self.held_bytes == 0 => Err(full(rules.limit as i64)),
            goals => Ok(goals.unwrap_or_default()),
        }
    }

    /// Whether the queue may load one message for which there is no room: no acknowledgement of its own will make any.
    pub(super) fn may_overdraw(&self) -> bool {
        self.held_bytes == 0 && !self.has_hard_limit
    }

    #[inline]
    pub(super) fn has_request(&self) -> bool {
        self.requests.iter().any(Option::is_some)
    }

    /// Whether the cursor has a request or a claim.
    #[inline]
    pub(super) fn wants_memory(&self) -> bool {
        self.has_request() || !self.account.claim.is_empty()
    }

    pub(super) fn has_answer(&self) -> bool {
        self.requests.iter().flatten().any(|request| request.outcome().is_some())
    }

    /// Ends some requests. What they were granted goes to the claim.
    #[inline]
    pub(super) fn end_requests(&mut self, is_chosen: impl Fn(usize, &Pending) -> bool) {
        for (request, source) in self.requests.iter_mut().zip(Source::ALL) {
            if let Some(mut ended) = request.take_if(|request| is_chosen(source as usize, request)) {
                self.account.claim[source] += ended.take();
            }
        }
    }

    /// Ends all requests, and gives back the room that no read needs.
    pub(super) fn stop_waiting(&mut self) {
        self.end_requests(|_, _| true);
        self.release_claim();
    }

    pub(super) fn release_claim(&mut self) {
        if self.read.is_none() {
            let unused = take(&mut self.account.claim);
            self.account.give_back(unused);
        }
    }

    /// Ends each call but `pull`: gives back the room that pulls have abandoned, and calls `on_ready` if a pull is waiting and
    /// can go on now.
    #[inline(always)]
    pub(super) fn notify_if_ready(&mut self) {
        self.account.lender.iter().for_each(Lender::return_abandoned);
        if (self.notifier.is_waiting() || self.wants_memory()) && self.can_go_on() {
            self.notifier.notify();
        }
    }

    /// Also brings the requests up to date, since the reason to wait may have changed. Memory stays reserved only for a
    /// queue that has waited for it and still needs it: its consumers may be gone.
    #[inline(never)]
    fn can_go_on(&mut self) -> bool {
        let has_next = self.has_next();
        let for_store = if has_next { None } else { self.next_range().err() };
        let must_read = !has_next && for_store.is_none();
        self.last_wait = self.last_wait.map(|last| for_store.unwrap_or(last));
        if must_read && self.failure.is_none() && !self.can_evict() {
            if self.has_answer() && !self.may_overdraw() {
                return true;
            }
            // If a tracker refuses a request, the next pull returns the error.
            if self.notifier.is_waiting()
                && let Ok(Some(wait)) = self.claim_or_wait()
            {
                // Requests at the parent ask only for what the claim lacks.
                if wait != Wait::Parent {
                    self.release_claim();
                }
                self.last_wait = Some(wait);
                return false;
            }
        }
        self.stop_waiting();
        has_next || must_read
    }
}
