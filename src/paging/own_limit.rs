//! Rule 11: a queue's own limit, and the producers that wait there.

use super::queue::Queue;
use super::reads::{READ_AHEAD_PAUSE_TICKS, Read};
use super::scheduler::Scheduler;
use crate::cursor::Store;

/// A queue without bodies may read this fraction of its limit even if producers have filled it, because they may be
/// waiting for its consumers. The overhead of its released messages counts against that fraction.
const EXTRA_DIVISOR: u64 = 10;
/// After a wait, reads resume only if this fraction of the limit is free, whatever the high-water mark. Otherwise, each
/// acknowledgement could make room for a read of one message.
const RESUME_DIVISOR: u64 = 8;

impl<S: Store> Queue<S> {
    /// Returns the queue's limit, its high-water mark and its usage, if it has a limit.
    fn own_figures(&self) -> Option<(u64, u64, u64)> {
        let limit = Some(self.account.own_limit()).filter(|limit| *limit > 0)?;
        Some((limit, (limit * u64::from(self.options.high_percent)).div_ceil(100), self.account.usage.used()))
    }

    pub fn has_own_room_to_cache(&self, size: u64, is_reserved: bool) -> bool {
        self.own_figures().is_none_or(|(limit, mark, used)| {
            let others = match is_reserved {
                true => used.saturating_sub(self.messages.counts.uncommitted_bytes.max(size)),
                false => used + self.account.reserved_bytes,
            };
            others < mark && others + size <= limit
        })
    }

    /// Returns the largest page that the queue's limit allows now, apart from the one message that it may always load.
    pub fn own_page_bytes(&self) -> u64 {
        self.own_figures().map_or(u64::MAX, |(limit, _, used)| {
            limit.saturating_sub(used).max(self.extra_bytes().unwrap_or(0))
        })
    }

    /// Returns what a queue without bodies may read beyond its limit, or `None` if it may not even read one message.
    pub fn extra_bytes(&self) -> Option<u64> {
        let (counts, extra) = (&self.messages.counts, self.account.own_limit() / EXTRA_DIVISOR);
        let may_read = !counts.has_bodies() && (counts.released_bytes <= extra || self.own_room() > 0);
        may_read.then(|| extra.saturating_sub(counts.released_bytes))
    }

    /// Returns the room below the high-water mark.
    pub fn own_room(&self) -> u64 {
        self.own_figures().map_or(u64::MAX, |(_, mark, used)| mark.saturating_sub(used))
    }

    /// Returns whether the queue's limit lets a read start whose first message has `bytes`. If not, it makes sure that
    /// the group is woken when producers release enough.
    pub fn may_read_or_watch(&self, bytes: u64) -> bool {
        let Some((limit, mark, used)) = self.own_figures() else { return true };
        let least_free = match self.read {
            Read::AtOwnLimit if !self.history.is_overdue => bytes.max(limit / RESUME_DIVISOR),
            _ => bytes,
        };
        let threshold = mark.min((limit + 1).saturating_sub(least_free));
        if used < threshold || self.extra_bytes().is_some() {
            return true;
        }
        if used > self.account.message_bytes {
            let threshold = if self.messages.counts.has_bodies() { threshold } else { mark };
            self.account.usage.call_watchers_below(threshold as i64);
        }
        false
    }
}

impl Scheduler {
    /// Evicts for the producers at a queue's own tracker, and for a limit that was lowered. Returns whether the next
    /// tick should do so again.
    pub fn serve_own_producers<S: Store>(&mut self, queue: &mut Queue<S>, is_tick: bool) -> bool {
        loop {
            let (counts, awaited) = (&queue.messages.counts, queue.awaited_bytes());
            let (bytes, reclaimable) = (counts.bytes(), counts.reclaimable_bytes());
            let Some(producers) = &mut queue.producers else { return false };
            let need = producers.ask(reclaimable.saturating_sub(awaited));
            let excess = queue.excess_over_own_limit();

            // A notification can be completed without its bytes, so it costs no consumer its page.
            let page = if queue.consumers.are_present { queue.page_bytes() } else { 0 };
            self.evict_bytes(queue, need.for_watermark, awaited.max(page));
            let missing = need.for_reservation.max(excess);
            // A busy consumer would reload its page before a refused producer tries again.
            let least =
                if need.is_refusal && queue.consumers.have_pulled { awaited.max(page) } else { awaited };
            self.evict_bytes(queue, missing.saturating_sub(bytes - queue.messages.counts.bytes()), least);
            if bytes - queue.messages.counts.bytes() < missing {
                self.release_sent(queue);
            }
            if need.is_short {
                queue.read_ahead_at = self.now + READ_AHEAD_PAUSE_TICKS;
            }
            if queue.messages.counts.bytes() < bytes {
                continue;
            }
            if is_tick && need.is_short {
                queue.account.usage.tick();
                if let Some(producers) = &mut queue.producers {
                    producers.tick(reclaimable);
                }
            }
            return need.is_short || excess > 0 && reclaimable > 0;
        }
    }
}

impl<S: Store> Queue<S> {
    /// Returns how far the queue's messages exceed its high-water mark, if they exceed what its limit allows.
    fn excess_over_own_limit(&self) -> u64 {
        let bytes = self.messages.counts.bytes();
        let figures = self.own_figures().filter(|(limit, ..)| bytes > limit + limit / EXTRA_DIVISOR);
        figures.map_or(0, |(_, mark, _)| bytes - mark)
    }
}
