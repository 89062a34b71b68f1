//! The raw group, which pages the queues of one event loop, and leaves it to your code to free the message bodies.
//!
//! **Most brokers should use [`owning::Group`](crate::owning::Group),** which frees the bodies for you. The two groups
//! make the same decisions, so the [`owning`](crate::owning) module describes the steps, the event loop and the
//! guarantees of both. [`Group`] has an example, and the rules for message bodies.

// # The rules
// The group owns plain queues, and decides everything for them. Percentages are of a parent's limit, and the strictest
// parent counts. `tests/mutants/engine.txt` breaks each rule, and names a workload that then fails.
//
// 1. **No pressure.** Below 70 %, new messages are cached, and pages are not shortened to save memory.
// 2. **Catching up.** Behind a backlog, a new message is cached only if that backlog is less than a page, and the
//    consumers are waiting or the previous message is cached.
// 3. **Spare memory** is the room below 85 %. If other memory fills the broker, caches may still have a quarter of the
//    limit, as far as the free bytes and the reserve allow.
// 4. **Allowances.** From 70 %, a queue caches and reads within its allowance: a part of the spare memory that grows
//    with the square root of what its consumers acknowledge.
// 5. **Evictions.** From 75 %, a queue with over three allowances is cut to two, the worst one first. The messages that
//    consumers are waiting for are safe.
// 6. **Pages.** Only a pull that would deliver nothing reads. Its page adds the consumers' credit to the allowance, and
//    is at least an eighth of the bytes in flight. A queue's first page is smaller, because its socket may be frozen.
//    A failed read cuts the next page to a quarter, and a successful one raises it again. If even one message
//    fails, the range of the read is halved too.
// 7. **Borrowing.** Queues use free bytes up to 95 %, and then borrow from a reserve of 10 %. Its first half is lent in
//    FIFO order, and the second out of turn, in small shares. Whatever a queue releases repays its debt first.
// 8. **One message.** A queue without a body in memory may have one message beyond the reserve, unless it has a hard
//    limit. A queue that lacks memory for its next message first gives up all bodies that it can.
// 9. **Turns.** Queues wait for memory in FIFO order, also across groups. A message that exceeds the first half of the
//    reserve waits aside, and gets its bytes as a large reservation does.
// 10. **Producers.** A request that evictions can satisfy lowers all thresholds to the usage at which it fits, and the
//    caches that remain in a reservation's way borrow their bytes, or are evicted if they have no consumers. Reads leave
//    the first waiting reservation its bytes, and after its grace period, a large one gets most of each acknowledgement.
//    A notification that only paging holds up is completed after 250 ticks.
// 11. **A queue's own limit.** Caching and reading stop at the high-water mark, but a page that starts below it may
//    fill the limit. The queue evicts its own cache for the producers there.
// 12. **Sent bodies** are released from the reclaim percentage. A queue that has requeued within 1,000 ticks keeps them
//    as a part of its cache, unless a producer needs the memory.
// 13. **Reviews.** Every 100 ticks, each busy queue gets a new weight, and moves its debt to free bytes. If nobody has
//    pulled since the last review, its credit expires, and it loses a cache that holds up a reservation or a waiting
//    queue. A queue without consumers also loses one that holds up a notification.
// 14. **Read slots.** Reads wait for a slot in FIFO order. From 70 %, they share a quarter of the limit by default, and
//    eight may run during an outage. A finished page is delivered before the next waiting read starts, unless that
//    takes 16 calls of `next_ready`.
// 15. **Read-ahead** loads only a whole page, within the allowance, and not within 100 ticks of a producer's shortage.
// 16. **Gaps.** A queue waits at a message that its store leaves out. While the broker removes messages, it passes the
//    gap instead, and returns to it unless a removal explains it.
//
// # Invariants
// They hold between calls, and debug builds check them after each one. Most files add invariants of their own.
// 1. The trackers count exactly a queue's bodies, the overhead of its released ones, and the bytes reserved for its
//    next page. The queue owes no more than that.
// 2. No ready queue is forgotten. From a pull with credit until its consumers leave, a queue that is worth a pull has
//    been returned by `next_ready`, is in the ready list, or has a reminder after a failed pull.
// 3. A queue that has reclaimable bytes or a gap, or that lacks memory, has a review planned.
// 4. The group's sums and lists agree with its queues.
//
// # Files
// | File | Purpose |
// |---|---|
// | `group.rs` | The public type, its queues and its settings |
// | `publishing.rs`, `consuming.rs`, `event_loop.rs`, `monitoring.rs` | Its other calls |
// | `queue.rs`, `messages/` | The state of one queue, and its messages |
// | `scheduler.rs` | The state of the group, and the steps that follow each change of a queue |
// | `memory/` | The room at the parents, debts, turns and producers: rules 3, 7, 9 and 10 |
// | `caching.rs`, `weight.rs` | Rules 1, 2 and 4 |
// | `eviction.rs`, `own_limit.rs`, `reviews.rs` | Rules 5 and 11 to 13 |
// | `reads/` | Rules 6, 8, 14 and 15 |
// | `missing.rs` | Rule 16 |
// | `inbox.rs` | Events from other threads, and the wake-up callback |
// | `options.rs`, `stats.rs`, `queue_ids.rs`, `lists.rs` | Options, statistics, IDs, and lists that need no allocation |

mod caching;
mod consuming;
mod event_loop;
mod eviction;
#[allow(clippy::module_inception, reason = "this directory stands in for `group` until it replaces that")]
mod group;
mod inbox;
mod lists;
#[cfg(all(test, loom))]
mod loom_models;
mod memory;
mod messages;
mod missing;
mod monitoring;
mod options;
mod own_limit;
mod publishing;
mod queue;
mod queue_ids;
mod reads;
mod reviews;
mod scheduler;
mod stats;
mod weight;

pub use crate::cursor::ReadCause;
pub use group::Group;
#[cfg(all(test, loom))]
pub(crate) use inbox::Event;
pub(crate) use inbox::Inbox;
pub use options::QueueOptions;
pub use queue_ids::QueueId;
#[cfg(all(feature = "capi", not(loom)))]
pub(crate) use queue_ids::unknown_queue;
pub use stats::{Monitor, ReadCauses, Stats};
