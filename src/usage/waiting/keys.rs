//! What the search for the next request looks at.

/// The keys of one request at one tracker. Merged, they are those of many: each number is the one that is easiest to meet, and
/// `kinds` has the bits of all. So a condition that some request of a subtree meets is met by the subtree's keys too.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(in crate::usage) struct Keys {
    /// The bytes that must be free for a reservation.
    pub need: i64,
    /// The need of a request from a small queue, which may take bytes that are set aside.
    pub small_queue_need: i64,
    /// The size of a reservation in line, unless it is for the read of a cursor. Of several, the largest counts.
    pub producer_bytes: i64,
    /// Its place in line: its ticket, until it goes last.
    pub place: u64,
    /// The percentage that the usage has to fall below; 0: it waits for none.
    pub below: i32,
    pub kinds: u8,
}

/// The `need` of a request that reserves nothing here.
pub(in crate::usage) const NO_NEED: i64 = i64::MAX;
/// The `place` of a request that is not in line.
pub(in crate::usage) const NO_PLACE: u64 = u64::MAX;

/// It waits for space, here or at another level: the statistics show it.
pub(in crate::usage) const FOR_SPACE: u8 = 1;
/// This tracker has refused it. Only such a request has the other kinds, and numbers.
pub(in crate::usage) const QUEUED: u8 = 1 << 1;
pub(in crate::usage) const SLEEPER: u8 = 1 << 2;
pub(in crate::usage) const FUTURE: u8 = 1 << 3;
pub(in crate::usage) const ADMIT: u8 = 1 << 4;
/// A thread that has just begun to sleep, and is woken only for a slice of the limit.
pub(in crate::usage) const COALESCING: u8 = 1 << 5;
/// A `notify_below` of the host.
pub(in crate::usage) const LOW_WATERMARK: u8 = 1 << 6;

impl Keys {
    pub const NONE: Keys = Keys {
        need: NO_NEED,
        small_queue_need: NO_NEED,
        producer_bytes: 0,
        place: NO_PLACE,
        below: 0,
        kinds: 0,
    };

    pub fn merge(self, other: Keys) -> Keys {
        Keys {
            need: self.need.min(other.need),
            small_queue_need: self.small_queue_need.min(other.small_queue_need),
            producer_bytes: self.producer_bytes.max(other.producer_bytes),
            place: self.place.min(other.place),
            below: self.below.max(other.below),
            kinds: self.kinds | other.kinds,
        }
    }

    /// Whether it has any of these kinds.
    pub fn has(&self, kinds: u8) -> bool {
        self.kinds & kinds != 0
    }

    /// The keys of the same request while it is not queued here.
    pub fn dequeued(self) -> Keys {
        Keys { kinds: self.kinds & FOR_SPACE, ..Keys::NONE }
    }
}
