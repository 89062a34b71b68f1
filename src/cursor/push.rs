//! How a new message enters a queue, from its push to its commit.

use super::policy::Demand;
use super::queue::State::{Evicted, Ready};
use super::read::{Read, Sizes};
use super::{Cursor, Message, Store, Stored, not_found};
use crate::error::{Error, Result};
use crate::memory::{Shared, reserve};
use crate::usage::{Reservation, Usage};

/// Reserved messages stay between others that do not only up to so many gaps. Each gap costs a read of its own.
const MOST_GAPS: usize = 64;

impl<S: Store> Cursor<S> {
    /// Adds a new message. Returns whether it stays in memory; if not, the host can free its body once it is written.
    /// With `is_open`, the write is still in progress: `committed` or `aborted` must follow.
    pub fn push(&mut self, message: Message, is_open: bool) -> Result<bool> {
        self.add(message, is_open, false)
    }

    /// Same as `push`, for a message whose bytes are reserved at the queue's tracker, so that they count once. If the message
    /// stays, the cursor takes them over and leaves `None`. Otherwise keep the reservation until the body is freed.
    pub fn push_reserved(
        &mut self,
        message: Message,
        reservation: &mut Option<Reservation<'_>>,
        is_open: bool,
    ) -> Result<bool> {
        let reserved = reservation.as_ref().ok_or(Error::Misuse("the reservation", "is empty"))?;
        self.check_reserved(&message, reserved.usage(), reserved.bytes())?;
        let stays = self.add(message, is_open, true)?;
        reservation.take_if(|_| stays).map(Reservation::detach);
        Ok(stays)
    }

    /// A reservation must be for this queue and this message.
    pub(crate) fn check_reserved(&self, message: &Message, usage: &Shared<Usage>, bytes: u64) -> Result<()> {
        if !usage.is_same(&self.account.usage) {
            return Err(Error::Misuse("the reservation", "is not from the tracker of this cursor"));
        }
        if bytes != u64::from(message.size_bytes) {
            let expected = "the size of the message";
            return Err(Error::Invalid { argument: "the reservation", value: bytes.into(), expected });
        }
        Ok(())
    }

    /// `is_counted`: the queue's tracker counts the message already. The cursor takes that over if the message stays.
    #[inline(always)]
    pub(crate) fn add(&mut self, message: Message, is_open: bool, is_counted: bool) -> Result<bool> {
        let (sequence, size) = (message.sequence, u64::from(message.size_bytes));
        self.check_next("sequence", sequence)?;
        if is_open {
            self.open_writes.reserve(0)?;
        }
        let usage = &self.account.usage;
        let demand = Demand { message_bytes: if is_counted { 0 } else { size }, ..self.demand() };
        let is_full = !usage.is_below(self.options.full_mark(self.is_full));
        let is_caching = !is_full && self.is_caching();
        let mut stays = is_caching
            && self.account.parents().all(|(parent, rules)| {
                parent.is_below(if is_counted { rules.cache_mark(&demand) } else { rules.free_mark(&demand) })
            });
        if !stays && is_counted && self.keeps_reserved(is_open) {
            (stays, self.last_beyond_marks) = (true, sequence);
        }
        let may_borrow = is_caching && !is_counted && self.has_consumers;
        if stays || may_borrow {
            self.memory.reserve(self.stored.last().map_or(0, |stored| stored.last))?;
        }
        if stays && (is_counted || usage.try_reserve(size).is_ok()) {
            self.account.charged += size;
        } else {
            stays = may_borrow && self.account.borrow_for_push(&demand);
        }
        if stays {
            self.memory.push(message);
        } else {
            self.add_stored(sequence)?;
            self.sizes = Sizes::with(self.sizes, &message);
            self.stats.not_kept += 1;
            self.paging_changes += 1;
        }
        self.is_full = is_full;
        if is_open {
            let size_bytes = if stays { message.size_bytes } else { 0 };
            self.open_writes.push(Message { size_bytes, ..message });
            self.open_bytes += u64::from(size_bytes);
        }
        self.last = sequence;
        self.notify_if_ready();
        Ok(stays)
    }

    /// The write of a message is complete. While `push_reserved` keeps open writes beyond the marks, the message is
    /// evicted unless the committed messages are within them.
    pub fn committed(&mut self, sequence: u64) -> Result<()> {
        self.close_write(sequence)?;
        if sequence <= self.last_beyond_marks && !self.keeps_committed(sequence) {
            let freed = self.evict_one(sequence);
            self.drop_last_entries();
            self.account.release(freed);
        }
        self.notify_if_ready();
        Ok(())
    }

    /// The write of a message failed. The cursor forgets the message.
    pub fn aborted(&mut self, sequence: u64) -> Result<()> {
        self.close_write(sequence)?;
        self.remove(sequence);
        Ok(())
    }

    #[inline(never)]
    fn add_stored(&mut self, sequence: u64) -> Result<()> {
        match self.stored.last_mut() {
            Some(stored) if stored.last == self.last => {
                stored.last = sequence;
                stored.count += 1;
            }
            _ => {
                reserve(&mut self.stored, 1)?;
                self.stored.push(Stored { first: sequence, last: sequence, count: 1 });
            }
        }
        Ok(())
    }

    /// Whether the queue caches new messages while it has room: the last one has stayed, or the queue has caught up.
    #[inline]
    fn is_caching(&self) -> bool {
        !self.options.bypass_cache
            && self.memory.len(Evicted) == 0
            && self.stored.last().is_none_or(|stored| stored.last < self.last || self.has_caught_up())
    }

    /// Whether less than a page is only in the store, behind an open write or in the read that is in progress. If one of
    /// these is always open, there are always a few.
    #[inline(never)]
    fn has_caught_up(&self) -> bool {
        let Some(count) = self.stored_count() else { return false };
        let is_being_read = |(read, sizes): (&Read, Sizes)| sizes.of(count) <= read.fetch.max_bytes;
        count < self.options.page_messages as u64
            && (self.first_open() <= self.first_stored()
                || self.read.as_ref().zip(self.sizes).is_some_and(is_being_read))
    }

    #[inline(never)]
    fn keeps_reserved(&self, is_open: bool) -> bool {
        let in_memory: usize = self.memory.len(Ready) + self.memory.len(Evicted);
        let Some(messages) = self.stored_count().map(|stored| stored + in_memory as u64) else {
            return false;
        };
        self.options.keeps_reserved(&self.demand(), is_open, messages, self.open_writes.len(Ready) as u64)
    }

    /// How many messages are only in the store, at most. `None`: they have so many gaps that no other may begin.
    fn stored_count(&self) -> Option<u64> {
        (self.stored.len() <= MOST_GAPS).then(|| self.stored.iter().map(|stored| stored.count).sum())
    }

    #[inline(never)]
    fn keeps_committed(&self, sequence: u64) -> bool {
        let committed = |usage: &Usage| usage.used().saturating_sub(self.open_bytes);
        let (mut demand, own) = (self.demand(), &self.account.usage);
        let is_next = self.memory.front().is_some_and(|next| next.sequence == sequence);
        demand.cached_bytes = if is_next { 0 } else { demand.cached_bytes.saturating_sub(self.open_bytes) };
        self.options.keeps_committed(committed(own), own.limit(), &demand)
            && self.account.parents().all(|(usage, it)| it.keeps_committed(committed(usage), &demand))
    }

    #[inline]
    fn close_write(&mut self, sequence: u64) -> Result<()> {
        let write = self.open_writes.remove(sequence, Ready).ok_or(not_found(sequence))?;
        self.open_bytes -= u64::from(write.size_bytes);
        Ok(())
    }
}
