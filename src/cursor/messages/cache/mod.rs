//! The messages that have an entry in memory: cached, in flight or evicted.
//!
//! An evicted message has no body, but keeps its entry if it has a redelivery count, or lies among messages that were
//! already delivered. The store knows neither fact, so a reread would otherwise lose the count or redeliver
//! acknowledged messages. Other evicted messages at the end of the queue move to the `Backlog`, where they use no
//! memory.

mod redelivery;

pub(crate) use redelivery::Returned;

use super::backlog::{Backlog, Range};
use super::delivery_stats::{DeliveryStats, EndedDeliveries};
use super::entries::State::{Cached, Evicted, InFlight};
use super::entries::{Body, Entries};
use super::uncommitted::Uncommitted;
use crate::cursor::missing_messages::ledger::Ledger;
use crate::cursor::not_found;
use crate::cursor::store::{END, MESSAGE_OVERHEAD_BYTES, Message};
use crate::error::Result;
use crate::memory::{Heap, OnDemand};

pub(crate) struct Cache {
    entries: OnDemand<Entries>,
    in_flight_bytes: u64,
    ended: EndedDeliveries,
    /// The highest sequence number that was ever delivered.
    last_delivered: u64,
    /// The highest sequence number that an eviction has skipped because its write was uncommitted (`entries/pins.rs`).
    last_pinned: u64,
    /// The total number of messages evicted so far.
    evictions: u64,
    /// Counts changes to the evicted entries, for `Cursor::paging_revision`. Such entries must be added or removed only
    /// through `evicted_entries_mut` or `return_to_queue`, which increment the count.
    revision: u64,
}

impl Cache {
    pub fn new() -> Cache {
        Cache {
            entries: OnDemand::default(),
            in_flight_bytes: 0,
            ended: EndedDeliveries::default(),
            last_delivered: 0,
            last_pinned: 0,
            evictions: 0,
            revision: 0,
        }
    }

    /// Returns the number of cached messages, including uncommitted ones.
    #[inline]
    pub fn cached_count(&self) -> usize {
        self.entries.len(Cached)
    }

    #[inline]
    pub fn in_flight_count(&self) -> usize {
        self.entries.len(InFlight)
    }

    /// Returns the number of evicted messages that still have an entry.
    #[inline]
    pub fn evicted_count(&self) -> usize {
        self.entries.if_allocated().map_or(0, |entries| entries.len(Evicted))
    }

    #[inline]
    pub fn in_flight_bytes(&self) -> u64 {
        self.in_flight_bytes
    }

    /// Whether bodies have been released, and the messages in flight now take no more than their overhead.
    pub fn has_only_released_in_flight(&self) -> bool {
        self.entries.has_released()
            && self.in_flight_bytes <= (self.in_flight_count() * MESSAGE_OVERHEAD_BYTES) as u64
    }

    pub fn delivery_stats(&self) -> DeliveryStats {
        self.ended.stats(self.in_flight_count() as u64)
    }

    pub fn consumed_count(&self) -> u64 {
        self.ended.consumed()
    }

    pub fn last_delivered(&self) -> u64 {
        self.last_delivered
    }

    pub fn evictions(&self) -> u64 {
        self.evictions
    }

    #[cfg(all(feature = "capi", not(loom)))]
    #[inline]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the lowest cached sequence number, or [`END`]. Older messages may still be evicted or in the backlog.
    #[inline]
    pub fn first_cached(&self) -> u64 {
        self.entries.front().map_or(END, |message| message.sequence)
    }

    pub fn last_cached(&self) -> Option<u64> {
        self.entries.last_before(END, Cached).map(|message| message.sequence)
    }

    /// Returns the lowest sequence number that has an evicted entry, or [`END`] if there is none.
    #[inline]
    pub fn first_evicted(&self) -> u64 {
        self.entries.first_from(0, Evicted)
    }

    pub fn first_evicted_from(&self, sequence: u64) -> u64 {
        self.entries.first_from(sequence, Evicted)
    }

    /// Marks a requeued message whose row may be gone (`entries/doubtful.rs`). Returns whether it had no mark yet.
    pub fn mark_doubtful(&mut self, sequence: u64) -> bool {
        self.entries.get_mut().is_some_and(|entries| entries.mark_doubtful(sequence))
    }

    pub fn is_doubtful(&self, sequence: u64) -> bool {
        self.entries.is_doubtful(sequence)
    }

    pub fn last_evicted(&self) -> Option<u64> {
        self.entries.last_before(END, Evicted).map(|message| message.sequence)
    }

    pub fn is_cached(&mut self, sequence: u64) -> bool {
        self.entries.get_mut().is_some_and(|entries| entries.contains(sequence, Cached))
    }

