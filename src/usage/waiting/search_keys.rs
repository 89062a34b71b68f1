//! The search keys by which a tracker finds the next request to grant, without scanning all that wait.
//!
//! Each node of the tree in `treap.rs` stores its request's keys, and the merged keys of its whole subtree. Merging
//! keeps the value of each field that is most likely to match a search. For example, if two requests wait for 10 and 50
//! free bytes, their merged `need` is 10, so a search with only 5 free bytes skips both.
//!
//! # Invariant
//! If any request in a subtree matches a search, the subtree's merged keys match too. A search can therefore skip every
//! subtree whose merged keys do not.

/// The search keys of one request at one tracker, or the merged keys of several requests.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(in crate::usage) struct Keys {
    /// How many bytes must be free before the reservation is retried.
    pub need: i64,
    /// Equal to `need` if the request is from a small queue, which may take bytes that are set aside. For any other
    /// request, this is `NO_NEED`.
    pub small_queue_need: i64,
    /// The size of a producer's reservation in line, or 0 for any other request. Merging keeps the largest, which
    /// decides whether prefetch windows should shrink (`paging/window_shrinking.rs`).
    pub producer_bytes: i64,
    /// The reservation's place in line, where the lowest is first. It starts as the request's ticket, a sequence number
    /// assigned at creation. A reservation that stalls gets a new, higher number, which puts it at the back.
    pub place: u64,
    /// The percentage that the usage has to fall below, or 0 if the request does not wait for a percentage.
    pub below: i32,
    /// A bit set of the flags below, such as `QUEUED`.
    pub kinds: u8,
}

/// The value of `Keys::need` for a request that does not wait to reserve bytes at this tracker. It exceeds any number
/// of free bytes, so a search by `need` never selects the request.
pub(in crate::usage) const NO_NEED: i64 = i64::MAX;
/// The `place` of a request that is not in line.
pub(in crate::usage) const NO_PLACE: u64 = u64::MAX;

/// This tracker's statistics count the request as waiting for space, whether it is queued at this level or another.
/// Low-watermark notifications, for example, do not count (`Request::is_for_space_at`).
pub(in crate::usage) const FOR_SPACE: u8 = 1;
/// The request is queued at this tracker. A request that is only registered here has `Keys::NONE`, except that its
/// `FOR_SPACE` and `OWN_ADMIT` flags may be set.
pub(in crate::usage) const QUEUED: u8 = 1 << 1;
/// The request belongs to a blocking call such as `reserve`, whose thread sleeps until the request is granted or fails.
pub(in crate::usage) const SLEEPER: u8 = 1 << 2;
/// The request belongs to a Rust future.
pub(in crate::usage) const FUTURE: u8 = 1 << 3;
/// The request's goal is `Goal::Admit`.
pub(in crate::usage) const ADMIT: u8 = 1 << 4;
/// The request's thread has slept for less than 10 ms. To save context switches, the thread is woken during that time
/// only if at least 1/64 of the limit is free.
pub(in crate::usage) const COALESCING: u8 = 1 << 5;
/// The request is a low-watermark notification, which the broker has made with `notify_below`.
pub(in crate::usage) const LOW_WATERMARK: u8 = 1 << 6;
/// The request is an asynchronous `admit` that was made at this tracker and has been refused. It may be queued at a
/// parent instead (`admit_order.rs`).
pub(in crate::usage) const OWN_ADMIT: u8 = 1 << 7;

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

    /// Whether any of the flags in `kinds` is set.
    pub fn has(&self, kinds: u8) -> bool {
        self.kinds & kinds != 0
    }

    /// Returns the keys that this request has once it is no longer queued at this tracker.
    pub fn dequeued(self) -> Keys {
        Keys { kinds: self.kinds & (FOR_SPACE | OWN_ADMIT), ..Keys::NONE }
    }
}
