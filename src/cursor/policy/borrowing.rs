//! Decides what a queue asks its parents for, and how much it may borrow from the reserve pool.
//!
//! If the first queues could take the whole pool, the others would starve, and if all had to wait in line, one stalled
//! consumer would block them. So half of the pool is borrowed in turns, and a queue may borrow out of turn only while
//! it leaves enough for the others. `cursor/accounting/borrowing.rs` applies these rules, and has an example and the
//! argument for progress.

use super::Need;
use super::caching::KEEPING_UP_DIVISOR;
use super::{Demand, Parent, bytes_below, percent_to_fit};
use crate::usage::{Goal, ReservedBytes};

/// Below this parent usage, a queue may use free bytes to start a read, or to cache a new message for its consumers. A
/// page may then extend to [`FREE_END_PERCENT`]. Without that gap, single acknowledgements would trigger short pages.
pub const FREE_START_PERCENT: u32 = 94;

/// Pages may use a parent's free bytes up to this usage, unless a message is too large for the FIFO half. The rest of
/// the limit is for producers, and for consumers that reserve memory before they acknowledge.
pub const FREE_END_PERCENT: u32 = 95;

/// A read is worthwhile if it has at least this fraction of the bytes in flight. Otherwise each acknowledgement at a
/// full parent would trigger a read of one message.
const WORTHWHILE_READ_DIVISOR: u64 = 8;

/// Caps the smallest worthwhile read, and the bytes reserved for a message of unknown size, at this fraction of a
/// parent's limit. The cap equals the gap from [`FREE_START_PERCENT`] to [`FREE_END_PERCENT`], so that many bytes fit
/// whenever a read may start. A queue with a hard limit reserves more if all of its recent messages were larger.
const MIN_READ_CAP_DIVISOR: u64 = 100;

/// The reserve pool is this fraction of a parent's limit, on top of that limit. It bounds what cursors add to a full
/// broker, apart from overdrafts. The trackers enforce the size of the pool and of its FIFO half, so `usage` defines
/// both values.
pub const POOL_DIVISOR: u64 = crate::usage::POOL_DIVISOR;

/// The FIFO half is this fraction of the pool. The other half keeps queues with small needs running, even while a
/// stalled consumer holds the whole FIFO half.
pub const FIFO_HALF_DIVISOR: u64 = crate::usage::FIFO_HALF_DIVISOR;

/// A queue may borrow out of turn only if enough of the pool is unused for every queue to borrow this fraction of what
/// the asking queue has in flight. A fixed part of a fair share would not work: shares shrink when queues are added, so
/// the first few queues could take everything.
const OUT_OF_TURN_DIVISOR: u64 = 2;

/// To size a page that is borrowed out of turn, the unused pool is divided among the expected concurrent reads: one per
/// this many queues. Pages therefore shrink as the pool runs out.
const QUEUES_PER_CONCURRENT_READ: u64 = 2;

/// The unused pool is divided among at least this many reads, so that no page borrowed out of turn exhausts the pool.
const MIN_CONCURRENT_READS: u64 = 2;

/// With a hard limit, each read reserves a page in case its first message is large. Those reservations can fill the
/// pool and make all borrowed pages tiny, so a page may use this fraction of its own reservation, up to a fair share.
const HARD_LIMIT_PAGE_DIVISOR: u64 = 8;

/// When its consumers have left, a queue keeps borrowed messages up to this fraction of a fair share. Consumers that
/// fetch one message at a time would otherwise cause a read for each.
const KEPT_SHARE_DIVISOR: u64 = 2;

/// The borrowed bytes that a queue keeps after its consumers leave, plus all that other queues have borrowed out of
/// turn, stay within this percentage of the pool. Even with a full FIFO half, a tenth of the pool remains for reads.
const KEPT_POOL_PERCENT: u32 = 40;

/// The reserve pool of one parent.
#[derive(Clone, Copy, Debug)]
pub struct PoolUsage {
    /// The parent's limit and number of queues. The number includes the queues that lend their fair shares, because any
    /// of them may need to borrow out of turn a moment later.
    pub parent: Parent,
    /// The asking queue's fair share plus its part of the lent shares.
    pub share_with_lent: u64,
    /// The bytes that all queues have borrowed from the pool or reserved in it.
    pub pool_used: u64,
    /// The part of `pool_used` that counts in the FIFO half.
    pub fifo_half_used: u64,
}

