//! Finds the committed messages that store reads have skipped. It only feeds a gauge, and no decision depends on it.
//!
//! The backlog does not know its individual messages, and a gap in a page is normal: the broker may never have used
//! those sequence numbers, or may have removed their messages. But the ledger can count the messages that enter the
//! backlog, and subtract those that are loaded or removed. Whatever remains once the reads have passed them was skipped.
//!
//! A busy queue's backlog may never end, so the ledger checks it in *batches*. A batch consists of everything that is in
//! the backlog when its first page arrives:
//!
//! ```text
//!              first_gap      start of the backlog      batch_last          newest
//!   ... --- ... ---|-------- read -------|------ unread -----|----- unread ----|
//!      skipped     |<---------------- in_batch ------------->|<- after_batch ->|
//! ```
//!
//! If the batch has a message for every sequence number, each gap in a page is a skip, and counts at once. Otherwise,
//! the end of the batch shows how many messages were skipped, but only roughly where. Until then, the gauge counts
//! only those for which the batch has too few unread sequence numbers left.
//!
//! # Why a correct broker ends at 0
//! Its reads do skip messages, because it deletes an expired row before it reports the removal. Call a message
//! *outstanding* if it has no entry in the cache, and has been neither acknowledged nor removed.
//!
//! 1. `in_batch`, `after_batch` and each span of `skipped` are lower bounds on the sizes of disjoint sets of outstanding
//!    messages, and each covers a range of sequence numbers that contains its set.
//! 2. To keep that true, a removal lowers every count whose set could contain the message.
//!
//! The gauge therefore never exceeds the skipped messages that are still outstanding. Whenever the ledger lacks
//! information, as for the range given to `open` or after a failed allocation, it counts too few.

mod skipped;

use super::backlog::Backlog;
use super::store::{END, Message};
use crate::memory::Heap;
use skipped::{Skipped, Span};
use std::mem::{replace, take};
use std::ops::Range;

pub(super) struct Ledger {
    /// The last sequence number of the current or most recent batch.
    batch_last: u64,
    /// The lowest sequence number that reads have passed and that `in_batch` may still include, or [`END`].
    first_gap: u64,
    // These two can wrap around, which leaves them lower bounds.
    in_batch: u32,
    after_batch: u32,
    skipped: Skipped,
}

impl Ledger {
    pub fn new() -> Ledger {
        Ledger { batch_last: 0, first_gap: END, in_batch: 0, after_batch: 0, skipped: Skipped::default() }
    }

    /// The number of missing messages as of the last `publish`.
    pub fn missing(&self) -> u64 {
        self.skipped.published()
    }

    /// Returns how much the number of missing messages has changed since the last call.
    #[inline]
    pub fn publish(&mut self, backlog: &Backlog) -> i64 {
        if self.skipped.is_empty() {
            return 0;
        }
        self.skipped.publish(u64::from(self.in_batch).saturating_sub(self.unread_in_batch(backlog)))
    }

    /// Returns how many of the batch's sequence numbers the reads have yet to pass.
    fn unread_in_batch(&self, backlog: &Backlog) -> u64 {
        (self.batch_last + 1).saturating_sub(backlog.first_sequence())
    }

    pub fn batch_last(&self) -> u64 {
        self.batch_last
    }

    /// Makes the whole backlog one batch. After `open`, that keeps the recovered messages, whose number is unknown,
    /// from making up for later ones that are skipped.
    #[inline]
    pub fn extend_batch(&mut self, backlog: &Backlog) {
        self.batch_last = backlog.end().previous;
        self.in_batch = self.in_batch.wrapping_add(take(&mut self.after_batch));
    }

    /// A new message has joined the backlog.
    #[inline]
    pub fn note_pushed(&mut self) {
        self.after_batch = self.after_batch.wrapping_add(1);
    }

    /// Evicted messages have joined the backlog, `in_batch` of them with sequence numbers up to `batch_last`.
    pub fn note_evicted(&mut self, messages: u64, in_batch: u64) {
        self.in_batch = self.in_batch.wrapping_add(in_batch as u32);
        self.after_batch = self.after_batch.wrapping_add((messages - in_batch) as u32);
    }

    /// A reread has skipped a message that had an entry, so there is no doubt that it existed.
    #[cold]
    pub fn note_skipped(&mut self, sequence: u64, heap: &Heap) {
        self.skipped.add(Span::all_of(sequence..sequence + 1), heap);
    }

