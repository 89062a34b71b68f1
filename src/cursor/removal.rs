//! Removes messages that have expired, were aborted or were purged, and keeps their rows out of later reads.

use super::accounting::window_shrinking;
use super::call::Notify;
use super::messages::aborted_or_purged::Span;
use super::messages::entries::Body;
use super::missing_messages::ledger::Unread;
use super::not_found;
use super::store::END;
use super::{Cursor, Message, Store};
use crate::error::Result;

impl<S: Store> Cursor<S> {
    /// Removes an uncommitted message that will never be stored. See
    /// [`owning::Group::aborted`](crate::owning::Group::aborted).
    pub fn aborted(&mut self, sequence: u64) -> Result<()> {
        self.try_call(Notify::IfReady, |cursor| {
            let position = cursor.uncommitted.position_of(sequence).ok_or(not_found(sequence))?;
            cursor.uncommitted.finish(sequence)?;
            cursor.forget_removed(sequence);
            cursor.withdraw(Span { after: position.previous, last: sequence });
            Ok(())
        })
    }

    /// Removes a message that you have deleted from the store. See
    /// [`owning::Group::remove_message`](crate::owning::Group::remove_message).
    ///
    /// If the message is in flight, you free its body.
    pub fn remove(&mut self, sequence: u64) {
        self.remove_and_return(sequence);
    }

    /// Like `remove`, but returns a message in flight whose body is still the broker's.
    pub(crate) fn remove_and_return(&mut self, sequence: u64) -> Option<Message> {
        self.call(Notify::IfReady, |cursor| {
            let unsent = cursor.forget_removed(sequence);
            cursor.withdraw_removed(sequence);
            unsent
        })
    }

    /// Removes all messages up to `sequence`. Those in flight stay until they are acknowledged or returned.
    pub(crate) fn remove_through(&mut self, sequence: u64) {
        self.call(Notify::IfReady, |cursor| {
            let (after, last) = (cursor.removed_through, sequence.min(cursor.backlog.end().previous));
            if last <= after {
                return;
            }
            cursor.removed_through = last;
            let unread = Unread { backlog: &cursor.backlog, withdrawn: &cursor.withdrawn };
            cursor.ledger.note_removed_through(after + 1, last, unread);
            cursor.drop_removed_entries();
            cursor.withdraw(Span { after: 0, last });
            // A read in progress relies on the start of the backlog, so the span filters its page instead.
            if !cursor.withdrawn.contains(last) && last >= cursor.backlog.first_sequence() {
                cursor.read_state.invalidate();
            } else if cursor.read_state.current().is_some() {
                return;
            }
            cursor.cut_backlog();
        });
    }

    /// Drops the cached and the evicted messages that `remove_through` covers.
    pub(super) fn drop_removed_entries(&mut self) {
        while let sequence = self.cache.first_cached()
            && sequence <= self.removed_through
        {
            self.forget_removed(sequence);
        }
        self.cache.forget_evicted(0, self.removed_through + 1);
        if self.read_state.refused().is_some_and(|refused| refused.sequence.get() <= self.removed_through) {
            self.forget_sizes();
        }
    }

    /// Drops the part of the backlog that `remove_through` covers.
    pub(super) fn cut_backlog(&mut self) {
        if self.backlog.first_sequence() <= self.removed_through {
            self.backlog.remove_before(self.removed_through + 1);
            self.diagnosis.forget_previous_page();
            self.trim_withdrawn();
            if self.backlog.is_empty() {
                self.forget_sizes();
            }
        }
    }

    /// Purges the messages that are neither in flight nor uncommitted. Call it before you delete their rows. See
    /// [`owning::Group::clear`](crate::owning::Group::clear).
    pub fn clear(&mut self) {
        self.call(Notify::IfReady, |cursor| {
            let freed = cursor
                .cache
                .remove_committed(&mut cursor.uncommitted, |message| cursor.store.discard(message));
            cursor.cache.forget_evicted(0, END);
            cursor.backlog.remove_before(cursor.uncommitted.first_sequence());
            cursor.read_state.invalidate();
            cursor.forget_sizes();
            cursor.account.release(freed);
            cursor.withdraw_purged();
            let surviving = cursor.count_uncached_writes();
            cursor.ledger.note_purged(surviving, &cursor.backlog);
        });
    }

