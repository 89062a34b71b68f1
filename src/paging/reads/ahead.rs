//! Rule 15: reads a queue's next page before a pull needs it, if the broker has turned that on.
//!
//! Nobody needs that page yet, so it is read whole and into spare memory, or not at all. The queue neither waits nor
//! evicts for it, and each later pull tries again.

use super::super::memory::Offer;
use super::super::queue::Queue;
use super::super::scheduler::Scheduler;
use super::Read;
use crate::cursor::{ReadCause, Store};

/// Read-ahead pauses for this long after a producer has lacked memory. One that retries instead of waiting would
/// otherwise always find the caches full.
pub const READ_AHEAD_PAUSE_TICKS: u64 = 100;

impl Scheduler {
    /// Call it after a pull that has delivered `delivered_bytes`.
    #[inline(never)]
    pub fn read_ahead<S: Store>(&mut self, queue: &mut Queue<S>, delivered_bytes: u64) {
        let (counts, page_bytes) = (&queue.messages.counts, queue.page_bytes());
        // A short page means that the backlog ends, that memory is short, or that a failure is being isolated.
        let is_due = counts.backlog > 0
            && counts.cached_bytes < page_bytes
            && queue.history.last_cause == Some(ReadCause::FullPage)
            && matches!(queue.read, Read::Idle)
            && queue.account.reserved_bytes == 0;
        if !is_due || self.now < self.read_ahead_at.max(queue.read_ahead_at) || self.inbox.has_events() {
            return;
        }
        // The pulled messages count as cached, since consumers may put them back.
        let (bytes_with_page, room) =
            (counts.cached_bytes + delivered_bytes + page_bytes, self.memory.room());
        let most_bytes = queue.weight.allowance(room.spare).min(3 * page_bytes);
        let bytes = queue.options.page_bytes.min(page_bytes + page_bytes / 4);
        if bytes_with_page <= most_bytes
            && bytes as i64 <= room.caches
            && bytes <= queue.own_room()
            && !self.reads.has_starved()
            && self.may_take_slot(queue)
            && let Some(query) = queue.next_query()
            && query.rows.saturating_mul(self.usual_bytes(queue, &query)) >= page_bytes
            && self.memory.reserve(&mut queue.account, bytes, Offer::without_loan(room.free)) > 0
        {
            queue.history.bytes_cause = ReadCause::FullPage;
            self.fetch(queue, query);
        }
    }
}
