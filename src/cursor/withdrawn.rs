//! Remembers the messages that were rolled back or purged, because the store may still have their rows.
//!
//! A read of the backlog returns every row in a range of sequence numbers. Such a range can span withdrawn messages,
//! even ones that were cached at the time, because an eviction extends the backlog to the newest message. Splitting
//! the ranges around them would cost a store read per rollback, so the cursor filters each page instead.
//!
//! Consecutive withdrawn messages share one span of 16 bytes, whatever the gaps between their sequence numbers. A span
//! is forgotten once no range can reach it. If it cannot be allocated, only the broker's delete hides its messages.
//!
//! Live messages separate the spans, so there are no more spans than messages, unless the broker removes those. A queue
//! without consumers whose messages expire would collect spans indefinitely: the backlog does not know its individual
//! messages, so it cannot tell when none is left between two spans. Beyond [`KEPT`] spans, each removal therefore takes
//! one span away. That is the first, whose rows the broker has usually had the most time to delete. A message before
//! the first span separates none, so removing it takes none away.
//!
//! # Invariants
//! 1. The spans are in order, and neither overlap nor touch. No chunk is empty.
//! 2. A span contains no message that is still to be delivered, and no sequence number that can still be pushed.

use super::store::Message;
use crate::error::Result;
use crate::memory::{Empty, Heap, OnDemand, reserve, reserve_one};
use allocator_api2::vec::Vec;

/// The most spans in a chunk. Spans come and go at any position, and a single list would move all later ones each time.
const CHUNK: usize = 256;

/// Removals never make a queue forget its last spans up to this number, which take 64 KiB.
const KEPT: usize = 4096;

/// The sequence numbers above `after`, up to and including `last`.
#[derive(Clone, Copy)]
pub(super) struct Span {
    pub after: u64,
    pub last: u64,
}

#[derive(Default)]
pub(super) struct Withdrawn(OnDemand<Spans>);

impl Withdrawn {
    /// Records a span, unless that requires memory and there is none.
    pub fn add(&mut self, span: Span, heap: &Heap) {
        if span.after < span.last
            && let Ok(spans) = self.0.get_or_allocate(heap)
            && !spans.try_merge(span)
            && spans.insert(span).is_ok()
        {
            spans.count += 1;
        }
    }

    /// The broker has deleted and removed a committed message. It joins the spans next to it, but never gets its own.
    #[inline]
    pub fn note_removed(&mut self, sequence: u64) {
        if self.contains(sequence) {
            return; // it separated no spans
        }
        let Some(spans) = self.0.get_mut() else { return };
        let before = spans.count;
        let follows_a_span = spans.get((0, 0)).is_some_and(|first| first.last < sequence);
        spans.try_merge(Span { after: sequence - 1, last: sequence });
        if follows_a_span && spans.count == before && before > KEPT {
            spans.remove((0, 0));
        }
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        !self.0.is_allocated()
    }

    /// Removes the withdrawn messages from a page. Returns the end of the last one's span, or 0 if there were none.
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

/// The index of a chunk, and that of a span in it.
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
    /// Finds the first span that ends at or after a sequence number. If there is none, the place is past the last
    /// chunk.
    fn first_reaching(&self, sequence: u64) -> Place {
        let ends_before = |span: &Span| span.last < sequence;
        let chunk = self.chunks.partition_point(|spans| spans.last().is_some_and(ends_before));
        (chunk, self.chunks.get(chunk).map_or(0, |spans| spans.partition_point(ends_before)))
    }

    fn get(&self, (chunk, index): Place) -> Option<Span> {
        self.chunks.get(chunk)?.get(index).copied()
    }

    /// Merges a span with all those that it overlaps or touches. Returns false if there are none.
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
        let (chunk, index) = self.first_reaching(new.after); // removals can move it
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

    /// Moves the next chunk into this one if both are nearly empty, so that a few spans cannot keep many chunks.
    fn try_join(&mut self, chunk: usize) -> bool {
        let [first, next, ..] = &mut self.chunks[chunk..] else { return false };
        let fits = first.len() + next.len() <= first.capacity().min(CHUNK / 2);
        if fits {
            first.extend_from_slice(next);
            self.chunks.remove(chunk + 1);
        }
        fits
    }

    /// Inserts a span that touches no other. After a failure, the others are still there.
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
            // The span that contains the new beginning stays whole.
            let beginning = step / 4;
            withdrawn.forget_before(beginning);
            let kept = (0..=beginning as usize).rfind(|sequence| !expected[*sequence]).unwrap_or(0);
            expected[..kept].fill(false);

            for (sequence, is_withdrawn) in (0..).zip(&expected) {
                assert_eq!(withdrawn.span_of(sequence).is_some(), *is_withdrawn, "sequence {sequence}");
            }
            let runs = expected.windows(2).filter(|pair| *pair == [false, true]).count();
            assert_eq!(withdrawn.0.chunks.iter().map(Vec::len).sum::<usize>(), runs);
            assert_eq!(withdrawn.0.count, runs);
        }
        assert!(cfg!(miri) || most_chunks > 4, "only {most_chunks} chunks");
        withdrawn.forget_before(u64::MAX);
        assert!(withdrawn.is_empty());
    }
}
