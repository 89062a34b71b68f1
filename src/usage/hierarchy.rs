//! Applies a change or a reservation to a tracker and all of its parents.
//!
//! A lock around the whole path would serialize all queues at the root. So, as in Linux's hierarchical `page_counter`,
//! a reservation charges one level after another, from the child to the root, and rolls back if a parent refuses. It
//! first tries without the tracker's lock (`reserve_quickly`). If that fails, and the refusal is not clearly final
//! (`refuse_quickly`), `charge` decides with the exact usage and the fairness rules.
//!
//! # Invariants
//! 1. When a reservation returns, either all levels count its bytes or none does. Until a rollback, a child counts
//!    bytes that its parent refuses, and may therefore refuse another thread's request that would fit. A rollback is a
//!    release like any other, so such a request is retried if it waits.
//! 2. In this file, only the methods of `Shared<Usage>` run callbacks. Those of `Usage` just report whether [`Wakeups`]
//!    are needed. A callback may destroy the tracker, so the C API has to increment the tracker's contended reference
//!    count before it runs the wake-ups. The split lets it skip that in the common case, where none are needed.

use super::counter::{Attempt, Counter, Route, SlowPath, Wakeups};
use super::tracker_fields::{Usage, full};
use super::waiting::small_queues::ChildUsage;
use super::waiting::{Goal, Request};
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::{self, Ordering::*, tsan};
use std::ptr;

/// The result of counting a change at all levels. The result for a tree is the maximum of those of its levels.
#[must_use = "a wake-up is lost unless this reaches `run_wakeups`"]
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)] // It is an argument of an `extern "C"` function.
pub(crate) enum Changed {
    /// Nothing remains to be done.
    Done,
    /// The caller must run the wake-ups.
    NeedsWakeups,
    /// A level's count had become negative, and was corrected (`excess_release.rs`). The wake-ups must run too.
    StoppedAtZero,
}

impl Changed {
    #[inline(always)]
    pub fn wakeups(self) -> Wakeups {
        Wakeups::needed_if(self != Changed::Done)
    }
}

/// The result of `reserve_quickly`.
#[must_use = "pass it to `finish_reservation`"]
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Reserved {
    /// All levels count the bytes, and nothing remains to be done.
    Done,
    /// All levels count the bytes, and the caller must run the wake-ups.
    NeedsWakeups,
    /// The level with this limit has refused, and nothing remains to be done.
    Full(i64),
    /// A level has refused, possibly only because of its precharge. The levels below it were rolled back, so their
    /// wake-ups must run.
    Refused,
}

/// The result of `charge`.
pub(super) enum Charge<'a> {
    /// All levels count the bytes.
    Counted,
    /// The given level has refused the bytes, and no level counts them.
    RefusedBy(&'a Usage),
}

impl Shared<Usage> {
    /// Counts a change at all levels, and then runs the wake-ups if needed. The caller must hold no lock.
    #[inline(always)]
    pub(crate) fn change(&self, bytes: i64) {
        self.run_wakeups(self.add(bytes).wakeups());
    }

    /// Completes a reservation after `reserve_quickly`: runs the wake-ups, and retries a refusal with the exact usage.
    #[inline(always)]
    pub(crate) fn finish_reservation(&self, goal: Goal, result: Reserved) -> Result<()> {
        match result {
            Reserved::Done => Ok(()),
            Reserved::Full(limit) => Err(full(limit)),
            _ => self.finish_and_report_refusal(goal, result),
        }
    }

    #[inline(never)]
    fn finish_and_report_refusal(&self, goal: Goal, result: Reserved) -> Result<()> {
        let Err(refusing) = self.finish_quick_attempt(goal, result) else { return Ok(()) };
        let error = full(refusing.counter.limit());
        refusing.note_refusal(goal);
        Err(error)
    }

