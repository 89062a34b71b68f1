//! How the first request in line gets its memory without stopping all others.
//!
//! 1. Later requests may pass the first one, until a smaller one does not fit either, or they have taken half of the limit.
//! 2. Then freed memory is held for the first one.
//! 3. If that keeps others waiting, and the usage does not fall for four times the longest recent pause, the hold has
//!    *stalled*: the request goes last, and nothing is held for a while.
//! 4. Only a clock notices a stall, so without one, callbacks are held up only for a small request at a crowded tracker.
//!
//! `begin` has two exceptions to the half in rule 1: for a request that has stalled, and for one from another level.
//! Reservations pass without the tracker's lock, by using up `Count::allowance`. Memory is held while none is left.

use super::count::Count;
use crate::sync::{self, Instant, Ordering::Relaxed};
use std::time::Duration;

pub(super) const SHORTEST_STALL: Duration = Duration::from_millis(10);
const LONGEST_STALL: Duration = Duration::from_secs(10);
/// After a stall, nothing is held for this many times as long as it took to notice.
const REST: u32 = 20;
const LONGEST_TICK: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct Fairness {
    pub first: Option<First>,
    rest_until: Option<Instant>,
}

/// The first request in line.
pub(super) struct First {
    pub ticket: u64,
    pub place: i64,
    pub bytes: i64,
    /// A smaller request did not fit either.
    is_crowded: bool,
    /// The most free memory during the hold, and since when. Bytes that are added and freed again are no progress.
    progress: Option<(i64, Instant)>,
}

impl Fairness {
    /// Another request is first now. `has_moved`: it has waited at another level before.
    pub fn begin(&mut self, ticket: u64, place: i64, bytes: i64, has_moved: bool, count: &Count) {
        let allowance = if place != ticket as i64 {
            // It has stalled before, and probably will again.
            count.limit().saturating_mul(4)
        } else if has_moved {
            // Those who passed it here would take its room at the other level, and send it back and forth.
            0
        } else {
            count.limit() / 2
        };
        count.allowance.store(allowance, Relaxed);
        if self.first.replace(First { ticket, place, bytes, is_crowded: false, progress: None }).is_none() {
            count.pauses.reset();
        }
    }

    /// Applies rules 1 to 3, while others want at least `wanted` bytes. Returns the ticket of a request that goes last.
    pub fn update(&mut self, free: i64, wanted: i64, count: &Count) -> Option<u64> {
        let first = self.first.as_mut().filter(|first| free < first.bytes)?;
        self.rest_until.take_if(|end| sync::now() >= *end);
        if self.rest_until.is_some() {
            count.allowance.fetch_max(count.limit() / 2, Relaxed);
        } else if free < wanted && wanted < first.bytes {
            first.is_crowded = true;
            count.allowance.store(0, Relaxed);
        }
        if !count.is_holding() {
            return None;
        }
        let now = sync::now();
        first.progress.take_if(|(most_free, _)| free > *most_free);
        let (_, since) = *first.progress.get_or_insert((free, now));
        let timeout = (4 * count.pauses.longest()).clamp(SHORTEST_STALL, LONGEST_STALL);
        if wanted > free || now - since < timeout {
            return None;
        }
        self.rest_until = Some(now + REST * (now - since).min(timeout + LONGEST_TICK));
        self.first.take().map(|first| first.ticket)
    }
}

impl First {
    /// Rule 4.
    pub fn holds_without_clock(&self, limit: i64) -> bool {
        self.is_crowded && self.bytes <= limit / 16
    }
}
