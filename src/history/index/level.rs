//! One level of the index, which stores the buckets with the numbers from 2^log2 up to 2^(log2 + 1) in segments.
//!
//! A segment is a 128th of its level, but at least 4 buckets. In large levels it is a huge page, because most lookups
//! would otherwise have a TLB miss on top of their cache miss. Only segments with buckets in use are allocated. The
//! directory of segments has its full length from the start, so that it never has to be copied.

use super::bucket::Bucket;
use crate::error::{Error, Result};
use crate::memory::{HUGE_PAGE, Heap};
use allocator_api2::alloc::Allocator;
use allocator_api2::vec::Vec;
use std::alloc::Layout;
use std::ptr::NonNull;

const SEGMENTS_LOG2: u32 = 7;
const MIN_SEGMENT_LOG2: u32 = 2;
const HUGE_SEGMENT_LOG2: u32 = (HUGE_PAGE / size_of::<Bucket>()).ilog2();
/// From this size on, the segments of a level are huge pages. In smaller levels, the unused parts of such segments
/// would waste too much memory.
const HUGE_FROM_LOG2: u32 = 20;

pub(super) struct Level {
    /// The directory. Each segment is an array of `segment_mask + 1` buckets, or `None` if it is not allocated. Raw
    /// pointers use a third of the space of boxes, which matters because every lookup reads one, so they should stay in
    /// the CPU cache.
    segments: Vec<Option<NonNull<Bucket>>, Heap>,
    /// The number of the first bucket.
    first: u32,
    segment_log2: u32,
    segment_mask: u32,
}

// SAFETY: the level owns its buckets.
unsafe impl Send for Level {}

impl Level {
    /// Creates a level without allocating.
    pub(super) fn new(log2: u32, heap: Heap) -> Level {
        let segment_log2 = match log2 {
            0..HUGE_FROM_LOG2 => log2.saturating_sub(SEGMENTS_LOG2).max(MIN_SEGMENT_LOG2).min(log2),
            _ => HUGE_SEGMENT_LOG2,
        };
        let segment_mask = (1 << segment_log2) - 1;
        Level { segments: Vec::new_in(heap), first: 1 << log2, segment_log2, segment_mask }
    }

    pub(super) fn first(&self) -> u32 {
        self.first
    }

    pub(super) fn log2(&self) -> u32 {
        self.first.ilog2()
    }

    pub(super) fn heap(&self) -> Heap {
        self.segments.allocator().clone()
    }

    /// Returns the index of the segment that contains a bucket.
    #[inline(always)]
    fn segment_of(&self, number: u32) -> usize {
        ((number - self.first) >> self.segment_log2) as usize
    }

    /// Returns the address of a bucket, or `None` if its segment is not allocated.
    #[inline(always)]
    fn address(&self, number: u32) -> Option<NonNull<Bucket>> {
        let segment = (*self.segments.get(self.segment_of(number))?)?;
        // SAFETY: a segment has `segment_mask + 1` buckets.
        Some(unsafe { segment.add((number & self.segment_mask) as usize) })
    }

    /// Returns a bucket, which must be in use. An index that has not allocated yet behaves as if it had one empty
    /// bucket.
    #[inline(always)]
    pub(super) fn bucket(&self, number: u32) -> &Bucket {
        // SAFETY: `open` has initialised all buckets in use, and the level is borrowed.
        self.address(number).map_or(&Bucket::EMPTY, |bucket| unsafe { bucket.as_ref() })
    }

    /// Returns a bucket for modification. The bucket must be in use.
    #[inline(always)]
    pub(super) fn bucket_mut(&mut self, number: u32) -> &mut Bucket {
        let Some(mut bucket) = self.address(number) else { unreachable!("the bucket is not in use") };
        // SAFETY: as in `bucket`, and the level is borrowed exclusively.
        unsafe { bucket.as_mut() }
    }

    /// Initializes a bucket as empty, and allocates its segment if necessary.
    pub(super) fn open(&mut self, number: u32) -> Result<()> {
        if self.segments.is_empty() {
            let len = (self.first >> self.segment_log2) as usize;
            self.segments.try_reserve_exact(len).map_err(|_| Error::NoMemory)?;
            self.segments.resize(len, None);
        }
        let segment = self.segment_of(number);
        if self.segments[segment].is_none() {
            let new = self.segments.allocator().allocate(self.layout()).map_err(|_| Error::NoMemory)?;
            self.segments[segment] = Some(new.cast());
        }
        if let Some(bucket) = self.address(number) {
            // SAFETY: the bucket is in a segment of this level, which is borrowed exclusively.
            unsafe { bucket.write(Bucket::EMPTY) };
        }
        Ok(())
    }

    /// Frees the segment that ends with this bucket, if one does.
    pub(super) fn free_up_to(&mut self, number: u32) {
        if number & self.segment_mask == self.segment_mask {
            self.free(self.segment_of(number));
        }
    }

    /// Frees the segment that begins with this bucket, if one does.
    pub(super) fn free_from(&mut self, number: u32) {
        if number & self.segment_mask == 0 {
            self.free(self.segment_of(number));
        }
    }

    /// Frees a segment, and returns whether there was one.
    pub(super) fn free_one(&mut self) -> bool {
        let last = self.segments.iter().rposition(Option::is_some);
        last.inspect(|segment| self.free(*segment)).is_some()
    }

    fn free(&mut self, segment: usize) {
        if let Some(buckets) = self.segments[segment].take() {
            // SAFETY: `open` has allocated the segment with this layout, and no bucket of it is in use.
            unsafe { self.segments.allocator().deallocate(buckets.cast(), self.layout()) };
        }
    }

    fn layout(&self) -> Layout {
        let one = Layout::new::<Bucket>();
        // SAFETY: a segment has at most 2 MiB, and the alignment is that of a type.
        unsafe { Layout::from_size_align_unchecked(one.size() << self.segment_log2, one.align()) }
    }
}

impl Drop for Level {
    fn drop(&mut self) {
        (0..self.segments.len()).for_each(|segment| self.free(segment));
    }
}
