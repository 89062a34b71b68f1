//! How long consumers pause: the longest time from any change of a tracker to a decrease.
//!
//! Decreases do not say which queue they come from, so we cannot time each consumer. Threads may overwrite each other's
//! times, which only moves the moment at which the tracker gives up.

use crate::sync::{self, Hint, Ordering::Relaxed};
use std::time::Duration;

/// In milliseconds of a clock that wraps.
#[derive(Default)]
pub(in crate::usage) struct Pauses {
    last_change: Hint,
    longest: Hint,
}

impl Pauses {
    pub fn reset(&self) {
        self.last_change.store(sync::milliseconds() as i32, Relaxed);
        self.longest.store(0, Relaxed);
    }

    /// Returns whether the clock has moved. Writes only then, so that busy threads do not contend.
    pub fn record(&self, is_decrease: bool) -> bool {
        let now = sync::milliseconds() as i32;
        let pause = now.wrapping_sub(self.last_change.load(Relaxed));
        if pause != 0 {
            self.last_change.store(now, Relaxed);
            self.longest.fetch_max(if is_decrease { pause } else { 0 }, Relaxed);
        }
        pause != 0
    }

    pub fn longest(&self) -> Duration {
        Duration::from_millis(self.longest.load(Relaxed) as u64)
    }
}