/// Returns the minimum number of bytes that a queue must reserve to start a read, unless it may use an overdraft.
pub fn min_read_bytes(parent: Parent, need: &Need) -> u64 {
    if let Some(refused) = need.refused_bytes {
        return refused;
    }
    let page = need.queue.page_bytes.min(parent.limit / MIN_READ_CAP_DIVISOR).max(1);
    if need.has_hard_limit {
        // The store returns its first message at any size, so a queue with a hard limit must reserve for a large one.
        need.smallest_bytes.min(parent.reserve_pool()).max(page)
    } else {
        need.smallest_bytes.min(page).max(1)
    }
}

/// Returns the smallest page size, in bytes, that justifies the cost of a store read.
pub fn worthwhile_bytes(parent: Parent, queue: &Demand) -> u64 {
    let part_of_in_flight = (queue.in_flight_bytes / WORTHWHILE_READ_DIVISOR).min(queue.page_bytes);
    part_of_in_flight.max(queue.message_bytes).min(parent.limit / MIN_READ_CAP_DIVISOR).max(1)
}

/// Returns the parent's limit if a read must fail because `bytes` can never fit within it. A queue with messages in
/// flight waits instead, because without a hard limit, it may use an overdraft once they are acknowledged.
pub fn exceeded_limit(parent: Parent, queue: &Demand, bytes: u64) -> Option<u64> {
    (bytes > parent.limit && queue.in_flight_bytes == 0).then_some(parent.limit)
}

/// The bytes that a queue still has to reserve for a read.
#[derive(Clone, Copy, Debug)]
pub struct Shortfall {
    pub missing: u64,
    /// `missing`, raised to the smallest page that justifies a read. A queue requests this amount, except where it may
    /// take the very last bytes of the pool or of the parent's limit.
    pub worthwhile: u64,
}

/// Returns the request for a parent's free bytes, for a read that needs `bytes` in total. Only a message that is too
/// large for the FIFO half may use the last 5 % of the limit.
pub fn free_goal(parent: Parent, bytes: u64, shortfall: Shortfall) -> Goal {
    if bytes > parent.reserve_pool() / FIFO_HALF_DIVISOR {
        Goal::Reserve(shortfall.missing as i64)
    } else {
        free_page_goal(shortfall.worthwhile)
    }
}

/// Returns a request for a parent's free bytes that leaves the last 5 % of the limit to producers.
pub fn free_page_goal(bytes: u64) -> Goal {
    Goal::Page { bytes: bytes as i64, start: FREE_START_PERCENT, end: FREE_END_PERCENT }
}

pub fn free_page_bytes(parent: Parent, usage: u64) -> u64 {
    bytes_below(usage, parent.limit, FREE_END_PERCENT)
}

pub fn fits_pool(parent: Parent, shortfall: Shortfall) -> bool {
    shortfall.missing <= parent.reserve_pool()
}

/// Returns the request for a turn. Turns are granted in order, at any size, while the FIFO half has a byte left. The
/// size depends on the bytes in flight, so an acknowledgement during the wait can cost a queue its place in line.
pub fn turn_goal(shortfall: Shortfall) -> Goal {
    Goal::Admit(shortfall.worthwhile as i64)
}

pub fn fits_fifo_half(parent: Parent, debt: u64) -> bool {
    debt < (parent.reserve_pool() / FIFO_HALF_DIVISOR).max(1)
}

/// A queue's request for bytes from the reserve pool.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum PoolGoal {
    /// The queue has a turn, or nothing in flight. It may take the pool's last bytes, and waits in line for them.
    Entitled(Goal),
    /// The queue has no turn, so it must leave enough of the pool for other queues. It may also wait for a turn.
    OutOfTurn(Goal),
}

pub fn pool_goal(parent: Parent, queue: &Demand, shortfall: Shortfall, has_turn: bool) -> PoolGoal {
    if has_turn || queue.in_flight_bytes == 0 {
        return PoolGoal::Entitled(Goal::Reserve(shortfall.missing as i64));
    }
    // If even an unused pool is too small, a `start` of 0 % keeps the request from being granted: only a turn can help.
    let start = percent_to_fit(unused_for_out_of_turn(parent, queue), parent.reserve_pool()).unwrap_or(0);
    PoolGoal::OutOfTurn(Goal::Page { bytes: shortfall.worthwhile as i64, start, end: 100 })
}

