//! Wakes the group's event loop. `inbox.rs` carries events from other threads and invokes the wake-up callback, and
//! `futures.rs` supports the futures of `ready`.

mod futures;
mod inbox;

pub(crate) use inbox::{Event, Inbox};