    /// Forgets a message that the broker has removed or aborted, and no longer expects it from the store. The backlog
    /// stays as it is: a read will find that the message is gone.
    ///
    /// If the message has a body, either this discards it, or it is the broker's and this returns the message.
    pub(super) fn forget_removed(&mut self, sequence: u64) -> Option<Message> {
        let (mut unsent, mut had_entry) = (None, true);
        if let Some(message) = self.cache.remove_cached(sequence) {
            self.store.discard(&message);
            self.account.release(message.size_bytes.into());
        } else if let Some((message, body)) = self.cache.remove_delivered(sequence) {
            match body {
                Body::Unsent => unsent = Some(message),
                Body::Sent => self.store.discard(&message),
                Body::Released => {}
            }
            window_shrinking::release_acknowledged(&mut self.account, message.size_bytes.into());
        } else {
            had_entry = self.cache.forget_evicted(sequence, sequence.saturating_add(1));
            if had_entry {
                self.ledger.note_possible_explanation(sequence);
            }
        }
        self.read_state.note_deleted(sequence);
        self.diagnosis.note_deleted(sequence, &self.backlog);
        if self.read_state.refused().is_some_and(|refused| refused.sequence.get() == sequence) {
            self.forget_sizes();
        }
        // The ledger has already dealt with a withdrawn message, such as one that is first removed and then aborted.
        if !had_entry && !self.withdrawn.contains(sequence) {
            self.ledger.note_removed(sequence, &self.backlog);
        }
        unsent
    }

    /// Returns how many uncommitted messages are in the backlog, and have not been removed.
    pub(super) fn count_uncached_writes(&mut self) -> u64 {
        let (mut count, mut write) = (0, self.uncommitted.first_sequence());
        while write < END {
            let is_removed = write < self.backlog.first_sequence() || self.withdrawn.contains(write);
            count += u64::from(!is_removed && !self.cache.is_cached(write));
            write = self.uncommitted.next_after(write);
        }
        count
    }

    /// Drops the size estimates and the requests for memory, because the messages that they were based on are gone.
    pub(super) fn forget_sizes(&mut self) {
        self.read_state.forget_sizes();
        self.stop_wanting_memory();
    }
}

/// Keeping withdrawn messages out of later reads: see `messages/aborted_or_purged.rs`.
impl<S: Store> Cursor<S> {
    /// No range of the backlog begins before this sequence, now or after any eviction.
    fn first_readable(&self) -> u64 {
        let oldest =
            self.backlog.first_sequence().min(self.cache.first_cached()).min(self.cache.first_evicted());
        oldest.max(self.cache.last_delivered() + 1)
    }

    /// Call it after the cache has forgotten the span's messages.
    pub(super) fn withdraw(&mut self, span: Span) {
        self.trim_withdrawn();
        if span.last >= self.first_readable() {
            self.withdrawn.add(span, &self.heap);
        }
    }

    /// A purge cuts the backlog only up to the oldest uncommitted write, so this withdraws the committed messages
    /// behind it.
    pub(super) fn withdraw_purged(&mut self) {
        self.trim_withdrawn();
        let mut write = self.uncommitted.first_sequence();
        while write < END {
            let next_write = self.uncommitted.next_after(write);
            let position = self.uncommitted.position_of(next_write).unwrap_or(self.backlog.end());
            self.withdraw(Span { after: write, last: position.previous });
            write = next_write;
        }
    }

    /// The broker has to delete a committed message before it removes it. Only a few such removals get a span, because
    /// one for each would let a queue whose messages expire unread grow without bound.
    pub(super) fn withdraw_removed(&mut self, sequence: u64) {
        if let Some(position) = self.uncommitted.position_of(sequence) {
            self.withdraw(Span { after: position.previous, last: sequence });
            if sequence >= self.first_readable() && !self.withdrawn.contains(sequence) {
                self.ledger.set_has_forgotten_removal(true);
            }
        } else if sequence > self.cache.last_delivered()
            && sequence <= self.backlog.end().previous
            && self.withdrawn.note_removed(sequence, &self.heap)
        {
            self.ledger.set_has_forgotten_removal(true);
        }
    }

    /// Frees the spans that no read can reach any more.
    #[inline]
    pub(super) fn trim_withdrawn(&mut self) {
        if !self.withdrawn.is_empty() {
            self.withdrawn.forget_before(self.first_readable());
        }
    }
}
