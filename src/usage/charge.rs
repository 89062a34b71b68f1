//! How a change goes through the levels, from a tracker up to the root. To *charge* a goal is to add its bytes at all
//! levels, or at none.
//!
//! The methods of `Usage` here run no code of the host, and return the [`Wakeups`] that they have made necessary. So a
//! caller from C needs a pointer of its own, whose reference count all threads would share, only if there is something
//! to serve.

use super::counter::{Attempt, Counter, SlowPath, Wakeups};
use super::tracker::{Usage, full};
use super::waiting::small_queues::ChildUsage;
use super::waiting::{Goal, Request};
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::{self, Ordering::*, tsan};
use std::ptr;

/// How far `reserve_quickly` has come.
#[must_use = "pass it to `finish_reservation`"]
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Reserved {
    Done,
    NeedsWakeups,
    /// Maybe only because credit hides the room. The levels that had counted the bytes need service.
    Refused,
}

pub(super) enum Charge<'a> {
    /// All levels count the bytes.
    Counted,
    /// No level counts them.
    RefusedBy(&'a Usage),
}

impl Shared<Usage> {
    /// Counts a change on all levels, and serves them.
    #[inline(always)]
    pub(crate) fn change(&self, bytes: i64) {
        self.run_wakeups(self.add(bytes));
    }

    /// Goes on with the result of `reserve_quickly`.
    #[inline(always)]
    pub(crate) fn finish_reservation(&self, goal: Goal, result: Reserved) -> Result<()> {
        if result == Reserved::Done { Ok(()) } else { self.reserve_for_broker(goal, result) }
    }

    #[inline(never)]
    fn reserve_for_broker(&self, goal: Goal, result: Reserved) -> Result<()> {
        let Err(refusing) = self.reserve_slowly(goal, result) else { return Ok(()) };
        let error = full(refusing.counter.limit());
        refusing.note_refusal(goal);
        Err(error)
    }

    /// Like `try_reserve`, for a message that a cursor would like to cache. Nobody evicts for that.
    #[inline(always)]
    pub(crate) fn reserve_for_cache(&self, bytes: i64) -> bool {
        let result = self.reserve_quickly(bytes);
        result == Reserved::Done || self.reserve_slowly(Goal::Reserve(bytes), result).is_ok()
    }

    #[inline(never)]
    fn reserve_slowly(&self, goal: Goal, result: Reserved) -> std::result::Result<(), &Usage> {
        if result == Reserved::NeedsWakeups || goal.bytes() == 0 {
            return Ok(self.run_wakeups(Wakeups::Needed));
        }
        self.reserve_exactly(goal)
    }

    /// Reaches a goal at once, also if credit hides the room. Otherwise counts a refusal, and returns the level that refuses.
    pub(super) fn reserve_exactly(&self, goal: Goal) -> std::result::Result<(), &Usage> {
        let (charge, wakeups) = self.charge(goal, None);
        self.run_wakeups(wakeups);
        let Charge::RefusedBy(refusing) = charge else { return Ok(()) };
        // Only up to the level that has refused. Otherwise producers that poll different full children would all write to one
        // number in the root.
        for level in self.levels() {
            level.refusals.fetch_add(1, Relaxed);
            if ptr::eq(level, refusing) {
                break;
            }
        }
        Err(refusing)
    }
}

impl Usage {
    /// Counts a change on all levels. The loop calls no function that returns to it, so it need not save registers.
    #[inline(always)]
    pub(crate) fn add(&self, change: i64) -> Wakeups {
        if tsan::is_active() {
            return self.add_with_calls(change);
        }
        let mut level = self;
        loop {
            if let Some(unit) = level.counter.unit_for(change) {
                // Not rare. It is marked so that the path of a tracker without contention needs no jump.
                std::hint::cold_path();
                let Some(processor) = sync::known_processor() else { return level.add_with_calls(change) };
                if let Some(slow_path) = level.counter.add_sharded(change, unit, processor) {
                    return level.finish_adding(change, slow_path);
                }
            } else if let Some(slow_path) = level.counter.add_to_total(change) {
                return level.finish_adding(change, slow_path);
            }
            let Some(parent) = &level.parent else { return Wakeups::NotNeeded };
            level = parent;
        }
    }

