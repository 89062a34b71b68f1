//! The bytes of one tracker, and the bounds within which nobody cares how many they are. Runs no code of the host.
//!
//! ```text
//!   total = usage + credit       one number for all processors
//!     |
//!     +-- shard 0: credit 5      an increase takes credit from the shard of its processor, a decrease adds to it,
//!     +-- shard 1: credit 4      as long as the shard remains between 0 and its capacity
//!
//!    low                                 high            while `total` is between the bounds, only the usage changes:
//!  ---|---------- total -----------------|---- limit     no answer, no listener, no waiting request
//! ```
//!
//! A count is in one of two states:
//! - *Exact:* there is no credit, and `total` is a plain atomic number that answers all questions. It begins so.
//! - *On credit:* most changes stay in a shard, and the bounds answer the questions.
//!
//! Whatever needs the exact usage *reclaims* the credit. Only a *review* lends it again, as much as fits between the usage
//! and the nearest marks that were asked about. A review is due after a number of changes of `total` that grows with the
//! shards. So in any pattern of calls, visiting all shards costs a fraction of what a plain atomic number would.
//!
//! # Invariants
//! 1. `total` is the usage plus all shards. Only the holder of the lock moves credit between them.
//! 2. Shards are between 0 and their capacity. A decrease that finds afterwards that the capacity has shrunk reclaims.
//!    `reclaim` sets the capacity to 0 before it empties a shard, so a decrease is either included or sees that.
//! 3. `low` is the real lower bound plus the capacity of all shards, and of one more for credit on its way. So while
//!    `low <= total < high`, the usage is within `State::bounds`, `percents` and `percent`.
//! 4. A call that moves `total` out of the bounds returns `true`. Its caller then settles, if that is still so.
//! 5. Whoever sets bounds first shuts or narrows them, and then reads `total` by a read-modify-write. A change of `total`
//!    either comes before that, and is included; or it comes after it, and sees these bounds or later ones.
//! 6. Credit is only added while `total` stays below `high`, which is then at most `reservable`. So a reservation may take it.
//! 7. While `has_changed` is set, `low` is above `high`. So each binding that looks at the bounds calls the library, and one of
//!    them reports that the percentage has changed.

use super::contention::{BETWEEN_SAMPLES, Contention};
use super::pauses::Pauses;
use super::percent::{EVERY_STEP, Marks, NEVER, first_of, percent_of, step_around};
use super::shards::Shards;
use crate::memory::Heap;
use crate::sync::{
    self, AtomicBool, AtomicI32, AtomicI64, AtomicU8, AtomicU32, AtomicU64, Mutex, Ordering::*, tsan,
};
use std::ops::Range;

/// The largest amount and the largest limit: 64 PiB.
pub(super) const MAX_BYTES: i64 = 1 << 56;
/// The capacity of a shard, and the largest change that it takes, in units. Larger ones would soon exhaust it.
pub(super) const CAPACITY: i64 = 8;
pub(super) const LARGEST_CHANGE: i64 = 2;

/// The value of `high` while the bounds change. Every total is above it.
const SHUT: i64 = i64::MIN;
/// The lowest bit of `percent` and of `epoch`.
const ON_CREDIT: i32 = 1;
/// `percent` and `percents` while the bounds do not tell them.
const NO_PERCENT: i32 = i32::MIN;
const ALL_PERCENTS: u64 = u32::MAX as u64;
/// On credit, a review is due so many times later.
const CREDIT_LASTS: i32 = 16;

/// The first cache line is written with each change of `total`. The others seldom are.
#[repr(C)]
pub(super) struct Count {
    pub(super) total: AtomicI64,
    pub(super) marks: Marks,
    /// Changes of `total` until the next review. Threads may overwrite each other's steps.
    pub(super) countdown: sync::Hint,
    /// The caller of `add` is to allocate the shards.
    pub(super) is_contended: AtomicBool,
    state: Mutex<State>,

