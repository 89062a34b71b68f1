//! How the oldest request at a tracker gets its memory without stopping all others. The rules know no lock and no clock.
//!
//! The oldest request has the *turn*. Others may overtake it with an *allowance* of bytes. When that is used up, all memory
//! that is freed is held back until the request fits. So it is served before twice the limit has been freed.
//!
//! That costs little while consumers stay busy with what they have. But the rest may never be freed, and only waiting can
//! tell that from a slow consumer. So the turn watches for the time of its *patience*: four times the longest *lull* between
//! two decreases. If memory is freed at less than an eighth of the rate before, the turn has *stalled*, and the others get a
//! new allowance. A *round* lasts from one stall to the next:
//!
//! | in the last round | so probably | therefore |
//! |---|---|---|
//! | nothing was freed | consumers are slow, or need more | four times the patience; after a watch of 100 ms, the allowance too |
//! | the usage has fallen further | consumers had paused | go on |
//! | only the allowance has come back | the rest is never freed | twice the allowance, half the patience |
//!
//! A fast consumer hides the lulls of a slow one. The bound does not hold then, but each time the turn's age has doubled, it
//! watches once for longer.

use crate::sync::Instant;
use std::time::Duration;

/// A thread that has just gone to sleep is woken when this part of the limit is free.
pub(super) const SLICE: i64 = 64;
/// The least patience, and the time for which a sleeping thread waits for a whole slice.
pub(super) const PATIENCE: Duration = Duration::from_millis(10);
/// The largest allowance, in limits.
const MOST_TURNOVERS: i64 = 8;
/// From this age on, a turn has long watches of a sixteenth of its age, up to the longest.
const FIRST_LONG_WATCH: Duration = Duration::from_secs(2);
const LONGEST_WATCH: Duration = Duration::from_secs(3);

/// A time in which nothing is freed. Refusals measure it too: a host that polls should not be refused for 10 ms.
#[derive(Clone, Copy, Default)]
struct Lull {
    time: Duration,
    refusals: u32,
}

impl Lull {
    const SHORTEST: Lull = Lull { time: PATIENCE, refusals: 64 };
    const LONGEST: Lull = Lull { time: Duration::from_secs(10), refusals: 1 << 28 };

    fn max(self, other: Lull) -> Lull {
        Lull { time: self.time.max(other.time), refusals: self.refusals.max(other.refusals) }
    }

    fn times_four(self) -> Lull {
        let refusals = self.refusals.saturating_mul(4).min(Lull::LONGEST.refusals);
        Lull { time: (self.time * 4).min(Lull::LONGEST.time), refusals }
    }

    fn half(self) -> Lull {
        Lull { time: self.time / 2, refusals: self.refusals / 2 }.max(Lull::SHORTEST)
    }
}

/// A tracker at one moment.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    pub now: Instant,
    pub free: i64,
    /// Falls with each reservation that overtakes, also below 0.
    pub allowance: i64,
}

impl Moment {
    fn freed_since(self, earlier: Moment) -> i64 {
        (self.free - earlier.free).saturating_add(earlier.allowance.saturating_sub(self.allowance))
    }
}

pub(super) struct Turn {
    pub(super) ticket: u64,
    /// So many bytes must be free for the request.
    pub(super) need: i64,
    since: Instant,
    patience: Lull,
    /// The present lull. It begins when others want memory.
    lull: Lull,
    lull_start: Moment,
    is_wanted: bool,
    round_start: Moment,
    /// Bytes freed per second: the highest average of a round, halved at each stall.
    usual_rate: f64,
    /// Since when others have been held up, and what was free then.
    watch: Option<(Instant, i64)>,
    /// A watch that begins at this age or later is a long one.
    long_watch_at: Duration,
    /// The allowance that the last stall gave, or 0, and the most free memory at any stall.
    grant: i64,
    free_at_stall: i64,
    /// The bytes that have overtaken the request, and how many must have before it binds callbacks again.
    overtaken: i64,
    binds_from: i64,
}

impl Turn {
    pub(super) fn new(ticket: u64, need: i64, moment: Moment) -> Turn {
        Turn {
            ticket,
            need,
            since: moment.now,
            patience: Lull::SHORTEST,
            lull: Lull::default(),
            lull_start: moment,
            is_wanted: false,
            round_start: moment,
            usual_rate: 0.0,
            watch: None,
            long_watch_at: FIRST_LONG_WATCH,
            grant: 0,
            free_at_stall: 0,
            overtaken: 0,
            binds_from: 0,
        }
    }

