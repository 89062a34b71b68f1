//! The public calls that report a tracker's usage, and compare it with its limit.

use super::Usage;
use super::counter::Counter;
use super::counter::percent::NEVER;
use crate::memory::Shared;
use crate::sync::tsan;

impl Usage {
    /// Returns the bytes in use. The result is exact if no other call is in progress.
    ///
    /// It includes the bytes that queues below this tracker have borrowed from its reserve pool, which do not count
    /// against the limit.
    pub fn bytes(&self) -> i64 {
        let bytes = self.checked_usage() + self.borrowed();
        tsan::acquire(&self.counter);
        bytes
    }

    /// Whether this tracker or any parent has reached its limit.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.counters().any(Counter::is_full)
    }

    /// Whether this tracker's usage is below a percentage of its own limit, regardless of its parents. The result
    /// equals `percent() < percent` with a step of 1, but is cheaper, because it requires an exact count only near this
    /// one percentage. Without a limit, it is true for any percentage but 0.
    ///
    /// ```
    /// # use queuecore::{Heap, usage::{Options, Usage}};
    /// let usage = Usage::new(Options { limit: 1000, ..Options::default() }, &Heap::default())?;
    /// usage.increase(700)?;
    /// assert!(usage.is_below(71) && !usage.is_below(70));
    /// usage.decrease(700)?;
    /// # queuecore::Result::Ok(())
    /// ```
    #[inline]
    pub fn is_below(&self, percent: u32) -> bool {
        self.counter.is_below(percent)
    }

    /// Whether this tracker or any parent has reached a percentage of its limit, which is always true for 0. Borrowed
    /// bytes do not count. The call costs one `is_below` per level that has a limit.
    ///
    /// Call it on a queue's tracker to pace deliveries, or before you
    /// [release a body](crate::owning::Group::release_body) yourself; [`sent`](crate::owning::Group::sent) makes this
    /// check for you.
    ///
    /// ```
    /// # use queuecore::{Heap, usage::{Options, Usage}};
    /// let broker = Usage::new(Options { limit: 1000, ..Options::default() }, &Heap::default())?;
    /// let queue = Usage::new(Options { parent: Some(broker.clone()), ..Options::default() }, &Heap::default())?;
    /// broker.increase(500)?;
    /// assert!(queue.is_under_pressure(50) && !queue.is_under_pressure(51));
    /// broker.decrease(500)?;
    /// # queuecore::Result::Ok(())
    /// ```
    #[inline(always)]
    pub fn is_under_pressure(&self, percent: u32) -> bool {
        if percent == 0 {
            return true;
        }
        // The compiler does not inline `any` here, which groups would pay for with every sent message.
        for level in self.counters() {
            if level.limit() != NEVER && !level.is_below(percent) {
                return true;
            }
        }
        false
    }

    /// Returns the result of `is_below`, or `None` if that requires the exact usage.
    #[cfg(all(feature = "capi", not(loom)))]
    #[inline(always)]
    pub(crate) fn known_below(&self, percent: u32) -> Option<bool> {
        self.counter.known_below(percent)
    }
}

impl Shared<Usage> {
    /// Returns the bytes in use as a percentage of the limit, which can exceed 100. The result is exact if no other
    /// call is in progress.
    #[inline]
    pub fn percent(&self) -> i32 {
        self.counter.percent()
    }
}
