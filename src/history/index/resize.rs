//! Grows and shrinks the index. Each step splits one bucket or merges two, and a call takes only a few steps.

use super::bucket::Bucket;
use super::level::Level;
use super::lookup::path_of;
use super::{Index, Keys, Moves, prefetch};
use crate::error::Result;

/// The index grows once it has this many items per 10 buckets.
const GROW_FROM: u64 = 66;
/// The index shrinks below this many items per 10 buckets. The gap to `GROW_FROM` keeps a steady workload from resizing
/// it.
const SHRINK_BELOW: u64 = 64;
const SHRINK_SLACK: u64 = 4;
/// Only `trim` shrinks the index below this many buckets (128 KiB), so that bursts of up to 13,000 keys do not resize
/// it.
pub(super) const KEPT_BUCKETS: u32 = 2048;
/// The most splits after an insert, or merges after a removal. One would keep pace; two catch up.
const MAX_AT_ONCE: u32 = 2;
/// The most items that a split or a merge moves, unless many keys have the same hash.
const MAX_MOVED: u32 = 64;

impl Index {
    /// Whether `grow` must be called before the next insertion.
    #[inline(always)]
    pub(in super::super) fn is_full(&self) -> bool {
        self.len >= self.grow_from
    }

    /// Grows the index by one or two buckets. If a split cannot allocate memory, the buckets get fuller instead.
    pub(in super::super) fn grow(&mut self, keys: &impl Keys, moves: &mut Moves) -> Result<()> {
        if self.grow_from == 0 {
            self.levels[0].open(self.first)?;
            self.set_thresholds();
        }
        for _ in 0..MAX_AT_ONCE {
            if self.len < self.grow_from || !moves.allow(MAX_MOVED) || self.split(keys, moves).is_err() {
                break;
            }
        }
        self.prefetch_next_splits(keys);
        Ok(())
    }

    #[inline(always)]
    pub(in super::super) fn is_oversized(&self) -> bool {
        self.len < self.shrink_below
    }

    /// Shrinks an oversized index a little, however small it is. Returns whether it has shrunk.
    pub(in super::super) fn trim(&mut self, moves: &mut Moves) -> bool {
        let before = self.first;
        if self.is_oversized() {
            self.shrink(moves);
        }
        self.first < before
    }

    /// Frees the memory that is kept for more overflow buckets.
    pub(in super::super) fn trim_overflow(&mut self) {
        self.overflow.trim();
    }

    #[cold]
    pub(super) fn shrink(&mut self, moves: &mut Moves) {
        for _ in 0..MAX_AT_ONCE {
            if !self.is_oversized() || !moves.allow(MAX_MOVED) || self.merge(moves).is_err() {
                break;
            }
        }
    }

    fn set_thresholds(&mut self) {
        let first = u64::from(self.first);
        let shrink_below = ((first - 1) * SHRINK_BELOW / 10).saturating_sub(SHRINK_SLACK);
        // An empty index has one bucket.
        let shrink_below = shrink_below.max(u64::from(first > 1));
        self.grow_from = u32::try_from(first * GROW_FROM / 10).unwrap_or(u32::MAX);
        self.shrink_below = u32::try_from(shrink_below).unwrap_or(u32::MAX);
    }

    /// Splits the first bucket. If an allocation fails, the index is unchanged.
    fn split(&mut self, keys: &impl Keys, moves: &mut Moves) -> Result<()> {
        let source = self.first;
        let children = [2 * source, 2 * source + 1];
        for child in children {
            self.levels[1].open(child)?;
        }
        let bucket = *self.levels[0].bucket(source);
        let shift = self.shift - 1;
        let copied = self.copy_items(&bucket, |record| path_of(keys.hash_of(record)) >> shift);
        moves.add(*copied.as_ref().unwrap_or(&0));
        if let Err(error) = copied {
            children.iter().for_each(|child| self.free_chain(1, *child));
            return Err(error);
        }
        self.free_chain(0, source);
        self.levels[0].free_up_to(source);
        self.first += 1;
        if self.first == 2 << self.levels[0].log2() {
            self.leave_low_level();
        }
        self.set_thresholds();
        Ok(())
    }

    /// Merges the last two buckets. If an allocation fails, the index is unchanged.
    fn merge(&mut self, moves: &mut Moves) -> Result<()> {
        let target = self.first - 1;
        let sources = [2 * target, 2 * target + 1];
        let enters_lower_level = target.ilog2() < self.levels[0].log2();
        if enters_lower_level {
            // The high level has no bucket in use, so the low level takes its place.
            let mut lower = Level::new(target.ilog2(), self.levels[0].heap());
            lower.open(target)?;
            self.levels.swap(0, 1);
            self.levels[0] = lower;
            self.shift += 1;
        } else {
            self.levels[0].open(target)?;
        }
        for source in sources {
            let bucket = *self.levels[1].bucket(source);
            let copied = self.copy_items(&bucket, |_| target);
            moves.add(*copied.as_ref().unwrap_or(&0));
            if let Err(error) = copied {
                self.free_chain(0, target);
                if enters_lower_level {
                    self.leave_low_level();
                }
                return Err(error);
            }
        }
        sources.iter().for_each(|source| self.free_chain(1, *source));
        self.levels[1].free_from(sources[0]);
        self.first = target;
        self.set_thresholds();
        Ok(())
    }

    /// Copies the items of a bucket and its chain to the buckets that `target` returns for their records.
    /// Returns how many there were.
    fn copy_items(&mut self, source: &Bucket, target: impl Fn(u32) -> u32) -> Result<u32> {
        let (mut source, mut copied) = (*source, 0);
        loop {
            for lane in source.items() {
                let item = source.item(lane);
                let number = target(item.1);
                let target = self.levels[usize::from(number >= self.levels[1].first())].bucket_mut(number);
                match target.empty_lane() {
                    Some(lane) => target.set(lane, item),
                    None => self.overflow.insert_item(target, item)?,
                }
                copied += 1;
            }
            let Some(number) = source.link.number() else { return Ok(copied) };
            source = *self.overflow.bucket(number);
        }
    }

    fn free_chain(&mut self, level: usize, number: u32) {
        self.overflow.free_chain(self.levels[level].bucket_mut(number));
    }

    /// Makes the high level the low one, once no bucket of the low level is in use.
    fn leave_low_level(&mut self) {
        let higher = Level::new(self.levels[1].log2() + 1, self.levels[0].heap());
        self.levels.swap(0, 1);
        self.levels[1] = higher;
        self.shift -= 1;
    }

    /// Prefetches for the next three splits: the keys of the first, the overflow chain of the second, and the bucket of
    /// the third.
    fn prefetch_next_splits(&self, keys: &impl Keys) {
        let [next, second, third] = [self.first, self.first + 1, self.first + 2];
        if third < self.levels[1].first() {
            prefetch(self.levels[0].bucket(third));
            self.overflow.chain(self.levels[0].bucket(second).link).for_each(|(_, bucket)| prefetch(bucket));
            let next = self.levels[0].bucket(next);
            let overflow = self.overflow.chain(next.link).map(|(_, bucket)| bucket);
            for bucket in std::iter::once(next).chain(overflow) {
                bucket.items().for_each(|lane| keys.prefetch(bucket.records[lane]));
            }
        }
    }
}
