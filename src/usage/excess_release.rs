//! Stops a tracker's count at zero when the broker releases more bytes than it has counted.
//!
//! A negative count would raise the limit permanently. Reading the count before each decrease would bring back the
//! contention that the shards avoid, so the tracker repairs the count afterwards instead. The counter's lower bound is
//! at least 0, so a thread that makes `total` negative takes the slow path, and calls `stop_at_zero`. That method
//! raises the count to 0, and adds the same *correction* at all parents, which thus keep the bytes of other children.
//!
//! An excess release goes unnoticed while other bytes cover it, and it can hide in a shard until that is drained or
//! overflows. `counter/precharge.rs` bounds that amount, and leaves no room for it after the first correction.
//!
//! # Invariants
//! 1. A correct program is never corrected. A correction requires a negative `total`, and `total` is never below the
//!    usage (invariant 1 in `counter/mod.rs`). Java's `close` can briefly take the usage below 0, so it first exempts
//!    the tracker and its parents from corrections (`clear_closed` in `layout.rs`).
//! 2. A correction never raises a count above the bytes that were counted there and are still to be released there,
//!    because the difference would stay, and producers could block forever. A tracker's own correction ends at 0, so
//!    the danger is a parent that is corrected twice for the same bytes: first on its own, while a child's deficit is
//!    still hidden, and then by that child. A parent therefore remembers its own corrections in
//!    `Locked::own_corrections`, and deducts them from those of its children. It updates that number and its count
//!    under the tracker's lock, so that the two kinds of correction cannot interleave.
//!
//! A parent cannot tell whether a child caused its deficit. So if the broker has released too much at the parent
//! itself, the parent wrongly deducts that amount from its children's later corrections. Its count is then too low,
//! until it next stops at zero.

use super::counter::Wakeups;
use super::tracker_fields::Usage;
use crate::sync::{self, Ordering::*};

impl Usage {
    /// Raises a negative count to 0, corrects the parents, and returns whether it has done so. In that case, the bounds
    /// of all levels are invalid, so that the next change runs the wake-ups if the caller does not. The caller must
    /// hold no lock.
    #[cold]
    pub(super) fn stop_at_zero(&self) -> bool {
        if self.may_be_negative() {
            return false;
        }
        let mut correction = 0;
        for (above, level) in self.levels().enumerate() {
            let mut locked = level.lock();
            if above == 0 {
                // Check again after `total` has been read, because `allow_negative` may have run just before the
                // change that made it negative.
                correction = self.counter.raise_to_zero(|| !self.may_be_negative());
                if correction == 0 {
                    return false;
                }
                if locked.dependents > 0 {
                    locked.own_corrections = locked.own_corrections.saturating_add(correction);
                }
            } else {
                let already_made = locked.own_corrections.min(correction);
                locked.own_corrections -= already_made;
                correction -= already_made;
                _ = level.counter.add(correction, sync::current_cpu());
            }
            locked.excess_releases += 1;
            _ = level.update_and_invalidate(&mut locked, None);
        }
        true
    }

    /// Returns the usage for the broker's queries. A negative sum of the shards proves nothing, because other threads
    /// change them while it is computed, so this method then drains them and checks again.
    pub(super) fn checked_usage(&self) -> i64 {
        let usage = self.counter.usage();
        if usage >= 0 || self.may_be_negative() {
            return usage;
        }
        self.stop_at_zero();
        self.counter.usage().max(0)
    }

    pub(super) fn may_be_negative(&self) -> bool {
        self.exemptions.load(Relaxed) > 0
    }

    /// Lets the counts of this tracker and its parents become negative until this tracker is freed, instead of stopping
    /// them at 0. This is for a [binding](super::layout) that has to reproduce the behaviour of another counter. Any
    /// thread may call it.
    pub fn allow_negative(&self) {
        // The lock keeps a second caller from returning before all levels are exempt.
        let _locked = self.lock();
        if !self.has_own_exemption.swap(true, Relaxed) {
            self.levels().for_each(|level| _ = level.exemptions.fetch_add(1, Relaxed));
        }
    }

    /// Undoes the `allow_negative` of a freed child, at this tracker and its parents.
    pub(super) fn end_exemption(&self) -> Wakeups {
        let mut wakeups = Wakeups::NotNeeded;
        for level in self.levels() {
            if level.exemptions.fetch_sub(1, Relaxed) == 1 {
                wakeups |= level.counter.restore_zero_bound();
            }
        }
        wakeups
    }
}
