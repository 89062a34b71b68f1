//! Rules 5 and 12: which caches are evicted, and when sent bodies are released.
//!
//! A queue's *rank* is the spare memory at which its reclaimable bytes would be exactly its allowance. It is only an
//! upper bound, which changes when the queue has doubled its bytes, or when an eviction finds that it is too high. A
//! queue whose consumers keep up therefore never changes its rank.

use super::Group;
use super::lists::{Lists, Slot};
use super::memory::{Memory, Room};
use super::messages::Messages;
use super::queue::Queue;
use super::scheduler::{MAX_STEPS, Scheduler};
use super::weight::{SCALE, Weight};
use crate::cursor::Store;
use crate::error::Result;
use crate::memory::Heap;

/// A queue loses a part of its cache once it has this many allowances, and keeps one allowance less.
const TOLERANCE: u64 = 3;

/// Ranks are rounded down to four classes per power of two, from `2^LOWEST_POWER` on.
const CLASSES: usize = 128;
const LOWEST_POWER: u32 = 8;

fn class_of(rank: u64) -> usize {
    let rank = rank.max(1 << LOWEST_POWER);
    let (power, quarter) = (rank.ilog2() - LOWEST_POWER, rank >> (rank.ilog2() - 2) & 3);
    (4 * power as usize + quarter as usize).min(CLASSES - 1)
}

#[derive(Default)]
pub struct Rank {
    class: u8,
    /// The class is an upper bound for up to this many reclaimable bytes.
    bytes: u64,
}

impl Rank {
    /// Makes the next `update_rank` rank the queue again, which also plans its review.
    pub fn expire(&mut self) {
        self.bytes = 0;
    }
}

/// The queues that may have something to evict, by class.
pub struct Ranks {
    classes: Lists<CLASSES>,
    /// A bit for each class that has a queue.
    occupied: u128,
}

impl Ranks {
    pub fn new(heap: &Heap) -> Ranks {
        Ranks { classes: Lists::new(heap), occupied: 0 }
    }

    pub fn grow(&mut self, slots: usize) -> Result<()> {
        self.classes.grow(slots)
    }

    /// Returns a queue of the highest class, if it has more than `TOLERANCE` allowances by that class.
    fn first_to_evict(&self, spare_bytes: u64) -> Option<Slot> {
        let class = self.occupied.checked_ilog2()? as usize;
        self.classes.first(class).filter(|_| spare_bytes == 0 || class > class_of(TOLERANCE * spare_bytes))
    }
}

impl<S: Store> Queue<S> {
    /// Returns the cached bytes that consumers are waiting for. They are safe, or a page could be evicted before each
    /// pull.
    pub fn awaited_bytes(&self) -> u64 {
        if self.messages.has_next() && !self.messages.must_read() {
            self.demand(self.usual_bytes())
        } else {
            0
        }
    }

    /// Returns the likely size of a whole page.
    pub fn page_bytes(&self) -> u64 {
        self.options.page_bytes.min(self.options.page_messages as u64 * self.usual_bytes())
    }

    fn usual_bytes(&self) -> u64 {
        let counts = &self.messages.counts;
        self.weight.usual_bytes().unwrap_or_else(|| (counts.cached_bytes / counts.cached.max(1)).max(1))
    }

    /// The caller updates the rank afterwards.
    pub fn measure_weight(&mut self, now: u64, least: u64) {
        let before = self.weight.get();
        self.weight.measure(now, least);
        if self.weight.get() < before {
            self.rank.expire();
        }
    }
}

/// Ranks.
impl Scheduler {
    #[inline(always)]
    pub fn update_rank<S: Store>(&mut self, queue: &mut Queue<S>) {
        let bytes = queue.messages.counts.reclaimable_bytes();
        if bytes > queue.rank.bytes {
            self.set_rank(queue, 2 * bytes);
        }
    }

    #[cold]
    #[inline(never)]
    fn set_rank<S: Store>(&mut self, queue: &mut Queue<S>, bytes: u64) {
        if bytes == 0 {
            return self.unrank(queue);
        }
        let class = class_of(bytes.saturating_mul(SCALE) / queue.weight.get());
        if class != queue.rank.class.into() {
            self.unrank(queue);
        }
        queue.rank = Rank { class: class as u8, bytes };
        self.ranks.classes.push(class, queue.slot());
        self.ranks.occupied |= 1 << class;
        self.plan_review(queue);
    }

    pub fn unrank<S: Store>(&mut self, queue: &mut Queue<S>) {
        let class = std::mem::take(&mut queue.rank).class;
        self.ranks.classes.remove(queue.slot());
        if self.ranks.classes.first(class.into()).is_none() {
            self.ranks.occupied &= !(1 << class);
        }
    }
}

/// Evicting from one queue.
impl Scheduler {
    /// Evicts about `bytes` of a queue's newest messages, but leaves `least` bytes.
    pub fn evict_bytes<S: Store>(&mut self, queue: &mut Queue<S>, bytes: u64, least: u64) {
        let (messages_before, bytes_before) =
            (queue.messages.counts.cached, queue.messages.counts.cached_bytes);
        if bytes == 0 || bytes_before <= least {
            return;
        }
        self.with_budget(queue, |messages, budget| {
            messages.evict(bytes_before.saturating_sub(bytes), least, budget)
        });
        self.counters.evicted.add(messages_before - queue.messages.counts.cached);
        self.counters.evicted_bytes.add(bytes_before - queue.messages.counts.cached_bytes);
        queue.history.note_eviction();
    }

