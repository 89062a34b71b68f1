//! Maps a hash to its bucket, and finds, inserts and removes that bucket's items.

use super::bucket::{Link, tag_of};
use super::{Home, Index, Items, Moves, prefetch, resize};
use crate::error::Result;

impl Index {
    #[inline(always)]
    pub(in crate::history) fn home(&self, hash: u64) -> Home {
        let path = path_of(hash);
        // If the bucket in the low level is no longer in use, it has been split into two in the high level. This code
        // is branch-free, because the CPU could not predict the branch.
        let is_high = u32::from(path >> self.shift < self.first);
        Home { bucket: path >> (self.shift - is_high), tag: tag_of(hash) }
    }

    /// Whether a home is still the right one for its hash.
    #[inline(always)]
    pub(in crate::history) fn is_current(&self, home: Home) -> bool {
        home.bucket.wrapping_sub(self.first) < self.first
    }

    #[inline(always)]
    fn level_of(&self, bucket: u32) -> usize {
        usize::from(bucket >= self.levels[1].first())
    }

    /// Prefetches the bucket's cache line.
    #[inline(always)]
    pub(in crate::history) fn prefetch(&self, home: Home) {
        prefetch(self.levels[self.level_of(home.bucket)].bucket(home.bucket));
    }

    /// Returns the record for which `is_match` returns true. It is called only for records with the right tag.
    pub(in crate::history) fn find(&self, home: Home, is_match: impl Fn(u32) -> bool) -> Option<u32> {
        let bucket = self.levels[self.level_of(home.bucket)].bucket(home.bucket);
        if let Some(lane) = bucket.find(home.tag, &is_match) {
            return Some(bucket.records[lane]);
        }
        if !bucket.link.may_hold(home.tag) {
            return None;
        }
        let (number, lane) = self.overflow.find_item(bucket.link, home.tag, &is_match)?;
        Some(self.overflow.bucket(number).records[lane])
    }

    /// Returns a bucket and its overflow chain for modification. `grow` must have succeeded at least once.
    #[inline(always)]
    pub(in crate::history) fn items(&mut self, home: Home) -> Items<'_> {
        let level = self.level_of(home.bucket);
        let bucket = self.levels[level].bucket_mut(home.bucket);
        Items { bucket, overflow: &mut self.overflow, len: &mut self.len, tag: home.tag }
    }

    /// Replaces the record number `old` with `new`, which must belong to the same key.
    pub(in crate::history) fn replace(&mut self, home: Home, old: u32, new: u32) {
        self.items(home).find(|record| record == old).into_iter().for_each(|record| *record = new);
    }

    /// Removes a record, and shrinks the index if it is now oversized and has more than `KEPT_BUCKETS` buckets.
    #[inline(always)]
    pub(in crate::history) fn remove(&mut self, home: Home, record: u32, moves: &mut Moves) {
        let is_removed = self.items(home).remove(record);
        debug_assert!(is_removed);
        if self.is_oversized() && self.first > resize::KEPT_BUCKETS {
            self.shrink(moves);
        }
    }
}

impl Items<'_> {
    /// Returns the record for which `is_match` returns true. It is called only for records with the right tag.
    #[inline(always)]
    pub(in crate::history) fn find(&mut self, is_match: impl Fn(u32) -> bool) -> Option<&mut u32> {
        if let Some(lane) = self.bucket.find(self.tag, &is_match) {
            return Some(&mut self.bucket.records[lane]);
        }
        if !self.bucket.link.may_hold(self.tag) {
            return None;
        }
        let (number, lane) = self.overflow.find_item(self.bucket.link, self.tag, &is_match)?;
        Some(&mut self.overflow.bucket_mut(number).records[lane])
    }

    /// Adds a record, which must not be in the index yet.
    #[inline(always)]
    pub(in crate::history) fn insert(&mut self, record: u32) -> Result<()> {
        match self.bucket.empty_lane() {
            Some(lane) => self.bucket.set(lane, (self.tag, record)),
            None => self.overflow.insert_item(self.bucket, (self.tag, record))?,
        }
        *self.len += 1;
        Ok(())
    }

    #[inline(always)]
    fn remove(&mut self, record: u32) -> bool {
        if let Some(lane) = self.bucket.find(self.tag, |other| other == record) {
            self.bucket.clear(lane);
        } else if let Some((number, lane)) =
            self.overflow.find_item(self.bucket.link, self.tag, &|other| other == record)
        {
            self.overflow.bucket_mut(number).clear(lane);
        } else {
            return false;
        }
        if self.bucket.link != Link::NONE {
            self.overflow.tighten(self.bucket);
        }
        *self.len -= 1;
        true
    }
}

/// Returns the path of a hash, whose prefix is the number of its bucket. The path is 2^31 * 2^x, where x is the high
/// half of the hash divided by 2^32. 2^x is approximated by 1 + 0.6565 x + 0.3435 x^2, which is exact at both ends.
#[inline(always)]
pub(super) fn path_of(hash: u64) -> u32 {
    const ONE: u64 = 1 << 31;
    const SQUARE: u64 = 737_656_995; // 0.3435 * 2^31
    let x = hash >> 32;
    let slope = (ONE - SQUARE) + ((SQUARE * x) >> 32);
    (ONE + ((slope * x) >> 32)) as u32
}
