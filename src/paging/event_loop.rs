//! The calls that drive a group from the broker's event loop, and that let the loop sleep.
//!
//! A group has no thread, so it does its background work inside `next_ready` and `tick`.
//!
//! # Invariant
//! Between calls, a future is pending only while the wake-up is armed or is being delivered. A call that changes
//! nothing leaves it armed, or two tasks without work would wake each other forever.

use super::inbox::Event;
use super::queue::{Queue, Report};
use super::reads::READ_AHEAD_PAUSE_TICKS;
use super::scheduler::{Budget, MAX_STEPS, Scheduler};
use super::{Group, QueueId};
use crate::cursor::{Message, Store};
use crate::error::Result;
use crate::memory::Shared;
use crate::wake_up::{self, Callback, WakeUp};

/// Running the event loop.
impl<S: Store> Group<S> {
    /// Returns the next queue that may have messages to deliver, or `None` if no queue is ready. See
    /// [`owning::Group::next_ready`](crate::owning::Group::next_ready).
    #[inline(always)]
    pub fn next_ready(&mut self) -> Option<QueueId> {
        if self.scheduler.arm_if_idle() { None } else { self.find_ready() }
    }

    /// Sets the wake-up callback, which tells a sleeping event loop to call `next_ready` again. See
    /// [`owning::Group::on_signal`](crate::owning::Group::on_signal).
    pub fn on_signal(&mut self, signal: impl Fn() + Send + Sync + 'static) -> Result<()> {
        let callback = wake_up::callback(signal, self.heap())?;
        Ok(self.set_wake_up_callback(Some(callback)))
    }

    /// Returns a future that completes when `next_ready` has work to do. See
    /// [`owning::Group::ready`](crate::owning::Group::ready).
    pub fn ready(&mut self) -> impl Future<Output = ()> + Send + use<S> {
        let scheduler = &mut self.scheduler;
        scheduler.arm();
        // Create the future before checking for work, because a thread that posts earlier finds nobody to wake.
        let future = scheduler.wake_up.future();
        scheduler.has_future = true;
        if !scheduler.arm_if_idle() {
            self.disarm_wake_up();
        }
        future
    }

    /// Advances the group's clock, retries failed reads and reclaims memory. See
    /// [`owning::Group::tick`](crate::owning::Group::tick).
    pub fn tick(&mut self) {
        self.call(|group| {
            let scheduler = &mut group.scheduler;
            (scheduler.now, scheduler.budget) = (scheduler.now + 1, Budget::FULL);
            scheduler.counters.ticks.add(1);
            scheduler.memory.parent.tick();
            scheduler.ask_producers(true);
            group.take_events();
            group.follow_reminders();
            group.review_queues();
            group.serve_producers();
            group.tick_reads();
        });
    }

    #[inline(never)]
    fn find_ready(&mut self) -> Option<QueueId> {
        self.call(|group| {
            let scheduler = &mut group.scheduler;
            scheduler.reads.delay = scheduler.reads.delay.saturating_sub(1);
            if !scheduler.has_work
                && !scheduler.inbox.has_events()
                && let Some(slot) = scheduler.ready.first(0)
                && let Some(queue) = group.queues.at(slot)
                && scheduler.hand_out(queue)
            {
                return Some(queue.id);
            }
            group.work_until_ready()
        })
    }

    #[inline(never)]
    fn work_until_ready(&mut self) -> Option<QueueId> {
        self.scheduler.budget = Budget::FULL;
        loop {
            self.take_events();
            // Ready queues come first, so that their deliveries free memory before more is reserved.
            if self.scheduler.ready.listed() == 0 {
                self.scheduler.reads.delay = 0;
            }
            let can_work = |scheduler: &Scheduler| scheduler.has_work && scheduler.budget.reads > 0;
            if can_work(&self.scheduler) && self.scheduler.reads.delay == 0 {
                self.do_work();
            }
            if let Some(queue) = self.scheduler.ready.first(0).and_then(|slot| self.queues.at(slot)) {
                let id = queue.id;
                if self.scheduler.hand_out(queue) {
                    return Some(id);
                }
                self.scheduler.ready.remove(id.slot());
                self.retry(id.slot());
            } else if !can_work(&self.scheduler) {
                if self.scheduler.arm() {
                    return None;
                }
                self.disarm_wake_up();
            }
        }
    }

    #[inline(never)]
    fn do_work(&mut self) {
        (self.scheduler.has_work, self.scheduler.budget.reads) = (false, self.scheduler.budget.reads - 1);
        // A producer may have begun to wait before there was anything to evict for it.
        if self.scheduler.memory.has_shortage {
            self.scheduler.ask_producers(false);
            self.evict();
        }
        self.serve_lines();
    }