    pub fn release_sent<S: Store>(&mut self, queue: &mut Queue<S>) {
        self.with_budget(queue, Messages::release_sent);
    }

    pub fn with_budget<S: Store>(
        &mut self,
        queue: &mut Queue<S>,
        work: impl FnOnce(&mut Messages<S>, &mut usize),
    ) {
        let mut bodies = self.budget.bodies;
        self.change(queue, |messages| work(messages, &mut bodies));
        self.budget.bodies = bodies;
    }

    /// Whether to release a queue's sent bodies, even if its allowance covers them.
    #[inline(always)]
    pub fn wants_sent_bodies<S: Store>(&self, queue: &Queue<S>) -> bool {
        !Memory::is_below(&queue.account.usage, self.reclaim_percent)
            && (queue.consumers.requeue_reviews == 0 || self.memory.has_producer)
            || queue.read.lacks_memory()
    }

    /// Frees up to `missing` of a queue's bytes at the parents, and returns how many that were. Only a cache with
    /// consumers borrows for that, because no other would repay its debt.
    fn make_way<S: Store>(&mut self, queue: &mut Queue<S>, missing: u64) -> u64 {
        let unborrowed =
            |queue: &Queue<S>| queue.messages.counts.reclaimable_bytes().saturating_sub(queue.account.debt());
        let before = unborrowed(queue);
        if queue.consumers.are_present || queue.awaited_bytes() > 0 {
            self.memory.move_to_reserve(&mut queue.account, before.min(missing));
        } else if before > 0 {
            self.evict_bytes(queue, queue.account.debt() + missing, 0);
        }
        before - unborrowed(queue)
    }

    /// Evicts from a queue if it has more than `TOLERANCE` allowances, and corrects its rank.
    fn evict_beyond_allowance<S: Store>(&mut self, queue: &mut Queue<S>, room: &Room) {
        let awaited = queue.awaited_bytes();
        let may_release =
            self.memory.has_reservation || !Memory::is_below(&queue.account.usage, self.reclaim_percent);
        let parts = |queue: &Queue<S>| {
            let counts = &queue.messages.counts;
            (counts.cached_bytes.saturating_sub(awaited), if may_release { counts.sent_bytes } else { 0 })
        };
        let (cached, sent) = parts(queue);
        if cached + sent > TOLERANCE * queue.weight.allowance(room.spare) {
            // A large cache loses only what takes the usage a little below the threshold.
            let enough = (-room.evictions + (room.evictions - room.calm) / 4) as u64;
            let most = queue.weight.part_of(room.spare + cached + sent, TOLERANCE - 1);
            let most = most.max((cached + sent).saturating_sub(enough));
            // A queue that requeues needs its sent bodies sooner than the end of its cache.
            let keeps_sent = queue.consumers.requeue_reviews > 0 && sent <= most;
            if sent > 0 && !keeps_sent {
                self.release_sent(queue);
            }
            self.evict_bytes(
                queue,
                (cached + if keeps_sent { sent } else { 0 }).saturating_sub(most),
                awaited,
            );
        }
        let (cached, sent) = parts(queue);
        self.set_rank(queue, cached + sent);
    }
}

impl<S: Store> Group<S> {
    /// Evicts as far as the allowances demand, with no limit on the bodies if a reservation is waiting. If that
    /// reservation still lacks bytes, the remaining caches move them to the reserve, or are evicted.
    pub(super) fn serve_producers(&mut self) {
        let budget = self.scheduler.budget.bodies;
        if !self.scheduler.memory.has_reservation {
            self.evict();
            return;
        }
        self.scheduler.budget.bodies = usize::MAX;
        let room = self.evict();
        let scheduler = &mut self.scheduler;
        scheduler.budget.bodies = budget;
        if !scheduler.memory.may_borrow_for_reservation(&room) || scheduler.reads.has_starved() {
            return;
        }
        let (mut missing, mut next) = (room.missing as u64, scheduler.reviews.first(0));
        for _ in 0..MAX_STEPS {
            let Some(queue) = next.and_then(|slot| self.queues.at(slot)).filter(|_| missing > 0) else {
                break;
            };
            next = scheduler.reviews.after(queue.slot());
            missing = missing.saturating_sub(scheduler.make_way(queue, missing));
        }
        scheduler.memory.ask_producers(false);
    }

    /// Evicts until the usage is below the threshold or no queue exceeds its allowances, and returns the room then.
    pub(super) fn evict(&mut self) -> Room {
        let scheduler = &mut self.scheduler;
        let mut room = scheduler.memory.room();
        while room.evictions < 0
            && scheduler.budget.evictions > 0
            && scheduler.budget.bodies > 0
            && let Some(queue) = scheduler.ranks.first_to_evict(room.spare).and_then(|it| self.queues.at(it))
        {
            scheduler.budget.evictions -= 1;
            let (bytes, class) = (queue.messages.counts.bytes(), queue.rank.class);
            scheduler.evict_beyond_allowance(queue, &room);
            if queue.messages.counts.bytes() < bytes {
                if scheduler.memory.has_producer {
                    scheduler.memory.ask_producers(false);
                }
                room = scheduler.memory.room();
            } else if queue.rank.class >= class {
                // Nothing of it can be evicted now. Its next review ranks it again.
                scheduler.unrank(queue);
            }
        }
        room
    }
}

impl Scheduler {
    pub fn least_weight(&self) -> u64 {
        Weight::least(self.busy_queues())
    }
}
