//! Caching decisions **needed only for `push_reserved`.** The paging guide uses `push` with a write budget instead.
//!
//! With `push_reserved`, the producer has reserved the message's memory and holds it until the write completes, so not
//! caching the message would cost a read and free nothing. `push.rs` may therefore cache it at a usage at which caching
//! normally stops. These functions gather the inputs for that decision, and for reviewing it at the commit.

use super::Message;
use super::call::Notify;
use super::policy::Demand;
use super::policy::caching::Payment;
use super::policy::caching::{self, Write};
use super::push::write_of;
use super::{Cursor, Store};
use crate::error::messages::{EMPTY_RESERVATION, FOREIGN_RESERVATION};
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::usage::Reservation;
use crate::usage::Usage;

impl<S: Store> Cursor<S> {
    /// Like `push`, for a message whose bytes are already reserved at the queue's tracker, so that they count only
    /// once. See [`owning::Group::push_reserved`](crate::owning::Group::push_reserved).
    ///
    /// If the message is cached, the cursor takes over the reservation and leaves `None`. Otherwise, keep the
    /// reservation until you free the body.
    pub fn push_reserved(
        &mut self,
        message: Message,
        reservation: &mut Option<Reservation<'_>>,
        is_open: bool,
    ) -> Result<bool> {
        let reserved = reservation.as_ref().ok_or(EMPTY_RESERVATION)?;
        let is_cached = self.push_reserved_bytes(message, reserved.usage(), reserved.bytes(), is_open)?;
        if is_cached && let Some(taken_over) = reservation.take() {
            taken_over.detach();
        }
        Ok(is_cached)
    }

    /// Like `push_reserved`, for `bytes` that are reserved at `usage`. The cursor takes them over if it caches the
    /// message.
    #[inline(always)]
    pub(crate) fn push_reserved_bytes(
        &mut self,
        message: Message,
        usage: &Shared<Usage>,
        bytes: u64,
        is_open: bool,
    ) -> Result<bool> {
        if !usage.is_same(self.account.usage()) {
            return Err(FOREIGN_RESERVATION);
        }
        if bytes != u64::from(message.size_bytes) {
            let expected = "the size of the message";
            return Err(Error::Invalid { argument: "the reservation", value: bytes.into(), expected });
        }
        self.try_call(Notify::IfReady, |cursor| cursor.add(message, write_of(is_open), Payment::Reserved))
    }

    /// Like `demand`, but ignores consumers that are between polls. A message that is cached although memory is short
    /// holds bytes that producers need, so it must not wait for the next poll.
    fn demand_beyond_thresholds(&self) -> Demand {
        Demand { has_consumers: self.consumers.are_pulling(), ..self.demand() }
    }

    #[inline(never)]
    pub(super) fn may_exceed_thresholds(&self, write: Write) -> bool {
        if !caching::allows_another_range(self.backlog.range_count()) {
            return false;
        }
        let undelivered =
            self.backlog.max_messages() + (self.cache.cached_count() + self.cache.evicted_count()) as u64;
        caching::may_exceed_thresholds(
            &self.options,
            &self.demand_beyond_thresholds(),
            write,
            undelivered,
            self.uncommitted.count() as u64,
        )
    }

    #[inline(never)]
    pub(super) fn keeps_committed(&self, sequence: u64) -> bool {
        let uncommitted_bytes = self.uncommitted.cached_bytes();
        let committed_bytes = |usage: &Usage| usage.used().saturating_sub(uncommitted_bytes);

        // `cached_bytes` measures consumer lag. It excludes uncommitted messages, and is 0 if this message is first.
        let mut queue = self.demand_beyond_thresholds();
        if self.cache.first_cached() == sequence {
            queue.cached_bytes = 0;
        } else {
            queue.cached_bytes = queue.cached_bytes.saturating_sub(uncommitted_bytes);
        }

        let own = self.account.usage();
        caching::queue_keeps_committed(&self.options, committed_bytes(own), own.limit(), &queue)
            && self.account.parents().all(|(usage, parent)| {
                caching::parent_keeps_committed(parent, committed_bytes(usage), &queue)
            })
    }
}
