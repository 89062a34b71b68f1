//! The read pool that Rust, C and C++ share. `owning/read_pool.rs` is its Rust API, `ffi/read_pool` is its C API, and
//! the C++ class calls it through `ffi/cpp_read_pool.rs`.
//!
//! | File | Purpose |
//! |---|---|
//! | `schedule_and_backoff.rs` | Decides which read runs next, and how long a failing queue backs off |
//! | `workers_and_timeouts.rs` | Runs the queries, and enforces their timeout |
//! | `start_and_join.rs` | Starts and joins the threads |
//! | `reader.rs` | Submits the reads of one queue |
//! | `type_erasure.rs` | Separates a query from the reply that its group waits for |
//! | `mailbox.rs` | Carries finished reads to the group's thread, also those that a broker completes without a pool |
//! | `stats.rs` | The public statistics |
//! | `raw_group/` | Connects the pool to the groups of the C API |

#[cfg(all(test, loom))]
mod loom_models;
pub(crate) mod mailbox;
#[cfg(all(feature = "capi", any(test, not(loom))))]
pub(crate) mod raw_group;
mod reader;
mod schedule_and_backoff;
pub(crate) mod start_and_join;
mod stats;
#[cfg(all(test, not(loom)))]
mod tests;
pub(crate) mod type_erasure;
pub(crate) mod workers_and_timeouts;

pub use reader::Reader;
pub use stats::Stats;
