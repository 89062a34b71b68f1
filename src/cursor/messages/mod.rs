//! Records which messages a queue has, and the state of each. These types know nothing of trackers or paging rules.
//!
//! | File | Records |
//! |---|---|
//! | `cache/mod.rs` | The messages that have an entry in memory: cached, in flight or evicted |
//! | `backlog.rs` | The messages that have no entry, as ranges of sequence numbers |
//! | `uncommitted.rs` | The messages whose write is in progress |
//! | `aborted_or_purged.rs` | The aborted and purged messages that a read could still find |
//! | `entries/` | The list in which the cache and the uncommitted writes keep their entries |
//! | `delivery_stats.rs` | How many deliveries have ended, and how |

pub(super) mod aborted_or_purged;
pub(super) mod backlog;
pub(super) mod cache;
pub(super) mod delivery_stats;
pub(super) mod entries;
pub(super) mod uncommitted;
