//! All of a group but its queues, so that a method can borrow both this and one queue.
//!
//! The other files add the methods of their rules. This one has the steps that follow each change of a queue.

use super::eviction::Ranks;
use super::inbox::Inbox;
use super::lists::Lists;
use super::memory::Memory;
use super::messages::Messages;
use super::missing::Gaps;
use super::queue::{Queue, Report};
use super::reads::Reads;
use super::stats::Counters;
use crate::cursor::{Store, Wait};
use crate::error::Result;
use crate::memory::{Heap, Shared};
use crate::usage::Usage;
use crate::wake_up::WakeUp;

/// A call takes at most this many steps for one job, so that the event loop does not pause. The next call or tick
/// continues it.
pub const MAX_STEPS: usize = 1024;
/// Likewise, a call evicts or releases at most this many bodies.
const MAX_BODIES: usize = 16 * MAX_STEPS;

/// The highest percentage that the guarantee of progress covers.
const DEFAULT_RECLAIM_PERCENT: u32 = 50;

/// What the current call may still do.
#[derive(Clone, Copy)]
pub struct Budget {
    pub evictions: usize,
    pub reads: usize,
    pub bodies: usize,
}

impl Budget {
    pub const FULL: Budget = Budget { evictions: MAX_STEPS, reads: MAX_STEPS, bodies: MAX_BODIES };
}

pub struct Scheduler {
    pub memory: Memory,
    pub reads: Reads,
    pub ranks: Ranks,
    pub gaps: Gaps,
    /// The queues to report, and those that lacked memory and should try again before they are reported.
    pub ready: Lists<1>,
    /// The queues that are in use or hold memory, in the order of their reviews.
    pub reviews: Lists<1>,
    /// The queues that the next tick has to look at.
    pub reminders: Lists<1>,
    pub inbox: Shared<Inbox>,
    /// A second reference to the inbox's wake-up, which saves a load in each call.
    pub wake_up: Shared<WakeUp>,
    pub counters: Shared<Counters>,
    pub budget: Budget,
    /// The number of ticks.
    pub now: u64,
    pub reclaim_percent: u32,
    /// No queue reads ahead before this tick.
    pub read_ahead_at: u64,
    /// Whether `next_ready` may have reads to start, or caches to evict for a producer.
    pub has_work: bool,
    /// Whether the wake-up callback may be armed, and whether a future may be pending.
    pub is_armed: bool,
    pub has_future: bool,
}

impl Scheduler {
    pub fn new(parent: Shared<Usage>, heap: &Heap) -> Result<Scheduler> {
        let inbox = Inbox::new()?;
        Ok(Scheduler {
            memory: Memory::new(parent, &inbox, heap)?,
            reads: Reads::new(heap),
            ranks: Ranks::new(heap),
            gaps: Gaps::default(),
            ready: Lists::new(heap),
            reviews: Lists::new(heap),
            reminders: Lists::new(heap),
            wake_up: inbox.wake_up.clone(),
            inbox,
            // A monitor may outlive the group and its allocator.
            counters: Shared::new(Counters::default(), &Heap::default())?,
            budget: Budget::FULL,
            now: 0,
            reclaim_percent: DEFAULT_RECLAIM_PERCENT,
            read_ahead_at: 0,
            has_work: false,
            is_armed: false,
            has_future: false,
        })
    }

    /// Makes room for this many queues in every list, so that no later call has to allocate for that.
    pub fn grow(&mut self, slots: usize) -> Result<()> {
        [&mut self.ready, &mut self.reviews, &mut self.reminders]
            .into_iter()
            .try_for_each(|it| it.grow(slots))?;
        self.reads.lines.grow(slots)?;
        self.ranks.grow(slots)
    }

    /// Runs a change of a queue's messages, and releases the bytes that it frees.
    #[inline(always)]
    pub fn change<S: Store, T>(
        &mut self,
        queue: &mut Queue<S>,
        change: impl FnOnce(&mut Messages<S>) -> T,
    ) -> T {
        let before = queue.messages.counts.bodies();
        let result = change(&mut queue.messages);
        self.settle(queue, before);
        result
    }

