//! Rule 16: what a queue does when its store leaves messages out of a page.
//!
//! 1. **Count.** A run is *exact* if each of its numbers is a message or is known not to be one, and then every gap in
//!    its page lacks messages. Otherwise, a page lacks messages if more would be left after it than there are numbers
//!    for them. No empty page is believed the first time.
//! 2. **Wait.** The queue uses the rows before the gap, drops the others, and reads the gap again: at once, after 2 and
//!    8 more ticks, and then after each review. From 200 ticks on, it has *stopped*, and each such read fails a pull.
//! 3. **Pass.** A broker deletes an expired row before it reports that, and waiting for each report can keep a queue
//!    from ever catching up. So for 1,000 ticks after a removal, the queue passes the gaps of a page that has any rows,
//!    as far as it has room to remember them. It returns to those that no removal explains within 200 to 300 ticks, and
//!    then waits. If their rows turn up, one pull per page fails, to tell the broker that they are late. Of a run that
//!    is not exact, it remembers only the last gap.
//!
//! `messages/gaps.rs` applies these rules to a page. This file has their timing, their statistics and their memory.

use super::messages::{Lack, Stage, Wait};
use super::queue::Queue;
use super::reads::Read;
use super::scheduler::Scheduler;
use crate::cursor::Store;
use crate::error::{Error, Result};
use std::time::{Duration, Instant};

/// The ticks before the first reads of a gap. The later ones follow the reviews.
const PAUSES: [u64; 3] = [0, 2, 8];
const LONG_PAUSE_TICKS: u64 = 100;
const STOP_TICKS: u64 = 200;
const PASSING_TICKS: u64 = 1000;
/// Until the first tick, pauses follow the clock, so that a program without ticks gets an error if it keeps pulling.
const TICK_BY_CLOCK: Duration = Duration::from_millis(10);

/// What all queues of a group may use for each of the two kinds of `Remembered`.
const BUDGET_BYTES: u64 = 1 << 20;
/// The most ranges in one set, which bounds the time of an insertion.
const MAX_RANGES: usize = 4096;
/// A queue may have this many even if the others have used up the budget.
const MIN_LASTING_RANGES: usize = 64;
const MIN_BRIEF_ITEMS: usize = 4;
/// A queue may take up to this fraction of the remaining budget, so that the first ones do not use it all.
const SHARE_DIVISOR: u64 = 4;
const RANGE_BYTES: u64 = 16;
/// An entry, with its share of tombstones.
const GAP_BYTES: u64 = 48;

/// The memory for removals and gaps, which no tracker counts. The kinds have separate budgets, because queues without
/// consumers can keep theirs indefinitely.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub struct Remembered<T> {
    /// The numbers that keep runs exact. Without them, a skipped row shows only at the end of its run.
    pub lasting: T,
    /// Passed messages, and the removals during reads. Without them, a queue has to wait or to read again.
    pub brief: T,
}

#[derive(Default)]
pub struct Gaps {
    pub remembered: Remembered<u64>,
    clock_start: Option<Instant>,
    ticks_by_clock: u64,
}

fn most_ranges(used_bytes: u64, least: usize) -> usize {
    ((BUDGET_BYTES.saturating_sub(used_bytes) / SHARE_DIVISOR / RANGE_BYTES) as usize)
        .clamp(least, MAX_RANGES)
}

impl Gaps {
    pub fn most_lasting_ranges(&self) -> usize {
        most_ranges(self.remembered.lasting, MIN_LASTING_RANGES)
    }

    pub fn most_brief_ranges(&self) -> usize {
        most_ranges(self.remembered.brief, MIN_BRIEF_ITEMS)
    }

    /// Returns how many more gaps a queue may pass.
    pub fn most_gaps(&self, queue_gaps: u64) -> usize {
        let share = BUDGET_BYTES.saturating_sub(self.remembered.brief) / SHARE_DIVISOR / GAP_BYTES;
        share.max(MIN_BRIEF_ITEMS as u64).saturating_sub(queue_gaps) as usize
    }
}

impl<S: Store> Queue<S> {
    #[inline(always)]
    fn remembers_anything(&self) -> bool {
        self.messages.ledger.is_some()
            || self.messages.counts.gaps > 0
            || self.messages.remembered_bytes() > 0
            || self.remembered != Remembered::default()
    }

    pub fn missing_messages(&self) -> u64 {
        self.messages.wait().filter(|wait| wait.stage == Stage::Stopped).map_or(0, |wait| wait.lack.messages)
    }
}

impl Scheduler {
    fn time(&mut self) -> u64 {
        if self.now == 0 {
            let elapsed = self.gaps.clock_start.get_or_insert_with(Instant::now).elapsed();
            self.gaps.ticks_by_clock = elapsed.div_duration_f64(TICK_BY_CLOCK) as u64;
        }
        self.now + self.gaps.ticks_by_clock
    }

    /// Before the first tick, nothing shows that a review will ever return to a gap.
    pub fn may_pass<S: Store>(&self, queue: &Queue<S>) -> bool {
        (1..queue.passes_until).contains(&self.now)
    }

    /// Call it after the removal of a message whose row a read could have missed.
    pub fn expect_removals<S: Store>(&mut self, queue: &mut Queue<S>) {
        let could_pass = self.may_pass(queue);
        queue.passes_until = self.now + PASSING_TICKS;
        if !could_pass
            && self.may_pass(queue)
            && let Some(wait) = queue.messages.wait_mut().filter(|wait| wait.stage == Stage::Retrying)
        {
            wait.resume_at = 0;
        }
    }

