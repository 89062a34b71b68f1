//! The queries and operations that a cursor offers only to its group.
//!
//! A group needs more control over a cursor than a broker does, so these methods are crate-private. The cursor never
//! calls the group. The methods for evictions, the read limit, read-ahead and missing messages are in the files of
//! those features.

use super::accounting::account::Membership;
use super::accounting::window_shrinking;
use super::call::Notify;
use super::{Cursor, Message, Pull, ReadCause, ReadGate, ReadSummary, Store, Wait};
use crate::error::Result;
use crate::memory::Shared;
use crate::usage::{Source, Usage};

/// The number and total size of the messages that a pull has delivered.
#[derive(Clone, Copy)]
pub(crate) struct Delivered {
    pub messages: usize,
    pub bytes: u64,
}

/// A setting that a group changes in one of its cursors. The settings for the read limit are in `read_limit.rs`.
#[derive(Clone, Copy)]
pub(crate) enum Directive {
    /// Makes the cursor a member of a group. Because the group can reclaim its memory, the cursor may use lent shares,
    /// and resumes caching once a read has fetched everything that is committed.
    Join,
    /// Makes the queue stop at messages that its store leaves out of a page (`missing_messages/mod.rs`).
    CheckPages,
    /// Limits the size of pages. `u64::MAX` lifts the quota. The group must check `accepts_quota` first.
    Quota { bytes: u64 },
    /// Whether the consumers that have left will poll again, so that new messages are cached for them.
    ExpectPoll(bool),
    /// Whether the queue lends its fair share to the others.
    LendShare(bool),
    /// Makes pages grow gradually from the queue's own fair share, after the group has reclaimed lent shares.
    SlowStart,
}

impl<S: Store> Cursor<S> {
    #[inline]
    pub(crate) fn usage(&self) -> &Shared<Usage> {
        self.account.usage()
    }

    #[inline]
    pub(crate) fn in_flight_bytes(&self) -> u64 {
        self.cache.in_flight_bytes()
    }

    pub(crate) fn last_read_cause(&self) -> Option<ReadCause> {
        self.diagnosis.last_cause
    }

    pub(crate) fn missing_messages(&self) -> u64 {
        self.ledger.published()
    }

    pub(crate) fn lends_share(&self) -> bool {
        self.account.lends_share()
    }

    pub(crate) fn has_uncommitted(&self) -> bool {
        self.uncommitted.count() > 0
    }

    pub(crate) fn has_in_flight(&self) -> bool {
        self.cache.in_flight_count() > 0
    }

    pub(crate) fn in_flight_messages(&self) -> u64 {
        self.cache.in_flight_count() as u64
    }

    /// Returns the total number of messages that were acknowledged, or removed while in flight.
    pub(crate) fn consumed_messages(&self) -> u64 {
        self.cache.consumed_count()
    }

    /// Returns the sequence number of the first in-flight message that was reported as sent and still has its body.
    pub(crate) fn first_kept(&self) -> Option<u64> {
        self.cache.first_kept()
    }

    /// Returns the size of the in-flight messages that were reported as sent and still have their bodies.
    pub(crate) fn kept_bytes(&self) -> u64 {
        self.cache.kept_bytes()
    }

    /// Returns the total size of the committed messages in the cache. The result is too low while a message that was
    /// removed during its write is still uncommitted.
    #[inline]
    pub(crate) fn evictable_bytes(&self) -> u64 {
        (self.account.charged_bytes() - self.cache.in_flight_bytes())
            .saturating_sub(self.uncommitted.cached_bytes())
    }

    /// Returns the memory that is reserved for the current or next read.
    pub(crate) fn reserved(&self) -> crate::usage::ReservedBytes {
        self.account.reserved()
    }

    /// Returns the debt plus the overdraft. An eviction repays both before it frees anything below a parent's limit.
    pub(crate) fn borrowed_bytes(&self) -> u64 {
        self.account.borrowed_bytes()
    }

    /// Whether the queue's messages use bytes borrowed from the reserve pool. An overdraft does not count.
    #[inline]
    pub(crate) fn has_debt(&self) -> bool {
        self.account.debt() > 0
    }