    /// Other threads may post events faster than this one handles them, so it takes a limited number.
    #[inline(never)]
    fn take_events(&mut self) {
        for _ in 0..MAX_STEPS {
            match self.scheduler.inbox.has_events().then(|| self.scheduler.inbox.take()).flatten() {
                None => return,
                Some(Event::Shortage) => {
                    self.scheduler.ask_producers(false);
                    self.serve_producers();
                    self.scheduler.has_work |= self.scheduler.reads.has_starved();
                }
                Some(Event::Queue(slot)) => {
                    let (scheduler, Some(queue)) = (&mut self.scheduler, self.queues.at(slot)) else {
                        continue;
                    };
                    if scheduler.serve_own_producers(queue, false) {
                        scheduler.reminders.push(0, slot);
                    }
                    scheduler.retry_soon(queue);
                }
            }
        }
    }

    fn follow_reminders(&mut self) {
        let scheduler = &mut self.scheduler;
        for _ in 0..scheduler.reminders.listed().min(MAX_STEPS) {
            let Some(queue) = scheduler.reminders.pop(0).and_then(|slot| self.queues.at(slot)) else {
                continue;
            };
            if queue.consumers.report == Report::AfterTick {
                queue.consumers.report = Report::Wanted;
                scheduler.report(queue);
            }
            let is_pausing = scheduler.tick_pause(queue);
            if is_pausing | scheduler.expire_unused_page(queue) | scheduler.serve_own_producers(queue, true) {
                scheduler.reminders.push(0, queue.slot());
            }
        }
    }
}

/// The wake-up callback and the futures.
impl<S: Store> Group<S> {
    pub(crate) fn set_wake_up_callback(&mut self, callback: Option<Callback>) {
        self.scheduler.wake_up.set_callback(callback);
        // Removing a callback that was due arms the wake-up again.
        self.scheduler.is_armed = true;
        self.disarm_wake_up();
    }

    /// Must come first in every call that can post to the inbox. The calling thread is awake, so it needs no wake-up.
    #[inline(always)]
    pub(crate) fn disarm_wake_up(&mut self) {
        let scheduler = &mut self.scheduler;
        if scheduler.is_armed {
            scheduler.is_armed = false;
            scheduler.wake_up.set_waiting(false);
            if scheduler.has_future {
                std::hint::cold_path();
                scheduler.has_future = false;
                scheduler.wake_up.complete_futures();
            }
        }
    }

    /// The first pull that returns nothing is a change, because it tells the queue that consumers wait. A repeated one
    /// leaves the futures pending, unless it reads or evicts.
    #[cold]
    #[inline(never)]
    pub(super) fn pull_beside_futures(
        &mut self,
        id: QueueId,
        max: usize,
        mut deliver: impl FnMut(Message),
    ) -> Result<usize> {
        // With the same type, the usual pull would share its code with this one, and no longer be inlined.
        let deliver: &mut dyn FnMut(Message) = &mut deliver;
        let is_repeated = self.queues.get(id).is_ok_and(|queue| queue.consumers.wait.is_some());
        let (mut wake, stats_before) = (WakeOnDrop(Some(self.scheduler.wake_up.clone())), self.stats());
        self.scheduler.has_future = false;
        let result = self.call(|group| group.pull_messages(id, max, deliver));
        if is_repeated && result == Ok(0) && self.stats() == stats_before && self.scheduler.arm_if_idle() {
            (self.scheduler.has_future, wake.0) = (self.scheduler.wake_up.has_futures(), None);
        }
        result
    }
}

/// Completes the futures when it is dropped, even during a panic, unless it was emptied first.
struct WakeOnDrop(Option<Shared<WakeUp>>);

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        if let Some(wake_up) = &self.0 {
            wake_up.complete_futures();
        }
    }
}

impl Scheduler {
    /// Takes a queue off the ready list if the broker is owed a report of it.
    #[inline(always)]
    fn hand_out<S: Store>(&mut self, queue: &mut Queue<S>) -> bool {
        let is_due = queue.consumers.report == Report::Due;
        if is_due {
            queue.consumers.report = Report::No;
            self.ready.remove(queue.slot());
            if queue.account.reserved_bytes > 0 {
                self.await_pull(queue);
            }
        }
        is_due
    }

    /// Arms the wake-up, and returns false if an event has arrived before that.
    #[inline(always)]
    fn arm(&mut self) -> bool {
        self.is_armed = true;
        self.wake_up.set_waiting(true);
        !self.inbox.has_events()
    }

    /// Returns whether `next_ready` has nothing to do, and has then armed the wake-up.
    #[inline(always)]
    fn arm_if_idle(&mut self) -> bool {
        self.ready.listed() == 0 && !self.has_work && self.arm()
    }

    fn ask_producers(&mut self, is_tick: bool) {
        self.memory.ask_producers(is_tick);
        if self.memory.has_shortage {
            self.read_ahead_at = self.now + READ_AHEAD_PAUSE_TICKS;
        }
    }
}
