//! When a pull must wait for memory, and when it is worth another try.
//!
//! Only two things end a wait: a call of this cursor, which ends with `notify_if_ready`, or the outcome of a request.

use super::Cursor;
use super::account::is_below;
use super::policy::{PAGE_MARK, Wait, mark_for};
use super::store::Store;
use crate::error::Result;
use crate::usage::{Asker, Goal, Pending, tracker::full};

/// What a cursor waits for at the queue's tracker, at its parent, and at the budget. Any one of them ends the wait.
type Goals = [Option<Goal>; 3];
pub(super) type Requests = [Option<Pending>; 3];

impl<S: Store> Cursor<S> {
    /// Claims the least room that a read needs, or makes requests and returns what they wait for.
    pub(super) fn claim_or_wait(&mut self) -> Result<Option<Wait>> {
        loop {
            // A new limit ends the requests, but not one that is being computed from the old limit.
            let limit_changes = self.account.usage.limit_changes();
            self.end_requests(|_, request| request.outcome().is_some());
            let goals = match self.queue_mark() {
                Some(mark) => [Some(Goal::Below(mark as i32)), None, None],
                None => self.claim_at_parent()?,
            };
            self.end_requests(|at, request| goals[at] != Some(request.goal()));
            if goals == Goals::default() {
                return Ok(None);
            }
            let trackers =
                [Some(&self.account.usage), self.account.usage.parent(), self.account.budget.as_ref()];
            for ((request, goal), usage) in self.requests.iter_mut().zip(goals).zip(trackers) {
                if let (None, Some(goal), Some(usage)) = (&request, goal, usage) {
                    let (asker, notifier) =
                        (Asker::Cursor { is_urgent: self.held_bytes > 0 }, self.notifier.clone());
                    *request = Some(Pending::new(usage, goal, asker, move || notifier.notify())?);
                }
            }
            if self.account.usage.limit_changes() == limit_changes && !self.has_answer() {
                return Ok(Some(if goals[0].is_some() { Wait::Memory } else { Wait::Parent }));
            }
        }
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
        demand.message_bytes = rules.least_read(&demand).max(least);
        let obstacle = self.account.obstacle(&demand);
        // A message that was read and did not fit may exceed the budget, so it can also take the last free memory.
        let free_mark = if obstacle.is_none() && refused.is_some() { 100 } else { PAGE_MARK };
        if self.account.claim_exactly(least, obstacle.is_none(), free_mark) {
            return Ok(Goals::default());
        }
        if least > rules.limit && self.held_bytes == 0 {
            return Err(full(rules.limit as i64));
        }
        let bytes = demand.message_bytes as i64;
        let goal = |usage, percent| match percent == 100 || is_below(usage, percent) {
            true => Some(Goal::Reserve(least as i64)),
            false => Some(Goal::Page { percent, bytes }),
        };
        let (parent, budget) = (self.account.usage.parent(), self.account.budget.as_ref());
        Ok(match obstacle.map_or((None, None), |it| (it.parent, it.budget)) {
            (None, mark) => [None, goal(parent, free_mark), goal(budget, mark.unwrap_or(100))],
            (Some(100), None) => [None, Some(Goal::Reserve(bytes)), None],
            (Some(mark), None) => [None, goal(parent, mark), None],
            // The budget must grant no bytes: the queue would read them although the parent is still an obstacle.
            (Some(_), Some(percent)) => {
                [None, goal(parent, free_mark), Some(Goal::Page { percent, bytes: 0 })]
            }
        })
    }

    /// Whether the queue may load one message for which there is no room: no acknowledgement of its own will make any.
    pub(super) fn may_overdraw(&self) -> bool {
        self.held_bytes == 0 && !self.has_hard_limit
    }

    /// Whether the cursor has a request or a claim.
    #[inline]
    pub(super) fn wants_memory(&self) -> bool {
        self.requests.iter().any(Option::is_some) || self.account.claim.bytes() > 0
    }

    pub(super) fn has_answer(&self) -> bool {
        self.requests.iter().flatten().any(|request| request.outcome().is_some())
    }

    /// Ends some requests. What they were granted goes to the claim.
    #[inline]
    pub(super) fn end_requests(&mut self, is_chosen: impl Fn(usize, &Pending) -> bool) {
        let claims = [&mut 0, &mut self.account.claim.free, &mut self.account.claim.loan];
        for (at, (request, claim)) in self.requests.iter_mut().zip(claims).enumerate() {
            if let Some(mut ended) = request.take_if(|request| is_chosen(at, request)) {
                *claim += ended.take();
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
            self.account.reduce_claim(Default::default());
        }
    }

    /// Calls `on_ready` if a pull is waiting and can go on now.
    #[inline(always)]
    pub(super) fn notify_if_ready(&mut self) {
        if (self.notifier.is_waiting() || self.wants_memory()) && self.can_go_on() {
            self.notifier.notify();
        }
    }

    /// Also brings the requests up to date, since the reason to wait may have changed. Memory stays reserved only for a
    /// queue that has waited for it and still needs it: its consumers may be gone.
    #[inline(never)]
    fn can_go_on(&mut self) -> bool {
        self.release_claim();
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
                self.last_wait = Some(wait);
                return false;
            }
        }
        self.stop_waiting();
        has_next || must_read
    }
}
