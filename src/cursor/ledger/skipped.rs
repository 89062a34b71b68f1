//! Records the sequence ranges in which reads have skipped messages, so that a removal elsewhere cannot hide a loss.
//!
//! A faulty store can skip any number of messages, so the list of ranges is bounded: when it is full, the two closest
//! are merged. Merging preserves the count of missing messages, but removing a message that lay between the two ranges
//! then lowers the count too. The list uses no memory while no message is missing.

use crate::memory::{Empty, Heap, OnDemand, reserve};
use allocator_api2::vec::Vec;
use std::mem::replace;
use std::ops::Range;

/// The maximum number of ranges of skipped messages that a queue records. The list then uses about 500 bytes.
const MAX_SPANS: usize = 16;

/// A range of sequence numbers, from `first` to `last` inclusive, that contains `count` skipped messages.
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
    /// Whether no skipped messages are recorded, and `publish` has no change to report.
    #[inline]
    pub fn is_empty(&self) -> bool {
        !self.0.is_allocated()
    }

    pub fn published(&self) -> u64 {
        self.0.published
    }

    /// Returns the change in the number of missing messages since the last call, and frees the list if none is missing.
    /// `unlocated` are skipped messages whose range is not known yet. They count only if the list is allocated.
    #[cold]
    #[inline(never)]
    pub fn publish(&mut self, unlocated: u64) -> i64 {
        let Some(spans) = self.0.get_mut() else { return 0 };
        let count = spans.list.iter().map(|span| span.count).sum::<u64>() + unlocated;
        let before = replace(&mut spans.published, count);
        self.0.take_if_empty();
        count as i64 - before as i64
    }

    /// Allocates the list, so that `publish` can report skipped messages whose range is unknown. A failure is ignored.
    pub fn allocate(&mut self, heap: &Heap) {
        _ = self.0.get_or_allocate(heap);
    }

    /// Records a range with skipped messages. If an allocation fails, the messages go uncounted.
    pub fn add(&mut self, span: Span, heap: &Heap) {
        if let Ok(spans) = self.0.get_or_allocate(heap)
            && (!spans.list.is_empty() || reserve(&mut spans.list, MAX_SPANS + 1).is_ok())
        {
            spans.insert(span);
        }
    }

    /// Counts one missing message less if `sequence` lies in a recorded range, without allocating. Returns whether that
    /// range consisted entirely of skipped messages, so that `sequence` was certainly one of them.
    #[inline]
    pub fn remove(&mut self, sequence: u64) -> bool {
        self.0.get_mut().is_some_and(|spans| spans.remove(sequence))
    }

    /// Removes and returns the last range of skipped messages, if it ends at or after `sequence`.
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
        assert!(spans.len() <= MAX_SPANS, "the list of skipped messages must not exceed `MAX_SPANS`");
        assert!(
            spans.is_sorted_by(|one, next| one.last < next.first),
            "the spans of skipped messages must be sorted and disjoint"
        );
        assert!(
            spans.iter().all(|span| (1..=span.sequences()).contains(&span.count)),
            "a span must have at least one skipped message, and at most one per sequence number"
        );
    }
}

struct Spans {
    /// The sorted, disjoint ranges. The capacity exceeds [`MAX_SPANS`], so that `insert` never allocates.
    list: Vec<Span, Heap>,
    /// The number of missing messages that this queue currently contributes to its group's gauge.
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
