//! Measures how long consumers pause, so that `waiting/large_reservations.rs` can tell slow consumers from stalled
//! ones.
//!
//! A decrease does not say which queue it comes from, so we cannot time each consumer. A pause is instead the time from
//! any change of the tracker to a decrease that directly follows it. Threads record these times without a lock, and may
//! overwrite each other's values, which only affects the estimated stall timeout.

use crate::sync::{self, Hint, Ordering::Relaxed};
use std::time::Duration;

/// Both fields are in milliseconds. The clock, `sync::milliseconds`, wraps around.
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

    /// Records a change of the usage, and returns whether the clock has advanced since the previous change. The fields
    /// are written only if the clock has advanced, so that busy threads do not contend on them.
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
