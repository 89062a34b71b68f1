//! Decides when prefetch windows shrink to free memory for a large request. **Needed only by brokers whose producers
//! `reserve` more than 5 % of a parent's limit at once.** The paging guide uses a write budget instead.
//!
//! An acknowledgement usually repays the reserve pool first. While a tracker sets bytes aside for a large request,
//! queues borrow for every page, so acknowledgements would only ever repay the pool. The usage within the limit would
//! never fall, and the request would starve. So while a large request is first in line at a parent, most of each
//! acknowledged message is released from the usage within the limit instead. Messages in flight then depend more and
//! more on the pool, and prefetch windows shrink when the pool runs out.
//!
//! A queue's request to read a large message shrinks prefetch windows only while a producer's large request waits
//! behind it. Otherwise one message that never fits would permanently slow down consumers that acknowledge in batches,
//! and producers of small messages.
//!
//! By default, prefetch windows shrink only once the tracker's grace period has ended
//! (`usage/paging/window_shrinking.rs`). Otherwise a producer that merely outruns its disk would force all queues to
//! keep borrowing. Evictions still repay the reserve pool first, because their callers rely on that order.
//!
//! Each of these simpler conditions for shrinking prefetch windows can starve the large request:
//!
//! | Shrink windows | Failure |
//! |---|---|
//! | Only if the queues' bytes leave no room for the request | Other memory that is never released starves the request; a tracker cannot tell such memory from a slow write |
//! | Only after half of the limit is acknowledged | The request reaches its stall timeout first, and loses its place in line |
//! | Only while bytes are set aside | A tenant's reservation starves under a fuller broker, where nobody can overtake it |
//!
//! # Weaknesses
//! - If large messages outrun the disk, shrinking needlessly multiplies the reads, up to tenfold in
//!   `tests/loads/run.sh seeded_large`. Raising the limit to 20 times the largest message prevents that.
//! - Consumers that stall or become very slow with shrunken windows keep part of the reserve pool. That slows other
//!   queues' batches, and can block them for as long as the memory stays full, until you disconnect those consumers.
//! - Windows do not shrink for a reservation of at most 5 %. It can starve if they fill 95 %, and other reservations or
//!   one large message hold the rest.
//! - Windows do not shrink at a queue's own limit, or with bare cursors, so a reservation starves unless it fits beside
//!   them. Reduce the prefetch, or move a queue's limit to a tenant's tracker.

use super::borrowing::FREE_END_PERCENT;
use super::bytes_below;

/// While prefetch windows shrink for a large request, this fraction of each acknowledged message still repays the pool.
/// Otherwise a queue that `push_reserved` keeps refilling would never release its part of the FIFO half.
const REPAYMENT_DIVISOR: u64 = 8;

/// Whether a request exceeds the 5 % of the limit that pages leave to producers. If prefetch windows shrank for smaller
/// requests too, producers that outrun the disk would force all queues to borrow, and double their reads.
#[inline]
pub fn is_large(request_bytes: u64, limit: u64) -> bool {
    request_bytes > 0 && request_bytes > bytes_below(0, limit, 100 - FREE_END_PERCENT)
}

/// Returns how many bytes of an acknowledged message are freed for a large request instead of repaying the reserve
/// pool. An overdraft is repaid before either, or the queue could get a second overdraft.
pub fn bytes_to_free_first(message_bytes: u64, overdraft: u64) -> u64 {
    let bytes = message_bytes.saturating_sub(overdraft);
    bytes - bytes.div_ceil(REPAYMENT_DIVISOR)
}
