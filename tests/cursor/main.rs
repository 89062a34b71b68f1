//! The cursor, through the crate's API.
#![allow(clippy::disallowed_types, clippy::unwrap_used, clippy::expect_used, reason = "these are tests")]
#![cfg_attr(fuzzing, no_main, allow(unused, reason = "only the random test runs"))]

#[path = "../common/allocator.rs"]
mod allocator;
mod async_store;
mod borrowing;
mod broker;
mod caching;
#[path = "../common/mod.rs"]
mod common;
mod departures;
mod eviction;
mod field_cases;
mod hard_limit;
mod page_sizes;
mod producers;
mod promises;
mod queue_limit;
mod random;
mod reserved_writes;
mod stalls;
mod store;
mod threads;
#[path = "../common/trackers.rs"]
mod trackers;
#[path = "../common/waiting.rs"]
mod waiting;
mod wake_ups;
mod withdrawn;

use queuecore::usage::Usage;
use trackers::tracker;

fn bytes(usage: &Usage) -> u64 {
    usage.bytes().try_into().expect("a usage below 0")
}