    pub(super) high: AtomicI64,
    pub(super) low: AtomicI64,
    /// 0 while the count is exact.
    pub(super) unit: AtomicI64,
    pub(super) shards: Shards,
    /// The lowest possible percentage in the upper half, the highest one in the lower half.
    pub(super) percents: AtomicU64,
    /// Twice the percentage, rounded to its step, or `NO_PERCENT`; and `ON_CREDIT`.
    pub(super) percent: AtomicI32,
    /// Rises with each change of the state.
    pub(super) epoch: AtomicU32,

    pub(super) limit: AtomicI64,
    /// The limit, less the bytes of the first request in line.
    pub(super) reservable: AtomicI64,
    /// Reservations between `reservable` and the limit use it up, and are refused once it is.
    pub(super) allowance: AtomicI64,
    /// Measured while a request is in line. `countdown` serves that then, and there is no review.
    pub(super) pauses: Pauses,
    pub(super) step: AtomicU8,
    /// A binding wants `has_changed`.
    pub(super) is_watched: AtomicBool,
    /// The percentage has changed, and no binding has reported that.
    pub(super) has_changed: AtomicBool,
}

struct State {
    /// The usage within which the last `settle` needs no other.
    bounds: Range<i64>,
    /// These bounds are within one step of the percentage.
    keeps_percent: bool,
    contention: Contention,
}

/// What the waiters and the listener need from the count.
pub(super) struct Interest {
    /// Settle when the usage is below this.
    pub floor: i64,
    /// Keep this part of the limit from reservations.
    pub held_back: i64,
    /// Settle when the percentage changes.
    pub in_percent: bool,
}

/// What is left to do after the one atomic operation that most calls need.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Rest {
    /// The shard is empty or full, or another thread came first.
    NotCounted,
    /// The change is in a shard that had been emptied.
    Reclaim,
    /// The change is in `total`, which is out of the bounds or due for a review.
    Check,
}

impl Count {
    pub(super) fn new(limit: i64, step: u8, heap: &Heap) -> Count {
        Count {
            total: AtomicI64::new(0),
            marks: Marks::new(),
            countdown: sync::Hint::new(BETWEEN_SAMPLES),
            is_contended: AtomicBool::new(false),
            state: Mutex::new(State {
                bounds: -NEVER..NEVER,
                keeps_percent: false,
                contention: Contention::default(),
            }),
            high: AtomicI64::new(NEVER),
            low: AtomicI64::new(-NEVER),
            unit: AtomicI64::new(0),
            shards: Shards::new(heap),
            percents: AtomicU64::new(ALL_PERCENTS),
            percent: AtomicI32::new(NO_PERCENT),
            epoch: AtomicU32::new(0),
            limit: AtomicI64::new(limit),
            reservable: AtomicI64::new(limit),
            allowance: AtomicI64::new(0),
            pauses: Pauses::default(),
            step: AtomicU8::new(step),
            is_watched: AtomicBool::new(false),
            has_changed: AtomicBool::new(false),
        }
    }

    #[inline]
    pub(super) fn limit(&self) -> i64 {
        self.limit.load(Relaxed)
    }

    /// The usage, if the count is exact. Otherwise it is below `reservable`.
    #[inline]
    pub(super) fn exact(&self) -> Option<i64> {
        let epoch = self.epoch.load(Acquire);
        if epoch as i32 & ON_CREDIT != 0 {
            return None;
        }
        let total = self.total.load(Acquire);
        (self.epoch.load(Relaxed) == epoch).then_some(total)
    }

    /// The usage. While calls run, it may miss some of them.
    pub(super) fn usage(&self) -> i64 {
        self.exact().unwrap_or_else(|| {
            let _state = sync::lock(&self.state);
            self.total.load(Acquire) - self.shards.iter().map(|shard| shard.load(Acquire)).sum::<i64>()
        })
    }

    #[inline]
    pub(super) fn is_full(&self) -> bool {
        // The first two tests only save time.
        self.unit.load(Relaxed) == 0
            && self.total.load(Acquire) >= self.limit()
            && self.exact().is_some_and(|usage| usage >= self.limit())
    }

    #[inline]
    pub(super) fn is_below(&self, percent: u32) -> bool {
        self.known_below(percent).unwrap_or_else(|| match self.limit() {
            NEVER => true,
            limit => i128::from(self.ask(percent)) * 100 < i128::from(limit) * i128::from(percent),
        })
    }

