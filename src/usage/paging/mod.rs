//! The state and the methods of a tracker that only cursors and groups use. Skip this directory if you only need memory
//! limits.
//!
//! Queues on different threads share nothing but their trackers, so everything that they coordinate lives here.
//!
//! | File | Purpose | Used by |
//! |---|---|---|
//! | `reserve_pool.rs` | The reserve pool, and the bytes reserved for reads | Cursors |
//! | `abandoned_bytes.rs` | Reserved bytes that a pull must not release itself | Cursors |
//! | `shortage.rs` | Who lacks memory, and how the groups learn of it | Groups |
//! | `window_shrinking.rs` | When prefetch windows shrink for a large reservation | Cursors, `waiting/` |
//! | `quotas.rs` | How many queues divide the quotas, and their weights | Groups |
//! | `engine.rs` | The reserve's debts and turns, and wake-ups for free memory | The engine in `src/paging` |
//! | `refusals.rs` | The sizes of reservations that were refused | `shortage.rs` |
//!
//! Some paging code has to live with the rest of the tracker. `waiting/` treats the requests of cursors
//! (`Requester::Cursor` and `Goal::Page`) specially, and `waiting/tracker_pin.rs` also waits for the pins on a reserve
//! pool. `hierarchy.rs` has the reservations for caches and for a single level. `hierarchy.rs` reports refusals to
//! `shortage.rs`, and `waiting/` reports new requests.

mod abandoned_bytes;
#[cfg(feature = "engine")]
pub(super) mod engine;
pub(super) mod quotas;
mod refusals;
pub(super) mod reserve_pool;
pub(super) mod shortage;
pub(super) mod window_shrinking;