/// Returns how many bytes of the pool must be unused for a queue to borrow out of turn.
fn unused_for_out_of_turn(parent: Parent, queue: &Demand) -> u64 {
    queue.in_flight_bytes.saturating_mul(parent.queues) / OUT_OF_TURN_DIVISOR
        + worthwhile_bytes(parent, queue)
}

/// Whether a queue that waits without a turn would certainly make the same requests again. `asked` is its pending
/// request at the pool. Since that request, the bytes in flight may have fallen and the number of queues may have
/// changed. The requests are the same if the queue could not borrow out of turn then, cannot now, and
/// [`worthwhile_bytes`] is still at its cap. A test keeps this shortcut consistent with the full computation.
#[inline]
pub fn keeps_goals(parent: Parent, queue: &Demand, asked: Goal) -> bool {
    let cap = queue.page_bytes.min(parent.limit / MIN_READ_CAP_DIVISOR);
    matches!(asked, Goal::Page { start: 0, .. })
        && queue.in_flight_bytes.saturating_mul(parent.queues) / OUT_OF_TURN_DIVISOR > parent.reserve_pool()
        && queue.in_flight_bytes / WORTHWHILE_READ_DIVISOR >= cap
}

/// Returns the reserved bytes that a queue must release before it waits for a parent.
///
/// A queue with a hard limit has to get all bytes for a read at once, because queues that each kept a part could
/// deadlock. It keeps its turn only if it needs the turn to borrow, since two queues that released such turns would
/// wake each other forever. A queue with nothing in flight releases its turn. Otherwise a few large messages could hold
/// all turns while waiting for the memory of consumers that need a turn to complete a batch of acknowledgements.
pub fn surplus_before_wait(need: &Need, reserved: ReservedBytes, waits_for_pool: bool) -> ReservedBytes {
    // A queue that can evict does so before it waits, which may free the rest of the bytes for its read.
    if !need.has_hard_limit || need.can_evict {
        return ReservedBytes::default();
    }
    let needs_turn = waits_for_pool && need.queue.in_flight_bytes > 0;
    if needs_turn { ReservedBytes { turn: 0, ..reserved } } else { reserved }
}

/// Whether a queue should try to get a turn as its read starts. With a hard limit and nothing in flight, a queue waits
/// for the pool without a turn. If its large messages then counted as borrowed out of turn, they would use up the part
/// of the pool that queues without consumers may keep, and polling consumers would need a read per message.
pub fn takes_late_turn(queue: &Demand, reserved: ReservedBytes, has_hard_limit: bool) -> bool {
    has_hard_limit && queue.in_flight_bytes == 0 && reserved.turn == 0
}

/// Returns how many bytes one parent's pool offers for a page. `pool.fifo_half_used` must exclude the queue's own turn.
///
/// For example, a broker of 100 MiB with 100 queues has a pool of 10 MiB and a fair share of 102 KiB. With 4 KiB
/// messages:
/// - While the FIFO half has room, a page is a fair share, or 25 messages. If the pull asks for 50, it gets 50.
/// - Once that half is full, a queue with 10 messages in flight borrows out of turn, because 5 MiB are unused and it
///   has to leave only 2 MiB. Divided among 50 concurrent reads, that is again 25 messages, and fewer as the pool runs
///   out.
/// - A queue with 160 messages in flight would have to leave 31 MiB, so it waits for a turn. That comes as soon as the
///   FIFO half has one byte left, so its page is only the smallest worthwhile read: an eighth of what is in flight, or
///   20 messages.
///
/// A reserve pool that is too small for all consumers is not shared evenly. Queues with many bytes in flight maintain
/// that amount by taking turns, while the other queues stay near the largest amount that still lets them borrow out of
/// turn. [`page_bytes`] determines the final size of the page.
pub fn borrowed_page_bytes(pool: PoolUsage, queue: &Demand) -> u64 {
    let parent = pool.parent;
    let left_in_fifo_half = (parent.reserve_pool() / FIFO_HALF_DIVISOR).saturating_sub(pool.fifo_half_used);
    let on_turn = queue.wanted_bytes.unwrap_or(0).max(pool.share_with_lent).min(left_in_fifo_half);

    let unused = parent.reserve_pool().saturating_sub(pool.pool_used);
    let mut out_of_turn = 0;
    if unused >= unused_for_out_of_turn(parent, queue) {
        let concurrent_reads = parent.queues.div_ceil(QUEUES_PER_CONCURRENT_READ).max(MIN_CONCURRENT_READS);
        out_of_turn = (unused / concurrent_reads).min(parent.fair_share());
    }
    on_turn.max(out_of_turn).max(worthwhile_bytes(parent, queue))
}

