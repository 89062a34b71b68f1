//! Lets evictions skip uncommitted messages without checking them again and again, which would take quadratic time
//! behind a large transaction.
//!
//! The first eviction that finds an uncommitted message *pins* it, and the commit unpins it. Each uncommitted message
//! is therefore checked only once, whatever the order of the commits. A queue that never evicts pins nothing.
//!
//! # Invariant
//! The index has the `UNPINNED` bit for the last chunk, and for every chunk with a cached item that is not pinned.
//! Other chunks may keep a stale bit until a search clears it, so neither a push nor a pull has to update it.

use super::State::Cached;
use super::chunk_index::UNPINNED;
use super::{Chunk, END, Entries, Message};

impl Entries {
    /// Returns the last cached message before `end` that may be evicted. The search pins each message for whose
    /// sequence number `must_pin` is true, so that this and later searches skip it.
    pub fn last_unpinned_before(
        &mut self,
        end: u64,
        mut must_pin: impl FnMut(u64) -> bool,
    ) -> Option<Message> {
        if self.len(Cached) == 0 {
            return None;
        }
        let last_chunk = self.chunks.len() - 1;
        let (mut at, mut before_end) = if end == END { (last_chunk, !0) } else { self.split(end) };
        loop {
            let chunk = &mut self.chunks[at];
            while let Some(place) = (chunk.unpinned() & before_end).checked_ilog2() {
                let item = chunk.items[place as usize];
                if !must_pin(item.sequence) {
                    return Some(item);
                }
                chunk.pinned |= 1 << place;
            }
            if at < last_chunk && chunk.unpinned() == 0 {
                self.index.set(at, UNPINNED, false);
            }
            at = self.index.last_before(at, UNPINNED)?;
            before_end = !0;
        }
    }

    /// Makes a pinned message available for eviction again. Does nothing if the message is not cached.
    #[inline(never)]
    pub fn unpin(&mut self, sequence: u64) {
        if let Some((at, place)) = self.find(sequence, Cached) {
            self.chunks[at].pinned &= !(1 << place);
            self.index.set(at, UNPINNED, true);
        }
    }
}

impl Chunk {
    /// Returns a bit mask of the chunk's cached messages that evictions have not pinned as uncommitted.
    #[inline]
    pub(super) fn unpinned(&self) -> u64 {
        self.bits[Cached as usize] & !self.pinned
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::super::State::Evicted;
    use super::*;
    use crate::memory::Heap;
    use crate::random::Random;

    #[test]
    fn evictions_do_not_recheck_uncommitted_messages_in_any_order_of_commits() {
        const MESSAGES: u64 = 10_000;
        let mut entries = Entries::new(&Heap::default());
        let mut uncommitted = Vec::from_iter(1..=MESSAGES);
        for &sequence in &uncommitted {
            entries.reserve(0).expect("allocation must succeed");
            entries.push(Message { sequence, ..Message::default() });
        }
        let (mut random, mut skipped) = (Random::new(1), 0);
        while !uncommitted.is_empty() {
            let committed = uncommitted.swap_remove(random.below(uncommitted.len() as u64) as usize);
            entries.unpin(committed);
            let found = entries.last_unpinned_before(END, |sequence| {
                skipped += u64::from(sequence != committed);
                sequence != committed
            });
            assert_eq!(found.map(|message| message.sequence), Some(committed));
            entries.set_state(committed, Cached, Evicted);
        }
        assert!(
            (1..MESSAGES).contains(&skipped),
            "searches must skip some messages, each at most once, but skipped {skipped}"
        );

        // A reloaded message must be found even though earlier searches have cleared its chunk's `UNPINNED` bit.
        entries.set_state(MESSAGES / 2, Evicted, Cached);
        assert_eq!(entries.last_unpinned_before(END, |_| false).map(|it| it.sequence), Some(MESSAGES / 2));
    }
}
