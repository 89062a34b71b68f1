//! The permitted lengths of the window, and the `tick` that frees the IDs whose window has ended.

use super::Deduplicator;
use crate::error::Error;
use crate::sync;
use std::time::Duration;

/// The permitted windows. The lower bound catches a value in the wrong unit, and the upper one is within the history's
/// maximum.
pub(super) const WINDOWS: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_hours(400 * 24);

/// A tick may use this fraction of the time since the previous one, up to `MAX_TICK_NS`.
const TICK_SHARE: i64 = 32;

const MAX_TICK_NS: i64 = 3_000_000;

/// A tick reads the clock after removing this many IDs.
const IDS_PER_SLICE: usize = 512;

impl<R> Deduplicator<R> {
    /// Frees expired IDs, which light traffic would not do after a burst. Call it every 10 to 100 ms. It works for at
    /// most about 3 % of the time since the previous call, and for at most about 3 ms.
    pub fn tick(&mut self) {
        let now = self.now();
        let interval = now - std::mem::replace(&mut self.last_tick, now);
        let deadline = now + (interval / TICK_SHARE).min(MAX_TICK_NS);
        while self.ids.gc(now, IDS_PER_SLICE).more && self.now() < deadline {}
        self.open.shrink();
    }

    pub(super) fn now(&self) -> i64 {
        (sync::now() - self.start).as_nanos() as i64
    }
}

pub(crate) fn invalid_window(nanoseconds: i128) -> Error {
    Error::Invalid {
        argument: "the window in nanoseconds",
        value: nanoseconds,
        expected: "from 1 second to 400 days",
    }
}
