//! How credit moves between `total` and the shards. All of it happens under the counter's lock.

use super::percent::{EVERY_STEP, lowest_usage_at, percent_of};
use super::{ALL_PERCENTS, CAPACITY, Counter, LARGEST_CHANGE, MAX_BYTES, NO_PERCENT, SHARDED, State};
use crate::sync::{self, Ordering::*};

/// On credit, a review is due so many times later.
const SHARDED_PERIOD_FACTOR: i32 = 16;

impl Counter {
    /// Prepares this processor's shard for more changes like this one, and at least one opposite one.
    pub(super) fn refill(&self, change: i64) {
        let Some(shard) = self.shards.get(sync::processor()) else { return self.countdown.store(0, Relaxed) };
        let units = if change > 0 { CAPACITY - LARGEST_CHANGE } else { LARGEST_CHANGE };
        let (precharge, high) = (self.unit.load(Relaxed) * units, self.high.load(Relaxed));
        let add = |total: i64| (total.saturating_add(precharge) < high).then(|| total + precharge);
        if self.total.fetch_update(AcqRel, Relaxed, add).is_ok() {
            self.total.fetch_sub(shard.swap(precharge, AcqRel), AcqRel);
        } else {
            // The usage has come nearer to the bound, so the shards must shrink.
            self.countdown.store(0, Relaxed);
        }
    }

    pub(super) fn rebalance(&self, state: &mut State, change: i64) {
        if self.shards.exist() {
            self.make_exact(state);
            self.shards.widen();
            self.try_enter_sharded_mode(state, change);
        } else if let Some(is_contended) = state.contention.sample(sync::processor()) {
            self.countdown.store(state.contention.counts_to_next_sample(), Relaxed);
            self.is_contended.store(is_contended, Relaxed);
            if !state.caches_percent && self.thresholds.contains(EVERY_STEP) {
                self.invalidate_bounds(state);
            }
        }
    }

    /// Goes on credit, if the shards can be large enough for changes like this one.
    fn try_enter_sharded_mode(&self, state: &State, change: i64) {
        let (usage, limit) = (self.total.load(Acquire), self.limit());
        let (mut low, mut high) = (state.bounds.start, state.bounds.end.min(self.reservable.load(Relaxed)));
        if !(low..high).contains(&usage) {
            return;
        }
        let all_units = CAPACITY * (self.shards.len() as i64 + 1);
        // Shards are half full on average. The lower bound has to assume full ones, so it gets twice the distance.
        let unit_within =
            |low: i64, high: i64| (high - usage.max(0)).min((usage - low) / 2).min(MAX_BYTES) / all_units;
        let unit_without_thresholds = unit_within(low, high);

        let (mut percents, mut percent) = (self.thresholds.around(percent_of(usage, limit)), NO_PERCENT);
        if state.caches_percent || self.thresholds.contains(EVERY_STEP) {
            let step = self.step_at(usage);
            percents = percents.start.max(step.start)..percents.end.min(step.end);
            percent = (step.start as i32) << 1;
        }
        (low, high) =
            (low.max(lowest_usage_at(percents.start, limit)), high.min(lowest_usage_at(percents.end, limit)));
        let unit = unit_within(low, high);
        let is_enough = change.abs() < unit * LARGEST_CHANGE;
        if !is_enough || unit < unit_without_thresholds / 8 {
            // Marks that cost so much count the next time only if they are asked about again.
            self.thresholds.clear();
        }
        if !is_enough {
            return;
        }

        debug_assert!(high <= self.reservable.load(Relaxed) && self.unit.load(Relaxed) == 0, "invariant 6");
        self.low.store(low + unit * all_units, Release);
        self.high.store(high, Release);
        if self.is_in_bounds(self.total.fetch_add(0, AcqRel)) {
            self.epoch.fetch_add(1, AcqRel);
            self.percent.store(percent | SHARDED, Release);
            self.percents.store(u64::from(percents.start) << 32 | u64::from(percents.end - 1), Release);
            self.unit.store(unit, Release);
            self.countdown.store(rebalance_period(self.shards.len()) * SHARDED_PERIOD_FACTOR, Relaxed);
        }
    }

    /// Empties the shards, and returns the usage. The bounds stay: running calls compare them with a total with credit.
    #[cold]
    pub(super) fn drain_and_read(&self) -> i64 {
        let state = sync::lock(&self.state);
        if !self.make_exact(&state) {
            self.drain_shards();
        }
        self.total.load(Acquire)
    }

    /// Reclaims the credit and postpones the review. Returns false if the counter was exact.
    pub(super) fn make_exact(&self, state: &State) -> bool {
        self.postpone_rebalance();
        if self.unit.load(Relaxed) == 0 {
            return false;
        }
        self.unit.store(0, Release);
        self.drain_shards();
        self.percents.store(ALL_PERCENTS, Release);
        self.percent.store(
            if state.caches_percent { self.percent.load(Relaxed) & !SHARDED } else { NO_PERCENT },
            Release,
        );
        self.epoch.fetch_add(1, AcqRel);
        true
    }

    pub(super) fn postpone_rebalance(&self) {
        self.countdown.store(
            if self.has_reservation_in_line() { 0 } else { rebalance_period(self.shards.len()) },
            Relaxed,
        );
    }

    fn drain_shards(&self) {
        let precharge = self.shards.iter().map(|shard| shard.swap(0, AcqRel)).sum();
        self.total.fetch_sub(precharge, AcqRel);
    }

    /// Runs an attempt that no credit can disturb.
    pub(in crate::usage) fn while_exact(&self, attempt: impl FnOnce() -> bool) -> bool {
        let state = sync::lock(&self.state);
        self.make_exact(&state);
        attempt()
    }
}

/// Changes of `total` between two reviews of an exact counter. With the review's own, that is an odd number: a host that
/// alternates between two sizes is reviewed at both.
fn rebalance_period(shards: usize) -> i32 {
    if cfg!(loom) { 1 } else { 56 + 4 * shards as i32 }
}