    /// The answer of `is_below`, if the bounds tell it.
    #[inline(always)]
    pub(super) fn known_below(&self, percent: u32) -> Option<bool> {
        let percents = self.percents.load(Acquire);
        if percent > percents as u32 {
            Some(true)
        } else {
            (percent <= (percents >> 32) as u32).then_some(false)
        }
    }

    #[inline]
    pub(super) fn percent(&self) -> i32 {
        match self.percent.load(Acquire) {
            ..0 => self.compute_percent(),
            percent => percent >> 1,
        }
    }

    #[inline(never)]
    fn compute_percent(&self) -> i32 {
        self.step_at(self.ask(EVERY_STEP)).start as i32
    }

    /// The step of the percentage that a usage is in.
    #[inline]
    pub(super) fn step_at(&self, usage: i64) -> Range<u32> {
        step_around(percent_of(usage, self.limit()), self.step.load(Relaxed))
    }

    /// The exact usage, for a question that the bounds do not answer. The next ones will.
    #[inline]
    fn ask(&self, mark: u32) -> i64 {
        let exact = self.exact();
        // A host that only shows the percentage now and then should not get a mark at every step.
        if mark != EVERY_STEP || exact.is_some() {
            self.marks.insert(mark);
        }
        exact.unwrap_or_else(|| self.reclaim_now())
    }

    /// Counts a change. The result is that of invariant 4; it is also `true` if `is_contended` has been set.
    #[inline(always)]
    pub(super) fn add(&self, change: i64, processor: usize) -> bool {
        let rest = match self.unit_for(change) {
            Some(unit) => self.add_on_credit(change, unit, processor),
            None => self.add_to_total(change),
        };
        rest.is_some_and(|rest| self.finish(change, rest))
    }

    /// The unit of the shards, if they take a change of this size.
    #[inline(always)]
    pub(super) fn unit_for(&self, change: i64) -> Option<i64> {
        Some(self.unit.load(Relaxed)).filter(|unit| change.abs() / LARGEST_CHANGE < *unit)
    }

    #[inline(always)]
    pub(super) fn add_to_total(&self, change: i64) -> Option<Rest> {
        let total = self.total.fetch_add(change, AcqRel).wrapping_add(change);
        (!self.contains(total) || self.is_review_due()).then_some(Rest::Check)
    }

    #[inline(always)]
    pub(super) fn add_on_credit(&self, change: i64, unit: i64, processor: usize) -> Option<Rest> {
        match self.add_to_shard(change, unit, processor) {
            None => Some(Rest::NotCounted),
            Some(credit) => {
                (change < 0 && credit > self.unit.load(Acquire) * CAPACITY).then_some(Rest::Reclaim)
            }
        }
    }

    /// Returns the credit that is left, if the shard has taken the change.
    #[inline(always)]
    fn add_to_shard(&self, change: i64, unit: i64, processor: usize) -> Option<i64> {
        let shard = self.shards.get(processor)?;
        let old = shard.load(Relaxed);
        let new = old - change;
        // As an unsigned number, a negative one is above any capacity.
        (new as u64 <= (unit * CAPACITY) as u64 && shard.compare_exchange(old, new, AcqRel, Relaxed).is_ok())
            .then_some(new)
    }

    /// Does the rest, and returns what `add` does.
    #[cold]
    pub(super) fn finish(&self, change: i64, rest: Rest) -> bool {
        match rest {
            Rest::NotCounted => _ = self.total.fetch_add(change, AcqRel),
            Rest::Reclaim => _ = self.reclaim_now(),
            Rest::Check => {}
        }
        self.after_change(self.total.load(Acquire), change)
    }

    /// Whether a reservation would succeed, as far as `total` tells. One that `is_entitled` may take what is held back.
    #[inline]
    pub(super) fn has_room(&self, total: i64, bytes: i64, is_entitled: bool) -> bool {
        // A negative usage does not make room for more than the limit.
        let end = total.max(0).saturating_add(bytes);
        end <= self.reservable.load(Relaxed) || end <= self.limit() && (is_entitled || !self.is_holding())
    }