    #[inline(never)]
    fn settle<S: Store>(
        &mut self,
        queue: &mut Queue<S>,
        [cached_before, unsent_before, sent_before]: [u64; 3],
    ) {
        let (memory, counts) = (&mut self.memory, &queue.messages.counts);
        memory.cached_bytes = memory.cached_bytes + counts.cached_bytes - cached_before;
        memory.unsent_bytes = memory.unsent_bytes + counts.unsent_bytes - unsent_before;
        memory.sent_bytes = memory.sent_bytes + counts.sent_bytes - sent_before;
        let freed_bytes = queue.account.message_bytes - counts.bytes();
        if freed_bytes > 0 {
            self.release(queue, freed_bytes, false);
        }
        self.update_reading(queue);
    }

    #[inline(always)]
    pub fn release<S: Store>(&mut self, queue: &mut Queue<S>, bytes: u64, is_ack: bool) {
        self.memory.release(&mut queue.account, bytes, is_ack);
        if self.reads.lack_memory > 0 {
            std::hint::cold_path();
            self.has_work |= self.reads.has_starved();
            self.retry_soon(queue);
        }
    }

    /// Lets `next_ready` try again to reserve a page, if the queue has lacked the memory for one.
    pub fn retry_soon<S: Store>(&mut self, queue: &Queue<S>) {
        if queue.read.lacks_memory() {
            self.ready.push(0, queue.slot());
        }
    }

    /// Ends a call that may have added to a queue's cache, or given it a next message.
    #[inline(always)]
    pub fn finish<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.note_growth(queue);
        self.report(queue);
    }

    /// Call it after a call after which more of a queue's bytes may be reclaimable.
    #[inline(always)]
    pub fn note_growth<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.has_work |= self.memory.has_shortage;
        self.update_rank(queue);
    }

    /// Puts a queue in the ready list if the broker is waiting for it, and it is worth a pull.
    #[inline(always)]
    pub fn report<S: Store>(&mut self, queue: &mut Queue<S>) {
        if queue.consumers.report == Report::Wanted && queue.is_worth_a_pull() {
            queue.consumers.report = Report::Due;
            self.ready.push(0, queue.slot());
        }
    }

    /// Records what a queue's last pull waits for.
    #[inline(always)]
    pub fn set_wait<S: Store>(&mut self, queue: &mut Queue<S>, wait: Option<Wait>) {
        let is_for_memory = |wait| matches!(wait, Some(Wait::Memory | Wait::Parent));
        let consumers = &mut queue.consumers;
        if consumers.lacked_memory_at.is_some() || is_for_memory(wait) {
            std::hint::cold_path();
            self.counters.waiting.count_role(is_for_memory(consumers.wait), is_for_memory(wait));
            consumers.lacked_memory_at = is_for_memory(wait).then_some(self.now);
        }
        consumers.wait = wait;
    }

    pub fn update_reading<S: Store>(&mut self, queue: &mut Queue<S>) {
        let is_reading = queue.consumers.are_present && queue.messages.counts.to_read > 0;
        self.counters.reading.count_role(std::mem::replace(&mut queue.is_reading, is_reading), is_reading);
    }

    /// Estimates the queues of all groups that are in use or hold memory.
    pub fn busy_queues(&self) -> u64 {
        (self.reviews.listed() as u64).max(1) * self.memory.parent.group_count()
    }

    /// Takes a queue out of every list and gauge, and releases all that it holds.
    pub fn close<S: Store>(&mut self, queue: &mut Queue<S>) {
        queue.stop_producers();
        self.cancel_read(queue);
        self.change(queue, Messages::discard_all);
        self.follow_gaps(queue);
        self.set_wait(queue, None);
        queue.consumers.report = Report::No;
        self.unrank(queue);
        for list in [&mut self.ready, &mut self.reviews, &mut self.reminders] {
            list.remove(queue.slot());
        }
        self.counters.queues.subtract(1);
        if queue.account.has_own_tracker {
            queue.account.usage.close();
        }
    }
}