    /// Like `try_reserve`, for a message that a cursor would like to cache. Groups are not told of a refusal, so they
    /// evict nothing for the message.
    #[inline(always)]
    pub(crate) fn reserve_for_cache(&self, bytes: i64) -> bool {
        match self.reserve_quickly(Goal::Reserve(bytes)) {
            Reserved::Done => true,
            Reserved::Full(_) => false,
            result => self.finish_quick_attempt(Goal::Reserve(bytes), result).is_ok(),
        }
    }

    #[inline(never)]
    fn finish_quick_attempt(&self, goal: Goal, result: Reserved) -> std::result::Result<(), &Usage> {
        if result == Reserved::NeedsWakeups || goal.bytes() == 0 {
            return Ok(self.run_wakeups(Wakeups::Needed));
        }
        self.reserve_exactly(goal)
    }

    /// Charges the goal's bytes without waiting, even if that requires draining the shards, and runs the wake-ups. If
    /// the bytes do not fit, it counts a refusal in the statistics and returns the level that refused.
    pub(super) fn reserve_exactly(&self, goal: Goal) -> std::result::Result<(), &Usage> {
        let (charge, wakeups) = self.charge(goal, None);
        self.run_wakeups(wakeups);
        let Charge::RefusedBy(refusing) = charge else { return Ok(()) };
        self.count_refusal(refusing);
        Err(refusing)
    }
}

impl Usage {
    /// Counts a change at all levels. Every slow path leaves the loop through a tail call, so that the fast path does
    /// not have to save registers.
    #[inline(always)]
    pub(crate) fn add(&self, change: i64) -> Changed {
        let mut level = self;
        loop {
            let counter = &level.counter;
            let slow_path = match counter.route(change) {
                Route::Slot(slot) => counter.add_as_owner(slot, change),
                // No counter has an owner under ThreadSanitizer.
                _ if tsan::is_active() => return level.add_with_calls(change),
                Route::Shard(unit) => {
                    let Some(cpu) = sync::known_cpu() else {
                        return level.add_with_calls(change);
                    };
                    counter.add_sharded(change, unit, cpu)
                }
                Route::Total => counter.add_to_total(change),
            };
            if let Some(slow_path) = slow_path {
                return level.finish_adding(change, slow_path);
            }
            let Some(parent) = &level.parent else { return Changed::Done };
            level = parent;
        }
    }

    /// Counts a change at all levels. Unlike `add`, this method may ask the C library for the CPU number, and it
    /// reports the change to ThreadSanitizer.
    #[cold]
    #[inline(never)]
    pub(crate) fn add_with_calls(&self, change: i64) -> Changed {
        let (cpu, mut changed) = (sync::current_cpu(), Changed::Done);
        for level in self.levels() {
            tsan::release(&level.counter);
            changed = changed.max(level.check_change(level.counter.add(change, cpu)));
        }
        changed
    }

    /// Completes the slow path at this level, and counts the change at the levels above. It does not use `add` for
    /// those levels, because the two functions could then recurse once per level and overflow the stack in a deep tree.
    #[cold]
    #[inline(never)]
    pub(crate) fn finish_adding(&self, change: i64, slow_path: SlowPath) -> Changed {
        let changed = self.check_change(self.counter.finish(change, slow_path));
        self.parent.as_ref().map_or(changed, |parent| changed.max(parent.add_with_calls(change)))
    }

    /// Corrects this level's count if a change has made it negative. That happens before the parents count the change,
    /// so that they never offer the excess bytes to a reservation.
    #[inline(always)]
    pub(super) fn check_change(&self, wakeups: Wakeups) -> Changed {
        match wakeups {
            Wakeups::NotNeeded => Changed::Done,
            Wakeups::Needed if self.counter.total.load(Acquire) < 0 && self.stop_at_zero() => {
                Changed::StoppedAtZero
            }
            Wakeups::Needed => Changed::NeedsWakeups,
        }
    }

