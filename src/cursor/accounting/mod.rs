//! Counts a queue's bytes at its memory trackers, and gets the memory for its reads. `policy/` makes the decisions.
//!
//! | File | Purpose |
//! |---|---|
//! | `account.rs` | Records the bytes that the queue has charged, reserved or borrowed |
//! | `borrowing.rs` | Reserves the memory for a read, from free bytes or from the reserve pool |
//! | `lent_shares.rs` | Limits the queue's use of the shares that idle queues lend |
//! | `waiter.rs` | Keeps the requests of a pull that waits for memory, and its wake-up callback |
//! | `window_shrinking.rs` | Shrinks the prefetch window to make room for a large reservation |

pub(super) mod account;
pub(super) mod borrowing;
pub(super) mod lent_shares;
pub(super) mod waiter;
pub(super) mod window_shrinking;
