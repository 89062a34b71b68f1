//! Makes room for a message that exceeds the first half of the reserve, and whose queue may not overdraw.
//!
//! Busy queues would take every byte that becomes free, so the group *holds* the message's bytes, as a large
//! reservation does: reads in all groups leave them alone, and acknowledgements free bytes before they repay debts. The
//! message may never fit, so a hold that frees nothing more is suspended.

use super::{Level, Memory};
use crate::sync::Ordering::Relaxed;

/// A hold continues while it frees more bytes in each period of this length.
const HOLD_TICKS: u64 = 100;
/// Otherwise, it is suspended for this long.
const PAUSE_TICKS: u64 = 900;

#[derive(Default)]
pub struct Hold {
    bytes: i64,
    is_paused: bool,
    /// When the current period or pause ends, or 0, and the free bytes with which the period has begun.
    until: u64,
    free_before: i64,
}

impl Level {
    fn free_bytes(&self) -> i64 {
        match self.usage().limit() {
            0 => i64::MAX,
            limit => limit as i64 - self.usage().used() as i64,
        }
    }
}

impl Memory {
    /// Call it in each tick with the size of one waiting message. The smallest of them comes first.
    pub fn hold(&mut self, bytes: i64, now: u64) {
        let (hold, free) = (&mut self.hold, self.levels.iter().map(Level::free_bytes).min().unwrap_or(0));
        if now >= hold.until {
            let is_new = hold.is_paused || hold.until == 0 || now > hold.until + HOLD_TICKS;
            hold.is_paused = !is_new && free <= hold.free_before;
            hold.until = now + if hold.is_paused { PAUSE_TICKS } else { HOLD_TICKS };
            hold.free_before = free;
        }
        let smallest = if hold.bytes > 0 { hold.bytes.min(bytes) } else { bytes };
        self.set_held(if self.hold.is_paused { 0 } else { smallest });
    }

    /// Call it when a queue stops waiting for an oversized message. One that gives up may be back soon, so its period
    /// continues.
    pub fn end_hold(&mut self, has_bytes: bool) {
        if has_bytes && !self.hold.is_paused {
            self.hold.until = 0;
        }
        self.set_held(0);
    }

    /// Nothing is held above a tenant that lacks the bytes, where it would only hold up the other tenants.
    fn set_held(&mut self, mut bytes: i64) {
        self.hold.bytes = bytes;
        for level in &mut self.levels {
            let change = bytes - std::mem::replace(&mut level.held, bytes);
            level.account().held.fetch_add(change, Relaxed);
            if change < 0 {
                level.wake_groups();
            }
            if level.free_bytes() < bytes {
                bytes = 0;
            }
        }
    }

    pub(super) fn is_any_held(&self) -> bool {
        self.levels.iter().any(|level| level.account().held.load(Relaxed) > 0)
    }
}
