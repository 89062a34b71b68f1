//! How large a page may be, and where its memory comes from: rules 6 to 8.

use super::super::Group;
use super::super::lists::Slot;
use super::super::memory::{Loan, Offer, Room};
use super::super::messages::Query;
use super::super::queue::Queue;
use super::super::scheduler::Scheduler;
use super::super::weight::DEFAULT_MESSAGE_BYTES;
use super::{DEFAULT_PAGE_BYTES, FOR_MEMORY, MIN_DEFAULT_READS, Read, Reads};
use crate::cursor::{ReadCause, Store};
use crate::error::Error;
use crate::usage;

/// The credit of waiting consumers may add the remaining bytes, divided among the readers, to a page. This caps that
/// divisor.
const DEMAND_DIVISOR: u64 = 32;
/// The credit may always add this fraction of the room for caches.
const PROMPT_DIVISOR: u64 = 2;
/// Without memory pressure, a queue's first page may reserve this fraction of the bytes up to that pressure.
const FIRST_PAGE_DIVISOR: u64 = 2;
/// The sizes of a few messages vary too much to trust their average, so a page has room for this many more.
const SLACK_MESSAGES: u64 = 4;
/// A page is worth a read if it has this fraction of the bytes in flight.
const WORTHWHILE_DIVISOR: u64 = 8;
/// Out of turn, a queue may borrow until it holds `what is left / (2 + debtors / DEBTORS_PER_SHARE)`.
const DEBTORS_PER_SHARE: i64 = 4;
/// A *fair share* is the reserve divided by the number of queues, or by this number if there are fewer.
const MIN_FAIR_SHARES: i64 = 8;

impl<S: Store> Queue<S> {
    pub(super) fn max_messages(&self) -> usize {
        let most = if self.options.lazy_dispatch { self.consumers.credit.max(1) } else { usize::MAX };
        most.min(self.history.page_messages)
    }

    /// Returns the smallest page that is worth a read. Otherwise, each acknowledgement would pay for one message.
    fn worthwhile_bytes(&self, room: &Room) -> u64 {
        let bytes = self.messages.counts.in_flight_bytes() / WORTHWHILE_DIVISOR;
        bytes.min(self.options.page_bytes).min(room.overshoot() as u64)
    }

    /// Whether the queue may load its next message however full the parents are. The overhead of a released message can
    /// remain in its overdraft, which must not grow by that much with every message.
    pub fn may_overdraw(&self) -> bool {
        !self.has_hard_limit && !self.messages.counts.has_bodies() && self.account.owes(Loan::Overdraft) == 0
    }
}

impl<S: Store> Group<S> {
    /// Evicts, and reserves the memory for a queue's next page. If there is too little, the queue waits or fails.
    pub(super) fn reserve_page(&mut self, slot: Slot) {
        let room = self.evict();
        let (scheduler, Some(queue)) = (&mut self.scheduler, self.queues.at(slot)) else { return };
        let Some(query) = queue.next_query() else {
            return scheduler.cancel_read(queue);
        };
        queue.measure_weight(scheduler.now, scheduler.least_weight());
        scheduler.update_rank(queue);
        if !scheduler.try_to_reserve(queue, &query, &room) && scheduler.give_up_bodies(queue) {
            scheduler.try_to_reserve(queue, &query, &scheduler.memory.room());
        }
        if queue.read.lacks_memory() {
            scheduler.plan_review(queue);
            if queue.account.usage.is_any_stopped() {
                scheduler.set_read(queue, Read::Failed(Error::Stopped));
            }
        }
    }
}

impl Scheduler {
    /// Returns what a queue may borrow out of turn.
    pub fn small_share<S: Store>(&self, queue: &Queue<S>, room: &Room) -> i64 {
        let (held, groups) = (queue.messages.counts.bytes() as i64, self.memory.parent.group_count() as i64);
        // The last bytes are for queues within a fair share, or a series of stalled consumers would leave nothing.
        let divisor = 2 + self.memory.small_debtors * groups / DEBTORS_PER_SHARE;
        let large = (room.second_half - room.overshoot() + held) / divisor;
        let fair =
            2 * room.half_of_reserve() / (self.counters.queues.get() as i64 * groups).max(MIN_FAIR_SHARES);
        (large.max(fair) - held).min(room.second_half)
    }

