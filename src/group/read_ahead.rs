//! When a queue reads its next page before a pull needs it. The host turns this on for a slow store.
//!
//! ```text
//!              in flight   cache                  backlog
//! after a pull  [ 1..32 ]  [ 33..200 ]            [ 201..9000 ]     less than a page is left,
//! read-ahead    [ 1..32 ]  [ 33..200 ][ 201..400 ]  [ 401..9000 ]   so the store works while consumers do
//! ```
//!
//! Nobody needs that page yet. So it is read whole and from spare memory, or not at all: the queue neither
//! waits nor evicts for it, and each later pull asks again. `tests/loads/read_ahead.cpp` has a load for each
//! condition in this file.

use super::Group;
use super::lists::Slot;
use super::rules::{self, EVICTION_PERCENT};
use crate::cursor::{NextPage, Store};
use crate::usage::{Usage, Watch};

/// Read-ahead fills no cache beyond so many pages. Consumers that take what they pull stay below that anyway.
/// Those that put most of it back would otherwise add a page with each pull.
const MAX_PAGES: u64 = 3;

/// Whether the queue itself has a use for the page.
fn is_due(page: &NextPage, cached_messages: u64, cached_bytes: u64) -> bool {
    let runs_low = cached_messages < page.messages && cached_bytes < page.bytes;
    // Near the tail of a queue, each few new messages would get a read of their own.
    let may_be_whole = page.max_range_bytes >= page.bytes;
    // After a failure, pulls narrow their pages down to the unreadable message. A whole page would start that
    // over. A message that has not fitted would be read again at each pull.
    runs_low && may_be_whole && !page.follows_setback
}

/// Whether a tracker can spare the memory for a cache of `bytes`.
fn has_room(level: &Usage, bytes: u64) -> bool {
    // The quota applies in a calm broker too. Otherwise the second pages of slow consumers would fill it, be
    // evicted unused, and be read again.
    let fits_quota = bytes <= rules::base_quota(level.limit(), level.quota_claims());
    // Evictions leave a quota alone, so they could not free the rest of the limit again.
    fits_quota && level.is_below(EVICTION_PERCENT)
}

/// Whether a reservation or a notice lacks bytes at a tracker. A cache that never runs empty could keep it
/// waiting for ever. One that waits at another queue's limit gains nothing here, and does not count.
fn is_awaited(level: &Watch) -> bool {
    level.shortage().is_some() || level.usage().notice().is_some()
}

impl<S: Store> Group<S> {
    /// Follows each pull at a queue that has the option.
    #[cold]
    #[inline(never)]
    pub(super) fn read_ahead(&mut self, slot: Slot, in_flight_bytes_before: u64) {
        let Some(queue) = self.queues.at(slot).filter(|queue| queue.has_delivered()) else { return };
        let Some(page) = queue.cursor.next_page(queue.page_bytes) else { return };
        let cached_bytes = queue.cursor.evictable_bytes();
        // They count as cached, since consumers may put them back.
        let pulled_bytes = queue.cursor.in_flight_bytes() - in_flight_bytes_before;
        let bytes_with_page = pulled_bytes + cached_bytes + page.bytes;
        let levels = || self.parents.iter().map(|parent| &parent.watch).chain([queue.watch()]);
        let limits = || levels().filter(|level| level.usage().limit() > 0);

        // `is_awaited` comes last, since it takes the trackers' locks.
        if is_due(&page, queue.cursor.cached_messages(), cached_bytes)
            && bytes_with_page <= MAX_PAGES * page.bytes
            && limits().all(|level| has_room(level.usage(), bytes_with_page))
            && !limits().any(is_awaited)
        {
            let before = queue.cursor.read_totals();
            queue.cursor.read_if_free(&page);
            self.ledger.counters().count_reads(before, queue.cursor.read_totals());
            self.ledger.update(queue);
        }
    }
}