    /// Whether others may not pass the first request in line, if there is one.
    #[inline]
    pub(super) fn is_holding(&self) -> bool {
        self.allowance.load(Relaxed) <= 0
    }

    #[inline]
    pub(super) fn has_line(&self) -> bool {
        self.reservable.load(Relaxed) < self.limit()
    }

    /// Whether a reservation is sure to fail.
    pub(super) fn refuses(&self, bytes: i64) -> bool {
        self.exact().is_some_and(|usage| !self.has_room(usage, bytes, false))
    }

    /// Adds bytes that must fit below `reservable`, by one atomic operation.
    #[inline(always)]
    pub(super) fn reserve_quickly(&self, bytes: i64, processor: usize) -> Option<Rest> {
        let unit = self.unit.load(Relaxed);
        if bytes < unit * LARGEST_CHANGE {
            return self.add_to_shard(bytes, unit, processor).is_none().then_some(Rest::NotCounted);
        }
        let total = self.total.load(Relaxed);
        let fits = total.max(0) <= self.reservable.load(Relaxed) - bytes;
        if !fits || self.total.compare_exchange(total, total + bytes, AcqRel, Relaxed).is_err() {
            return Some(Rest::NotCounted);
        }
        (!self.contains(total + bytes) || self.is_review_due()).then_some(Rest::Check)
    }

    /// Adds bytes to `total` if there is room for `need`, and returns what `add` does. `None`: there is not, or credit hides it.
    pub(super) fn reserve_in_total(&self, bytes: i64, need: i64, is_entitled: bool) -> Option<bool> {
        let add = |total| self.has_room(total, need, is_entitled).then(|| total + bytes);
        let total = self.total.fetch_update(AcqRel, Relaxed, add).ok()? + bytes;
        tsan::acquire(self);
        let must_settle = self.after_change(total, bytes);
        if total > self.reservable.load(Relaxed) {
            self.allowance.fetch_sub(bytes, Relaxed);
            // The next change may end a pause.
            self.countdown.store(0, Relaxed);
        }
        Some(must_settle)
    }

    /// Adds bytes if the usage is below a percentage. `serve` must follow.
    pub(super) fn add_below(&self, percent: u32, bytes: i64) -> bool {
        let mark = first_of(percent, self.limit());
        let add = |end| {
            self.total.fetch_update(AcqRel, Relaxed, |total| (total < end).then(|| total + bytes)).is_ok()
        };
        // Credit can hide room, and must be gone before the mark is crossed: others could reserve it afterwards.
        let is_added = add(mark - bytes) || self.while_exact(|| add(mark));
        tsan::acquire(self);
        is_added
    }

    #[inline(always)]
    fn contains(&self, total: i64) -> bool {
        // `high` first: a thread that sees its new value also sees the new `low`.
        total < self.high.load(Acquire) && total >= self.low.load(Acquire)
    }

    pub(super) fn is_out_of_bounds(&self) -> bool {
        !self.contains(self.total.load(Acquire))
    }

    #[inline(always)]
    fn is_review_due(&self) -> bool {
        let left = self.countdown.load(Relaxed);
        if left > 0 {
            self.countdown.store(left - 1, Relaxed);
        }
        left <= 0
    }

    /// Must follow a change of `total`, and returns what `add` does.
    #[inline]
    pub(super) fn after_change(&self, total: i64, change: i64) -> bool {
        if self.has_line() {
            // In a burst, not each change has to read the clock.
            self.countdown.store(if self.pauses.record(change < 0) { 0 } else { 30 }, Relaxed);
            return !self.contains(total);
        }
        if !self.contains(total) {
            return true;
        }
        let is_due = self.is_review_due();
        if !is_due && change.abs() >= self.unit.load(Relaxed) * LARGEST_CHANGE {
            return false;
        }
        // If the lock is taken this can wait, since the change has been counted.
        let Some(mut state) = sync::try_lock(&self.state) else { return false };
        if is_due {
            self.review(&mut state, change)
        } else {
            self.refill(change)
        }
        self.is_contended.load(Relaxed) || self.is_out_of_bounds()
    }

