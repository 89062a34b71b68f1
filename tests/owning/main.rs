//! The group that owns its bodies.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]
#![allow(clippy::disallowed_types, reason = "a broker has its own locks and atomics")]

#[path = "../common/mod.rs"]
mod common;
mod error_messages;
mod host;
mod panicking_bodies;
mod promises;
mod random;
// Under Miri, every query would exceed its timeout.
#[cfg(not(miri))]
mod read_pool;
#[cfg(all(unix, not(miri)))]
#[path = "../common/signals.rs"]
mod signals;
mod tasks;
#[cfg(not(miri))]
#[path = "../common/waiting.rs"]
mod waiting;
