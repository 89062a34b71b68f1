//! The constants of the cursor's paging policy, each with its rationale.
//!
//! Each constant has a test in `policy/tests` that names it and fails when it changes. `make test-trace` also fails if
//! a change affects one of its simulated brokers (see `CONTRIBUTING.md`).
//!
//! A `_PERCENT` is a percentage of a limit unless it says otherwise. A `_DIVISOR` of 8 means an eighth.

// The queue's own limit

/// A full queue resumes once it is this fraction below its high-water mark. Without the gap, a queue whose usage stays
/// at the mark would read one message after each acknowledgement.
pub const RESUME_GAP_DIVISOR: u32 = 8;

/// From this percentage of its own limit, a queue with nothing to acknowledge or evict counts as filled by its
/// producers. It may then read beyond its limit, because the remaining bytes would allow only tiny pages.
pub const FILLED_BY_PRODUCERS_PERCENT: u32 = 98;

/// A queue that its producers have filled may read up to this percentage of its own limit. The producers may be waiting
/// for the consumers, so a read that waited for the producers could deadlock.
pub const FILLED_QUEUE_READ_PERCENT: u32 = 110;

// The free bytes of a parent

/// Any queue may cache new messages below this parent usage. The rest is for queues whose consumers will soon free it.
pub const CACHE_ANY_PERCENT: u32 = 70;

/// Below this parent usage, a queue may use free bytes to start a read, or to cache a new message for its consumers. A
/// page may then extend to [`FREE_END_PERCENT`]. Without that gap, single acknowledgements would trigger short pages.
pub const FREE_START_PERCENT: u32 = 94;

/// Pages may use a parent's free bytes up to this usage, unless a message is too large for the FIFO half. The rest of
/// the limit is for producers, and for consumers that reserve memory before they acknowledge.
pub const FREE_END_PERCENT: u32 = 95;

/// `push_reserved` caches a message below this parent usage if consumers are less than a page or a fair share behind.
pub const RESERVED_BEHIND_PERCENT: u32 = 90;

/// `push_reserved` caches a message below this parent usage if the queue has consumers, and its cache holds at most
/// half of a fair share. The value may exceed [`FREE_END_PERCENT`], because the producer has already reserved the
/// bytes.
pub const RESERVED_KEEPING_UP_PERCENT: u32 = 98;

/// Consumers count as keeping up while the cache holds at most this fraction of a fair share. They would read so small
/// a cache back at once, so it stays in memory at any usage. All such caches together fit into half of the pool.
pub const KEEPING_UP_DIVISOR: u64 = 2;

/// From this parent usage, a queue that knows no message size yet reads only what its consumers ask for. After a
/// restart, thousands of queues would otherwise fill the remaining memory with whole pages that nobody consumes.
pub const FIRST_PAGE_PERCENT: u32 = 90;

// New messages behind a backlog

/// No message is cached behind a backlog of more than this many sequence ranges, because each costs a separate read.
pub const MAX_BACKLOG_RANGES: usize = 64;

/// With `push_reserved`, a message is cached beyond the thresholds only while the queue has at most this many
/// undelivered messages per uncommitted write. That shows that consumers are waiting for commits, and are not behind.
pub const MESSAGES_PER_UNCOMMITTED_WRITE: u64 = 2;

/// Writes commit in any order, so a queue counts as caught up with a page of unread messages plus this many per
/// uncommitted write. With more, its reads return enough messages even though each stops at an uncommitted write.
pub const TAIL_MESSAGES_PER_WRITE: u64 = 16;

// The size of a page

/// A page may use this multiple of its estimated bytes, so that it is not cut short when messages become larger.
pub const PAGE_HEADROOM_FACTOR: u64 = 2;

/// A failed read divides the number of messages in the next page by this factor, and a successful read multiplies it
/// again. A few reads thus isolate an unreadable message, and load everything before it.
pub const RETRY_PAGE_DIVISOR: usize = 4;

/// A read is worthwhile if it has at least this fraction of the bytes in flight. Otherwise each acknowledgement at a
/// full parent would trigger a read of one message.
pub const WORTHWHILE_READ_DIVISOR: u64 = 8;

/// Caps the smallest worthwhile read, and the bytes reserved for a message of unknown size, at this fraction of a
/// parent's limit. The cap equals the gap from [`FREE_START_PERCENT`] to [`FREE_END_PERCENT`], so that many bytes fit
/// whenever a read may start. A queue with a hard limit reserves more if all of its recent messages were larger.
pub const MIN_READ_CAP_DIVISOR: u64 = 100;

/// Upper bounds for the options `page_messages` and `page_bytes`. The cursor allocates an entry for each message of a
/// page, and sums of page sizes must not overflow.
pub const MAX_PAGE_MESSAGES: usize = 1 << 16;
pub const MAX_PAGE_BYTES: u64 = 1 << 40;

/// A read in progress records up to this many removals from its range, which can be far longer than a page. With more
/// removals, it is cheaper to discard the page and read again.
pub const MAX_REMOVED_DURING_READ: usize = 1 << 16;

// The reserve pool. The trackers enforce its size and that of the FIFO half, so `usage` defines those two values.

/// The reserve pool is this fraction of a parent's limit, on top of that limit. It bounds what cursors add to a full
/// broker, apart from overdrafts.
pub const POOL_DIVISOR: u64 = crate::usage::POOL_DIVISOR;

/// The FIFO half is this fraction of the pool. The other half keeps queues with small needs running, even while a
/// stalled consumer holds the whole FIFO half.
pub const FIFO_HALF_DIVISOR: u64 = crate::usage::FIFO_HALF_DIVISOR;

/// While prefetch windows shrink for a large request, this fraction of each acknowledged message still repays the pool.
/// Otherwise a queue that `push_reserved` keeps refilling would never release its part of the FIFO half.
pub const REPAYMENT_DIVISOR: u64 = 8;

/// A queue may borrow out of turn only if enough of the pool is unused for every queue to borrow this fraction of what
/// the asking queue has in flight. A fixed part of a fair share would not work: shares shrink when queues are added, so
/// the first few queues could take everything.
pub const OUT_OF_TURN_DIVISOR: u64 = 2;

/// To size a page that is borrowed out of turn, the unused pool is divided among the expected concurrent reads: one per
/// this many queues. Pages therefore shrink as the pool runs out.
pub const QUEUES_PER_CONCURRENT_READ: u64 = 2;

/// The unused pool is divided among at least this many reads, so that no page borrowed out of turn exhausts the pool.
pub const MIN_CONCURRENT_READS: u64 = 2;

/// With a hard limit, each read reserves a page in case its first message is large. Those reservations can fill the
/// pool and make all borrowed pages tiny, so a page may use this fraction of its own reservation, up to a fair share.
pub const HARD_LIMIT_PAGE_DIVISOR: u64 = 8;

/// After lent shares were reclaimed, a queue restarts from its own share, and each page grows by at most this factor.
/// Otherwise a slow consumer would read a whole page per message, and have the rest evicted.
pub const LENT_PAGE_GROWTH_FACTOR: u64 = 2;

/// When its consumers have left, a queue keeps borrowed messages up to this fraction of a fair share. Consumers that
/// fetch one message at a time would otherwise cause a read for each.
pub const KEPT_SHARE_DIVISOR: u64 = 2;

/// The borrowed bytes that a queue keeps after its consumers leave, plus all that other queues have borrowed out of
/// turn, stay within this percentage of the pool. Even with a full FIFO half, a tenth of the pool remains for reads.
pub const KEPT_POOL_PERCENT: u32 = 40;