    /// Returns where a queue may take `bytes` from. Free memory and the first half of the reserve go to starved queues
    /// in FIFO order. While that half has a byte left, it lends at least `least`.
    pub fn offer<S: Store>(&self, queue: &Queue<S>, bytes: u64, least: i64, room: &Room) -> Offer {
        if room.is_unlimited() {
            // A limit that is set later would not see a debt.
            return Offer::without_loan(room.free);
        }
        let has_turn = self.reads.lines.first(FOR_MEMORY).is_none_or(|first| first == queue.slot());
        let free = if has_turn { room.free.max(0) } else { 0 };
        let in_turn =
            match has_turn && room.first_half > 0 && !self.memory.has_older_claim(queue.read.ticket()) {
                true => room.first_half.max(least.min(room.reserve)),
                false => 0,
            };
        let out_of_turn = self.small_share(queue, room);
        match in_turn >= out_of_turn.min(bytes as i64 - free) {
            true => Offer { free, loan: Loan::InTurn, loan_bytes: in_turn },
            false => Offer { free, loan: Loan::OutOfTurn, loan_bytes: out_of_turn },
        }
    }

    pub(super) fn usual_bytes<S: Store>(&self, queue: &Queue<S>, query: &Query) -> u64 {
        let first_bytes = Some(query.first_bytes.into()).filter(|bytes| *bytes > 0);
        queue
            .weight
            .usual_bytes()
            .or(first_bytes)
            .unwrap_or(self.reads.usual_bytes.max(DEFAULT_MESSAGE_BYTES))
    }

    /// Returns the bytes that a queue would like for its page, and what limits them.
    fn wanted_bytes<S: Store>(&self, queue: &Queue<S>, query: &Query, room: &Room) -> (u64, ReadCause) {
        let (usual, max_reads) = (self.usual_bytes(queue, query), Reads::default_max_reads(room));
        let slot_bytes = room.read_budget / max_reads;
        let expected = query.rows.min(queue.max_messages() as u64) * (usual + usual / 4);
        let mut whole =
            (expected + SLACK_MESSAGES * usual.max(DEFAULT_MESSAGE_BYTES)).min(queue.options.page_bytes);
        let mut most = u64::MAX;
        if room.calm <= 0 {
            let shares_budget = self.reads.max_reads.is_none() && self.reads.running > 0;
            let share = if shares_budget { slot_bytes } else { u64::MAX };
            most = self.bytes_under_pressure(queue, usual, room).min(share);
        } else if !queue.history.is_retry() {
            // The slack is for an unusually large message. A first page needs more, because its sizes are a guess.
            let slack = match queue.weight.usual_bytes() {
                None => slot_bytes.max((room.calm as u64 / FIRST_PAGE_DIVISOR).min(DEFAULT_PAGE_BYTES)),
                Some(_) if self.reads.running < max_reads => slot_bytes,
                Some(_) => 0,
            };
            whole = whole.max(slack.min(queue.options.page_bytes));
        }
        let shortage = if room.caches > 0 { ReadCause::Quota } else { ReadCause::Memory };
        let bounds =
            [(whole, ReadCause::FullPage), (most, shortage), (queue.own_page_bytes(), ReadCause::QueueLimit)];
        let (bytes, cause) = bounds.into_iter().min_by_key(|(bytes, _)| *bytes).unwrap_or(bounds[0]);
        (bytes.max(usual), cause)
    }

    /// Returns the queue's allowance, plus its consumers' credit as far as there is room for that.
    fn bytes_under_pressure<S: Store>(&self, queue: &Queue<S>, usual: u64, room: &Room) -> u64 {
        // Near the limit, the first page ignores the credit, so that a frozen socket does not start with a whole
        // window.
        let is_first_page = queue.weight.usual_bytes().is_none();
        let remaining = if is_first_page { 0 } else { room.free.max(0) + room.reserve.max(0) };
        let readers = MIN_DEFAULT_READS + self.reads.running + self.counters.queued_reads.get();
        let most_demand = (remaining as u64 / readers.min(self.busy_queues()).min(DEMAND_DIVISOR))
            .max(room.caches.max(0) as u64 / PROMPT_DIVISOR);
        // A queue that has waited long for its turn should not need many more to fill a batch.
        let is_overdue = queue.history.is_overdue && !is_first_page;
        let most_demand = most_demand.max(if is_overdue { room.overshoot() as u64 } else { 0 });
        // While unsent bodies pile up, a first page gets only what is really spare, because its socket may be frozen
        // too.
        let is_congested = is_first_page && self.memory.unsent_bytes > room.read_budget;
        let spare = if is_congested { room.caches.max(0) as u64 } else { room.spare };
        queue.weight.part_of(spare, 1)
            + queue.demand(usual).min(most_demand).max(queue.worthwhile_bytes(room))
    }

