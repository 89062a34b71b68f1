//! What a request waits for.

use crate::usage::counter::percent::{NEVER, lowest_usage_at};

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Goal {
    /// To add so many bytes on all levels.
    Reserve(i64),
    /// That no level is full, and then to add bytes, even if they exceed the limit. It takes bytes that are set aside,
    /// and none are set aside for it.
    Admit(i64),
    /// To reserve bytes while all levels are below the percentage `start`, and stay within `end` with them. It leaves
    /// bytes that are set aside, and none are set aside for it.
    Page { bytes: i64, start: u32, end: u32 },
    /// That the tracker where the request was made is below a percentage.
    Below(i32),
}

impl Goal {
    /// Whether it can never be reached with this limit.
    pub fn exceeds(self, limit: i64) -> bool {
        matches!(self, Goal::Reserve(bytes) if bytes > limit)
    }

    /// How much of a limit must be free for a reservation.
    pub fn need(self, limit: i64) -> i64 {
        match self {
            Goal::Page { bytes, start, end } if limit != NEVER => {
                (limit - lowest_usage_at(start, limit) + 1).max(limit - limit * i64::from(end) / 100 + bytes)
            }
            _ => self.bytes(),
        }
    }

    /// The percentage from which it is out of reach.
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
