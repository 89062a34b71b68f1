//! The group that owns its bodies.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

#[path = "../common/mod.rs"]
mod common;
mod host;
mod promises;
mod random;
