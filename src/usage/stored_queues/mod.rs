//! All that a tracker has only for stored queues. A reader of the counter can skip this folder.
//!
//! | file | job | used by |
//! |---|---|---|
//! | `cursors.rs` | the reserve pool, and the reservations of reads | cursors |
//! | `abandoned.rs` | reserved bytes that a pull must not hand on itself | cursors |
//! | `shortage.rs` | who lacks bytes, and how the groups learn of it | groups |
//! | `claims.rs` | how many queues divide the quotas, and their weights | groups |
//! | `refusals.rs` | the sizes of reservations that were refused | `shortage.rs` |

mod abandoned;
pub(super) mod claims;
pub(super) mod cursors;
mod refusals;
pub(super) mod shortage;