/// Returns an upper bound on the result of [`borrowed_page_bytes`] when no queue lends its fair share.
pub fn max_page_without_lent_shares(parent: Parent, queue: &Demand) -> u64 {
    queue.wanted_bytes.unwrap_or(0).max(parent.fair_share()).max(worthwhile_bytes(parent, queue))
}

/// The memory that is available for a page that does not fit into the parents' free bytes.
#[derive(Clone, Copy, Debug)]
pub struct PageRoom {
    /// The lowest [`borrowed_page_bytes`] of all parents.
    pub borrowed_bytes: u64,
    /// The bytes that the queue has already reserved for this read.
    pub reserved: ReservedBytes,
    /// The borrowed bytes that the queue may keep without consumers. It is `Some` only if the consumers have left and
    /// have received no message since, which makes them likely to leave again.
    pub kept_after_departure: Option<u64>,
}

/// Returns the maximum size in bytes of a page for which the queue borrows from the reserve pool.
pub fn page_bytes(parent: Parent, queue: &Demand, room: PageRoom, has_hard_limit: bool) -> u64 {
    // However little the pool offers, a page may use the bytes that are already reserved for it. With a hard limit,
    // only a fraction of them is guaranteed, because most of the reservation only guards against a large first message.
    let least = if has_hard_limit {
        parent.fair_share().min(room.reserved.pool / HARD_LIMIT_PAGE_DIVISOR)
    } else {
        room.reserved.bytes()
    };
    let mut borrowed = room.borrowed_bytes.max(least);

    // The consumers have left before and will probably leave again, so do not prefetch what would then be evicted.
    if let Some(bytes_kept_after_departure) = room.kept_after_departure {
        borrowed = borrowed.min(bytes_kept_after_departure.max(queue.wanted_bytes.unwrap_or(0)));
    }

    // The page gets the larger of the free and the borrowed amounts, not their sum.
    borrowed.max(room.reserved.free)
}

/// Returns the highest sequence number that is protected from eviction when the consumers leave. The protection covers
/// messages that were cached when consumers left earlier, even if they were evicted then, and the first cached message
/// if it was never delivered. Otherwise a consumer that polls an asynchronous store would never get a message.
pub fn last_kept_after_departure(
    protected_through: u64,
    first_cached: Option<u64>,
    last_delivered: u64,
) -> u64 {
    match first_cached {
        Some(first) if first > last_delivered => first.max(protected_through),
        _ => protected_through,
    }
}

/// Returns the borrowed bytes that a queue may keep when its consumers leave. `own_out_of_turn` is what the queue has
/// borrowed outside the FIFO half.
pub fn bytes_kept_after_departure(pool: PoolUsage, own_out_of_turn: u64) -> u64 {
    pool_bytes_left_to_keep(pool, own_out_of_turn).min(pool.share_with_lent / KEPT_SHARE_DIVISOR)
}

/// Returns [`KEPT_POOL_PERCENT`] of the pool, minus the bytes that other queues have borrowed out of turn.
pub fn pool_bytes_left_to_keep(pool: PoolUsage, own_out_of_turn: u64) -> u64 {
    let others_out_of_turn = pool.pool_used.saturating_sub(pool.fifo_half_used + own_out_of_turn);
    bytes_below(others_out_of_turn, pool.parent.reserve_pool(), KEPT_POOL_PERCENT)
}

/// Whether a queue may borrow to cache a new message, because its consumers keep up and would soon read it back.
pub fn may_borrow_to_cache(parent: Parent, queue: &Demand) -> bool {
    let keeps_up = queue.cached_bytes + queue.message_bytes <= parent.fair_share() / KEEPING_UP_DIVISOR;
    keeps_up && queue.message_bytes <= queue.page_bytes
}

/// Returns how many messages a queue accepts, as an overdraft, from a page whose memory it could not reserve at the
/// parents. `is_next` means that the page begins with the next message to be delivered.
pub fn unpaid_messages(need: &Need, is_next: bool) -> usize {
    if is_next && need.may_overdraw() { 1 } else { 0 }
}
