//! Evicts messages from one cursor's cache, newest first. `group/eviction` decides which queue has to, and for whom.

use super::accounting::borrowing;
use super::call::Notify;
use super::store::END;
use super::{Cursor, Message, Store, policy};

/// The number and total size of the messages that an eviction has discarded.
#[derive(Clone, Copy, Default)]
pub(crate) struct Evicted {
    pub messages: u64,
    pub bytes: u64,
}

impl<S: Store> Cursor<S> {
    /// Evicts committed messages from the cache, newest first, until their total size is at least `bytes` or none is
    /// left, and returns that size.
    ///
    /// They keep their positions and redelivery counts, and are read from the store again. Their bytes first repay what
    /// the queue has borrowed, so a waiting reservation gets only the rest. The call also releases any memory that is
    /// reserved for a pull which has not come.
    pub fn evict(&mut self, bytes: u64) -> u64 {
        self.call(Notify::IfReady, |cursor| {
            if bytes > 0 && cursor.waiter.has_outcome() {
                cursor.stop_wanting_memory();
            }
            let freed = cursor.evict_newest(bytes, 0);
            cursor.account.release(freed);
            if freed > 0 {
                cursor.consumers.note_external_eviction();
            }
            freed
        })
    }
}

/// The methods that return a number of bytes leave it to their caller to release those bytes.
impl<S: Store> Cursor<S> {
    /// Evicts the newest messages whose sequence number is above `after`, until `bytes` are free or none is left.
    pub(super) fn evict_newest(&mut self, bytes: u64, after: u64) -> u64 {
        let (mut freed, mut end) = (0, END);
        while freed < bytes
            && let Some(Message { sequence, .. }) =
                self.cache.newest_evictable(after, end, &mut self.uncommitted)
        {
            freed += self.evict_one(sequence);
            end = sequence;
        }
        self.move_evicted_to_backlog();
        freed
    }

    pub(super) fn evict_one(&mut self, sequence: u64) -> u64 {
        let Some(message) = self.cache.evict(sequence) else { return 0 };
        self.store.discard(&message);
        self.read_state.note_evicted(&message);
        message.size_bytes.into()
    }

    pub(super) fn move_evicted_to_backlog(&mut self) {
        let last_being_read = self.read_state.current().map_or(0, |fetch| fetch.last);
        self.cache.move_evicted_to(&mut self.backlog, &mut self.ledger, last_being_read);
        self.diagnosis.forget_previous_page();
    }

    /// Evicts most of what the queue has borrowed, because its consumers have left. The freed bytes become reserved
    /// bytes.
    pub(super) fn evict_after_departure(&mut self) {
        let excess = borrowing::excess_after_departure(&self.account);
        self.account.uncharge_turn_to_reserved();
        if excess == 0 {
            return;
        }
        let first_cached = Some(self.cache.first_cached()).filter(|first| *first != END);
        let last_cached = self.cache.last_cached().unwrap_or(0);
        let protected_through = self.consumers.protected_through();
        let last_to_stay = policy::borrowing::last_kept_after_departure(
            protected_through,
            first_cached,
            self.cache.last_delivered(),
        );
        let freed = self.evict_newest(excess, last_to_stay);
        self.consumers.protect_through(last_cached);
        self.account.uncharge_to_reserved(freed);
    }
}

/// The evictions that a group asks for.
impl<S: Store> Cursor<S> {
    /// Like `evict`, but at least `keep_bytes` of the committed messages stay in the cache.
    pub(crate) fn evict_beyond(&mut self, keep_bytes: u64, bytes: u64) -> Evicted {
        self.call(Notify::IfReady, |cursor| {
            let max_bytes = cursor.evictable_bytes().saturating_sub(keep_bytes);
            let (mut evicted, mut end) = (Evicted::default(), END);
            while evicted.bytes < bytes
                && let Some(message) = cursor.cache.newest_evictable(0, end, &mut cursor.uncommitted)
                && evicted.bytes + u64::from(message.size_bytes) <= max_bytes
            {
                evicted.bytes += cursor.evict_one(message.sequence);
                evicted.messages += 1;
                end = message.sequence;
            }
            if evicted.messages > 0 {
                cursor.move_evicted_to_backlog();
                cursor.account.release(evicted.bytes);
                cursor.consumers.note_external_eviction();
            }
            evicted
        })
    }

    /// Releases as many bytes at the parents as evicting `bytes` would. Unless the queue has a hard limit, its next
    /// message stays cached, if necessary as the overdraft. The queue must have nothing in flight.
    pub(crate) fn evict_or_overdraw(&mut self, bytes: u64) -> Evicted {
        if self.has_hard_limit || !self.has_next() {
            return self.evict_beyond(0, bytes);
        }
        let evicted = self.evict_beyond(1, bytes);
        if evicted.bytes < bytes {
            // Only the next message is still cached. Turn all of it into overdraft, not just the missing bytes, because
            // otherwise each later producer would have to wait for another eviction.
            self.call(Notify::IfReady, |cursor| cursor.account.raise_overdraft_to(cursor.evictable_bytes()));
        }
        evicted
    }
}
