//! Remembers where a queue's skipped messages are, so that removing another message does not hide a loss.
//!
//! A faulty store can skip any number of messages, so the list is bounded: when it is full, its two closest spans are
//! merged. That keeps the total, but a removal between those two spans then lowers it too. The list takes no memory
//! while nothing is missing.

use crate::memory::{Empty, Heap, OnDemand, reserve};
use allocator_api2::vec::Vec;
use std::mem::replace;
use std::ops::Range;

/// With this many spans, a queue that has missing messages uses about 500 bytes for them.
const MAX_SPANS: usize = 16;

/// `count` of the sequence numbers from `first` to `last` belong to skipped messages.
#[derive(Clone, Copy)]
pub(super) struct Span {
    pub first: u64,
    pub last: u64,
    pub count: u64,
}

impl Span {
    pub fn all_of(sequences: Range<u64>) -> Span {
        Span { first: sequences.start, last: sequences.end - 1, count: sequences.end - sequences.start }
    }

    fn sequences(self) -> u64 {
        self.last - self.first + 1
    }

    fn merge(self, other: Span) -> Span {
        let (first, last) = (self.first.min(other.first), self.last.max(other.last));
        Span { first, last, count: self.count + other.count }
    }
}

#[derive(Default)]
pub(super) struct Skipped(OnDemand<Spans>);

impl Skipped {
    /// Whether there is neither a span nor a count to publish.
    #[inline]
    pub fn is_empty(&self) -> bool {
        !self.0.is_allocated()
    }

    /// The count as of the last `publish`.
    pub fn published(&self) -> u64 {
        self.0.published
    }

    /// Returns how much the count has changed since the last call, and frees the list if the count is 0. The count
    /// includes `unlocated` messages that have no span yet, provided that `allocate` has succeeded.
    #[cold]
    #[inline(never)]
    pub fn publish(&mut self, unlocated: u64) -> i64 {
        let Some(spans) = self.0.get_mut() else { return 0 };
        let count = spans.list.iter().map(|span| span.count).sum::<u64>() + unlocated;
        let before = replace(&mut spans.published, count);
        self.0.take_if_empty();
        count as i64 - before as i64
    }

    /// Lets `publish` report skipped messages that have no span yet, unless there is no memory.
    pub fn allocate(&mut self, heap: &Heap) {
        _ = self.0.get_or_allocate(heap);
    }

    /// Records a span, unless that requires memory and there is none.
    pub fn add(&mut self, span: Span, heap: &Heap) {
        if let Ok(spans) = self.0.get_or_allocate(heap)
            && (!spans.list.is_empty() || reserve(&mut spans.list, MAX_SPANS + 1).is_ok())
        {
            spans.insert(span);
        }
    }

    /// Lowers the count if this could be a skipped message, and returns whether it certainly was. It never allocates.
    #[inline]
    pub fn remove(&mut self, sequence: u64) -> bool {
        self.0.get_mut().is_some_and(|spans| spans.remove(sequence))
    }

    /// Removes and returns the last span, if it ends at or after this sequence number.
    pub fn take_last_if_reaching(&mut self, sequence: u64) -> Option<Span> {
        let spans = &mut self.0.get_mut()?.list;
        if spans.last()?.last >= sequence { spans.pop() } else { None }
    }

    pub fn clear(&mut self) {
        if let Some(spans) = self.0.get_mut() {
            spans.list.clear();
        }
    }

    pub fn check_invariants(&self) {
        let spans = &self.0.list;
        assert!(spans.len() <= MAX_SPANS, "the list of skipped messages is bounded");
        assert!(spans.is_sorted_by(|one, next| one.last < next.first), "its spans do not overlap");
        assert!(
            spans.iter().all(|span| (1..=span.sequences()).contains(&span.count)),
            "their counts are possible"
        );
    }
}

struct Spans {
    /// In order, without overlaps, and with room for one more than [`MAX_SPANS`].
    list: Vec<Span, Heap>,
    /// This queue's part of its group's gauge.
    published: u64,
}

impl Empty for Spans {
    const EMPTY: &Spans = &Spans { list: Vec::new_in(Heap::DEFAULT), published: 0 };

    fn empty_in(heap: &Heap) -> Spans {
        Spans { list: Vec::new_in(heap.clone()), published: 0 }
    }

    fn is_empty(&self) -> bool {
        self.list.is_empty() && self.published == 0
    }
}

impl Spans {
    fn insert(&mut self, span: Span) {
        if span.count == 0 {
            return;
        }
        let spans = &mut self.list;
        let start = spans.partition_point(|other| other.last < span.first);
        let end = spans.partition_point(|other| other.first <= span.last);
        let merged = spans.drain(start..end).fold(span, Span::merge);
        spans.insert(start, merged);
        if spans.len() > MAX_SPANS
            && let Some(closest) =
                (1..spans.len()).min_by_key(|&next| spans[next].first - spans[next - 1].last)
        {
            let next = spans.remove(closest);
            spans[closest - 1] = spans[closest - 1].merge(next);
        }
    }

    #[inline(never)]
    fn remove(&mut self, sequence: u64) -> bool {
        let Some(index) = self.list.iter().position(|span| (span.first..=span.last).contains(&sequence))
        else {
            return false;
        };
        let span = self.list.remove(index);
        let is_certain = span.count == span.sequences();
        if is_certain {
            // Splitting the span keeps a repeated removal from counting twice.
            self.insert(Span::all_of(span.first..sequence));
            self.insert(Span::all_of(sequence + 1..span.last + 1));
        } else {
            self.insert(Span { count: span.count - 1, ..span });
        }
        is_certain
    }
}
