//! Every number in the cursor's rules, and its reason.
//!
//! Each has a test in the `tests` directory beside this file, which names it and fails when it changes. Released
//! policies must keep their decisions, and `make test-trace` fails if a change affects one of its seeded brokers: see
//! `CONTRIBUTING.md`.
//!
//! A `_PERCENT` is a percentage of a limit unless it says otherwise. A `_DIVISOR` of 8 means an eighth.

// The queue's own limit

/// A full queue resumes once it is this fraction below its high-water mark. Without the gap, a queue whose usage stays
/// at the mark would read one message after each acknowledgement.
pub const RESUME_GAP_DIVISOR: u32 = 8;

/// From this usage, a queue with nothing to acknowledge or evict counts as filled by its producers, because the rest of
/// its limit would allow only tiny pages.
pub const FILLED_BY_PRODUCERS_PERCENT: u32 = 98;

/// Such a queue may read up to this usage. Its producers may be waiting for its consumers, so it must not wait for
/// them.
pub const FILLED_QUEUE_READ_PERCENT: u32 = 110;

// The free bytes of a parent

/// Any queue caches new messages below this. The rest is for queues whose consumers will soon free it again.
pub const CACHE_ANY_PERCENT: u32 = 70;

/// A new message for consumers, or the minimum for a read, gets free bytes only below this. A read that may start then
/// takes free bytes up to [`FREE_END_PERCENT`]. Without that gap, single acknowledgements would trigger short pages.
pub const FREE_START_PERCENT: u32 = 94;

/// Pages take no free bytes beyond this, except for a message that is too large for the FIFO half. The rest is for
/// producers, and for consumers that reserve before they acknowledge.
pub const FREE_END_PERCENT: u32 = 95;

/// With `push_reserved`, a message is cached below this if consumers are less than a page or a fair share behind.
pub const RESERVED_BEHIND_PERCENT: u32 = 90;

/// The same if consumers keep up. It may exceed [`FREE_END_PERCENT`], since these are the producer's own bytes.
pub const RESERVED_KEEPING_UP_PERCENT: u32 = 98;

/// Consumers count as keeping up while the cache holds at most this fraction of a fair share. They would read so small
/// a cache back at once, so it stays in memory at any usage. All such caches together fit into half of the pool.
pub const KEEPING_UP_DIVISOR: u64 = 2;

/// Below this, a queue that knows no size yet reads a whole page. Above, it reads only what consumers ask for: after a
/// restart, thousands of queues would otherwise fill the rest with messages that nobody takes.
pub const FIRST_PAGE_PERCENT: u32 = 90;

// New messages behind a backlog

/// No message is cached behind a backlog with more ranges than this, because each range costs a read of its own.
pub const MAX_BACKLOG_RANGES: usize = 64;

/// With `push_reserved`, a message is cached beyond the thresholds only while the queue has at most this many
/// undelivered messages per uncommitted write. That shows that consumers are waiting for commits, and are not behind.
pub const MESSAGES_PER_UNCOMMITTED_WRITE: u64 = 2;

/// Writes complete in any order, so a queue that has caught up may have this many unread messages per uncommitted
/// write. With more, its pages are long enough even though each ends at such a write.
pub const TAIL_MESSAGES_PER_WRITE: u64 = 16;

// The size of a page

/// A page may use this multiple of its expected size, so that growing messages do not make it short.
pub const PAGE_HEADROOM_FACTOR: u64 = 2;

/// A failed read divides the messages of the next page by this, and a successful one multiplies them again. A few reads
/// thus deliver everything before an unreadable message.
pub const RETRY_PAGE_DIVISOR: usize = 4;

/// A read is worthwhile if it has at least this fraction of the bytes in flight. Otherwise each acknowledgement at a
/// full parent would trigger a read of one message.
pub const WORTHWHILE_READ_DIVISOR: u64 = 8;

/// No queue waits for more than this fraction of a parent's limit, for a worthwhile read or a message of unknown size.
/// It is the gap from [`FREE_START_PERCENT`] to [`FREE_END_PERCENT`], so it fits whenever a read may start.
pub const MIN_READ_CAP_DIVISOR: u64 = 100;

/// Upper bounds for the options. The cursor allocates an entry for each message of a page, and sums of pages must not
/// overflow.
pub const MAX_PAGE_MESSAGES: usize = 1 << 16;
pub const MAX_PAGE_BYTES: u64 = 1 << 40;

/// A read remembers up to this many messages that were removed while it ran. A range can be far longer than a page, and
/// beyond this, it is cheaper to read again.
pub const MAX_REMOVED_DURING_READ: usize = 1 << 16;

// The reserve pool. The trackers enforce the first two numbers, so their values are defined there.

/// The pool is this fraction of a parent's limit, on top of it. That bounds what cursors add to a full broker.
pub const POOL_DIVISOR: u64 = crate::usage::POOL_DIVISOR;

/// The FIFO half is this fraction of the pool. The other half keeps queues with small needs running, even while a
/// stalled consumer holds the whole FIFO half.
pub const FIFO_HALF_DIVISOR: u64 = crate::usage::FIFO_HALF_DIVISOR;

/// While prefetch windows shrink, this fraction of each acknowledged message still repays the pool. Otherwise a queue
/// that keeps receiving reserved messages would never release its part of the FIFO half.
pub const REPAYMENT_DIVISOR: u64 = 8;

/// A queue may borrow out of turn only if enough of the pool is unused for every queue to borrow this fraction of what
/// the asking queue has in flight. A fixed part of a fair share would not work: shares shrink when queues are added, so
/// the first few queues could take everything.
pub const OUT_OF_TURN_DIVISOR: u64 = 2;

/// A page out of turn gets a part of the unused pool, assuming that one in this many queues reads at the same time.
/// Pages therefore shrink as the pool runs out.
pub const QUEUES_PER_CONCURRENT_READ: u64 = 2;

/// At least this many concurrent reads are assumed, so that no page takes all that is left.
pub const MIN_CONCURRENT_READS: u64 = 2;

/// With a hard limit, each read reserves a page to guard against a large message. Those bytes can fill the pool, which
/// would make every borrowed page tiny, so a page may always use this fraction of what is reserved for it.
pub const HARD_LIMIT_PAGE_DIVISOR: u64 = 8;

/// After lent shares were reclaimed, a queue restarts from its own share, and each page grows by at most this factor.
/// Otherwise a slow consumer would read a whole page per message, and have the rest evicted.
pub const LENT_PAGE_GROWTH_FACTOR: u64 = 2;

/// When its consumers have left, a queue keeps borrowed messages up to this fraction of a fair share. Consumers that
/// fetch one message at a time would otherwise cause a read for each.
pub const KEPT_SHARE_DIVISOR: u64 = 2;

/// What it keeps, plus everything that other queues have borrowed out of turn, stays within this percentage of the
/// pool. Together with the FIFO half, that leaves a tenth of the pool for a read's reserved bytes.
pub const KEPT_POOL_PERCENT: u32 = 40;