    /// Reserves a page, and sets the state of the queue's read. Returns false if the queue has to wait.
    fn try_to_reserve<S: Store>(&mut self, queue: &mut Queue<S>, query: &Query, room: &Room) -> bool {
        let (first_bytes, usual) = (u64::from(query.first_bytes), self.usual_bytes(queue, query));
        if queue.has_hard_limit && first_bytes as i64 > room.limit {
            self.set_read(queue, Read::Failed(usage::full(room.limit)));
            return true;
        }
        if !queue.may_read_or_watch(first_bytes) {
            self.set_read(queue, Read::AtOwnLimit);
            return false;
        }
        // Only a read can show that a message is too large for the line.
        let half = room.half_of_reserve() as u64;
        let needed = if first_bytes > 0 { first_bytes } else { usual.min(half).max(1) };
        let (wanted, cause) = self.wanted_bytes(queue, query, room);
        let wanted = wanted.max(needed);
        let least = queue.worthwhile_bytes(room).max(usual.min(2 * half)).min(wanted).max(needed) as i64;

        let offer = self.offer(queue, wanted, least.max(room.overshoot()), room);
        let may_start =
            offer.loan == Loan::InTurn && offer.loan_bytes > 0 || offer.free + offer.loan_bytes >= least;
        let may_start = may_start && offer.free + offer.loan_bytes >= needed as i64;
        let got = if may_start { self.memory.reserve(&mut queue.account, wanted, offer) } else { 0 };
        if got < needed {
            self.memory.release_reserved(&mut queue.account, got);
            self.cover_overdraft(queue);
            let is_oversized = needed > half;
            if !queue.may_overdraw() && !(is_oversized && self.reserve_oversized(queue, needed)) {
                self.starve(queue, least, is_oversized);
                return false;
            }
        }
        queue.history.is_overdue = false;
        queue.history.bytes_cause = if got < wanted { ReadCause::Memory } else { cause };
        if queue.read.lacks_memory() {
            self.set_read(queue, Read::Idle);
        }
        true
    }

    /// Moves what is left of the overdraft of a queue without bodies to free bytes or the reserve.
    fn cover_overdraft<S: Store>(&mut self, queue: &mut Queue<S>) {
        if let bytes @ 1.. = queue.account.owes(Loan::Overdraft)
            && !queue.messages.counts.has_bodies()
        {
            let offer = self.offer(queue, bytes, bytes as i64, &self.memory.room());
            let got = self.memory.reserve(&mut queue.account, bytes, offer);
            self.memory.release_reserved(&mut queue.account, got);
        }
    }

    /// Evicts and releases all that a queue can, because none of it is of any use before its next message. Returns
    /// whether there was anything.
    pub(super) fn give_up_bodies<S: Store>(&mut self, queue: &mut Queue<S>) -> bool {
        let has_any = queue.messages.counts.reclaimable_bytes() > 0 && queue.messages.must_read();
        if has_any {
            self.release_sent(queue);
            self.with_budget(queue, |messages, budget| messages.evict(0, 0, budget));
        }
        has_any
    }

    /// A refusal wakes every group, which then lets its queues try again, so a queue reports only one per tick.
    fn reserve_oversized<S: Store>(&mut self, queue: &mut Queue<S>, bytes: u64) -> bool {
        let is_first_try = std::mem::replace(&mut queue.history.asked_at, self.now) != self.now;
        self.memory.reserve_as_producer(&mut queue.account, bytes, is_first_try || !queue.read.lacks_memory())
    }

    /// Tries to reserve what a read lacks for a message that is larger than expected.
    pub(super) fn extend_page<S: Store>(&mut self, queue: &mut Queue<S>, missing: u64) -> bool {
        self.cover_overdraft(queue);
        let room = self.memory.room();
        let may_overdraw = queue.may_overdraw();
        let offer = if may_overdraw {
            Offer::without_loan(room.free)
        } else {
            self.offer(queue, missing, missing as i64, &room)
        };
        let still_missing = missing - self.memory.reserve(&mut queue.account, missing, offer);
        if may_overdraw && still_missing > 0 {
            self.memory.overdraw(&mut queue.account, still_missing);
        }
        may_overdraw || still_missing == 0
    }
}
