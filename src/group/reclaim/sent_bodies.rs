//! Releases the bodies of sent messages when memory is short, either in `sent` or in a later sweep.

use super::{MAX_RELEASES_PER_CALL, Reclaim};
use crate::cursor::Store;
use crate::error::{Error, Result};
use crate::group::call::{Evictions, MAX_STEPS_PER_CALL};
use crate::group::eviction::order::Rank;
use crate::group::queue::Queue;
use crate::group::{Group, QueueId};
use std::mem::take;

/// A sweep starts this often. It bounds how long kept bodies can hold up other consumers, whereas a shorter interval
/// would visit every busy queue more often.
const SWEEP_TICKS: u64 = 100;

impl Reclaim {
    /// Unlists a queue that is about to keep its first body, so that it rejoins at the back. A sweep stops releasing
    /// when the shortage ends, so it should begin with the queues that have kept bodies the longest, whose consumers
    /// are the most likely to have hung. No queue moves during a sweep, which would otherwise miss it.
    #[cold]
    #[inline(never)]
    fn give_up_place<S: Store>(&mut self, queue: &mut Queue<S>) {
        if self.unswept == 0 {
            queue.reclaim.is_listed_without_bodies = false;
            self.holders.remove(queue.id.slot());
        }
    }

    #[inline(always)]
    fn postpones_release<S: Store>(&self, queue: &Queue<S>, now: u64) -> bool {
        queue.has_recent_requeue()
            && !self.is_parent_awaited
            && now >= self.suspended_until
            && queue.can_postpone_release(self.percent, now)
    }
}

/// Reclaiming memory from slow and hung consumers.
impl<S: Store> Group<S> {
    /// Sets the usage from which the group reclaims the memory of slow and hung consumers. See
    /// [`owning::Group::set_reclaim_percent`](crate::owning::Group::set_reclaim_percent).
    pub fn set_reclaim_percent(&mut self, percent: u32) -> Result<()> {
        self.set_signed_reclaim_percent(percent.into())
    }

    /// C can also pass a negative percentage, which the error should quote as it was given.
    pub(crate) fn set_signed_reclaim_percent(&mut self, percent: i64) -> Result<()> {
        self.call(Evictions::Forbidden, |group| {
            let Ok(percent @ ..=100) = u32::try_from(percent) else {
                let expected = "from 0 to 100";
                return Err(Error::Invalid { argument: "percent", value: percent.into(), expected });
            };
            Ok(group.reclaim.percent = percent)
        })
    }

    /// Reports that the socket write of a message in flight has completed, and hands its body to the group. See
    /// [`owning::Group::sent`](crate::owning::Group::sent).
    ///
    /// Do not use the body afterwards, and free it only if [`ack`](Group::ack) returns it. That call returns a `user`
    /// of 0 for a released body, so give no body that value. The group may pass the body to [`Store::discard`] in this
    /// call, or in any later one that may discard the queue's bodies.
    ///
    /// If the message has been redelivered in the meantime, this hands over the body of the new delivery. So give each
    /// socket write its own reference to the body, as well as each row that you fetch.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the message is not in flight or the queue is not in this group, which is normal when a
    /// socket write completes late.
    #[inline]
    pub fn sent(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.call(Evictions::Forbidden, |group| {
            let reclaim = &mut group.reclaim;
            let not_in_flight = |_| Error::NotFound { argument: "sequence", value: sequence };
            let queue = group.queues.get_mut(queue).map_err(not_in_flight)?;
            queue.reclaim.may_lack_bodies = true;
            let now = group.timer.now();
            let is_short = queue.is_short_of_memory(reclaim.percent, now);
            if is_short && !reclaim.postpones_release(queue, now) {
                queue.cursor.release_body(sequence)?;
                if queue.note_release() {
                    group.index.update(queue);
                }
            } else {
                queue.cursor.mark_sent(sequence)?;
                if queue.reclaim.is_listed_without_bodies {
                    reclaim.give_up_place(queue);
                }
                reclaim.add_to_sweep(queue.id.slot());
                if is_short {
                    queue.reclaim.last_postponed = queue.reclaim.last_postponed.max(sequence);
                    reclaim.has_postponed = true;
                }
            }
            Ok(())
        })
    }

    /// Passes the body of a message in flight to [`Store::discard`] at once. See
    /// [`owning::Group::release_body`](crate::owning::Group::release_body).
    ///
    /// A late call can release the body of a redelivery, and a reread discards second copies of other messages. So give
    /// each socket write and each fetched row its own reference, and free a body by its `user`, not by its sequence
    /// number.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the message is not in flight or the queue is not in this group, which is normal when a
    /// socket write completes late.
    #[inline]
    pub fn release_body(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.call(Evictions::Forbidden, |group| {
            let not_in_flight = |_| Error::NotFound { argument: "sequence", value: sequence };
            let queue = group.queues.get_mut(queue).map_err(not_in_flight)?;
            queue.cursor.release_body(sequence)?;
            queue.reclaim.may_lack_bodies = true;
            if queue.note_release() {
                group.index.update(queue);
            }
            Ok(())
        })
    }

