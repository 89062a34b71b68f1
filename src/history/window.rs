//! The length of the window, and the insertion times that count as expired, also after the clock has restarted.

use super::History;
use super::log::LATEST;
use crate::error::{Error, Result};

/// The longest window in nanoseconds, about 417 days. Longer windows are capped at this value.
pub(super) const MAX_WINDOW: i64 = 1 << 55;

/// A key whose time is more than a window plus this much ahead of `now` counts as expired, because the clock must have
/// wrapped or restarted.
const DAY: i64 = 86_400_000_000_000;

impl History {
    /// Changes the window, including that of the keys that are already stored. Keys that have been removed do not
    /// return.
    ///
    /// If a key's window had already ended when it was added, the history may have stored a later insertion time for
    /// it. A longer window can revive such a key, so set the window before you recover old messages.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the window is negative.
    pub fn set_window(&mut self, window_ns: i64) -> Result<()> {
        if window_ns < 0 {
            let (argument, expected) = ("window_ns", "0 or more");
            return Err(Error::Invalid { argument, value: window_ns.into(), expected });
        }
        self.window = window_ns.min(MAX_WINDOW);
        self.log.set_window(self.window);
        Ok(())
    }

    /// Returns the insertion time up to which remembered keys have expired.
    #[inline(always)]
    pub(super) fn deadline(&self, now: i64) -> i64 {
        if self.window == 0 { LATEST } else { now.max(i64::MIN + self.window) - self.window }
    }

    /// Returns the insertion time after which remembered keys count as expired too, because the clock has restarted.
    pub(super) fn horizon(&self, now: i64) -> i64 {
        now.saturating_add(self.window + DAY)
    }
}
