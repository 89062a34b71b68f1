//! *Small queues* are children that use next to nothing. They may reserve while bytes are set aside for another
//! request. Each counts with its *peak*: the most that it has used during that request's turn.

use crate::sync;
use crate::usage::tracker::Usage;

/// A queue is small up to this part of the limit.
const ONE_QUEUE_DIVISOR: i64 = 256;
/// All small queues together take up to this part of the limit.
const ALL_QUEUES_DIVISOR: i64 = 16;

/// The tracker where a reservation is made, seen from a parent.
#[derive(Clone, Copy)]
pub(in crate::usage) struct ChildUsage<'a> {
    pub child: &'a Usage,
    /// What the child would use with the reservation.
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

/// The peaks of one child. Several of its parents may set bytes aside at once, so their depths select among three.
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

/// What all small queues have taken during the turn of one request.
#[derive(Default)]
pub(super) struct SmallQueues {
    /// Tells the peaks of this turn from older ones; 0 until there is one.
    generation: u64,
    bytes: i64,
}

impl SmallQueues {
    /// The sum of their peaks.
    pub fn bytes(&self) -> i64 {
        self.bytes
    }

    pub fn can_take(&self, child_usage: ChildUsage, limit: i64) -> bool {
        self.bytes + self.growth_of_peak(child_usage) <= limit / ALL_QUEUES_DIVISOR
    }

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
