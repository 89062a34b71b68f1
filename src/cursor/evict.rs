//! How messages leave memory although they are not delivered yet, and how they come back.
//!
//! An evicted message keeps its entry, without a body, as long as that says something which the store does not: its
//! redelivery count, or that it is not acknowledged like its neighbours. The others become a stored range.

use super::queue::State::{Evicted, Ready};
use super::read::Sizes;
use super::store::{Message, Store};
use super::{Cursor, Stored};
use crate::memory::reserve;
use std::ops::Range;

impl<S: Store> Cursor<S> {
    /// Discards committed messages that no consumer holds, the newest first, until at least `bytes` are free or none is
    /// left. Returns their size. They come back from the store in order, with their redelivery counts.
    ///
    /// Memory that is reserved for a pull which has not come is given back too.
    pub fn evict(&mut self, bytes: u64) -> u64 {
        if bytes > 0 && self.has_answer() {
            self.stop_waiting();
        }
        let freed = self.evict_newest(bytes, 0);
        self.account.release(freed);
        // Until its next pull, the queue counts as idle, and so does not fill the memory again.
        self.has_consumers &= freed == 0;
        self.notify_if_ready();
        freed
    }

    /// The consumers have left, so the queue keeps only a small loan. The room of the rest becomes its claim.
    pub(super) fn evict_idle_loan(&mut self) {
        let excess = self.account.retire_loan();
        // A consumer that polls an asynchronous store would never get a message, if the next one did not wait for it.
        let next = self.memory.front().map(|next| next.sequence).filter(|next| *next > self.last_delivered);
        let newest = self.memory.last_before(u64::MAX, Ready).map_or(0, |message| message.sequence);
        if excess > 0 {
            let freed = self.evict_newest(excess, next.unwrap_or(0).max(self.last_evicted_idle));
            self.account.release_to_claim(freed);
            self.last_evicted_idle = self.last_evicted_idle.max(newest);
        }
    }

    /// Whether an acknowledgement or an eviction can free memory of this queue.
    pub(super) fn can_make_room(&self) -> bool {
        self.held_bytes > 0 || self.can_evict()
    }

    /// Whether some message in memory is surely committed and not held.
    pub(super) fn can_evict(&self) -> bool {
        self.memory.len(Ready) > self.open_writes.len(Ready)
    }

    /// Returns the bytes that the caller has to release, like `evict_newest`.
    pub(super) fn evict_one(&mut self, sequence: u64) -> u64 {
        let Some(&mut message) = self.memory.set_state(sequence, Ready, Evicted) else { return 0 };
        self.store.discard(&message);
        self.sizes = Sizes::with(self.sizes, &message);
        self.refused = None;
        self.evicted += 1;
        self.paging_changes += 1;
        message.size_bytes.into()
    }

    /// Evicts only messages `after` a sequence.
    pub(super) fn evict_newest(&mut self, bytes: u64, after: u64) -> u64 {
        let (mut freed, mut end) = (0, u64::MAX);
        while freed < bytes
            && let Some(message) = self.memory.last_before(end, Ready)
            && message.sequence > after
        {
            end = message.sequence;
            if !self.open_writes.contains(message.sequence, Ready) {
                freed += self.evict_one(message.sequence);
            }
        }
        self.drop_last_entries();
        freed
    }

    /// Turns the evicted entries at the end into a stored range. Without memory for that, they stay.
    pub(super) fn drop_last_entries(&mut self) {
        let last_ready = self.memory.last_before(u64::MAX, Ready).map_or(0, |message| message.sequence);
        let last_read = self.read.as_ref().map_or(0, |read| read.fetch.last);
        let needed = self.last_delivered.max(last_ready).max(last_read);
        let mut range = Stored { first: u64::MAX, last: self.last, count: 0 };
        while let Some(message) = self.memory.last_before(range.first, Evicted)
            && message.sequence > needed
            && message.redeliveries == 0
        {
            range.first = message.sequence;
            range.count += 1;
        }
        if range.count == 0 || reserve(&mut self.stored, 1).is_err() {
            return;
        }
        // It takes in the ranges after it, and one before it if no entry is between them.
        let needed =
            needed.max(self.memory.last_before(range.first, Evicted).map_or(0, |message| message.sequence));
        for joined in self.stored.drain(self.stored.partition_point(|stored| stored.first <= needed)..) {
            range.first = range.first.min(joined.first);
            range.count += joined.count;
        }
        self.memory.truncate(range.first);
        self.stored.push(range);
        self.paging_changes += 1;
    }

    /// Gives evicted messages their new bodies. Others in the range that was read are not in the store any more.
    pub(super) fn restore_evicted(&mut self, page: &[Message], range: Range<u64>) {
        for message in page {
            if let Some(entry) = self.memory.set_state(message.sequence, Evicted, Ready) {
                *entry = Message { redeliveries: entry.redeliveries.max(message.redeliveries), ..*message };
            }
        }
        self.forget_evicted(range);
    }

    pub(super) fn forget_evicted(&mut self, range: Range<u64>) {
        while let sequence = self.memory.first_from(range.start, Evicted)
            && sequence < range.end
        {
            self.memory.remove(sequence, Evicted);
        }
    }
}
