//! Remembers *withdrawn* messages, which were aborted or purged, because the store may still have their rows.
//!
//! A read of the backlog returns every row in a range of sequence numbers. The range can include aborted or purged
//! messages, even ones that were cached at the time, because an eviction extends the backlog to the newest message.
//! Splitting the range around them would cost a store read per rollback, so the cursor filters each page instead.
//!
//! Each run of consecutive aborted or purged messages is stored as one [`Span`] of 16 bytes, even if their sequence
//! numbers have gaps. A span is forgotten once no read can reach it. If a span cannot be allocated, its messages can be
//! delivered until the broker deletes their rows.
//!
//! Live messages separate the [`Span`]s, which bounds their number unless the broker removes those messages. A queue
//! whose messages expire unread would collect spans indefinitely, because the backlog cannot tell when no message is
//! left between two spans. So while there are more than [`KEPT`] spans, a removal that does not merge two of them drops
//! the first span, whose rows the broker has usually had the most time to delete. Removing a message before the first
//! span drops nothing, because that message separated no spans.
//!
//! # Invariants
//! 1. The spans are in order, and neither overlap nor touch. No chunk is empty.
//! 2. A span contains no message that is still to be delivered, and no sequence number that can still be pushed.

use crate::cursor::store::Message;
use crate::error::Result;
use crate::memory::{Empty, Heap, OnDemand, reserve, reserve_one};
use allocator_api2::vec::Vec;

/// The maximum number of spans per chunk. In a single list, each insertion or removal would shift all later spans.
const CHUNK: usize = 256;

/// Removing a message makes a queue drop its first [`Span`] of aborted or purged messages only if the queue has more
/// than this many spans, which use 64 KiB.
const KEPT: usize = 4096;

/// A removed message gets a span of its own while the queue has fewer spans than this. Its row is already deleted, so
/// no filter needs that span, but it tells `missing_messages/ledger.rs` that the gap is not a skipped message.
const KEPT_FOR_REMOVALS: usize = 64;

/// A run of aborted or purged messages: the sequence numbers above `after`, up to and including `last`.
#[derive(Clone, Copy)]
pub(crate) struct Span {
    pub after: u64,
    pub last: u64,
}

#[derive(Default)]
pub(crate) struct Withdrawn(OnDemand<Spans>);

impl Withdrawn {
    /// Records a run of aborted or purged messages. If an allocation fails, the run is not recorded.
    pub fn add(&mut self, span: Span, heap: &Heap) {
        if span.after < span.last
            && let Ok(spans) = self.0.get_or_allocate(heap)
            && !spans.try_merge(span)
            && spans.insert(span).is_ok()
        {
            spans.count += 1;
        }
    }

    /// Records a removed, committed message. Beyond [`KEPT_FOR_REMOVALS`], it is only merged into an adjacent span.
    /// Returns whether the first span was forgotten.
    #[inline]
    pub fn note_removed(&mut self, sequence: u64, heap: &Heap) -> bool {
        if self.0.count < KEPT_FOR_REMOVALS {
            self.add(Span { after: sequence - 1, last: sequence }, heap);
            return false;
        }
        if self.contains(sequence) {
            return false; // A message inside a span separates no spans, so its removal changes nothing.
        }
        let Some(spans) = self.0.get_mut() else { return false };
        let before = spans.count;
        let follows_a_span = spans.get((0, 0)).is_some_and(|first| first.last < sequence);
        spans.try_merge(Span { after: sequence - 1, last: sequence });
        let forgets_first = follows_a_span && spans.count == before && before > KEPT;
        if forgets_first {
            spans.remove((0, 0));
        }
        forgets_first
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        !self.0.is_allocated()
    }

    /// Drops aborted and purged messages from `page`. Returns where the last dropped message's span ends, or 0 if none.
    pub fn filter(&self, page: &mut Vec<Message, Heap>) -> u64 {
        let mut end = 0;
        if !self.is_empty() {
            page.retain(|message| self.span_of(message.sequence).inspect(|span| end = span.last).is_none());
        }
        end
    }

    #[inline]
    pub fn contains(&self, sequence: u64) -> bool {
        self.span_of(sequence).is_some()
    }

    /// Returns an upper bound on how many of these sequence numbers are in no span. It is exact if they include at most
    /// [`KEPT`] spans, because counting more for every page would take quadratic time.
    pub fn max_others(&self, sequences: std::ops::Range<u64>) -> u64 {
        let (after, last) = (sequences.start - 1, sequences.end - 1);
        let (chunk, index) = self.0.first_reaching(sequences.start);
        let spans = self.0.chunks[chunk..].iter().flatten().skip(index).take_while(|span| span.after < last);
        last - after - spans.take(KEPT).map(|span| span.last.min(last) - span.after.max(after)).sum::<u64>()
    }

    fn span_of(&self, sequence: u64) -> Option<Span> {
        let spans = self.0.if_allocated()?;
        spans.get(spans.first_reaching(sequence)).filter(|span| span.after < sequence)
    }

    /// Forgets the spans that end before this sequence number. It never allocates.
    pub fn forget_before(&mut self, sequence: u64) {
        let Some(spans) = self.0.get_mut() else { return };
        let (chunk, index) = spans.first_reaching(sequence);
        spans.count -= spans.chunks.drain(..chunk).map(|chunk| chunk.len()).sum::<usize>() + index;
        if let Some(first) = spans.chunks.first_mut() {
            first.drain(..index);
        }
        self.0.take_if_empty();
    }
}

struct Spans {
    chunks: Vec<Vec<Span, Heap>, Heap>,
    count: usize,
}

/// The index of a chunk, and the index of a span within that chunk.
type Place = (usize, usize);