    /// Call it after a page that has lacked messages. Returns the error for the next pull if the queue has stopped.
    #[cold]
    pub fn wait_for<S: Store>(
        &mut self,
        queue: &mut Queue<S>,
        lack: Lack,
        is_page_empty: bool,
    ) -> Option<Error> {
        let (now, ledger) = (self.time(), queue.messages.ledger.as_mut()?);
        ledger.wait.take_if(|it| it.stage == Stage::GivenUp || !lack.overlaps(&it.lack));
        // The queue has already read an empty page twice.
        let first =
            Wait { lack, stage: Stage::Retrying, reads: is_page_empty.into(), since: now, resume_at: now };
        let wait = ledger.wait.get_or_insert(first);
        if wait.reads >= PAUSES.len() && now - wait.since >= STOP_TICKS {
            wait.stage = Stage::Stopped;
        }
        // A busy store's empty page must not make `skip_missing` give up the whole backlog.
        if lack.messages <= wait.lack.messages || wait.stage == Stage::Stopped && !is_page_empty {
            wait.lack = lack;
        }
        (wait.lack.at, wait.lack.last) = (lack.at, wait.lack.last.max(lack.at));
        wait.resume_at = now + PAUSES.get(wait.reads).unwrap_or(&LONG_PAUSE_TICKS);
        wait.reads += 1;
        let Lack { first, last, messages, .. } = wait.lack;
        (wait.stage == Stage::Stopped).then_some(Error::Missing { first, last, messages })
    }

    /// Sets the state of a queue that needs a read and has not asked for one, depending on whether that has to wait.
    pub fn pause_or_resume<S: Store>(&mut self, queue: &mut Queue<S>) {
        let resume_at = queue.messages.wait_ahead().map(|wait| wait.resume_at);
        let is_paused = resume_at.is_some_and(|at| at > self.time());
        queue.read = if is_paused { Read::Paused } else { Read::Idle };
        if is_paused {
            self.release_unused_page(queue);
            self.plan_review(queue);
            self.reminders.push(0, queue.slot());
        }
    }

    /// Ends a pause that is over, and returns whether the next tick has to check again.
    pub fn tick_pause<S: Store>(&mut self, queue: &mut Queue<S>) -> bool {
        if !matches!(queue.read, Read::Paused) {
            return false;
        }
        self.follow_gaps(queue);
        self.report(queue);
        matches!(queue.read, Read::Paused) && queue.messages.wait().is_some_and(|it| it.reads <= PAUSES.len())
    }

    pub fn review_gaps<S: Store>(&mut self, queue: &mut Queue<S>) {
        if !queue.remembers_anything() {
            return;
        }
        if let Some(wait) = queue.messages.wait_mut().filter(|wait| wait.reads > PAUSES.len()) {
            wait.resume_at = 0;
        }
        queue.messages.review_gaps();
        queue.messages.forget_withdrawn();
        self.follow_gaps(queue);
        self.report(queue);
    }

    /// The skip applies only to a new read, because the operator may have restored some of the rows.
    pub fn skip_missing<S: Store>(&mut self, queue: &mut Queue<S>) {
        if let Some(wait) = queue.messages.wait_mut().filter(|wait| wait.stage == Stage::Stopped) {
            (wait.stage, wait.resume_at) = (Stage::GivenUp, 0);
            if let Read::Running(read) = &mut queue.read {
                read.query.distrust();
            }
        }
    }

    /// Fails the pull that has reached late messages, so that the broker knows before it delivers them.
    #[cold]
    #[inline(never)]
    pub fn report_late<S: Store>(&mut self, queue: &mut Queue<S>) -> Result<()> {
        let Some(Lack { first, last, messages, .. }) = queue.messages.take_late() else { return Ok(()) };
        self.counters.out_of_order.add(messages);
        self.note_failed_pull(queue);
        Err(Error::OutOfOrder { first, last, messages })
    }

    /// Call it after a read or a removal. It brings the group's sums and the queue's read up to date with its gaps.
    pub fn follow_gaps<S: Store>(&mut self, queue: &mut Queue<S>) {
        if queue.messages.ledger.is_some() {
            self.follow_ledger(queue);
        }
        if queue.messages.counts.gaps > 0 {
            self.plan_review(queue);
        }
        let during_read = queue.read.running().map_or(0, |read| read.query.allocated_bytes() as u64);
        // Beyond the largest set of removals, the ranges are of aborted messages, which no budget can limit.
        let most_lasting = 2 * MAX_RANGES * RANGE_BYTES as usize;
        let new = Remembered {
            lasting: queue.messages.remembered_bytes().min(most_lasting) as u32,
            brief: (queue.messages.counts.gaps * GAP_BYTES + during_read).min(BUDGET_BYTES) as u32,
        };
        let (old, sums) = (std::mem::replace(&mut queue.remembered, new), &mut self.gaps.remembered);
        sums.lasting = sums.lasting + u64::from(new.lasting) - u64::from(old.lasting);
        sums.brief = sums.brief + u64::from(new.brief) - u64::from(old.brief);
    }

    fn follow_ledger<S: Store>(&mut self, queue: &mut Queue<S>) {
        queue.messages.tidy_ledger();
        let missing = queue.missing_messages();
        if let Some(ledger) = queue.messages.ledger.as_mut().filter(|it| it.counted_missing != missing) {
            self.counters.missing.subtract(std::mem::replace(&mut ledger.counted_missing, missing));
            self.counters.missing.add(missing);
            queue.messages.tidy_ledger();
        }
        let is_over = match queue.read {
            Read::Paused => queue.messages.wait().is_none_or(|wait| wait.resume_at <= self.time()),
            Read::Failed(Error::Missing { .. }) => missing == 0,
            _ => false,
        };
        if is_over {
            queue.read = Read::Idle;
        }
    }
}
