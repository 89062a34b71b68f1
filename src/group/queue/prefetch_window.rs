//! Estimates a queue's prefetch window: its bytes in flight, plus those that its consumers have credit for.
//!
//! The window is the least that a quota allows a queue to cache, so it must not outlast the consumers' interest. It is
//! reset until the next pull when the consumers leave and are not expected to poll again, when a body is released while
//! no pull waits, when the queue becomes idle with an unused read-ahead, and when its credit expires
//! (`reclaim/unused_credit.rs`).

use super::Queue;
use crate::cursor::Store;

/// The prefetch window in bytes. It is capped at the option `page_bytes`, or a consumer with unlimited credit would
/// protect any amount of cache.
#[inline]
fn window(in_flight_bytes: u64, credit_bytes: u64, page_bytes: u64) -> u64 {
    in_flight_bytes.saturating_add(credit_bytes).min(page_bytes)
}

#[derive(Default)]
pub struct PrefetchWindow {
    bytes: u64,
    /// The queue's total of consumed messages at its last read. It may wrap around.
    consumed_at_read: u32,
    /// The queue has needed another page without any acknowledgement since its previous read, so its consumers are
    /// probably collecting a batch. The next acknowledgement ends this.
    is_collecting_batch: bool,
}

impl<S: Store> Queue<S> {
    /// Decides whether the next page is for an unfinished batch. Call it before `note_window`, which uses the result.
    pub fn detect_batch(&mut self) {
        self.window.is_collecting_batch = self.reclaim.may_lack_bodies() && !self.has_consumed_since_read();
    }

    /// Records that a read has started. Sizing a page must not count as one, because a read that waits at the read
    /// limit is sized again on its turn.
    pub fn note_read_start(&mut self) {
        self.window.consumed_at_read = self.cursor.consumed_messages() as u32;
    }

    fn has_consumed_since_read(&self) -> bool {
        self.cursor.consumed_messages() as u32 != self.window.consumed_at_read
    }

    #[inline(always)]
    pub fn window_bytes(&self) -> u64 {
        self.window.bytes
    }

    /// Updates the prefetch window. `unused_credit` is the number of messages that consumers still want.
    ///
    /// That credit counts only once the queue has learned the size of its messages, usually from its first read.
    /// Releasing a body resets the window until the next pull, so that a hung consumer's queue does not fill the freed
    /// memory with cached messages.
    ///
    /// Consumers that collect a batch earn no weight until they acknowledge it, and their broker may pull one message
    /// at a time. Their released messages therefore count at full size, so that each page is as large as the batch so
    /// far. Other consumers do not get this, because a page of their whole prefetch would often be evicted on arrival.
    #[inline(always)]
    pub fn note_window(&mut self, unused_credit: usize) {
        let message_bytes = self.cursor.expected_message_bytes();
        let mut in_flight_bytes = self.cursor.in_flight_bytes();
        if self.window.is_collecting_batch {
            std::hint::cold_path();
            if self.has_consumed_since_read() {
                self.window.is_collecting_batch = false;
            } else {
                let batch_bytes = message_bytes.saturating_mul(self.cursor.in_flight_messages());
                in_flight_bytes = in_flight_bytes.max(batch_bytes);
            }
        }
        let credit_bytes = message_bytes.saturating_mul(unused_credit as u64);
        self.window.bytes = window(in_flight_bytes, credit_bytes, self.cursor.full_page_bytes());
    }

    /// Resets the prefetch window until the next pull. Otherwise it would protect the cache of every hung consumer, and
    /// those caches would take the place of the released bodies. A waiting pull keeps its window for the page that is
    /// on its way. Returns whether the index needs an update.
    #[inline(always)]
    pub fn note_release(&mut self) -> bool {
        let ends_window = self.window.bytes > 0 && !self.has_waiting_pull();
        if ends_window {
            self.forget_window();
        }
        ends_window || self.is_idle
    }

    pub fn forget_window(&mut self) {
        self.window.bytes = 0;
        self.clear_eviction_leftover();
    }

    /// Sets the window to a size that it has had before.
    pub(super) fn restore_window(&mut self, bytes: u64) {
        self.window.bytes = bytes;
    }
}
