//! Trackers for the tests of `usage` and `cursor`.

use queuecore::usage::{Options, Usage};
use queuecore::{Heap, Shared};

pub fn tracker(limit: u64, parent: Option<&Shared<Usage>>) -> Shared<Usage> {
    tracker_in(&Heap::default(), limit, parent)
}

pub fn tracker_in(heap: &Heap, limit: u64, parent: Option<&Shared<Usage>>) -> Shared<Usage> {
    Usage::new(Options { limit, parent: parent.cloned(), ..Options::default() }, heap).unwrap()
}
