//! How the oldest request at a tracker gets its memory without stopping all others. The rules know no lock and no clock.
//!
//! The oldest request has the *turn*. Others may overtake it with an *allowance* of bytes. When that is used up, all memory
//! that is freed is held back until the request fits. So it is served before the limit has turned over twice.
//!
//! But the rest may never be freed, and only waiting can tell that from a slow consumer. If others are refused beside free
//! memory, and none has been freed for four times as long as before, the turn has *stalled*, and they get a new allowance:
//!
//! | since the last stall | so probably | therefore |
//! |---|---|---|
//! | nothing was freed | consumers are slow | four times the patience |
//! | the usage has fallen further | consumers had paused | go on |
//! | only the allowance has come back | the rest is never freed | twice the allowance, half the patience |
//!
//! A request with a callback has no thread that could notice a stall. See `binds_callbacks` for when it waits all the same.

use crate::sync::Instant;
use std::time::Duration;

/// A sleeping thread is woken when this part of the limit is free, and a tracker with less than that counts as full.
pub(super) const SLICE: i64 = 64;
/// The least time for which a turn waits for memory to be freed, and a sleeping thread for a whole slice.
pub(super) const PATIENCE: Duration = Duration::from_millis(10);
/// A request that can never be served pauses the others once in so many turnovers of the limit, in the end.
const MOST_TURNOVERS: i64 = 8;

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
    pub limit: i64,
    pub free: i64,
    pub allowance: i64,
    /// The smallest other request that is queued, and the reservation that was refused just now.
    pub queued: Option<i64>,
    pub refused: Option<i64>,
}

pub(super) struct Turn {
    pub(super) ticket: u64,
    /// So many bytes must be free for the request.
    pub(super) need: i64,
    patience: Lull,
    /// The present lull, and since when others have wanted memory in it.
    lull: Lull,
    lull_since: Option<Instant>,
    /// The allowance at the last moment, and the most free memory since it has changed.
    allowance: i64,
    most_free: i64,
    /// The allowance that the last stall gave, and the most free memory at any stall.
    grant: i64,
    free_at_stall: Option<i64>,
    has_freed_since_stall: bool,
    was_full: bool,
    is_stuck: bool,
}

impl Turn {
    pub(super) fn new(ticket: u64, need: i64, allowance: i64, free: i64) -> Turn {
        Turn {
            ticket,
            need,
            patience: Lull::SHORTEST,
            lull: Lull::default(),
            lull_since: None,
            allowance,
            most_free: free,
            grant: 0,
            free_at_stall: None,
            has_freed_since_stall: false,
            was_full: false,
            is_stuck: false,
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

    /// Whether memory is held back from requests with a callback, while nobody watches the clock for them. They could
    /// then wait until the next reservation is refused, so the request must be likely to get its memory.
    pub(super) fn binds_callbacks(&self, limit: i64) -> bool {
        self.was_full && self.need <= limit / 4 && !self.is_stuck
    }

    /// Learns how fast memory is freed. Returns a new allowance if the turn has stalled.
    pub(super) fn observe(&mut self, moment: &Moment) -> Option<i64> {
        let Moment { now, limit, free, allowance, queued, refused } = *moment;
        self.was_full |=
            free <= limit / SLICE || refused.is_some_and(|bytes| bytes > free && bytes <= self.need / 2);

        let overtaken = self.allowance - allowance;
        let has_freed = free + overtaken > self.most_free;
        let waited = |since: Option<Instant>| since.map_or(Duration::ZERO, |since| now - since);
        // A queued request makes the decrease itself a moment. Without one, it may have been long ago.
        if overtaken == 0 && if has_freed { queued.is_some() } else { refused.is_some() } {
            self.lull.time = waited(self.lull_since);
        }
        if has_freed {
            self.patience = self.patience.max(self.lull.times_four());
            self.has_freed_since_stall = true;
        }
        if has_freed || overtaken != 0 {
            self.end_lull(free, allowance);
        }

        if queued.or(refused).is_some() {
            self.lull_since.get_or_insert(now);
        }
        self.lull.refusals = self.lull.refusals.saturating_add(refused.is_some().into());
        let held_up = self.room(free, allowance) + 1..=free;
        let wanted = [queued, refused].into_iter().flatten().filter(|bytes| held_up.contains(bytes)).max()?;
        let has_stalled =
            waited(self.lull_since) >= self.patience.time || self.lull.refusals > self.patience.refusals;
        has_stalled.then(|| self.stall(wanted, free, limit))
    }

    fn stall(&mut self, wanted: i64, free: i64, limit: i64) -> i64 {
        match self.free_at_stall {
            None => self.grant = self.need.min(limit / 256),
            Some(_) if !self.has_freed_since_stall => self.patience = self.patience.times_four(),
            Some(before) if free - before >= self.grant => {}
            Some(_) => {
                self.grant = (self.grant * 2).min(limit.saturating_mul(MOST_TURNOVERS));
                self.patience = self.patience.half();
                self.is_stuck = true;
            }
        }
        self.grant = self.grant.max(wanted);
        self.free_at_stall = self.free_at_stall.max(Some(free));
        self.has_freed_since_stall = false;
        self.end_lull(free, self.grant);
        self.grant
    }

    fn end_lull(&mut self, free: i64, allowance: i64) {
        (self.lull, self.lull_since) = (Lull::default(), None);
        (self.most_free, self.allowance) = (free, allowance);
    }
}
