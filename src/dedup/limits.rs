//! The two limits at which a publish is refused: `max_ids`, and the number of retries that wait for pending writes.

use super::{Deduplicator, Outcome};

/// The maximum number of copies that wait for pending writes. Copies skip backpressure, so nothing else would bound
/// them during a write outage.
const MAX_COPIES: u64 = 1 << 20;

impl<R> Deduplicator<R> {
    #[inline(always)]
    pub(super) fn room(&self) -> u64 {
        match self.options.max_ids {
            0 => u64::MAX,
            max_ids => max_ids.saturating_sub(self.ids.stats().remembered + self.open.writes_with_keys()),
        }
    }

    /// Returns whether another ID fits. At the cap, no insert removes expired IDs, so this does not wait for the timer.
    pub(super) fn make_room(&mut self) -> bool {
        if self.room() == 0 {
            self.ids.gc(self.now(), 16);
        }
        self.room() > 0
    }

    /// Returns whether another copy of a waiting publish is being written. If so, the publish shares its outcome.
    #[inline(always)]
    pub(super) fn join_pending_write(&mut self, slot: u32) -> bool {
        let Some(original) = self.open.write_with_key_of(slot) else { return false };
        if self.open.copies() < MAX_COPIES {
            self.duplicates += 1;
            self.open.join(slot, original);
        } else {
            self.refuse(slot);
        }
        true
    }

    #[cold]
    pub(super) fn refuse(&mut self, slot: u32) {
        self.refused += 1;
        self.open.answer(slot, Outcome::Refused);
    }
}