    /// Counts a change on all levels. Unlike `add`, it may ask the C library for the CPU number, and informs ThreadSanitizer.
    #[cold]
    #[inline(never)]
    pub(crate) fn add_with_calls(&self, change: i64) -> Wakeups {
        let (processor, mut wakeups) = (sync::processor(), Wakeups::NotNeeded);
        for counter in self.counters() {
            tsan::release(counter);
            wakeups |= counter.add(change, processor);
        }
        wakeups
    }

    /// Takes the slow path that this level has left, and counts the change on the levels above. `add` could return
    /// here for each of them, and overflow the stack in a deep tree.
    #[cold]
    #[inline(never)]
    pub(crate) fn finish_adding(&self, change: i64, slow_path: SlowPath) -> Wakeups {
        let wakeups = self.counter.finish(change, slow_path);
        self.parent.as_ref().map_or(wakeups, |parent| wakeups | parent.add_with_calls(change))
    }

    /// Reserves bytes on all levels, without a lock.
    #[inline(always)]
    pub(crate) fn reserve_quickly(&self, bytes: i64) -> Reserved {
        if tsan::is_active() {
            return self.reserve_from(0, None, bytes);
        }
        let processor = sync::processor();
        for (level, counter) in self.counters().enumerate() {
            if let Some(slow_path) = counter.reserve_quickly(bytes, processor) {
                return self.reserve_from(level, Some(slow_path), bytes);
            }
        }
        Reserved::Done
    }

    /// Goes on at a level, with the slow path that it has left, if it was tried.
    #[inline(never)]
    fn reserve_from(&self, first: usize, mut slow_path: Option<SlowPath>, bytes: i64) -> Reserved {
        let (processor, mut wakeups) = (sync::processor(), Wakeups::NotNeeded);
        for (level, counter) in self.counters().enumerate().skip(first) {
            let attempt = match slow_path.take().or_else(|| counter.reserve_quickly(bytes, processor)) {
                None => Attempt::Counted(Wakeups::NotNeeded),
                // An allowance is not given back, so the parents are asked before a level may use its own.
                Some(SlowPath::NotCounted)
                    if self.counters().skip(level + 1).any(|parent| parent.refuses(bytes)) =>
                {
                    Attempt::Refused
                }
                Some(SlowPath::NotCounted) => counter.reserve_in_total(bytes, bytes, false),
                Some(slow_path) => Attempt::Counted(counter.finish(bytes, slow_path)),
            };
            let Attempt::Counted(more) = attempt else {
                self.roll_back(bytes, level);
                return Reserved::Refused;
            };
            tsan::acquire(counter);
            wakeups |= more;
        }
        if wakeups == Wakeups::Needed { Reserved::NeedsWakeups } else { Reserved::Done }
    }

    /// Adds the bytes of a goal on all levels, or on none. `request`: `None` for a call that has not waited.
    ///
    /// Even a refusal may have reclaimed credit, or changed what is set aside. So service is always needed.
    pub(super) fn charge(&self, goal: Goal, request: Option<&Request>) -> (Charge<'_>, Wakeups) {
        // Before the bytes are added here.
        let parent = self.levels().skip(1).find(|parent| parent.counter.has_reservation_in_line());
        let child_usage = parent.and_then(|parent| self.child_usage(parent, goal));
        let child_usage_at = |level: &Usage| {
            child_usage.filter(|_| !ptr::eq(level, self)).map(|it| ChildUsage { depth: level.depth, ..it })
        };

        // A first look, so that a level below a full one seldom counts bytes which it has to give back.
        for level in self.levels() {
            if !level.can_grant(goal, request, child_usage_at(level)) {
                return (Charge::RefusedBy(level), Wakeups::Needed);
            }
        }
        if goal.bytes() > 0 {
            for (charged, level) in self.levels().enumerate() {
                if !level.add_for(goal, request, child_usage_at(level)) {
                    self.roll_back(goal.bytes(), charged);
                    return (Charge::RefusedBy(level), Wakeups::Needed);
                }
            }
        }
        (Charge::Counted, Wakeups::Needed)
    }