    pub fn is_evicted(&mut self, sequence: u64) -> bool {
        self.entries.get_mut().is_some_and(|entries| entries.contains(sequence, Evicted))
    }

    /// Returns the range for one reread of evicted messages, which starts at `first`, and stops before `end` and before
    /// the next cached or in-flight message. If the queue releases bodies, the range may span cached and in-flight
    /// messages, whose rows the read then discards.
    pub fn evicted_range(&self, first: u64, end: u64) -> Range {
        let next_with_body =
            self.entries.first_from(first, Cached).min(self.entries.first_from(first, InFlight));
        let reach = next_with_body.max(self.entries.end_of_reread_span(first));
        let last = self.entries.last_before(end.min(reach), Evicted);
        Range::spanning(first, last.map_or(first, |message| message.sequence))
    }

    /// Asserts that the sizes of the entries agree with `message_bytes`, the account's charged bytes.
    pub fn check_invariants(&self, message_bytes: u64) {
        assert!(
            self.in_flight_bytes <= message_bytes,
            "the bytes in flight must not exceed the charged bytes"
        );
        assert!(self.kept_bytes() <= self.in_flight_bytes, "the kept bodies must be in flight");
        assert!(
            self.first_kept().is_some() || self.kept_bytes() == 0,
            "`kept_bytes` must count only kept bodies"
        );
        if let (Some(cached), Some(in_flight)) =
            (self.entries.bytes_if_few(Cached), self.entries.bytes_if_few(InFlight))
        {
            assert_eq!(self.in_flight_bytes, in_flight, "`in_flight_bytes` must match the in-flight entries");
            assert_eq!(message_bytes, cached + in_flight, "the charged bytes must match the entries");
        }
    }
}

/// Methods that add, deliver and remove messages.
impl Cache {
    /// Allocates room for one more entry, so that the next `push` cannot fail.
    #[inline]
    pub fn prepare_push(&mut self, backlog: &Backlog, heap: &Heap) -> Result<()> {
        self.entries.get_or_allocate(heap)?.reserve(backlog.last_sequence().unwrap_or(0))
    }

    #[inline(always)]
    pub fn push(&mut self, message: Message) {
        debug_assert!(self.entries.is_allocated(), "`prepare_push` must be called before `push`");
        if let Some(entries) = self.entries.get_mut() {
            entries.push(message);
        }
    }

    /// Caches messages that were read from the backlog.
    pub fn insert_page(&mut self, page: &[Message], heap: &Heap) -> Result<()> {
        self.entries.get_or_allocate(heap)?.insert_page(page)
    }

    /// Marks the first cached message as in flight and returns it, if its sequence number is below `end`.
    #[inline(always)]
    pub fn deliver(&mut self, end: u64) -> Option<Message> {
        let message = self.entries.get_mut()?.take(end)?;
        self.in_flight_bytes += u64::from(message.size_bytes);
        self.last_delivered = self.last_delivered.max(message.sequence);
        Some(message)
    }

    /// Detaches the body of an in-flight message, and reduces its size to the per-message overhead. Returns the
    /// original message and the bytes saved, or `None` if the body was already released.
    #[inline(always)]
    pub fn release_body(&mut self, sequence: u64) -> Result<Option<(Message, u64)>> {
        let entries = self.entries.get_mut().ok_or(not_found(sequence))?;
        let (entry, was_released) = entries.mark_released(sequence).ok_or(not_found(sequence))?;
        if was_released {
            return Ok(None);
        }
        let message = *entry;
        entry.user = 0;
        entry.size_bytes = message.size_bytes.min(MESSAGE_OVERHEAD_BYTES as u32);
        let freed = u64::from(message.size_bytes - entry.size_bytes);
        self.in_flight_bytes -= freed;
        Ok(Some((message, freed)))
    }

    #[inline(always)]
    pub fn mark_sent(&mut self, sequence: u64) -> Result<()> {
        let entries = self.entries.get_mut().ok_or(not_found(sequence))?;
        entries.mark_sent(sequence).ok_or(not_found(sequence))
    }

    pub fn kept_bytes(&self) -> u64 {
        self.entries.kept_bytes()
    }

    pub fn first_kept(&self) -> Option<u64> {
        self.entries.first_kept()
    }

    #[inline(always)]
    pub fn acknowledge(&mut self, sequence: u64) -> Option<Message> {
        let message = self.entries.get_mut()?.remove(sequence, InFlight)?;
        self.ended.acknowledged += 1;
        self.in_flight_bytes -= u64::from(message.size_bytes);
        Some(message)
    }

