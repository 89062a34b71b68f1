//! Makes room for a message that exceeds the first half of the reserve, and whose queue may not overdraw.
//!
//! Busy queues would take every byte that becomes free, so the group *holds* the message's bytes, as a large
//! reservation does: reads in all groups leave them alone, and acknowledgements free bytes before they repay debts. The
//! message may never fit, so a hold that frees nothing more is suspended.

use super::Memory;
use crate::sync::Ordering::Relaxed;

/// A hold continues while it frees more bytes in each period of this length.
const HOLD_TICKS: u64 = 100;
/// Otherwise, it is suspended for this long.
const PAUSE_TICKS: u64 = 900;

#[derive(Default)]
pub struct Hold {
    /// The group's part of each `SharedAccount::held`.
    bytes: i64,
    /// When the current period or pause ends, and the free bytes with which the period has begun.
    until: u64,
    free_before: i64,
}

impl Memory {
    /// Call it in each tick with the size of one waiting message. The smallest of them comes first.
    pub fn hold(&mut self, bytes: i64, now: u64) {
        let limited = self.levels.iter().map(|level| level.usage()).filter(|usage| usage.limit() > 0);
        let free = limited.map(|usage| usage.limit() as i64 - usage.used() as i64).min().unwrap_or(0);
        if now < self.hold.until {
            self.set_held(self.hold.bytes.min(bytes));
        } else if self.hold.bytes == 0 || free > self.hold.free_before {
            (self.hold.until, self.hold.free_before) = (now + HOLD_TICKS, free);
            self.set_held(bytes);
        } else {
            self.hold.until = now + PAUSE_TICKS;
            self.set_held(0);
        }
    }

    /// Call it when a queue stops waiting for an oversized message. A pause continues.
    pub fn end_hold(&mut self) {
        if self.hold.bytes > 0 {
            self.hold.until = 0;
            self.set_held(0);
        }
    }

    fn set_held(&mut self, bytes: i64) {
        let change = bytes - std::mem::replace(&mut self.hold.bytes, bytes);
        for level in self.levels.iter().filter(|_| change != 0) {
            level.account().held.fetch_add(change, Relaxed);
            if change < 0 {
                level.wake_groups();
            }
        }
    }

    pub(super) fn is_any_held(&self) -> bool {
        self.levels.iter().any(|level| level.account().held.load(Relaxed) > 0)
    }
}