    /// The broker has removed or aborted a sequence number that has no entry. It need not belong to a message.
    #[inline]
    pub fn note_removed(&mut self, sequence: u64, backlog: &Backlog) {
        let was_certainly_skipped = self.skipped.remove(sequence);
        let counted = self.first_gap.min(backlog.first_sequence())..=backlog.end().previous;
        if !was_certainly_skipped && counted.contains(&sequence) {
            let count = if sequence <= self.batch_last { &mut self.in_batch } else { &mut self.after_batch };
            *count = count.saturating_sub(1);
        }
    }

    /// The queue was purged. The uncommitted messages that remain in its backlog become a batch of unknown size.
    pub fn note_purged(&mut self, backlog: &Backlog) {
        self.extend_batch(backlog);
        (self.first_gap, self.in_batch) = (END, 0);
        self.skipped.clear();
    }

    /// A read has taken the `passed` sequence numbers out of the backlog, and has cached the `loaded` messages.
    #[inline]
    pub fn note_read(&mut self, passed: Range<u64>, loaded: &[Message], backlog: &Backlog, heap: &Heap) {
        if passed.start > self.batch_last {
            self.extend_batch(backlog);
        }
        // The usual page has no gap, and lies within its batch.
        let has_gap = self.first_gap != END || passed.end - passed.start != loaded.len() as u64;
        if has_gap || passed.end > self.batch_last + 1 || !self.skipped.is_empty() {
            self.check_read(passed, loaded, backlog, heap);
        } else {
            self.in_batch = self.in_batch.saturating_sub(loaded.len() as u32);
        }
    }

    #[inline(never)]
    fn check_read(&mut self, passed: Range<u64>, loaded: &[Message], backlog: &Backlog, heap: &Heap) {
        // An eviction can move the backlog back before skipped messages, which gives the store another chance.
        while let Some(span) = self.skipped.take_last_if_reaching(passed.start) {
            if span.last > self.batch_last {
                self.extend_batch(backlog);
            }
            self.first_gap = self.first_gap.min(span.first);
            self.in_batch = self.in_batch.wrapping_add(span.count as u32);
        }
        let batch_end = self.batch_last + 1;
        if passed.end <= batch_end {
            return self.check_within_batch(passed, loaded, backlog, heap);
        }
        let (in_batch, later) =
            loaded.split_at(loaded.partition_point(|message| message.sequence < batch_end));
        self.check_within_batch(passed.start..batch_end, in_batch, backlog, heap);
        self.extend_batch(backlog);
        self.check_within_batch(batch_end..passed.end, later, backlog, heap);
    }

    fn check_within_batch(&mut self, passed: Range<u64>, loaded: &[Message], backlog: &Backlog, heap: &Heap) {
        self.in_batch = self.in_batch.saturating_sub(loaded.len() as u32);
        let earlier_gap = replace(&mut self.first_gap, END);
        if self.in_batch == 0 {
            return;
        }
        let unread = self.unread_in_batch(backlog);
        let absent = passed.end - passed.start - loaded.len() as u64;
        if earlier_gap >= passed.start && u64::from(self.in_batch) >= absent + unread {
            // The batch has so many messages left that every absent number must be one.
            if absent > 0 {
                gaps(&passed, loaded).for_each(|gap| self.skipped.add(Span::all_of(gap), heap));
                self.in_batch -= absent as u32;
            }
            return;
        }
        let first = match earlier_gap {
            gap if gap < passed.start => gap,
            _ if absent == 0 => END,
            _ => gaps(&passed, loaded).next().map_or(END, |gap| gap.start),
        };
        if unread > 0 {
            self.first_gap = first;
            if u64::from(self.in_batch) > unread {
                self.skipped.allocate(heap);
            }
        } else {
            let end = gaps(&passed, loaded).next_back().map_or(passed.start, |gap| gap.end);
            self.skipped.add(Span { first, last: end - 1, count: take(&mut self.in_batch).into() }, heap);
        }
    }

    pub fn check_invariants(&self) {
        self.skipped.check_invariants();
    }
}

/// Returns the runs of `passed` sequence numbers that were not `loaded`, in order.
fn gaps(passed: &Range<u64>, loaded: &[Message]) -> impl DoubleEndedIterator<Item = Range<u64>> {
    let gap_before = move |index: usize| {
        let start = loaded[..index].last().map_or(passed.start, |message| message.sequence + 1);
        start..loaded.get(index).map_or(passed.end, |message| message.sequence)
    };
    (0..loaded.len() + 1).map(gap_before).filter(|gap| !gap.is_empty())
}
