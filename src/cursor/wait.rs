//! When a pull must wait for memory, and when it is worth another try.
//!
//! Only two things end a wait: a call of this cursor, which ends with `notify_if_ready`, or the answer to a turn.

use super::Cursor;
use super::account::{Claim, used};
use super::policy::{Parent, Wait, mark_for};
use super::ready::Notifier;
use super::store::Store;
use crate::error::Result;
use crate::memory::Shared;
use crate::usage::{Asker, Goal, Outcome, Pending, Usage, tracker::full};

/// The turns of a cursor: either the first, or one or both of the others.
#[derive(Default)]
pub(super) struct Turns {
    queue: Option<Pending>,
    parent: Option<Pending>,
    budget: Option<Pending>,
}

impl Turns {
    /// What they were asked for.
    #[inline]
    pub fn reason(&self) -> Option<Wait> {
        match self {
            Turns { queue: None, parent: None, budget: None } => None,
            Turns { queue: Some(_), .. } => Some(Wait::Memory),
            _ => Some(Wait::Parent),
        }
    }

    pub fn has_answer(&self) -> bool {
        [&self.queue, &self.parent, &self.budget].into_iter().flatten().any(|turn| turn.outcome().is_some())
    }

    /// Withdraws them, and gives back what they were granted.
    #[inline]
    pub fn cancel(&mut self) {
        if self.reason().is_some() {
            *self = Turns::default();
        }
    }

    fn is_granted(&self) -> bool {
        self.parent.iter().chain(&self.budget).any(Pending::is_granted)
    }

    fn into_claim(self) -> Claim {
        let [free, loan] = [self.parent, self.budget].map(|turn| turn.map_or(0, |mut turn| turn.take()));
        Claim { free, loan, queue: 0 }
    }
}

impl<S: Store> Cursor<S> {
    /// Claims the least room that a read needs, or asks for turns and returns what they wait for.
    pub(super) fn claim_or_wait(&mut self) -> Result<Option<Wait>> {
        loop {
            // A new limit ends the turns, but not one that is being computed from the old limit.
            let limit_changes = self.account.usage.limit_changes();
            let wait = self.claim_or_ask()?;
            if wait.is_none() || self.account.usage.limit_changes() == limit_changes {
                return Ok(wait);
            }
            self.turns.cancel();
        }
    }

    fn claim_or_ask(&mut self) -> Result<Option<Wait>> {
        if self.waits_for_queue()? {
            return Ok(Some(Wait::Memory));
        }
        if self.turns.is_granted() || self.may_overdraw() || self.account.parents().next().is_none() {
            self.account.claim = std::mem::take(&mut self.turns).into_claim();
            return Ok(None);
        }
        let bytes = self.least_read();
        let may_borrow = self.may_borrow(bytes);
        if self.turns.reason().is_none() && self.account.claim_exactly(bytes, may_borrow) {
            return Ok(None);
        }
        // A turn for too much is asked anew. Each acknowledgement lowers the need a little, which must not cost the place.
        let most = if self.is_filling_batch && self.held_bytes > 0 { bytes } else { 2 * bytes };
        // What becomes of a message that exceeds a parent's limit is decided when consumers hold nothing.
        let size = self.refused.filter(|_| self.held_bytes == 0).map_or(0, |message| message.size_bytes);
        if let Some(limit) = self
            .account
            .parents()
            .map(|(usage, _)| usage.limit())
            .find(|limit| (1..size.into()).contains(limit))
        {
            return Err(full(limit as i64));
        }
        for (turn, usage) in [
            (&mut self.turns.parent, self.account.usage.parent()),
            (&mut self.turns.budget, self.account.budget.as_ref().filter(|_| may_borrow)),
        ] {
            turn.take_if(|turn| {
                turn.outcome().is_some_and(|outcome| outcome != Outcome::Granted) || turn.bytes() > most
            });
            if let (None, Some(usage)) = (&turn, usage) {
                *turn = Some(ask(usage, Goal::Reserve(bytes as i64), self.held_bytes > 0, &self.notifier)?);
            }
        }
        Ok(Some(Wait::Parent))
    }