    /// Tries to reserve the bytes of a `Reserve` or an `Admit` at all levels, without taking a tracker's lock.
    #[inline(always)]
    pub(crate) fn reserve_quickly(&self, goal: Goal) -> Reserved {
        let cpu = sync::current_cpu();
        if tsan::is_active() {
            return self.reserve_from(0, None, goal, cpu);
        }
        for (level, counter) in self.counters().enumerate() {
            if let Some(slow_path) = counter.reserve_quickly(goal.bytes(), cpu) {
                return self.reserve_from(level, Some(slow_path), goal, cpu);
            }
        }
        Reserved::Done
    }

    /// Continues `reserve_quickly` at the level with index `first`, where this tracker is 0. `slow_path` is the result
    /// of that level's fast path, or `None` if the fast path has not been tried.
    #[inline(never)]
    fn reserve_from(
        &self,
        first: usize,
        mut slow_path: Option<SlowPath>,
        goal: Goal,
        cpu: usize,
    ) -> Reserved {
        let (bytes, mut wakeups) = (goal.bytes(), Wakeups::NotNeeded);
        for (index, level) in self.levels().enumerate().skip(first) {
            let counter = &level.counter;
            let slow_path = slow_path.take().or_else(|| counter.reserve_quickly(bytes, cpu));
            let attempt = match slow_path.map(|slow_path| counter.resolve_step_down(slow_path)) {
                None => Attempt::Counted(Wakeups::NotNeeded),
                Some(SlowPath::NotCounted) => {
                    // If any level is sure to refuse, give up before charging this one. Overtaking the first
                    // reservation in this level's line would use up some of its allowance, which a rollback does not
                    // restore.
                    if let Some(refusing) = level.levels().find(|level| level.counter.refuses(bytes)) {
                        wakeups |= self.roll_back(bytes, index, cpu);
                        let is_final = wakeups == Wakeups::NotNeeded && ptr::eq(refusing, level);
                        return if is_final { self.refuse_quickly(goal, level) } else { Reserved::Refused };
                    }
                    counter.reserve_in_total(bytes, bytes, false)
                }
                Some(slow_path) => Attempt::Counted(counter.finish(bytes, slow_path)),
            };
            let Attempt::Counted(more) = attempt else {
                _ = self.roll_back(bytes, index, cpu); // `Refused` makes the wake-ups run anyway
                return Reserved::Refused;
            };
            tsan::acquire(counter);
            wakeups |= more;
        }
        if wakeups == Wakeups::Needed { Reserved::NeedsWakeups } else { Reserved::Done }
    }

    /// Makes the refusal by `level` final if `charge` would only repeat it, so that producers that poll a full tracker
    /// take no lock. That requires an exact count, no line whose fairness rules would have to learn of the refusal, and
    /// no group that would.
    #[inline]
    fn refuse_quickly(&self, goal: Goal, level: &Usage) -> Reserved {
        let is_final = goal.bytes() > 0
            && !level.counter.has_reservation_in_line()
            && match goal {
                Goal::Admit(_) => level.counter.is_clearly_full(),
                _ => true,
            }
            && level.watchers_know_of_refusal(goal);
        if !is_final {
            return Reserved::Refused;
        }
        self.count_refusal(level);
        Reserved::Full(level.counter.limit())
    }

    /// Counts a refusal only up to the level that refused. Otherwise, producers that poll different full children would
    /// all contend on the root's statistic.
    #[inline]
    fn count_refusal(&self, refusing: &Usage) {
        for level in self.levels() {
            level.refusals.fetch_add(1, Relaxed);
            if ptr::eq(level, refusing) {
                break;
            }
        }
    }

