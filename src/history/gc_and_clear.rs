//! Removes expired keys, and implements `clear`. Every insertion removes a few expired keys, and `gc` removes the rest.

use super::History;
use super::index::Index;
use super::log::LATEST;
use allocator_api2::vec::Vec;

/// An insertion removes up to this many expired keys. One would keep pace with the insertions, and the others catch up
/// after a burst.
const PER_INSERT: usize = 4;
/// An insertion removes a further expired key only if it may still move this many records and index items. That covers
/// the removal itself, and the work that the insertion has to do after its cleanup.
const MAX_REMAINING_MOVES: u32 = 224;
/// If the history has at most this many keys, `clear` removes them one by one, and keeps their memory for reuse.
const MAX_CLEARED_IN_PLACE: u32 = 256;
/// In a larger history, `clear` stops once it has freed this many bytes, or `ALLOCATIONS_AT_ONCE` chunks and segments.
/// Later calls free the rest.
const BYTES_AT_ONCE: u64 = 1 << 20;
const ALLOCATIONS_AT_ONCE: usize = 1024;
/// `gc` frees one of the chunks or segments that `clear` has left for every this many records that it may visit.
const VISITS_PER_FREE: usize = 8;

/// The result of [`History::gc`].
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Cleaned {
    /// The number of keys that the call has removed.
    pub removed: usize,
    /// Whether the cleanup is not finished, and you should call again.
    pub more: bool,
}

impl History {
    /// Visits up to `max` old records, and removes expired keys. Call it from a timer on every history, because
    /// occasional inserts remove too few keys after a burst. Repeat the call until [`more`](Cleaned::more) is false or
    /// a few milliseconds have passed, since one call per tick falls behind too. If no message has arrived since the
    /// last call, or for a nonzero window, it also frees the memory that is kept for the next burst.
    pub fn gc(&mut self, now: i64, max: usize) -> Cleaned {
        let (deadline, end) = (self.deadline(now), self.log.end_marker());
        let is_idle =
            self.end_at_gc.replace(end) == Some(end) || (self.window > 0 && self.latest <= deadline);
        self.set_time(now);
        let (mut removed, mut is_shrinking) = (0, is_idle);
        for _ in 0..max {
            // The limit on moves applies to each visited record separately, as if it were a call of its own.
            self.moves.restart();
            // Brokers rely on old live messages counting toward `max`, as they do in BlazingMQ's map.
            if self.log.visit_live(deadline) {
                continue;
            }
            if let Some(deadline) = self.next_expired(now) {
                self.remove_expired(deadline);
                removed += 1;
            } else if !is_shrinking {
                break;
            }
            is_shrinking = is_idle && self.index.trim(&mut self.moves);
        }
        let has_cleared = (0..=max / VISITS_PER_FREE).all(|_| self.free_cleared());
        let more =
            has_cleared || self.next_expired(now).is_some() || (is_shrinking && self.index.is_oversized());
        if is_idle && !more {
            self.moves.restart();
            self.log.trim(self.index.len(), &mut self.moves);
            self.index.trim_overflow();
            self.restored_live = Vec::new_in(self.heap.clone());
        }
        Cleaned { removed, more }
    }

    /// Does an insertion's share of the cleanup.
    #[inline(always)]
    pub(super) fn clean(&mut self, now: i64) {
        self.set_time(now);
        let deadline = self.deadline(now);
        if self.log.has_expired(deadline) {
            self.remove_expired(deadline);
        }
        if self.log.has_expired(deadline) || !self.cleared.is_empty() || now < self.after_wrap.end {
            self.catch_up(now);
        }
    }

    #[cold]
    fn catch_up(&mut self, now: i64) {
        self.free_cleared();
        for _ in 1..PER_INSERT {
            let Some(deadline) = self.next_expired(now).filter(|_| self.moves.allow(MAX_REMAINING_MOVES))
            else {
                break;
            };
            self.remove_expired(deadline);
        }
    }

    /// Returns the deadline to pass to `remove_expired`, or `None` if no key has expired.
    fn next_expired(&mut self, now: i64) -> Option<i64> {
        Some(self.deadline(now)).filter(|deadline| self.log.has_expired(*deadline)).or_else(|| {
            let first = self.after_wrap.contains(&now).then(|| self.log.seek_first_remembered())?;
            (self.horizon(now) < first && first <= LATEST).then_some(first)
        })
    }

    #[inline(always)]
    fn set_time(&mut self, now: i64) {
        // Cleanup removes the keys of a chunk in order. So if the clock has jumped back by more than a window, start a
        // new chunk, or new keys would wait behind one whose time is far in the future.
        if now < self.latest {
            std::hint::cold_path();
            if self.window > 0 && now < self.deadline(self.latest) {
                self.log.seal_tail();
            }
            if self.horizon(now) < self.latest {
                // Remove the old clock's keys only once the new clock has run for a window, so that a single wrong time
                // does not cause any key to be forgotten.
                self.after_wrap = now + self.window..self.after_wrap.end.max(self.latest);
            }
        }
        self.latest = now;
    }

    #[inline(always)]
    fn remove_expired(&mut self, deadline: i64) {
        let History { log, index, hash, moves, .. } = self;
        let expired = log.pop_expired(
            deadline,
            moves,
            hash,
            #[inline(always)]
            |hash| index.prefetch(index.home(hash)),
        );
        if let Some((hash, record)) = expired {
            index.remove(index.home(hash), record, moves);
        }
    }

    /// Enforces `max_remembered` after a key has become remembered, by removing the oldest one if necessary.
    #[inline(always)]
    pub(super) fn limit_remembered(&mut self) {
        if self.remembered() > self.max_remembered {
            self.forget_oldest();
        }
    }

    #[cold]
    fn forget_oldest(&mut self) {
        let mut deadline = self.deadline(self.latest);
        if !self.log.has_expired(deadline) {
            deadline = self.log.seek_first_remembered();
            self.forgotten_early += 1;
        }
        self.remove_expired(deadline);
    }

    /// Removes all messages, live and remembered. Large amounts of memory are freed in small steps, by later
    /// insertions and by [`gc`](Self::gc). Delete your saved keys too, or they return after a restart.
    pub fn clear(&mut self) {
        if self.index.len() > MAX_CLEARED_IN_PLACE {
            return self.replace_log_and_index();
        }
        while self.log.live_len > 0 && self.next(None).is_some_and(|entry| self.forget(entry).is_ok()) {}
        for _ in 0..self.index.len() {
            self.moves.restart();
            self.remove_expired(LATEST);
        }
    }

    #[cold]
    fn replace_log_and_index(&mut self) {
        let log = self.log.take();
        let index = std::mem::replace(&mut self.index, Index::new(&self.heap));
        // If the list cannot grow, the old log and index are dropped here, which frees all their memory at once.
        if self.cleared.try_reserve(1).is_ok() {
            self.cleared.push((log, index));
        }
        let goal = self.heap.bytes().saturating_sub(BYTES_AT_ONCE);
        for _ in 0..ALLOCATIONS_AT_ONCE {
            if !self.free_cleared() || self.heap.bytes() <= goal {
                break;
            }
        }
    }

    /// Frees one chunk or segment that `clear` has left, and returns whether more remain.
    fn free_cleared(&mut self) -> bool {
        let Some((log, index)) = self.cleared.last_mut() else { return false };
        if !log.free_some() && !index.free_some() {
            self.cleared.pop();
        }
        if self.cleared.is_empty() {
            self.cleared = Vec::new_in(self.heap.clone());
        }
        !self.cleared.is_empty()
    }
}
