//! Rules for reads that version 0.2.1 has published for brokers with their own cursors. Ours does not use them.

use super::policy::{ACTIVE_MARK, Demand, LAST_MARK, Parent, room};

impl Parent {
    /// For a broker with its own cursors: how many bytes a queue may read into the free memory, if `usage` bytes are in
    /// use; 0: none. Whole pages up to 90 %, then what consumers ask for or a share.
    pub fn read_from_free(self, usage: u64, queue: &Demand) -> u64 {
        let room = |percent| room(usage, self.limit, percent);
        let least = (queue.held_bytes / 8)
            .min(queue.page_bytes)
            .max(queue.message_bytes)
            .min(self.limit / 100)
            .max(1);
        if room(100) < least {
            return 0;
        }
        let unknown = if room(ACTIVE_MARK) > 0 { 0 } else { room(LAST_MARK) };
        let wanted = queue.wanted_bytes.map_or(unknown, |wanted| wanted.max(self.share()));
        wanted.max(room(ACTIVE_MARK)).min(queue.page_bytes).max(least).min(room(100))
    }

    /// For the same brokers: how many bytes a queue may read although no memory is free; 0: none. The caller keeps the sum
    /// of what is borrowed within [`Parent::budget`]: shares shrink when queues are added, so they alone are no bound.
    pub fn read_from_budget(self, queue: &Demand) -> u64 {
        // Half a share at least, to avoid short pages.
        if queue.held_bytes > self.share() / 2 {
            return 0;
        }
        (self.share() - queue.held_bytes).min(queue.page_bytes)
    }
}
