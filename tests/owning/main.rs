//! The group that owns its bodies.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]
#![allow(clippy::disallowed_types, reason = "a host has its own locks and atomics")]

#[path = "../common/mod.rs"]
mod common;
mod host;
mod promises;
mod random;
mod tasks;