    /// The first allowance. A context switch costs more than a message, so a thread that has just gone to sleep gives more.
    pub(super) fn first_allowance(need: i64, limit: i64, is_new_sleeper: bool) -> i64 {
        if is_new_sleeper { limit / 4 } else { (need - limit / SLICE).max(0) / 4 }
    }

    /// The largest reservation that may overtake the request.
    pub(super) fn room(&self, free: i64, allowance: i64) -> i64 {
        (free - self.need).max(free.min(allowance))
    }

    /// Whether memory is held back from requests with a callback, while no thread could notice a stall for them. The
    /// request must be all but sure to get its memory: it is tiny, or small and overtaken by half of the limit.
    pub(super) fn binds_callbacks(&self, limit: i64) -> bool {
        let is_starving = self.overtaken > limit / 2;
        self.overtaken >= self.binds_from && self.need <= limit / if is_starving { 16 } else { SLICE }
    }

    /// Measures the lulls in which another request is queued, or reservations are refused.
    pub(super) fn observe(&mut self, moment: Moment, is_queued: bool, is_refused: bool) {
        let has_freed = moment.freed_since(self.lull_start) > 0;
        let was_overtaken = moment.allowance != self.lull_start.allowance;
        self.overtaken = self.overtaken.saturating_add(self.lull_start.allowance - moment.allowance);
        // A queued request makes the decrease itself a moment. Without one, it may have been long ago.
        let lasted_until_now = if has_freed { is_queued } else { is_refused };
        if self.is_wanted && !was_overtaken && lasted_until_now {
            self.lull.time = moment.now - self.lull_start.now;
        }
        if has_freed {
            self.patience = self.patience.max(self.lull.times_four());
        }
        if has_freed || was_overtaken || !self.is_wanted {
            (self.lull, self.lull_start, self.is_wanted) = (Lull::default(), moment, is_queued || is_refused);
        }
        self.lull.refusals = self.lull.refusals.saturating_add(is_refused.into());
    }

    /// Another request for `wanted` bytes would fit, were it not for the turn. Returns a new allowance if that has stalled.
    pub(super) fn hold_up(&mut self, moment: Moment, wanted: i64, limit: i64) -> Option<i64> {
        let (start, free_at_start) = *self.watch.get_or_insert((moment.now, moment.free));
        let (age, watched) = (start - self.since, moment.now - start);
        if age >= self.long_watch_at {
            if watched < (age / 16).min(LONGEST_WATCH) {
                return None;
            }
            self.long_watch_at = 2 * age;
        }
        let has_dried_up = self.lull.refusals > self.patience.refusals
            || moment.now - self.lull_start.now >= self.patience.time;
        if !has_dried_up && watched < self.patience.time {
            return None;
        }
        if !has_dried_up && self.keeps_pace(moment, moment.free - free_at_start, watched) {
            self.watch = Some((moment.now, moment.free));
            return None;
        }
        self.learn_from_stall(moment, watched, limit);
        self.grant = self.grant.min(limit.saturating_mul(MOST_TURNOVERS)).max(wanted);
        self.begin_round(Moment { allowance: self.grant, ..moment });
        Some(self.grant)
    }

    /// Whether a watch has freed memory at a fair part of the usual rate. That is unknown until somebody has overtaken.
    fn keeps_pace(&mut self, moment: Moment, freed: i64, watched: Duration) -> bool {
        let rate = |bytes: i64, time: Duration| bytes.max(0) as f64 / time.as_secs_f64();
        let in_round = rate(moment.freed_since(self.round_start), moment.now - self.round_start.now);
        self.usual_rate = self.usual_rate.max(in_round);
        self.overtaken > 0 && rate(freed, watched) > self.usual_rate / 8.0
    }

    fn learn_from_stall(&mut self, moment: Moment, watched: Duration, limit: i64) {
        if self.grant == 0 {
            self.grant = self.need.min(limit / 256);
        } else if moment.freed_since(self.round_start) <= 0 {
            self.patience = self.patience.times_four();
            self.grant = self.grant.saturating_mul(if watched > 10 * PATIENCE { 4 } else { 1 });
        } else if moment.free - self.free_at_stall < self.grant {
            (self.grant, self.patience) = (self.grant.saturating_mul(2), self.patience.half());
            // With a negative allowance, callbacks were overtaking, and the watch has shown nothing about them.
            if moment.allowance >= 0 && self.binds_callbacks(limit) {
                self.binds_from = self.overtaken.saturating_add(limit.saturating_mul(MOST_TURNOVERS));
            }
        }
        self.usual_rate /= 2.0;
        self.free_at_stall = self.free_at_stall.max(moment.free);
    }

