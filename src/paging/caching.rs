//! Decides whether a new message is cached: rules 1 and 2, and the caching part of rules 4, 7 and 11.

use super::memory::{CALM_PERCENT, Loan, Offer};
use super::messages::{Run, State};
use super::queue::Queue;
use super::scheduler::Scheduler;
use crate::cursor::{Message, Store};
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::usage::Usage;

/// For consumers that are waiting, a queue may cache the spare memory divided by the number of busy queues. This caps
/// that divisor.
const WAITING_DIVISOR: u64 = 8;

/// How a broker pushes a message.
#[derive(Clone, Copy)]
pub struct Push {
    pub is_uncommitted: bool,
    /// Whether the queue's tracker already counts the message's bytes.
    pub is_reserved: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    Cache,
    /// The queue's options, backlog or own limit rule it out.
    Backlog,
    /// The parents have no room for it.
    NoMemory,
}

#[inline(never)]
fn reserve_within_limits(usage: &Shared<Usage>, bytes: u32) -> bool {
    usage.reserve_for_cache(bytes.into())
}

impl Scheduler {
    /// Appends a message, and returns whether it is cached.
    #[inline(always)]
    pub fn push<S: Store>(&mut self, queue: &mut Queue<S>, message: &Message, push: Push) -> Result<bool> {
        queue.messages.prepare_push(message.sequence)?;
        let (account, size) = (&mut queue.account, message.size_bytes);
        let new_bytes = if push.is_reserved { 0 } else { size };
        let is_calm = queue.messages.counts.to_read == 0
            && !queue.options.bypass_cache
            && !self.memory.has_shortage
            && (!account.has_own_tracker || account.usage.seems_below(queue.options.high_percent, new_bytes))
            && self.memory.parent.all_seem_below(CALM_PERCENT, new_bytes);
        // Concurrent pushes can overshoot by one message per queue, so a queue with a hard limit reserves its bytes.
        if !is_calm || queue.has_hard_limit && !reserve_within_limits(&account.usage, new_bytes) {
            return Ok(self.push_under_pressure(queue, message, push));
        }
        if !queue.has_hard_limit && !push.is_reserved {
            account.usage.change(size.into());
        }
        account.message_bytes += u64::from(size);
        self.cache(queue, message, push);
        Ok(true)
    }

    #[inline(always)]
    fn cache<S: Store>(&mut self, queue: &mut Queue<S>, message: &Message, push: Push) {
        if push.is_uncommitted {
            return queue.messages.push(*message, State::Writing);
        }
        queue.messages.push(*message, State::Cached);
        self.memory.cached_bytes += u64::from(message.size_bytes);
        self.finish(queue);
    }

    #[inline(never)]
    fn push_under_pressure<S: Store>(&mut self, queue: &mut Queue<S>, message: &Message, push: Push) -> bool {
        let Push { is_uncommitted, is_reserved } = push;
        let size = u64::from(message.size_bytes);
        queue.weight.note_sizes(size, 1);
        let reserved_bytes = if is_reserved { size } else { 0 };
        queue.account.message_bytes += reserved_bytes;
        let verdict = if !queue.may_cache() {
            Verdict::Backlog
        } else if is_reserved && is_uncommitted {
            // The producer keeps these bytes until the commit anyway.
            queue.messages.push(*message, State::WritingReserved);
            return true;
        } else {
            self.admit(queue, size, is_uncommitted, is_reserved)
        };
        if verdict == Verdict::Cache {
            self.cache(queue, message, push);
            return true;
        }
        queue.account.message_bytes -= reserved_bytes;
        queue.note_not_cached(verdict == Verdict::NoMemory);
        queue.totals.not_cached += 1;
        if is_uncommitted {
            queue.messages.push(*message, State::WritingUncached);
        } else {
            queue.messages.push_run(Run::of(message));
        }
        self.update_reading(queue);
        self.has_work |= self.memory.has_shortage;
        self.report(queue);
        false
    }