    /// Adds the goal's bytes at all levels, or at none. `request` is the waiting request that they are for, or `None`
    /// for a call that has not waited.
    ///
    /// Wake-ups are always needed afterwards, because even a refusal may have drained shards, invalidated the bounds or
    /// changed what is set aside.
    pub(super) fn charge(&self, goal: Goal, request: Option<&Request>) -> (Charge<'_>, Wakeups) {
        // A parent with a reservation in line needs this tracker's usage to decide whether it is a small queue. Read
        // the usage now, because `child_usage` adds the new bytes, and would count them twice after the charge.
        let parent = self.levels().skip(1).find(|parent| parent.counter.has_reservation_in_line());
        let child_usage = parent.and_then(|parent| self.child_usage(parent, goal));
        let child_usage_at = |level: &Usage| {
            child_usage.filter(|_| !ptr::eq(level, self)).map(|it| ChildUsage { depth: level.depth, ..it })
        };

        // Check all levels before charging any, so that the children of a full parent seldom have to roll back.
        for level in self.levels() {
            if !level.can_grant(goal, request, child_usage_at(level)) {
                return (Charge::RefusedBy(level), Wakeups::Needed);
            }
        }
        if goal.bytes() > 0 {
            for (charged, level) in self.levels().enumerate() {
                if !level.add_for(goal, request, child_usage_at(level)) {
                    _ = self.roll_back(goal.bytes(), charged, sync::current_cpu());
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
            Goal::Admit(_) => self.is_below(100),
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

    /// Counts bytes at this level alone if they fit below its limit. This may take bytes that are set aside for a
    /// request.
    pub(super) fn charge_here(&self, bytes: i64) -> (Charge<'_>, Wakeups) {
        let reserve = |counter: &Counter, _| counter.reserve_in_total(bytes, bytes, true) != Attempt::Refused;
        let charge = if self.attempt_here(bytes, None, None, reserve) {
            Charge::Counted
        } else {
            Charge::RefusedBy(self)
        };
        (charge, Wakeups::Needed)
    }

    /// Returns what this tracker would use with the reservation, so that `level` can decide whether this tracker is a
    /// small queue. Returns `None` if that rule does not apply, because `level` is this tracker or the goal is not
    /// `Reserve`.
    pub(super) fn child_usage(&self, level: &Usage, goal: Goal) -> Option<ChildUsage<'_>> {
        let is_from_child = matches!(goal, Goal::Reserve(_)) && !ptr::eq(self, level);
        is_from_child.then(|| ChildUsage {
            child: self,
            bytes: self.used() as i64 + goal.bytes(),
            depth: level.depth,
        })
    }

    /// Runs `attempt` on this level's counter, and returns whether the attempt succeeded. The closure's second argument
    /// says whether it may take bytes that are set aside.
    ///
    /// The first try waits for no lock, and can fail because of precharge or bytes that are set aside. The second try
    /// runs in exact mode and under the tracker's lock, where the fairness rules decide whether it may take those
    /// bytes. The results of `update_and_invalidate` can be discarded, because `charge` and `charge_here` always report
    /// that wake-ups are needed.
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
            // Check whether the first reservation in line has stalled. Small queues may be the only callers of this
            // tracker, in which case no other call would notice.
            let (snapshot, _) = self.update_and_invalidate(&mut locked, None);
            if counter.fits(snapshot.usage, need, true)
                && locked
                    .waiters
                    .get_mut()
                    .is_none_or(|waiters| waiters.fairness.try_bypass(child_usage, limit))
            {
                return counter.while_exact(|| attempt(counter, true));
            }
        }
        // Report this refusal to `Fairness::update`. It may then start setting bytes aside for the first reservation in
        // line, or find that this reservation has stalled and stop doing so.
        if request.is_none() && locked.waiters.first_bytes() > 0 {
            _ = self.update_and_invalidate(&mut locked, Some(need));
        }
        let may_take_set_aside = request.is_some_and(|request| {
            locked.waiters.may_take_set_aside(request, counter.limit(), locked.timing())
        });
        counter.while_exact(|| attempt(counter, may_take_set_aside))
    }

    /// Subtracts a refused reservation from the `levels` lowest levels.
    #[inline]
    fn roll_back(&self, bytes: i64, levels: usize, cpu: usize) -> Wakeups {
        let mut wakeups = Wakeups::NotNeeded;
        for counter in self.counters().take(levels) {
            wakeups |= counter.add(-bytes, cpu);
        }
        wakeups
    }
}