    /// Must follow each new allowance.
    pub(super) fn begin_round(&mut self, moment: Moment) {
        (self.round_start, self.watch) = (moment, None);
        (self.lull, self.lull_start, self.is_wanted) = (Lull::default(), moment, false);
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    const LIMIT: i64 = 6400;

    /// A broker on a clock of its own. Every 10 ms, its producers take what they may.
    #[derive(Clone, Copy, Debug, Default)]
    struct Broker {
        never_freed: i64,
        /// A queue that is kept at this size. Its consumer frees a batch after each pause.
        slow: i64,
        batch: i64,
        pause_ms: u64,
        /// Another queue gets so many messages each time, and frees them at once.
        fast: i64,
        polls: bool,
    }

    impl Broker {
        /// Returns what has been freed, and whether the request has fitted.
        fn play(self, need: i64, seconds: u64) -> (i64, bool) {
            let (start, full) = (Instant::now(), LIMIT - self.never_freed - self.slow);
            let mut at =
                Moment { now: start, free: full, allowance: Turn::first_allowance(need, LIMIT, false) };
            let (mut turn, mut freed) = (Turn::new(1, need, at), 0);
            for ms in (10..=1000 * seconds).step_by(10) {
                let batch =
                    if ms % self.pause_ms == 0 { self.batch.min(self.slow + full - at.free) } else { 0 };
                (at.now, at.free) = (start + Duration::from_millis(ms), at.free + batch);
                if at.free >= need {
                    return (freed, true);
                }
                turn.observe(at, !self.polls && turn.room(at.free - batch, at.allowance) == 0, false);
                let slow = turn.room(at.free, at.allowance).min(at.free - full);
                (at.free, at.allowance) = (at.free - slow, at.allowance - slow);
                let fast = turn.room(at.free, at.allowance).min(self.fast);
                (freed, at.allowance) = (freed + batch + fast, at.allowance - fast);
                if turn.room(at.free, at.allowance) == 0 {
                    turn.observe(at, !self.polls, self.polls);
                    if at.free > 0 {
                        at.allowance = turn.hold_up(at, 1, LIMIT).unwrap_or(0);
                    }
                }
            }
            (freed, false)
        }
    }

    #[test]
    fn slow_consumers_are_told_from_memory_that_is_never_freed() {
        for polls in [false, true] {
            for (batch, pause_ms) in [(1, 10), (1, 50), (10, 300), (100, 2000), (1000, 100), (1000, 5000)] {
                let broker = Broker { slow: LIMIT, batch, pause_ms, polls, ..Broker::default() };
                let twenty_turnovers = (20 * LIMIT / batch) as u64 * pause_ms / 1000;
                for need in [4, 200, 3000, LIMIT] {
                    let (freed, has_fitted) = broker.play(need, twenty_turnovers);
                    assert!(has_fitted && freed <= 2 * LIMIT, "{broker:?} {need}: {freed}");
                }
                let (freed, _) =
                    Broker { never_freed: 4000, slow: 2400, ..broker }.play(3000, twenty_turnovers);
                assert!(freed >= 10 * LIMIT, "{broker:?}: {freed}");
            }
        }
    }

    #[test]
    fn a_drip_does_not_stop_fast_traffic() {
        for polls in [false, true] {
            let broker = Broker { never_freed: 4000, slow: 2000, batch: 1, pause_ms: 10, fast: 200, polls };
            let (freed, _) = broker.play(3000, 15);
            assert!(freed > 200 * 1500 * 3 / 4, "{freed}");
            // A tiny request has no first allowance.
            let broker = Broker { never_freed: 6000, slow: 370, fast: 30, pause_ms: 10, ..broker };
            assert!(broker.play(LIMIT / SLICE, 15).0 > 70, "{broker:?}");
        }
    }

    #[test]
    fn fast_traffic_does_not_hide_a_slow_consumer_for_good() {
        for (polls, pause_ms) in [(false, 200), (true, 200), (false, 1000), (true, 1000)] {
            let broker = Broker { never_freed: 0, slow: 4000, batch: 500, pause_ms, fast: 1000, polls };
            assert!(broker.play(3000, 90).1, "{broker:?}");
        }
    }

    #[test]
    fn a_transaction_that_frees_nothing_before_its_end_gets_the_free_memory() {
        let (start, mut at) = (Instant::now(), Moment { now: Instant::now(), free: 2400, allowance: 0 });
        let mut turn = Turn::new(1, 3000, at);
        while at.free > 800 {
            at.now += PATIENCE;
            at.free -= turn.hold_up(at, 1, LIMIT).unwrap_or(0);
        }
        assert!(at.now - start < Duration::from_secs(5));
    }
}