    /// Decides whether a message may be cached, and if so, counts its bytes unless they are reserved.
    fn admit<S: Store>(
        &mut self,
        queue: &mut Queue<S>,
        size: u64,
        is_uncommitted: bool,
        is_reserved: bool,
    ) -> Verdict {
        let counts = &queue.messages.counts;
        // Other writes say nothing about how far the consumers lag, if their producers have reserved the memory.
        let write_bytes = if is_reserved { 0 } else { counts.uncommitted_bytes };
        if !queue.has_own_room_to_cache(size, is_reserved) {
            return Verdict::Backlog;
        }
        let room = self.memory.room();
        let for_waiting_consumers = match queue.consumers.credit {
            0 => 0,
            _ => queue.options.page_bytes.min(room.spare / self.busy_queues().min(WAITING_DIVISOR)),
        };
        let most = queue.weight.allowance(room.spare).max(for_waiting_consumers);
        if room.calm <= 0 && counts.cached_bytes + write_bytes + size > most {
            return Verdict::NoMemory;
        }
        if is_reserved && room.free >= 0 {
            return Verdict::Cache;
        }
        // The last bytes of a limit are for producers, and for consumers that reserve before they acknowledge, so even
        // a reserved message has to borrow. An uncommitted one avoids the first half: its commit may wait for a batch.
        let mut offer = self.offer(queue, size, 0, &room);
        if is_uncommitted {
            offer = Offer { loan: Loan::OutOfTurn, loan_bytes: self.small_share(queue, &room), ..offer };
        }
        if room.calm > 0 {
            offer.free = room.free;
        }
        let (memory, account) = (&mut self.memory, &mut queue.account);
        let got = if offer.free + offer.loan_bytes.max(0) >= size as i64 {
            memory.reserve(account, size, offer)
        } else {
            0
        };
        if got < size {
            memory.release_reserved(account, got);
            return Verdict::NoMemory;
        }
        if is_reserved {
            memory.exchange(account, size)
        } else {
            memory.spend(account, size)
        }
        Verdict::Cache
    }

    #[inline(always)]
    pub fn commit<S: Store>(&mut self, queue: &mut Queue<S>, sequence: u64) -> Result<()> {
        match queue.messages.commit_oldest(sequence) {
            Some(size) => self.memory.cached_bytes += u64::from(size),
            None => self.end_write(queue, sequence, true)?,
        }
        Ok(self.finish(queue))
    }

    #[inline(never)]
    pub fn end_write<S: Store>(
        &mut self,
        queue: &mut Queue<S>,
        sequence: u64,
        is_committed: bool,
    ) -> Result<()> {
        let write = queue.messages.find_write(sequence);
        let (at, state, size) = write.ok_or(Error::NotFound { argument: "sequence", value: sequence })?;
        if !is_committed {
            return Ok(self.change(queue, |messages| messages.abort(at)));
        }
        let is_undecided = state == State::WritingReserved;
        let verdict = if is_undecided { self.admit(queue, size.into(), false, true) } else { Verdict::Cache };
        if verdict != Verdict::Cache {
            queue.note_not_cached(verdict == Verdict::NoMemory);
        }
        Ok(self.change(queue, |messages| messages.commit(at, verdict == Verdict::Cache)))
    }
}

impl<S: Store> Queue<S> {
    /// Caching resumes behind a backlog of less than a page, or a busy queue would never catch up with its writes.
    fn may_cache(&self) -> bool {
        let backlog = self.messages.counts.backlog;
        let is_catching_up = || {
            backlog < self.options.page_messages as u64
                && backlog * self.weight.usual_bytes().unwrap_or(0) <= self.options.page_bytes
                && (self.consumers.credit > 0 || self.messages.ends_with_cached())
        };
        !self.options.bypass_cache && !self.read.lacks_memory() && (backlog == 0 || is_catching_up())
    }
}