    /// Whether the cache may hold pool bytes that the queue could borrow, or keep after its consumers left, only
    /// because other queues lent their shares.
    #[inline]
    pub(crate) fn uses_lent_shares(&self) -> bool {
        self.has_debt() && (self.account.lent_shares.are_in_cache || self.consumers.have_left())
    }

    /// Returns the queue's high-water mark in bytes, or `u64::MAX` if the queue has no limit of its own.
    pub(crate) fn high_water_bytes(&self) -> u64 {
        match self.usage().limit() {
            0 => u64::MAX,
            limit => limit / 100 * u64::from(self.options.high_percent),
        }
    }

    /// Returns the queue's smallest fair share at any parent, ignoring lent shares, or `u64::MAX` if none has a limit.
    pub(crate) fn share_among_all(&self) -> u64 {
        self.account.strictest_parent().map_or(u64::MAX, |parent| parent.fair_share())
    }

    /// Whether any parent's reserve pool has too few bytes left for the oldest reservation that waits there. Only
    /// queues with a turn or with nothing in flight make such reservations. This takes the pools' locks.
    pub(crate) fn is_any_pool_short(&self) -> bool {
        self.account.tracker_to_ask(Source::Pool).path().any(|pool| pool.shortage_of_oldest().is_some())
    }

    #[inline]
    pub(crate) fn has_cached(&self) -> bool {
        self.cache.cached_count() > 0
    }

    pub(crate) fn cached_messages(&self) -> u64 {
        self.cache.cached_count() as u64
    }

    pub(crate) fn has_lazy_dispatch(&self) -> bool {
        self.options.lazy_dispatch
    }

    /// Whether any message is only in the store: in the backlog, or evicted.
    #[inline]
    pub(crate) fn has_backlog(&self) -> bool {
        !self.backlog.is_empty() || self.cache.evicted_count() > 0
    }

    /// Whether a pull would need a new store read, because the next message is neither cached nor being read.
    #[inline(always)]
    pub(crate) fn has_to_read(&self) -> bool {
        self.has_backlog() && !self.has_next() && !self.read_state.is_reading()
    }

    /// Whether a read is in progress or queued, or the cache has the next message.
    pub(crate) fn has_read_or_next(&self) -> bool {
        self.read_state.is_reading() || self.read_state.is_queued() || self.has_next()
    }

    /// Whether the group may change the page size now. It may not while the queue waits for memory, because requests
    /// that were computed from the old size would be replaced, and lose their places in line.
    pub(crate) fn accepts_quota(&self) -> bool {
        !self.waiter.has_request()
    }

    /// Returns the option `page_bytes`, which is the size of a page if no quota applies.
    #[inline]
    pub(crate) fn full_page_bytes(&self) -> u64 {
        self.options.page_bytes
    }

    /// Returns what the last pull is waiting for, if that pull returned nothing.
    #[inline]
    pub(crate) fn last_wait(&self) -> Option<Wait> {
        self.waiter.reason()
    }

    /// Whether the last pull returned nothing, and `on_ready` is still to be called.
    pub(crate) fn awaits_wake_up(&self) -> bool {
        self.waiter.is_waiting()
    }

    /// Estimates the size of the next message to be read from the largest recent one. Returns 0 if no size is known.
    pub(crate) fn expected_message_bytes(&self) -> u64 {
        self.read_state.largest_bytes().unwrap_or(0)
    }

    /// Whether a request for memory has completed, and no pull has collected its outcome and any granted bytes yet.
    pub(crate) fn has_unused_grant(&self) -> bool {
        self.waiter.has_outcome()
    }
}

/// The operations with which a group changes a cursor.
impl<S: Store> Cursor<S> {
    #[inline]
    pub(crate) fn follow(&mut self, directive: Directive) {
        self.call(Notify::Never, |cursor| match directive {
            Directive::Join | Directive::LendShare(false) => {
                cursor.account.set_membership(Membership::KeepsShare)
            }
            Directive::LendShare(true) => cursor.account.set_membership(Membership::LendsShare),
            Directive::CheckPages => cursor.ledger.begin_checking(),
            Directive::SlowStart => cursor.account.lent_shares.note_reclaim(),
            Directive::Quota { bytes } => cursor.quota_bytes = bytes.min(cursor.options.page_bytes),
            Directive::ExpectPoll(is_expected) => cursor.consumers.expect_poll(is_expected),
        });
    }

