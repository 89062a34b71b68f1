//! How expired keys leave: a few with every insertion, or by `gc` while no messages arrive. And `clear`.

use super::History;
use super::index::Index;
use allocator_api2::vec::Vec;

/// An insertion visits this many expired records. One would keep pace.
pub(super) const PER_INSERT: usize = 4;
/// The most records that one call visits to forget keys early.
const MAX_VISITED: usize = 256;
/// A step of the cleanup moves fewer entries than this.
const MOVED_BY_STEP: u32 = 128;
/// Cleanup prefetches buckets this many records ahead, and keys twice as many.
const AHEAD: u32 = 8;
/// `clear` frees this much memory at once. Later calls free the rest.
const FREED_AT_ONCE: u64 = 1 << 20;
/// They free this many blocks each.
const BLOCKS: usize = 4;

/// The result of [`History::gc`].
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Cleaned {
    /// Keys that were removed.
    pub removed: usize,
    /// It stopped at the maximum.
    pub more: bool,
}

impl History {
    /// Visits up to `max` old records, and removes expired keys. Call it now and then while no messages
    /// arrive.
    pub fn gc(&mut self, now: i64, max: usize) -> Cleaned {
        let mut cleaned = Cleaned { removed: 0, more: false };
        self.latest = now;
        for _ in 0..max {
            if !self.is_due(now) {
                break;
            }
            // Each record counts as a call, as far as the number of moved entries is limited.
            self.moves.restart();
            let Some(is_removed) = self.clean_one(now) else { return cleaned };
            cleaned.removed += usize::from(is_removed);
        }
        cleaned.more = self.free_cleared() || self.is_due(now);
        cleaned
    }

    #[inline(always)]
    pub(super) fn is_due(&self, now: i64) -> bool {
        self.log.oldest().is_some_and(|oldest| self.has_expired(oldest, now)) || self.log.has_ended()
    }

    /// Visits up to `max` records that are due. Returns how many keys it has removed.
    #[cold]
    pub(super) fn clean(&mut self, now: i64, max: usize) -> usize {
        let mut removed = 0;
        for _ in 0..max {
            if !self.is_due(now) || !self.moves.allow(MOVED_BY_STEP) {
                break;
            }
            let Some(is_removed) = self.clean_one(now) else { break };
            removed += usize::from(is_removed);
        }
        removed
    }

    /// Visits a record that is due. Returns whether a key was removed, or `None` if there is no memory to go on.
    #[inline(always)]
    pub(super) fn clean_one(&mut self, now: i64) -> Option<bool> {
        match self.log.first_ended() {
            Some(record) => self.clean_ended(record, now),
            None => Some(self.pass_oldest()),
        }
    }

    /// Goes past the oldest record. If it is a remembered one, its key is removed.
    #[inline(always)]
    fn pass_oldest(&mut self) -> bool {
        let Some((chunk, first)) = self.log.head() else { return false };
        let place = chunk.passed;
        let home = self.index.home(self.hash.of(chunk.key(place)));
        let ahead = place + AHEAD;
        if ahead < chunk.len() {
            self.index.prefetch(self.index.home(self.hash.of(chunk.key(ahead))));
            chunk.prefetch_key(ahead + AHEAD);
        }
        let is_live = chunk.is_live(place);
        let next = chunk.pass();
        self.log.set_oldest(next, &mut self.moves);
        !is_live && self.index.remove(home, first + place, &mut self.moves)
    }

    /// Removes a key that was erased after cleanup had passed it. If the window has not ended, since it was
    /// raised or the record was passed early, the key goes to the new end of the log instead. The result is that
    /// of `clean_one`.
    #[cold]
    fn clean_ended(&mut self, record: u32, now: i64) -> Option<bool> {
        let row = self.log.row(record)?;
        let home = self.index.home(self.hash.of(&row.key));
        if self.has_expired(row.inserted_at, now) || self.index.find(home, |other| other == record).is_none()
        {
            self.log.remove(record, &mut self.moves);
            return Some(self.index.remove(home, record, &mut self.moves));
        }
        let (stored, at) = (self.index.len(), row.inserted_at);
        let entry = self.log.push(&row.key, 0, at, now.max(at), stored, &mut self.moves).ok()?;
        self.log.end(entry, &mut self.moves);
        self.log.remove(record, &mut self.moves);
        self.index.replace(home, record, entry.record());
        Some(false)
    }

    /// There are more remembered keys than the limit allows: removes the oldest.
    #[cold]
    pub(super) fn forget_oldest(&mut self) {
        for _ in 0..MAX_VISITED {
            if self.remembered() <= self.max_remembered || !self.moves.allow(MOVED_BY_STEP) {
                break;
            }
            let (inserted_at, is_removed) = if let Some(record) = self.log.first_ended()
                && let Some(row) = self.log.row(record)
            {
                let home = self.index.home(self.hash.of(&row.key));
                self.log.remove(record, &mut self.moves);
                (row.inserted_at, self.index.remove(home, record, &mut self.moves))
            } else if let Some(oldest) = self.log.oldest() {
                (oldest, self.pass_oldest())
            } else {
                break;
            };
            self.forgotten_early += u64::from(is_removed && !self.has_expired(inserted_at, self.latest));
        }
    }

    /// Removes all messages, live and remembered. Large amounts of memory are freed in small steps, by later
    /// calls.
    pub fn clear(&mut self) {
        let log = self.log.take();
        let index = std::mem::replace(&mut self.index, Index::new(&self.heap));
        // Without memory for the list, all is freed now.
        if self.cleared.try_reserve(1).is_ok() {
            self.cleared.push((log, index));
        }
        let before = self.heap.bytes();
        while self.free_cleared() && before - self.heap.bytes() < FREED_AT_ONCE {}
    }

    /// Frees some memory that `clear` has left. Returns whether there is more.
    #[cold]
    pub(super) fn free_cleared(&mut self) -> bool {
        for _ in 0..BLOCKS {
            let Some((log, index)) = self.cleared.last_mut() else { break };
            if !log.free_some() && !index.free_some() {
                self.cleared.pop();
            }
        }
        if self.cleared.is_empty() {
            self.cleared = Vec::new_in(self.heap.clone());
        }
        !self.cleared.is_empty()
    }
}
