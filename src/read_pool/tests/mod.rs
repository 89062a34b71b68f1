//! Tests of the schedule, in simulated time. `tests/owning/read_pool.rs` tests the pool with real threads.

#[cfg(not(miri))]
mod lone_backlog;
mod schedule_model;
