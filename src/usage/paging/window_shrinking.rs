//! Decides when prefetch windows shrink to free memory for a large request (`cursor/policy/window_shrinking.rs`).
//! **This matters only** in brokers whose producers `reserve` more than 5 % of a parent's limit at once.
//!
//! A producer that merely outruns its disk needs no help, because the next completed write frees memory for it. A
//! tracker cannot tell a slow write from memory that is never released, so it first lets the request wait for a *grace
//! period*. Only then do windows shrink. The tracker measures the grace period by the
//! acknowledgements of queues that borrow from the reserve pool, and ends it at the earliest of three events:
//!
//! - A second has passed since the first of these acknowledgements.
//! - The acknowledged bytes add up to half of the limit.
//! - A smaller request would fit, but has to wait because bytes are set aside for the large one.
//!
//! The grace period belongs to the tracker, not to one request. A new one starts only when a large request fits without
//! shrinking: either before the old grace period is over, or because more than 5 % of the limit was released at once.
//! So a producer does not wait through another grace period when it retries after a timeout, or after a grant that
//! required shrinking. The new grace period applies only to requests no larger than the one that fitted, so that a
//! stream of smaller requests cannot keep restarting it and starve a larger one.
//!
//! A broker that knows its workload can make windows shrink immediately or never, by choosing another
//! [`WindowShrinking`] mode. The tracker then neither reads nor updates its grace period.

use crate::sync::{self, AtomicI64, Instant, Ordering::Relaxed};
use std::time::Duration;

/// The maximum length of a grace period. It also ends once consumers have acknowledged half of the limit, but slow
/// consumers could take minutes for that, even if the request lacks only a few messages' worth of memory.
const MAX_MILLISECONDS: i64 = 1000;

/// A request or a release is large if it exceeds the limit divided by this number, as in
/// `cursor/policy/window_shrinking.rs`.
const LARGE_REQUEST_DIVISOR: i64 = 20;

fn is_large(bytes: i64, limit: i64) -> bool {
    bytes > limit / LARGE_REQUEST_DIVISOR
}

/// Controls when a tracker's queues shrink their prefetch windows to free memory for a reservation of more than 5 % of
/// the tracker's limit. See [`set_window_shrinking`](crate::Shared::set_window_shrinking).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum WindowShrinking {
    /// Windows shrink after a grace period of up to about a second, in which a pending write may complete and free
    /// enough memory. This is the default.
    #[default]
    AfterGracePeriod,
    /// Windows shrink as soon as the reservation is first in line. The reservation usually waits less, but consumers
    /// need more store reads.
    Immediately,
    /// Windows never shrink, so the reservation can starve if it does not fit beside them.
    Never,
}

impl WindowShrinking {
    /// Converts a mode that was stored with `as u8` back to the enum.
    pub(in crate::usage) fn from_byte(byte: u8) -> WindowShrinking {
        [WindowShrinking::AfterGracePeriod, WindowShrinking::Immediately, WindowShrinking::Never]
            [usize::from(byte)]
    }

    /// Counts the bytes that a borrowing queue has acknowledged, and returns whether prefetch windows should now shrink
    /// for a waiting request of `request` bytes.
    pub(in crate::usage) fn applies_after(
        self,
        acknowledged: i64,
        request: i64,
        limit: i64,
        grace: &GracePeriod,
    ) -> bool {
        is_large(request, limit)
            && match self {
                WindowShrinking::AfterGracePeriod => grace.is_over_after(acknowledged, request, limit),
                WindowShrinking::Immediately => true,
                WindowShrinking::Never => false,
            }
    }
}

/// The state of a tracker's grace period. Only the holder of the tracker's lock reads or writes it, so relaxed ordering
/// is enough. The fields are atomic because they are stored outside that mutex, in `Pool` (`reserve_pool.rs`).
/// Only the parents of queues have a `Pool`, so the fields cost no memory per queue.
pub(in crate::usage) struct GracePeriod {
    /// The bytes that borrowing queues have acknowledged in this grace period, while a large request waited.
    acknowledged: AtomicI64,
    /// The size of the largest request that has to wait for the grace period; for a larger one, windows shrink at once.
    /// `end` sets this to 0, so that no request has to wait.
    max_request: AtomicI64,
    /// The free bytes at the last call of `note_free`, or `i64::MAX` if no reservation was in line.
    last_free: AtomicI64,
    /// The time of the grace period's first acknowledgement, in milliseconds since `created_at`.
    started: AtomicI64,
    created_at: Instant,
}

impl GracePeriod {
    pub fn new() -> GracePeriod {
        GracePeriod {
            acknowledged: AtomicI64::new(0),
            max_request: AtomicI64::new(i64::MAX),
            last_free: AtomicI64::new(i64::MAX),
            started: AtomicI64::new(0),
            created_at: sync::now(),
        }
    }

    /// Records the free bytes, and renews the grace period if a large request now fits without the help of shrinking.
    /// `request` is the size of the first reservation in line, or 0 if the line is empty.
    #[inline]
    pub fn note_free(&self, request: i64, free: i64, limit: i64) {
        if free >= request
            && is_large(request, limit)
            && (self.covers(request, limit)
                || is_large(free.saturating_sub(self.last_free.load(Relaxed)), limit))
        {
            self.acknowledged.store(0, Relaxed);
            self.max_request.store(request, Relaxed);
        }
        self.last_free.store(if request > 0 { free } else { i64::MAX }, Relaxed);
    }

    /// Ends the grace period if `request`, the size of the first reservation in line, is large. `watch_for_stall` in
    /// `waiting/large_reservations.rs` calls this when the bytes set aside for that reservation block a smaller one.
    /// Unless windows shrink now, the first reservation may reach its stall timeout and lose its place in line.
    ///
    /// If the grace period was keeping windows from shrinking, this returns the time at which it would have expired, so
    /// that the caller can exclude the grace period from the stall timeout. That time can be long past, because the
    /// expiry is checked only when a queue acknowledges a message (`count`).
    pub fn note_blocking(&self, request: i64, limit: i64) -> Option<Instant> {
        if !is_large(request, limit) {
            return None;
        }
        let was_running = self.covers(request, limit) && self.acknowledged.load(Relaxed) > 0;
        self.end();
        let expiry = self.started.load(Relaxed) + MAX_MILLISECONDS;
        was_running.then(|| self.created_at + Duration::from_millis(expiry as u64))
    }

    fn is_over_after(&self, acknowledged: i64, request: i64, limit: i64) -> bool {
        if self.covers(request, limit) {
            self.count(acknowledged);
        }
        !self.covers(request, limit)
    }

    fn count(&self, acknowledged: i64) {
        let now = (sync::now() - self.created_at).as_millis() as i64;
        if self.acknowledged.fetch_add(acknowledged, Relaxed) == 0 {
            self.started.store(now, Relaxed);
        } else if now - self.started.load(Relaxed) >= MAX_MILLISECONDS {
            self.end();
        }
    }

    fn end(&self) {
        self.max_request.store(0, Relaxed);
    }

    fn covers(&self, request: i64, limit: i64) -> bool {
        self.acknowledged.load(Relaxed) < limit / 2 && request <= self.max_request.load(Relaxed)
    }
}
