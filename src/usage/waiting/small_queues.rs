//! Exempts small queues from waiting while bytes are set aside for a large reservation.
//!
//! A queue that carries only heartbeats or replies should not suffer the latency of a neighbour's huge message. A child
//! that uses very little memory may therefore keep reserving. Thousands of such children could still starve the large
//! reservation, so their total is capped. Each child counts with its peak usage rather than with the sum of its
//! reservations, so that it can reserve and release the same few bytes any number of times.
//!
//! # Invariant
//! While one reservation is first in line, the sum of these peaks stays within 1/16 of the limit. The parent's lock
//! guards the sum. Each child stores its own peak, so the parent needs no table of its children.

use crate::sync;
use crate::usage::tracker_fields::Usage;

/// A queue is small if it uses at most the parent's limit divided by this number.
const ONE_QUEUE_DIVISOR: i64 = 256;
/// All small queues together may take the parent's limit divided by this number.
const ALL_QUEUES_DIVISOR: i64 = 16;

/// The tracker at which a reservation was made, and its usage. A parent uses these to decide whether that tracker is a
/// small queue.
#[derive(Clone, Copy)]
pub(in crate::usage) struct ChildUsage<'a> {
    pub child: &'a Usage,
    /// The child's usage in bytes, including the new reservation.
    pub bytes: i64,
    /// The parent's depth in the tree.
    pub depth: u16,
}

impl ChildUsage<'_> {
    fn with_peak<T>(self, work: impl FnOnce(&mut Peak) -> T) -> T {
        let peaks = &mut sync::lock(&self.child.peaks).0;
        work(&mut peaks[usize::from(self.depth) % 3])
    }
}

/// A child's peak usage, as counted by each parent. Several parents, such as a tenant and the root, can set bytes aside
/// at once, so there are three slots, indexed by the parent's depth modulo 3. In a deeper tree, parents that share a
/// slot overwrite each other's peak. A parent then counts the child's usage again, so it can only reach its cap for
/// small queues too early, and never exceed it.
#[derive(Default)]
pub(in crate::usage) struct Peaks([Peak; 3]);

#[derive(Default)]
struct Peak {
    generation: u64,
    bytes: i64,
}

pub(super) fn is_small(child_usage: ChildUsage, limit: i64) -> bool {
    child_usage.bytes <= limit / ONE_QUEUE_DIVISOR
}

/// The memory that small queues have taken since the current first reservation reached the front of the line.
#[derive(Default)]
pub(super) struct SmallQueues {
    /// A unique number that is copied into each child's `Peak`. A peak with another number counts as 0, so the children
    /// need no reset when another reservation becomes first in line. The number is 0 until the first peak is recorded.
    generation: u64,
    bytes: i64,
}

impl SmallQueues {
    /// Returns the sum of the small queues' peak usage.
    pub fn bytes(&self) -> i64 {
        self.bytes
    }

    pub fn can_take(&self, child_usage: ChildUsage, limit: i64) -> bool {
        self.bytes + self.growth_of_peak(child_usage) <= limit / ALL_QUEUES_DIVISOR
    }

    /// Adds the growth of the child's peak usage to the sum, and records the new peak.
    pub fn count(&mut self, child_usage: ChildUsage) {
        let growth = self.growth_of_peak(child_usage);
        if growth == 0 {
            return;
        }
        self.bytes += growth;
        if self.generation == 0 {
            self.generation = sync::next_number();
        }
        child_usage.with_peak(|peak| *peak = Peak { generation: self.generation, bytes: child_usage.bytes });
    }

    fn growth_of_peak(&self, child_usage: ChildUsage) -> i64 {
        let peak =
            child_usage.with_peak(|peak| if peak.generation == self.generation { peak.bytes } else { 0 });
        (child_usage.bytes - peak).max(0)
    }
}
