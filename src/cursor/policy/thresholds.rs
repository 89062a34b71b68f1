//! Each number in the rules, and its reason. Each has a test in `tests/` that says what it is for and fails when it changes.
//!
//! A `_PERCENT` is a percentage of a limit unless it says otherwise. A `_DIVISOR` of 8 means an eighth.

// The queue's own limit

/// A full queue goes on only when it is this part of its high watermark below it. Without the distance, a queue whose usage
/// stays at the watermark would read one message after each acknowledgement.
pub const RESUME_GAP_DIVISOR: u32 = 8;

/// From here on, a queue with nothing to acknowledge or evict counts as filled by its producers: what is left below its
/// limit would give only tiny pages.
pub const FILLED_BY_PRODUCERS_PERCENT: u32 = 98;

/// Such a queue may read up to here. Its producers may be waiting for its consumers, so it must not wait for them.
pub const QUEUE_OVERDRAFT_PERCENT: u32 = 110;

// The free bytes of a parent

/// Any queue caches new messages below this. The rest is for queues whose consumers will soon free it again.
pub const CACHE_ANY_PERCENT: u32 = 70;

/// A queue with consumers begins to take free bytes only below this. Without the distance to [`FREE_END_PERCENT`], single
/// acknowledgements would cause short pages.
pub const FREE_START_PERCENT: u32 = 94;

/// Pages take no free bytes beyond this, except for a message that is too large for the FIFO half. The rest is for producers,
/// and for consumers that reserve before they acknowledge.
pub const FREE_END_PERCENT: u32 = 95;

/// A message that its producer has reserved is cached below this, if consumers are less than a page or a fair share behind.
pub const RESERVED_BEHIND_PERCENT: u32 = 90;

/// The same if consumers keep up. It may exceed [`FREE_END_PERCENT`], since these are the producer's own bytes.
pub const RESERVED_KEEPING_UP_PERCENT: u32 = 98;

/// Consumers keep up while the cache has at most this part of a fair share. They would read so little back at once, so it
/// stays in memory at any fill, and all such caches together fit into half of the pool.
pub const KEEPING_UP_DIVISOR: u64 = 2;

/// Below this, a queue that knows no size yet reads a whole page. Above, it reads only what consumers ask for: after a restart,
/// thousands of queues would otherwise fill the rest with messages that nobody takes.
pub const FIRST_PAGE_PERCENT: u32 = 90;

// New messages behind a backlog

/// With more ranges in the backlog than this, no message is cached behind one of them. Each range costs a read of its own.
pub const MAX_BACKLOG_RANGES: usize = 64;

/// A reserved message stays beyond the thresholds only while the queue has at most so many undelivered messages for each
/// uncommitted write. Then consumers wait for commits, and not the other way round.
pub const MESSAGES_PER_UNCOMMITTED_WRITE: u64 = 2;

/// Writes end in any order, so a queue that has caught up may have so many unread messages for each uncommitted write. With more,
/// its pages are long enough although each ends at such a write.
pub const TAIL_MESSAGES_PER_WRITE: u64 = 16;

// The size of a page

/// A page gets bytes for so many times its expected size, so that messages that grow do not make it short.
pub const PAGE_HEADROOM_FACTOR: u64 = 2;

/// After a failed read, the next page has this part of its messages; after a good one, so many times more. So a few reads
/// deliver all that comes before an unreadable message.
pub const RETRY_PAGE_DIVISOR: usize = 4;

/// A read is worth its cost from this part of the bytes in flight on. Otherwise each acknowledgement at a full parent would
/// cause a read of one message.
pub const WORTHWHILE_READ_DIVISOR: u64 = 8;

/// No queue insists on more than this part of a parent's limit for a message whose size it does not know, or for a
/// worthwhile read. It is the distance from [`FREE_START_PERCENT`] to [`FREE_END_PERCENT`], so it fits whenever a read may start.
pub const MIN_READ_CAP_DIVISOR: u64 = 100;

/// The bounds of the options. The cursor allocates a place for each message of a page, and sums of pages must not overflow.
pub const MAX_PAGE_MESSAGES: usize = 1 << 16;
pub const MAX_PAGE_BYTES: u64 = 1 << 40;

/// A read remembers so many messages that were removed during it. A range can be far longer than a page, and beyond this
/// it is cheaper to read again.
pub const MAX_REMOVED_DURING_READ: usize = 1 << 16;

// The reserve pool. The trackers enforce the first two, so those have their values from there.

/// The pool is this part of a parent's limit, on top of it: the most that cursors add to a full broker.
pub const POOL_DIVISOR: u64 = crate::usage::POOL_DIVISOR;

/// This part of the pool, the *FIFO half*, is handed out in turns. The other half keeps queues going that need little, even
/// while a consumer that never acknowledges has all of this one.
pub const FIFO_HALF_DIVISOR: u64 = crate::usage::FIFO_HALF_DIVISOR;

/// While a large request is first in line, this part of each acknowledged message still repays the pool.
/// Otherwise a queue that keeps getting reserved messages would never give its turn back.
pub const REPAYMENT_DIVISOR: u64 = 8;

/// To borrow out of turn, so much of the pool must be unused that every queue could borrow this part of what the asker has
/// in flight. A fixed part of a fair share would not do: shares shrink when queues are added, so the first few queues could
/// take everything.
pub const OUT_OF_TURN_DIVISOR: u64 = 2;

/// A page out of turn gets its part of the unused pool as if one in so many queues read at once. Pages then shrink as the
/// pool runs out.
pub const QUEUES_PER_CONCURRENT_READ: u64 = 2;

/// That counts at least so many readers, so that no page takes all that is left.
pub const MIN_CONCURRENT_READS: u64 = 2;

/// With a hard limit, each read reserves a page to guard against a large message. Such reservations can fill the pool, which
/// makes each borrowed page tiny. So a page may always use this part of what is reserved for it.
pub const HARD_LIMIT_PAGE_DIVISOR: u64 = 8;

/// A queue that had to give lent shares back starts again from its own, and each page is at most so many times the last. Otherwise a
/// slow consumer would read a whole page for each message, and have the rest evicted.
pub const LENT_PAGE_GROWTH_FACTOR: u64 = 2;

/// When its consumers have left, a queue keeps borrowed messages up to this part of a fair share. Consumers that come for one
/// message at a time would otherwise cause a read for each.
pub const KEPT_SHARE_DIVISOR: u64 = 2;

/// It keeps nothing beyond this percentage of the pool, counting all that is borrowed out of turn. With the FIFO half, that
/// leaves a tenth of the pool for the reservation of a read.
pub const KEPT_POOL_PERCENT: u32 = 40;
