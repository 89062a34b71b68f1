//! The conditions that a request can wait for. Producers, store reads and low-watermark notifications share one waiting
//! mechanism, and differ only in their [`Goal`].

use crate::usage::counter::percent::{NEVER, lowest_usage_at};

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Goal {
    /// Add this many bytes, once they fit within the limit of every level.
    Reserve(i64),
    /// Add this many bytes once no level is full, even if they then exceed a limit. Such a request may take bytes that
    /// are set aside, but none are set aside for it.
    Admit(i64),
    /// Reserve `bytes` for a store read, once every level is below `start` percent and would stay within `end` percent.
    /// Bytes that are set aside for another request block this goal in the same way as they block `Reserve`. However,
    /// no bytes are ever set aside for a page.
    Page { bytes: i64, start: u32, end: u32 },
    /// Wait until the tracker where the request was made is below this percentage. No bytes are added.
    Below(i32),
}

impl Goal {
    /// Whether this goal is a reservation that is larger than `limit`, and so can never be granted.
    pub fn exceeds(self, limit: i64) -> bool {
        matches!(self, Goal::Reserve(bytes) if bytes > limit)
    }

    /// Returns how many bytes must be free at a tracker with this limit before the goal's bytes may be reserved.
    pub fn need(self, limit: i64) -> i64 {
        match self {
            Goal::Page { bytes, start, end } if limit != NEVER => {
                (limit - lowest_usage_at(start, limit) + 1).max(limit - limit * i64::from(end) / 100 + bytes)
            }
            _ => self.bytes(),
        }
    }

    /// Returns the percentage that the usage must be below for this goal's bytes to be granted, or `u32::MAX` if there
    /// is no such condition.
    pub fn start_percent(self) -> u32 {
        match self {
            Goal::Page { start, .. } => start,
            Goal::Admit(_) => 100,
            Goal::Reserve(_) | Goal::Below(_) => u32::MAX,
        }
    }

    pub fn bytes(self) -> i64 {
        match self {
            Goal::Reserve(bytes) | Goal::Admit(bytes) | Goal::Page { bytes, .. } => bytes,
            Goal::Below(_) => 0,
        }
    }
}
