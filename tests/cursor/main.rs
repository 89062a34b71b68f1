//! The cursor, through the crate's API.
#![allow(clippy::disallowed_types, clippy::unwrap_used, clippy::expect_used, reason = "these are tests")]
#![cfg_attr(fuzzing, no_main, allow(unused, reason = "only the random test runs"))]

mod async_store;
mod broker;
mod budget;
#[path = "../common/mod.rs"]
mod common;
mod eviction;
mod field_cases;
mod hard_limit;
mod limits;
mod pressure;
mod promises;
mod random;
mod stalls;
mod store;
mod threads;
#[path = "../common/trackers.rs"]
mod trackers;
mod waits;

use queuecore::usage::Usage;
use trackers::tracker;

fn bytes(usage: &Usage) -> u64 {
    usage.bytes().try_into().expect("a usage below 0")
}