    /// Prepares this processor's shard for more changes like this one, and at least one opposite one. Under the lock.
    fn refill(&self, change: i64) {
        let Some(shard) = self.shards.get(sync::processor()) else { return self.countdown.store(0, Relaxed) };
        let units = if change > 0 { CAPACITY - LARGEST_CHANGE } else { LARGEST_CHANGE };
        let (credit, high) = (self.unit.load(Relaxed) * units, self.high.load(Relaxed));
        let add = |total: i64| (total.saturating_add(credit) < high).then(|| total + credit);
        if self.total.fetch_update(AcqRel, Relaxed, add).is_ok() {
            self.total.fetch_sub(shard.swap(credit, AcqRel), AcqRel);
        } else {
            // The usage has come nearer to the bound, so the shards must shrink.
            self.countdown.store(0, Relaxed);
        }
    }

    fn review(&self, state: &mut State, change: i64) {
        if self.shards.exist() {
            self.make_exact(state);
            self.shards.widen();
            self.lend(state, change);
        } else if let Some(is_contended) = state.contention.sample(sync::processor()) {
            self.countdown.store(state.contention.counts_to_next_sample(), Relaxed);
            self.is_contended.store(is_contended, Relaxed);
            if !state.keeps_percent && self.marks.contains(EVERY_STEP) {
                self.shut(state);
            }
        }
    }

    /// Goes on credit, if the shards can be large enough for changes like this one.
    fn lend(&self, state: &State, change: i64) {
        let (usage, limit) = (self.total.load(Acquire), self.limit());
        let (mut low, mut high) = (state.bounds.start, state.bounds.end.min(self.reservable.load(Relaxed)));
        if !(low..high).contains(&usage) {
            return;
        }
        let all_units = CAPACITY * (self.shards.len() as i64 + 1);
        // Shards are half full on average. The lower bound has to assume full ones, so it gets twice the distance.
        let unit_within =
            |low: i64, high: i64| (high - usage.max(0)).min((usage - low) / 2).min(MAX_BYTES) / all_units;
        let unit_without_marks = unit_within(low, high);

        let (mut percents, mut percent) = (self.marks.around(percent_of(usage, limit)), NO_PERCENT);
        if state.keeps_percent || self.marks.contains(EVERY_STEP) {
            let step = self.step_at(usage);
            percents = percents.start.max(step.start)..percents.end.min(step.end);
            percent = (step.start as i32) << 1;
        }
        (low, high) = (low.max(first_of(percents.start, limit)), high.min(first_of(percents.end, limit)));
        let unit = unit_within(low, high);
        let is_enough = change.abs() < unit * LARGEST_CHANGE;
        if !is_enough || unit < unit_without_marks / 8 {
            // Marks that cost so much count the next time only if they are asked about again.
            self.marks.clear();
        }
        if !is_enough {
            return;
        }

        self.low.store(low + unit * all_units, Release);
        self.high.store(high, Release);
        if self.contains(self.total.fetch_add(0, AcqRel)) {
            self.epoch.fetch_add(1, AcqRel);
            self.percent.store(percent | ON_CREDIT, Release);
            self.percents.store(u64::from(percents.start) << 32 | u64::from(percents.end - 1), Release);
            self.unit.store(unit, Release);
            self.countdown.store(review_period(self.shards.len()) * CREDIT_LASTS, Relaxed);
        }
    }

    /// Empties the shards, and returns the usage. The bounds stay: running calls compare them with a total with credit.
    #[cold]
    fn reclaim_now(&self) -> i64 {
        let state = sync::lock(&self.state);
        if !self.make_exact(&state) {
            self.empty_shards();
        }
        self.total.load(Acquire)
    }

    /// Reclaims the credit and postpones the review. Returns false if the count was exact.
    fn make_exact(&self, state: &State) -> bool {
        self.postpone_review();
        if self.unit.load(Relaxed) == 0 {
            return false;
        }
        self.unit.store(0, Release);
        self.empty_shards();
        self.percents.store(ALL_PERCENTS, Release);
        self.percent.store(
            if state.keeps_percent { self.percent.load(Relaxed) & !ON_CREDIT } else { NO_PERCENT },
            Release,
        );
        self.epoch.fetch_add(1, AcqRel);
        true
    }

