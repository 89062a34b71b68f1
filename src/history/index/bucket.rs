//! A bucket, which is one cache line of the index. It has twelve *lanes*, each of which can hold an *item*: a tag and a
//! record number. A link leads to its overflow bucket, if it has one.
//!
//! ```text
//!  byte 0           12      16                                              64
//!       +-----------+-------+-----------------------------------------------+
//!       | 12 tags   | link  | 12 record numbers, 4 bytes each               |
//!       +-----------+-------+-----------------------------------------------+
//! ```
//!
//! A tag is 8 bits of the key's hash, or 0 if the lane is empty. A lookup compares all tags at once, and reads a key
//! only where the tag matches. The tag of another key matches one time in 255.

/// The number of items that fit into a bucket.
pub(super) const LANES: usize = 12;
const ALL_LANES: u32 = (1 << LANES) - 1;
const EMPTY_TAG: u8 = 0;

#[derive(Clone, Copy)]
#[repr(C, align(64))]
pub(super) struct Bucket {
    tags: [u8; LANES],
    pub(super) link: Link,
    pub(super) records: [u32; LANES],
}

const _: () = assert!(size_of::<Bucket>() == 64);

impl Bucket {
    pub(super) const EMPTY: Bucket =
        Bucket { tags: [EMPTY_TAG; LANES], link: Link::NONE, records: [0; LANES] };

    /// Returns the lanes that have this tag.
    #[inline(always)]
    pub(super) fn matches(&self, tag: u8) -> Lanes {
        Lanes(equal_bytes(self, tag) & ALL_LANES)
    }

    /// Finds the lane with this tag for whose record `is_match` returns true.
    #[inline(always)]
    #[allow(clippy::manual_find, reason = "the compiler does not inline `Iterator::find` here")]
    pub(super) fn find(&self, tag: u8, is_match: impl Fn(u32) -> bool) -> Option<usize> {
        for lane in self.matches(tag) {
            if is_match(self.records[lane]) {
                return Some(lane);
            }
        }
        None
    }

    /// Returns an empty lane, or `None` if the bucket is full.
    #[inline(always)]
    pub(super) fn empty_lane(&self) -> Option<usize> {
        self.matches(EMPTY_TAG).next()
    }

    /// Returns the lanes that hold an item.
    #[inline(always)]
    pub(super) fn items(&self) -> Lanes {
        Lanes(!self.matches(EMPTY_TAG).0 & ALL_LANES)
    }

    pub(super) fn item(&self, lane: usize) -> (u8, u32) {
        (self.tags[lane], self.records[lane])
    }

    #[inline(always)]
    pub(super) fn set(&mut self, lane: usize, (tag, record): (u8, u32)) {
        self.tags[lane] = tag;
        self.records[lane] = record;
    }

    #[inline(always)]
    pub(super) fn clear(&mut self, lane: usize) {
        self.tags[lane] = EMPTY_TAG;
    }
}

/// Returns the tag of a hash, which is its low byte. The high half selects the bucket, so the two are independent.
#[inline(always)]
pub(super) fn tag_of(hash: u64) -> u8 {
    (hash as u8).max(EMPTY_TAG + 1)
}

/// A set of lanes, one bit each.
#[derive(Clone, Copy)]
pub(super) struct Lanes(u32);

impl Iterator for Lanes {
    type Item = usize;

    #[inline(always)]
    fn next(&mut self) -> Option<usize> {
        if self.0 == 0 {
            return None;
        }
        let lane = self.0.trailing_zeros() as usize;
        self.0 &= self.0 - 1;
        Some(lane)
    }
}

/// The number of the next overflow bucket (24 bits), and a filter (8 bits). The filter records which tags the overflow
/// chain holds, by their lowest three bits. Only the filter of a chain's first bucket is used.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Link(u32);

impl Link {
    const NUMBER_BITS: u32 = 24;
    const NUMBER: u32 = (1 << Self::NUMBER_BITS) - 1;
    /// The link of a bucket without overflow, whose filter is empty.
    pub(super) const NONE: Link = Link(Self::NUMBER);
    /// The numbers of overflow buckets must be less than this.
    pub(super) const LIMIT: u32 = Self::NUMBER;

    #[inline(always)]
    pub(super) fn number(self) -> Option<u32> {
        let number = self.0 & Self::NUMBER;
        if number == Self::NUMBER { None } else { Some(number) }
    }

    /// Returns a link with the same filter and another number.
    pub(super) fn with_number(self, number: Option<u32>) -> Link {
        Link(self.0 & !Self::NUMBER | number.unwrap_or(Self::NUMBER))
    }

    /// Whether the overflow buckets may hold an item with this tag.
    #[inline(always)]
    pub(super) fn may_hold(self, tag: u8) -> bool {
        self.0 & Self::filter(tag) != 0
    }

    pub(super) fn add_to_filter(&mut self, tag: u8) {
        self.0 |= Self::filter(tag);
    }

    fn filter(tag: u8) -> u32 {
        1 << (Self::NUMBER_BITS + u32::from(tag & 7))
    }
}

/// Returns a mask with one bit for each of the bucket's first 16 bytes that equals `byte`.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn equal_bytes(bucket: &Bucket, byte: u8) -> u32 {
    use std::arch::x86_64::{_mm_cmpeq_epi8, _mm_load_si128, _mm_movemask_epi8, _mm_set1_epi8};
    // SAFETY: the bucket is aligned to 64 bytes, and SSE2 is part of every x86_64.
    unsafe {
        let tags = _mm_load_si128(std::ptr::from_ref(bucket).cast());
        _mm_movemask_epi8(_mm_cmpeq_epi8(tags, _mm_set1_epi8(byte as i8))) as u32
    }
}

/// The portable version, which compares only the tags, in a form that compilers vectorize.
#[cfg(not(target_arch = "x86_64"))]
#[inline(always)]
fn equal_bytes(bucket: &Bucket, byte: u8) -> u32 {
    bucket.tags.iter().enumerate().fold(0, |set, (lane, tag)| set | u32::from(*tag == byte) << lane)
}