    /// The rank by which other threads decide whether a shortage should wake the group. Postponed bodies are released
    /// for a waiting reservation, so they count as a cache without consumers.
    #[inline(always)]
    pub(in crate::group) fn rank_for_wake_up(&self) -> Rank {
        if self.reclaim.has_postponed {
            Rank::without_consumers(1)
        } else {
            self.index.caches().highest_rank()
        }
    }

    /// Makes the postponed releases at once if a reservation waits, because its timeout may end before the early sweep.
    ///
    /// A sweep would not do here: it also takes all other kept bodies, so every brief peak would cost reads. And
    /// caches are evicted first, or they would keep the room that the bodies need again after the suspension.
    ///
    /// The reservation still has to wait for ticks in two cases:
    /// - This function releases at most 16,384 bodies, from the last 1,024 queues that have begun to keep bodies or to
    ///   requeue, and leaves the rest to the sweep.
    /// - A queue that requeues messages with their bodies can have a larger cache, whose eviction can take two ticks.
    #[inline(never)]
    pub(in crate::group) fn release_postponed_for_reservations(&mut self) {
        let now = self.timer.now();
        if now < self.reclaim.suspended_until {
            return;
        }
        if self.reclaim.has_postponed && self.has_cache_beyond_quota() {
            self.evict_for_reservations();
        }
        let reclaim = &mut self.reclaim;
        if self.parents.iter().all(|parent| parent.usage().shortage_of_oldest().is_none()) {
            return;
        }
        reclaim.suspended_until = now + 2;
        if !reclaim.has_postponed {
            return;
        }
        // The queues at the front of the list have kept bodies the longest, and tend to be hung instead of requeuing.
        let mut releases_left = MAX_RELEASES_PER_CALL;
        for slot in reclaim.holders.newest_first(0).take(MAX_STEPS_PER_CALL) {
            if let Some(queue) = self.queues.at(slot).filter(|queue| queue.reclaim.last_postponed > 0) {
                releases_left -= queue.release_kept(queue.reclaim.last_postponed, releases_left);
                self.index.update(queue);
            }
        }
    }

    /// Starts or continues a sweep. It must precede a tick's evictions, which the freed memory may make unnecessary.
    pub(in crate::group) fn sweep_kept_bodies(&mut self) {
        let is_parent_awaited = self.is_parent_awaited();
        // Kept bodies come last, because the caches are cheaper to read again.
        let is_starving = self.parents.iter().any(|parent| parent.is_starving);
        let reclaim = &mut self.reclaim;
        reclaim.is_parent_awaited = is_parent_awaited;
        let now = self.timer.now();
        if is_parent_awaited && take(&mut reclaim.has_postponed)
            || is_starving && reclaim.unswept == 0
            || now.is_multiple_of(SWEEP_TICKS)
        {
            reclaim.unswept = reclaim.holders.listed();
        }
        let mut releases_left = MAX_RELEASES_PER_CALL;
        for _ in 0..reclaim.unswept.min(MAX_STEPS_PER_CALL) {
            let Some(slot) = reclaim.holders.first(0) else { return };
            let mut stays_listed = false;
            // The queue may have been removed since it was listed.
            if let Some(queue) = self.queues.at(slot) {
                let releases_all = is_starving
                    || queue.is_short_of_memory(reclaim.percent, now)
                    || queue.has_waiting_request();
                if releases_all || queue.are_postponed_releases_due(reclaim.is_parent_awaited) {
                    let last = if releases_all { u64::MAX } else { queue.reclaim.last_postponed };
                    releases_left -= queue.release_kept(last, releases_left);
                    self.index.update(queue);
                    if releases_left == 0 {
                        return;
                    }
                    queue.reclaim.last_postponed = 0;
                }
                reclaim.has_postponed |= queue.reclaim.last_postponed > 0;
                queue.count_sweep();
                let has_kept = queue.cursor.first_kept().is_some();
                queue.reclaim.is_listed_without_bodies = !has_kept && queue.is_counting_sweeps();
                stays_listed = has_kept || queue.reclaim.is_listed_without_bodies;
            }
            reclaim.unswept -= 1;
            reclaim.holders.remove(slot);
            if stays_listed {
                reclaim.add_to_sweep(slot);
            }
        }
    }
}

impl<S: Store> Queue<S> {
    /// A queue can wait below the percentage, for example at a low high-water mark or for a large message.
    #[inline(always)]
    fn is_short_of_memory(&self, percent: u32, now: u64) -> bool {
        self.cursor.usage().is_under_pressure(percent) || self.waits_for_memory(now)
    }

    /// Whether a reservation waits at the queue's own limit.
    fn has_waiting_request(&self) -> bool {
        self.cursor.usage().limit() > 0 && self.cursor.usage().shortage_of_oldest().is_some()
    }

    /// Releases at most `max` kept bodies up to the sequence `last`, oldest first, and returns their number.
    pub(in crate::group) fn release_kept(&mut self, last: u64, max: usize) -> usize {
        let mut count = 0;
        while count < max
            && let Some(sequence) = self.cursor.first_kept()
            && sequence <= last
            && self.cursor.release_body(sequence).is_ok()
        {
            self.note_release();
            count += 1;
        }
        count
    }
}
