//! The parts of a tracker that only paging uses, apart from window shrinking in `paging/window_shrinking.rs`. Skip this directory
//! if you only need memory limits.
//!
//! Queues on different threads share nothing but their trackers, so everything that they coordinate lives here.
//!
//! | File | Purpose | Used by |
//! |---|---|---|
//! | `reserve_pool.rs` | The reserve pool, and the bytes reserved for reads | Cursors |
//! | `abandoned_bytes.rs` | Reserved bytes that a pull must not release itself | Cursors |
//! | `shortage.rs` | Who lacks memory, and how the groups learn of it | Groups |
//! | `quotas.rs` | How many queues divide the quotas, and their weights | Groups |
//! | `refusals.rs` | The sizes of reservations that were refused | `shortage.rs` |

mod abandoned_bytes;
pub(super) mod quotas;
mod refusals;
pub(super) mod reserve_pool;
pub(super) mod shortage;
pub(super) mod window_shrinking;