    /// Like `pull` with a `max` above 0, but also returns what its reads have done, if it has started any. Pass the
    /// read limit's `gate` exactly if the queue [has to read](Cursor::has_to_read).
    #[inline(always)]
    pub(crate) fn pull_for_group(
        &mut self,
        gate: Option<ReadGate>,
        max: usize,
        deliver: impl FnMut(Message),
    ) -> (Result<Delivered>, Option<ReadSummary>) {
        if let Some(gate) = gate {
            self.read_state.gate = gate;
        }
        let in_flight_before = self.cache.in_flight_bytes();
        let delivered = self.pull(max, deliver).map(|pull| Delivered {
            messages: if let Pull::Messages(count) = pull { count } else { 0 },
            bytes: self.cache.in_flight_bytes() - in_flight_before,
        });
        let has_read = gate.is_some() && self.read_state.has_started_read();
        (delivered, has_read.then(|| self.read_state.take_summary()))
    }

    /// Like `fetched`, but also accepts errors that have no store code, such as a read pool's timeout.
    pub(crate) fn complete_read(&mut self, page: Result<&[Message]>) -> Result<ReadSummary> {
        self.try_call(Notify::IfReady, |cursor| cursor.finish_background_read(page))?;
        Ok(self.read_state.take_summary())
    }

    /// Updates `missing_messages` after a read or a removal, and returns how much it has changed.
    #[inline]
    pub(crate) fn publish_missing(&mut self) -> i64 {
        self.ledger.publish()
    }

    /// Frees the part of the index that only a past burst has needed.
    pub(crate) fn release_spare_capacity(&mut self) {
        self.cache.release_spare_capacity();
    }

    /// Frees the cursor's unused bookkeeping buffers, without evicting any message.
    ///
    /// Trimming must not allocate, not even a smaller block. The broker's allocator may reserve memory at a full
    /// tracker, which would make groups evict messages.
    pub(crate) fn trim(&mut self) {
        self.call(Notify::Never, |cursor| {
            cursor.cache.trim();
            cursor.backlog.trim();
            cursor.uncommitted.trim();
            cursor.read_state.trim();
            cursor.trim_withdrawn();
            cursor.usage().trim();
        });
    }

    /// Calls [`window_shrinking::leave_fifo_half`] for a queue that has become idle, so that its debt does not block
    /// turns.
    pub(crate) fn leave_fifo_half(&mut self) {
        self.call(Notify::IfReady, |cursor| window_shrinking::leave_fifo_half(&mut cursor.account));
    }

    /// Records that a message in flight was sent, and keeps its body.
    #[inline(always)]
    pub(crate) fn mark_sent(&mut self, sequence: u64) -> Result<()> {
        self.try_call(Notify::Never, |cursor| cursor.cache.mark_sent(sequence))
    }

    /// Discards the body of an in-flight message, and releases the body's bytes as an acknowledgement would.
    #[inline(always)]
    pub(crate) fn release_body(&mut self, sequence: u64) -> Result<()> {
        self.try_call(
            Notify::AfterAck,
            #[inline(always)]
            |cursor| {
                if let Some((message, freed)) = cursor.cache.release_body(sequence)? {
                    cursor.store.discard(&message);
                    // Include the message in the size estimate, because a requeue would cause it to be read again.
                    cursor.read_state.note_size(&message);
                    window_shrinking::release_acknowledged(&mut cursor.account, freed);
                }
                Ok(())
            },
        )
    }

    /// Requeues all in-flight messages, so that dropping the cursor discards their bodies too. Like the drop, this
    /// checks no invariants, because a panic in the store may have interrupted a call.
    pub(crate) fn reclaim_before_drop(&mut self) {
        // The result can be ignored, because dropping the account releases all bytes that are still charged.
        _ = self.cache.requeue_all();
    }

    /// Releases bytes that were granted to the queue but that no pull has collected, and ends the queue's wait.
    pub(crate) fn release_unused_grant(&mut self) {
        if self.has_unused_grant() {
            self.call(Notify::Always, |_| {});
        }
    }

    /// Releases the bytes that a pull has abandoned, which runs the callbacks of the requests that get them.
    #[inline]
    pub(crate) fn release_abandoned(&self) {
        self.account.release_abandoned();
    }
}