impl Empty for Spans {
    const EMPTY: &Spans = &Spans { chunks: Vec::new_in(Heap::DEFAULT), count: 0 };

    fn empty_in(heap: &Heap) -> Spans {
        Spans { chunks: Vec::new_in(heap.clone()), count: 0 }
    }

    fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }
}

impl Spans {
    /// Returns the place of the first span that ends at or after `sequence`, or else a place past the last chunk.
    fn first_reaching(&self, sequence: u64) -> Place {
        let ends_before = |span: &Span| span.last < sequence;
        let chunk = self.chunks.partition_point(|spans| spans.last().is_some_and(ends_before));
        (chunk, self.chunks.get(chunk).map_or(0, |spans| spans.partition_point(ends_before)))
    }

    fn get(&self, (chunk, index): Place) -> Option<Span> {
        self.chunks.get(chunk)?.get(index).copied()
    }

    /// Merges `new` with every span that it overlaps or touches. Returns false, and adds nothing, if there is none.
    fn try_merge(&mut self, new: Span) -> bool {
        let Some(first) = self.get(self.first_reaching(new.after)).filter(|first| first.after <= new.last)
        else {
            return false;
        };
        let mut last = first.last.max(new.last);
        while let next_place = self.first_reaching(first.last + 1)
            && let Some(next) = self.get(next_place).filter(|next| next.after <= last)
        {
            last = last.max(next.last);
            self.remove(next_place);
        }
        let (chunk, index) = self.first_reaching(new.after); // Removing spans may have moved `first`.
        self.chunks[chunk][index] = Span { after: first.after.min(new.after), last };
        true
    }

    fn remove(&mut self, (chunk, index): Place) {
        self.chunks[chunk].remove(index);
        self.count -= 1;
        if self.chunks[chunk].is_empty() {
            self.chunks.remove(chunk);
        } else if !self.try_join(chunk) && chunk > 0 {
            self.try_join(chunk - 1);
        }
    }

    /// Merges the next chunk into `chunk` if both are nearly empty, to free memory. Returns whether they were merged.
    fn try_join(&mut self, chunk: usize) -> bool {
        let [first, next, ..] = &mut self.chunks[chunk..] else { return false };
        let fits = first.len() + next.len() <= first.capacity().min(CHUNK / 2);
        if fits {
            first.extend_from_slice(next);
            self.chunks.remove(chunk + 1);
        }
        fits
    }

    /// Inserts a span that touches no other. If an allocation fails, the existing spans are preserved.
    fn insert(&mut self, span: Span) -> Result<()> {
        let (mut chunk, mut index) = self.first_reaching(span.after);
        if chunk == self.chunks.len() {
            match self.chunks.last() {
                Some(last) if last.len() < CHUNK => (chunk, index) = (chunk - 1, last.len()),
                _ => return self.insert_chunk(chunk, &[span]),
            }
        }
        if self.chunks[chunk].len() == CHUNK {
            let upper_half: [Span; CHUNK / 2] = std::array::from_fn(|at| self.chunks[chunk][CHUNK / 2 + at]);
            self.insert_chunk(chunk + 1, &upper_half)?;
            self.chunks[chunk].truncate(CHUNK / 2);
            return self.insert(span);
        }
        reserve(&mut self.chunks[chunk], 1)?;
        self.chunks[chunk].insert(index, span);
        Ok(())
    }

    fn insert_chunk(&mut self, at: usize, spans: &[Span]) -> Result<()> {
        let mut chunk = Vec::new_in(self.chunks.allocator().clone());
        reserve(&mut chunk, spans.len())?;
        chunk.extend_from_slice(spans);
        reserve_one(&mut self.chunks)?;
        self.chunks.insert(at, chunk);
        Ok(())
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    fn merging_and_splitting_neither_lose_nor_invent_a_withdrawn_message() {
        const SEQUENCES: u64 = if cfg!(miri) { 200 } else { 20_000 };
        let (mut random, mut withdrawn, mut most_chunks) = (Random::new(1), Withdrawn::default(), 0);
        let mut expected = vec![false; SEQUENCES as usize + 2];
        for step in 0..SEQUENCES {
            let after = random.below(SEQUENCES);
            let length = if random.below(2000) == 0 { random.below(SEQUENCES / 8) } else { random.below(3) };
            let last = (after + length).min(SEQUENCES);
            withdrawn.add(Span { after, last }, &Heap::default());
            expected[after as usize + 1..=last as usize].fill(true);
            most_chunks = most_chunks.max(withdrawn.0.chunks.len());
            if step % 500 != 0 {
                continue;
            }
            // `forget_before` keeps the whole span that contains `beginning`, so the model must keep it too.
            let beginning = step / 4;
            withdrawn.forget_before(beginning);
            let kept = (0..=beginning as usize).rfind(|sequence| !expected[*sequence]).unwrap_or(0);
            expected[..kept].fill(false);

            for (sequence, is_withdrawn) in (0..).zip(&expected) {
                assert_eq!(
                    withdrawn.span_of(sequence).is_some(),
                    *is_withdrawn,
                    "sequence {sequence} must be in a span exactly if it was withdrawn"
                );
            }
            let runs = expected.windows(2).filter(|pair| *pair == [false, true]).count();
            assert_eq!(withdrawn.0.chunks.iter().map(Vec::len).sum::<usize>(), runs);
            assert_eq!(withdrawn.0.count, runs);
        }
        assert!(cfg!(miri) || most_chunks > 4, "the test must use more than 4 chunks, not {most_chunks}");
        withdrawn.forget_before(u64::MAX);
        assert!(withdrawn.is_empty());
    }
}
