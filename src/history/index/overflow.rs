//! Overflow buckets, which hold the items that do not fit into their own bucket, and are chained by their links.
//!
//! A bucket has a chain only while its own lanes are full. A lane that becomes empty is refilled from the chain, so
//! that chains shrink as early as possible. At 6.6 items per bucket on average, 3 % of the buckets have a chain, and
//! thanks to the link's filter only 1 % of all lookups follow one.

use super::bucket::{Bucket, Link};
use crate::error::Result;
use crate::history::slab::{Element, Slab};

/// The slab of all overflow buckets. Its segments are large enough for the heap to return their memory to the system.
pub(super) type Overflow = Slab<Bucket, 256>;

impl Element for Bucket {
    fn free() -> Bucket {
        Bucket::EMPTY
    }
}

/// Operations on the overflow chain of one bucket.
impl Overflow {
    #[inline(always)]
    pub(super) fn bucket(&self, number: u32) -> &Bucket {
        &self[number]
    }

    #[inline(always)]
    pub(super) fn bucket_mut(&mut self, number: u32) -> &mut Bucket {
        &mut self[number]
    }

    /// Iterates over the overflow buckets that a link leads to, with their numbers.
    pub(super) fn chain(&self, mut link: Link) -> impl Iterator<Item = (u32, &Bucket)> {
        std::iter::from_fn(move || {
            let number = link.number()?;
            let bucket = self.bucket(number);
            link = bucket.link;
            Some((number, bucket))
        })
    }

    /// Searches a chain for an item, and returns its bucket and lane. Callers can first check the link's filter to
    /// avoid the search.
    #[cold]
    pub(super) fn find_item(
        &self,
        link: Link,
        tag: u8,
        is_match: &dyn Fn(u32) -> bool,
    ) -> Option<(u32, usize)> {
        self.chain(link).find_map(|(number, bucket)| Some((number, bucket.find(tag, is_match)?)))
    }

    /// Adds an item to the chain of a full bucket.
    #[cold]
    pub(super) fn insert_item(&mut self, home: &mut Bucket, item: (u8, u32)) -> Result<()> {
        let vacancy = self.chain(home.link).find_map(|(number, bucket)| Some((number, bucket.empty_lane()?)));
        let (number, lane) = match vacancy {
            Some(vacancy) => vacancy,
            None => {
                let number = self.add(Bucket::EMPTY, Link::LIMIT)?;
                self.bucket_mut(number).link = home.link;
                home.link = home.link.with_number(Some(number));
                (number, 0)
            }
        };
        self.bucket_mut(number).set(lane, item);
        home.link.add_to_filter(item.0);
        Ok(())
    }

    /// Repairs a chain after a removal: refills the bucket from the chain, frees any empty overflow bucket, and
    /// recomputes the filter.
    #[cold]
    pub(super) fn tighten(&mut self, home: &mut Bucket) {
        if let (Some(vacancy), Some(first)) = (home.empty_lane(), home.link.number()) {
            let first = self.bucket_mut(first);
            if let Some(lane) = first.items().next() {
                home.set(vacancy, first.item(lane));
                first.clear(lane);
            }
        }
        let (mut before, mut filter) = (None, Link::NONE);
        let mut next = home.link.number();
        while let Some(number) = next {
            let bucket = *self.bucket(number);
            next = bucket.link.number();
            if bucket.items().next().is_none() {
                let link = before.map_or(&mut home.link, |before| &mut self.bucket_mut(before).link);
                *link = link.with_number(next);
                self.remove(number);
            } else {
                before = Some(number);
                bucket.items().for_each(|lane| filter.add_to_filter(bucket.item(lane).0));
            }
        }
        home.link = filter.with_number(home.link.number());
    }

    /// Frees the chain of a bucket.
    pub(super) fn free_chain(&mut self, home: &mut Bucket) {
        let mut next = home.link.number();
        while let Some(number) = next {
            next = self.bucket(number).link.number();
            self.remove(number);
        }
        home.link = Link::NONE;
    }
}