    #[inline]
    fn can_grant(&self, goal: Goal, request: Option<&Request>, child_usage: Option<ChildUsage>) -> bool {
        let need = goal.need(self.counter.limit());
        match goal {
            Goal::Below(_) => true,
            // A child is served before its parent, so its requests would pass older ones that wait there.
            Goal::Admit(_) => {
                self.is_below(100)
                    && request.is_none_or(|it| !self.lock().waiters.has_admit_before(it.ticket))
            }
            Goal::Reserve(_) | Goal::Page { .. } => {
                self.attempt_here(need, request, child_usage, |counter, may_take_set_aside| {
                    counter.fits(counter.total.load(Acquire), need, may_take_set_aside)
                })
            }
        }
    }

    #[inline]
    fn add_for(&self, goal: Goal, request: Option<&Request>, child_usage: Option<ChildUsage>) -> bool {
        let (bytes, need) = (goal.bytes(), goal.need(self.counter.limit()));
        match goal {
            Goal::Admit(_) => self.counter.admit(bytes) != Attempt::Refused,
            _ => self.attempt_here(need, request, child_usage, |counter, may_take_set_aside| {
                counter.reserve_in_total(bytes, need, may_take_set_aside) != Attempt::Refused
            }),
        }
    }

    /// Counts bytes at this level alone if they fit below its limit, even those that are set aside for a request.
    pub(super) fn charge_here(&self, bytes: i64) -> (Charge<'_>, Wakeups) {
        let reserve = |counter: &Counter, _| counter.reserve_in_total(bytes, bytes, true) != Attempt::Refused;
        let charge = if self.attempt_here(bytes, None, None, reserve) {
            Charge::Counted
        } else {
            Charge::RefusedBy(self)
        };
        (charge, Wakeups::Needed)
    }

    /// This tracker as the sender of a reservation that a level has refused, if that is a parent.
    pub(super) fn child_usage(&self, level: &Usage, goal: Goal) -> Option<ChildUsage<'_>> {
        let is_from_child = matches!(goal, Goal::Reserve(_)) && !ptr::eq(self, level);
        is_from_child.then(|| ChildUsage {
            child: self,
            bytes: self.used() as i64 + goal.bytes(),
            depth: level.depth,
        })
    }

    /// Makes an attempt at this level. If credit or setting aside may be why it fails, repeats it with what the waiters know. The
    /// two callers above ask for service in any case.
    fn attempt_here(
        &self,
        need: i64,
        request: Option<&Request>,
        child_usage: Option<ChildUsage>,
        attempt: impl Fn(&Counter, bool) -> bool,
    ) -> bool {
        let (counter, limit) = (&self.counter, self.counter.limit());
        if attempt(counter, false) {
            return true;
        }
        let mut locked = self.lock();
        if let Some(child_usage) = child_usage
            && counter.is_setting_aside()
            && locked.waiters.fairness.may_bypass(child_usage, limit)
        {
            // Small queues may be the only callers, so they watch the clock for a stall.
            let (snapshot, _) = self.refresh(&mut locked, None);
            if counter.fits(snapshot.usage, need, true)
                && locked
                    .waiters
                    .get_mut()
                    .is_none_or(|waiters| waiters.fairness.try_bypass(child_usage, limit))
            {
                return counter.while_exact(|| attempt(counter, true));
            }
        }
        if request.is_none() && locked.waiters.first_bytes() > 0 {
            _ = self.refresh(&mut locked, Some(need));
        }
        let may_take_set_aside = request.is_some_and(|request| {
            locked.waiters.may_take_set_aside(request, counter.limit(), locked.timing())
        });
        counter.while_exact(|| attempt(counter, may_take_set_aside))
    }

    /// Undoes a reservation on the first levels. Both callers ask for service in any case.
    #[cold]
    fn roll_back(&self, bytes: i64, levels: usize) {
        self.counters().take(levels).for_each(|counter| _ = counter.add(-bytes, sync::processor()));
    }
}