    fn postpone_review(&self) {
        self.countdown.store(if self.has_line() { 0 } else { review_period(self.shards.len()) }, Relaxed);
    }

    fn empty_shards(&self) {
        let credit = self.shards.iter().map(|shard| shard.swap(0, AcqRel)).sum();
        self.total.fetch_sub(credit, AcqRel);
    }

    /// Runs an attempt that no credit can disturb.
    pub(super) fn while_exact(&self, attempt: impl FnOnce() -> bool) -> bool {
        let state = sync::lock(&self.state);
        self.make_exact(&state);
        attempt()
    }

    /// Changes the limit or the step, and leaves the count out of bounds until the next `settle`.
    pub(super) fn configure(&self, change: impl FnOnce(&Count)) {
        let mut state = sync::lock(&self.state);
        self.make_exact(&state);
        self.shut(&mut state);
        change(self);
    }

    fn shut(&self, state: &mut State) {
        state.bounds = 0..0;
        self.high.store(SHUT, Release);
    }

    /// Leaves the count out of bounds until the next `settle`.
    pub(super) fn invalidate(&self) {
        self.configure(|_| {});
    }

    /// Makes the count exact, and sets the bounds that `interest` asks for at this usage. Returns the usage.
    pub(super) fn settle(&self, interest: impl FnOnce(i64) -> Interest) -> i64 {
        let mut state = sync::lock(&self.state);
        self.high.store(SHUT, Release);
        self.make_exact(&state);
        let (usage, limit) = (self.total.fetch_add(0, AcqRel), self.limit());
        tsan::acquire(self);
        let interest = interest(usage);
        store_if_changed(&self.reservable, limit - interest.held_back);
        self.postpone_review();

        let (mut bounds, mut percent) = (interest.floor.max(-NEVER)..NEVER, NO_PERCENT);
        let is_watched = self.is_watched.load(Relaxed);
        // A count without shards keeps a percentage that was read, until it changes. That spares readers a division.
        let was_read = !self.shards.exist() && self.marks.contains(EVERY_STEP);
        if was_read {
            self.marks.clear();
        }
        if interest.in_percent || is_watched || was_read {
            let step = self.step_at(usage);
            bounds = bounds.start.max(first_of(step.start, limit))..first_of(step.end, limit);
            percent = (step.start as i32) << 1;
        }
        state.keeps_percent = percent != NO_PERCENT;
        if self.percent.load(Relaxed) != percent {
            self.percent.store(percent, Release);
            self.has_changed.store(is_watched, Release);
        }
        if self.has_changed.load(Relaxed) {
            bounds = Range { start: NEVER, end: SHUT };
        }
        store_if_changed(&self.low, bounds.start);
        self.high.store(bounds.end, Release);
        state.bounds = bounds;
        usage
    }
}

/// Spares the readers of a cache line a transfer. Under the lock.
fn store_if_changed(number: &AtomicI64, value: i64) {
    if number.load(Relaxed) != value {
        number.store(value, Release);
    }
}

/// Changes of `total` between two reviews of an exact count. With the review's own, that is an odd number: a host that
/// alternates between two sizes is reviewed at both.
fn review_period(shards: usize) -> i32 {
    if cfg!(loom) { 1 } else { 56 + 4 * shards as i32 }
}

#[cfg(test)]
impl Count {
    /// Checks the invariants while no call runs.
    pub(super) fn check(&self, usage: i64) {
        let state = sync::lock(&self.state);
        let [total, high, unit] = [&self.total, &self.high, &self.unit].map(|number| number.load(Relaxed));
        let credit: i64 = self.shards.iter().map(|shard| shard.load(Relaxed)).sum();
        assert_eq!(total - credit, usage, "1");
        assert!(self.shards.iter().all(|shard| (0..=unit * CAPACITY).contains(&shard.load(Relaxed))), "2");
        assert!(state.bounds.contains(&usage) && (unit == 0 || self.contains(total)), "3 and 4");
        assert!(unit == 0 || high <= self.reservable.load(Relaxed), "6");
    }
}