    /// Removes a message in flight without an acknowledgement, and also returns the state of its body.
    pub fn remove_delivered(&mut self, sequence: u64) -> Option<(Message, Body)> {
        let entries = self.entries.get_mut()?;
        let (body, message) = (entries.body_in_flight(sequence)?, entries.remove(sequence, InFlight)?);
        self.ended.removed += 1;
        self.in_flight_bytes -= u64::from(message.size_bytes);
        Some((message, body))
    }

    #[inline(always)]
    pub fn remove_cached(&mut self, sequence: u64) -> Option<Message> {
        self.entries.get_mut()?.remove(sequence, Cached)
    }

    /// Removes the cached messages that are committed, oldest first, and returns their size.
    pub fn remove_committed(
        &mut self,
        uncommitted: &mut Uncommitted,
        mut discard: impl FnMut(&Message),
    ) -> u64 {
        let mut bytes = 0;
        let mut sequence = self.first_cached();
        while sequence < END {
            if !uncommitted.contains(sequence)
                && let Some(message) = self.remove_cached(sequence)
            {
                bytes += u64::from(message.size_bytes);
                discard(&message);
            }
            sequence = self.entries.first_from(sequence + 1, Cached);
        }
        bytes
    }
}

/// Methods that evict messages.
impl Cache {
    /// Evicts a message and returns it, or returns `None` if it is not cached. The message must be committed.
    pub fn evict(&mut self, sequence: u64) -> Option<Message> {
        let message = *self.evicted_entries_mut()?.set_state(sequence, Cached, Evicted)?;
        self.evictions += 1;
        Some(message)
    }

    /// Returns the newest committed message in the cache whose sequence number is above `after` and below `end`.
    pub fn newest_evictable(
        &mut self,
        after: u64,
        end: u64,
        uncommitted: &mut Uncommitted,
    ) -> Option<Message> {
        let newest = self.entries.get_mut()?.last_unpinned_before(end, |sequence| {
            let is_uncommitted = uncommitted.contains(sequence);
            if is_uncommitted {
                self.last_pinned = self.last_pinned.max(sequence);
            }
            is_uncommitted
        });
        newest.filter(|message| message.sequence > after)
    }

    /// Records that a message is committed, so that evictions no longer skip it.
    #[inline(always)]
    pub fn note_commit(&mut self, sequence: u64) {
        if sequence <= self.last_pinned
            && let Some(entries) = self.entries.get_mut()
        {
            entries.unpin(sequence);
        }
    }

    /// Moves the evicted entries at the end of the queue to the backlog, unless they hold delivery state that the store
    /// lacks. Entries up to `last_being_read` remain, because the read in progress will restore them. Nothing moves if
    /// the backlog cannot allocate a range.
    pub fn move_evicted_to(&mut self, backlog: &mut Backlog, ledger: &mut Ledger, last_being_read: u64) {
        let last_needed = self.last_delivered.max(self.last_cached().unwrap_or(0)).max(last_being_read);
        let (mut first, mut messages, mut in_batch) = (END, 0, 0);
        let mut last_entry = last_needed;
        while let Some(message) = self.entries.last_before(first, Evicted) {
            if message.sequence <= last_needed || message.redeliveries > 0 {
                last_entry = last_entry.max(message.sequence);
                break;
            }
            first = message.sequence;
            messages += 1;
            in_batch += u64::from(first <= ledger.batch_last());
        }
        if messages > 0
            && let Ok(start) = backlog.take_over_end(first, messages, last_entry)
            && let Some(entries) = self.evicted_entries_mut()
        {
            entries.truncate(start);
            ledger.note_evicted(messages, in_batch);
        }
    }

    /// Removes the evicted entries in `first..end`, whose messages the broker has removed or a read has not found.
    /// Returns whether there were any.
    #[inline]
    pub fn forget_evicted(&mut self, first: u64, end: u64) -> bool {
        let mut has_removed = false;
        while let sequence = self.entries.first_from(first, Evicted)
            && sequence < end
            && let Some(entries) = self.evicted_entries_mut()
        {
            entries.remove(sequence, Evicted);
            has_removed = true;
        }
        has_removed
    }

    /// Frees the list of entries if it is empty, and otherwise the capacity that a burst has left.
    pub fn trim(&mut self) {
        self.entries.take_if_empty();
        self.release_spare_capacity();
    }

    pub fn release_spare_capacity(&mut self) {
        if let Some(entries) = self.entries.get_mut() {
            entries.release_spare_capacity();
        }
    }

    fn evicted_entries_mut(&mut self) -> Option<&mut Entries> {
        self.revision += 1;
        self.entries.get_mut()
    }
}