    /// A full queue waits for its consumers, if they hold anything. So does one that has no room for its next message.
    fn waits_for_queue(&mut self) -> Result<bool> {
        let usage = &self.account.usage;
        let fits_below =
            self.refused.and_then(|message| mark_for(message.size_bytes, usage.limit())).unwrap_or(100);
        let lacks_room = fits_below < 100 && !usage.is_below(fits_below) && self.can_make_room();
        let is_full = self.policy.is_full(&self.options, |mark| !lacks_room && usage.is_below(mark));
        let must_wait = lacks_room || (is_full && self.held_bytes > 0);
        self.turns.queue.take_if(|turn| !must_wait || turn.outcome().is_some());
        if must_wait && self.turns.queue.is_none() {
            let mark = self.options.resume_percent().min(fits_below);
            let turn = ask(usage, Goal::Below(mark as i32), true, &self.notifier)?;
            if !turn.is_granted() {
                self.turns = Turns { queue: Some(turn), ..Turns::default() };
            }
        }
        Ok(self.turns.queue.is_some())
    }

    /// The fewest bytes that the next read needs.
    fn least_read(&self) -> u64 {
        let mut demand = self.demand();
        demand.message_bytes = match self.sizes {
            Some(sizes) => sizes.smallest.into(),
            // The store returns one message whatever its size, so a hard limit must expect a large one.
            None if self.has_hard_limit => demand.page_bytes,
            None => 0,
        };
        let least = self.account.strictest(|parent| parent.least_read(&demand));
        let next = match (self.refused, self.sizes) {
            (Some(message), _) => message.size_bytes.into(),
            (None, Some(_)) if self.has_hard_limit => {
                demand.message_bytes.min(self.account.strictest(Parent::budget))
            }
            _ => 0,
        };
        least.max(next)
    }

    /// Whether the queue may load one message for which there is no room: no acknowledgement of its own will make any.
    pub(super) fn may_overdraw(&self) -> bool {
        self.held_bytes == 0 && !self.has_hard_limit
    }

    /// With a hard limit, that one message is borrowed instead, even if it exceeds the share. So is memory that is free
    /// but held back for a waiting request, if consumers need it to complete a batch: the request may be waiting for them.
    pub(super) fn may_borrow(&self, bytes: u64) -> bool {
        let mut demand = self.demand();
        demand.page_bytes = bytes;
        (self.held_bytes == 0 && self.has_hard_limit)
            || bytes <= self.account.strictest(|parent| parent.read_from_budget(&demand))
            || (self.is_filling_batch
                && self.account.parents().all(|(usage, _)| used(usage) + bytes <= usage.limit()))
    }

    /// Calls `on_ready` if a pull is waiting and can go on now.
    #[inline(always)]
    pub(super) fn notify_if_ready(&mut self) {
        if (self.notifier.is_waiting() || self.turns.reason().is_some()) && self.can_go_on() {
            self.notifier.notify();
        }
    }

    /// Also brings the turns up to date, since the reason to wait may have changed. Memory stays reserved only for a
    /// queue that has waited for it and still needs it: its consumers may be gone.
    #[inline(never)]
    fn can_go_on(&mut self) -> bool {
        let has_next = self.memory.front().is_some_and(|message| message.sequence < self.end_of_memory());
        if !has_next && self.next_range().is_err() {
            self.turns.cancel();
            return false;
        }
        if !has_next && self.failure.is_none() && !self.may_overdraw() && !self.can_evict() {
            // If a tracker refuses a turn, the next pull returns the error.
            if self.turns.has_answer() || matches!(self.claim_or_wait(), Ok(Some(_))) {
                return self.turns.has_answer();
            }
            self.account.settle(0);
        }
        self.turns.cancel();
        true
    }
}

fn ask(usage: &Shared<Usage>, goal: Goal, is_urgent: bool, notifier: &Shared<Notifier>) -> Result<Pending> {
    let notifier = notifier.clone();
    Pending::new(usage, goal, Asker::Cursor { is_urgent }, move || notifier.notify())
}
