//! The public type, the management of its queues, and the wrapper around every call that changes it.

use super::inbox::{Event, Inbox};
use super::lists::Slot;
use super::memory::{Account, Producers};
use super::queue::{Queue, Report};
use super::queue_ids::QueueTable;
use super::reads::Read;
use super::scheduler::Scheduler;
use super::{QueueId, QueueOptions};
#[cfg(doc)]
use crate::cursor::Message;
use crate::cursor::Store;
use crate::error::messages::LAZY_READ_AHEAD;
use crate::error::{Error, Result};
use crate::memory::{Heap, Shared};
use crate::usage::{self, Usage};
use allocator_api2::boxed::Box;

/// After each call, debug builds check one queue if it has at most this many entries, and the sums if the group has at
/// most this many queues. Checking more would take quadratic time.
const MAX_CHECKED_ENTRIES: usize = 256;
const MAX_CHECKED_QUEUES: usize = 16;

/// Decides which messages of a set of queues are in memory, and reads the others from your store when consumers need
/// them.
///
/// Each method follows the contract of its namesake in [`owning::Group`](crate::owning::Group), including the rules for
/// threads and callbacks. The comments here say only what differs, which is mostly who frees a body.
///
/// # Message bodies
/// The group knows a body only as the number in [`Message::user`]. It owns the bodies of cached messages, and frees
/// them through [`Store::discard`]. You own the body of a message in flight until you report it as
/// [`sent`](Group::sent) or release it, and any body that you passed to a call that failed.
///
/// Dropping the group removes every queue as [`remove_queue`](Group::remove_queue) does, so the bodies in flight remain
/// yours unless you have reported them as sent. It also waits until a wake-up callback that is running on another
/// thread has returned.
///
/// # Calls of the store
/// The group calls its stores synchronously, and they must not call it back.
///
/// | Method of the group | May run |
/// |---|---|
/// | `pull` | [`Store::fetch`] of its queue, and [`Store::discard`] of any queue |
/// | `next_ready` | `fetch` and `discard` of any queue |
/// | `tick` | `discard` of any queue |
/// | `committed`, `aborted`, `fetched`, `sent`, `release_body`, `remove_message`, `remove_through`, `clear`, `skip_missing`, `remove_queue` | `discard` of its queue |
/// | `requeue`, `requeue_all`, `put_back`, `consumers_left` | `discard` of its queue, for messages that `remove_through` has covered |
///
/// Unlike in the owning group, a panic in a `Store` method or in the closure of `pull` unwinds out of the call that has
/// run it, and does not count as a failed read, so repeat an interrupted pull yourself. After a panic in `discard`,
/// drop the group.
///
/// # Errors
/// A method that takes a [`QueueId`] fails with [`Error::Misuse`] if the queue is not in this group, because it was
/// removed or belongs to another one. The exceptions are [`contains`](Group::contains), [`sent`](Group::sent) and
/// [`release_body`](Group::release_body). A failed call loses no message, and takes over no body or reservation.
///
/// # Examples
/// This drains 100 backlogs from a store that never blocks or fails. A broker needs the event loop in the example of
/// [`owning`](crate::owning), which also ticks, sleeps and survives failed reads.
///
/// ```
/// use queuecore::cursor::{Fetch, Message, Store};
/// use queuecore::group::{Group, QueueOptions};
/// use queuecore::{Heap, usage::{self, Usage}};
///
/// /// Has a message of 100 bytes for each sequence. A store with bodies also sets `user`, and implements `discard`.
/// struct Journal;
///
/// impl Store for Journal {
///     fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> Result<usize, i32> {
///         let fitting = (fetch.max_bytes as usize / 100).max(1); // the first message always fits
///         let mut count = 0;
///         for (message, sequence) in page.iter_mut().zip(fetch.first..=fetch.last).take(fitting) {
///             *message = Message { sequence, size_bytes: 100, ..Message::default() };
///             count += 1;
///         }
///         Ok(count)
///     }
/// }
///
/// let broker = Usage::new(usage::Options { limit: 1 << 20, ..Default::default() }, &Heap::default())?;
/// let mut group = Group::new(broker, &Heap::default())?;
/// let mut delivered = Vec::new();
/// for _ in 0..100 {
///     let queue = group.add_queue(Journal, QueueOptions::default())?;
///     group.open_counted(queue, 1, 1000, 1000)?;
///     group.pull(queue, 20, |message| delivered.push((queue, message)))?; // a consumer arrives
/// }
/// let mut acknowledged = 0;
/// while !delivered.is_empty() {
///     for (queue, message) in delivered.drain(..) {
///         _ = group.sent(queue, message.sequence); // after the socket write; it fails only if that completes late
///         group.ack(queue, message.sequence)?; // free the result's body unless `user` is 0, and delete the row
///         acknowledged += 1;
///     }
///     while delivered.is_empty() && let Some(queue) = group.next_ready() {
///         group.pull(queue, 20, |message| delivered.push((queue, message)))?;
///     }
/// }
/// assert_eq!(acknowledged, 100_000);
/// # queuecore::Result::Ok(())
/// ```
pub struct Group<S: Store> {
    pub(super) queues: QueueTable<Queue<S>>,
    pub(super) scheduler: Scheduler,
    heap: Heap,
    /// For debug builds. After a panic in the broker's code, a call stays unfinished, and the invariants need not hold.
    unfinished_calls: u32,
    last_checked: usize,
}

/// Creating a group, and managing its queues.
impl<S: Store> Group<S> {
    /// Creates a group without queues, below the memory tracker `parent`. See
    /// [`owning::Group::new`](crate::owning::Group::new).
    pub fn new(parent: Shared<Usage>, heap: &Heap) -> Result<Group<S>> {
        let (queues, scheduler) = (QueueTable::new(heap), Scheduler::new(parent, heap)?);
        Ok(Group { queues, scheduler, heap: heap.clone(), unfinished_calls: 0, last_checked: 0 })
    }

    /// Adds an empty queue that reads its backlog from `store`, and returns its ID. See
    /// [`owning::Group::add_queue`](crate::owning::Group::add_queue).
    ///
    /// The group drops `store` when the queue is removed, or at once if this call fails.
    pub fn add_queue(&mut self, store: S, options: QueueOptions) -> Result<QueueId> {
        self.add_queue_with(store, options, true)
    }

    /// A queue without a limit needs a tracker of its own only if the broker can ask for it, which C says in advance.
    pub(crate) fn add_queue_with(
        &mut self,
        store: S,
        options: QueueOptions,
        needs_tracker: bool,
    ) -> Result<QueueId> {
        self.call(|group| {
            let (id, scheduler, heap) = (group.queues.prepare_insert()?, &mut group.scheduler, &group.heap);
            scheduler.grow(group.queues.count())?;
            let (mut usage, mut producers) = (scheduler.memory.parent.clone(), None);
            if needs_tracker || options.limit > 0 {
                scheduler.inbox.grow(group.queues.count(), heap)?;
                let options = usage::Options { parent: Some(usage), limit: options.limit, percent_step: 0 };
                usage = Usage::new_trimmed(options, heap)?;
                producers = Some(Producers::new(&usage, &scheduler.inbox, Event::Queue(id.slot()))?);
            }
            let account = Account::new(usage, producers.is_some());
            let queue = Queue { producers, ..Queue::new(id, store, options, account, heap)? };
            group.queues.insert(id, Box::try_new_in(queue, heap.clone()).map_err(|_| Error::NoMemory)?);
            scheduler.counters.queues.add(1);
            Ok(id)
        })
    }

    /// Removes a queue from the group, without deleting any stored message. See
    /// [`owning::Group::remove_queue`](crate::owning::Group::remove_queue).
    ///
    /// The group drops the queue's [`Store`]. Cached bodies go to [`Store::discard`], even if their writes are
    /// uncommitted, and so do those that you have reported as [`sent`](Group::sent). The other bodies in flight remain
    /// yours, although the trackers stop counting them. So does the result of a read in progress: free it instead of
    /// calling `fetched`.
    pub fn remove_queue(&mut self, queue: QueueId) -> Result<()> {
        self.with_queue(queue, |scheduler, queue| Ok(scheduler.close(queue)))?;
        self.queues.remove(queue).map(drop)
    }

    /// Returns whether the queue belongs to this group and has not been removed. See
    /// [`owning::Group::contains`](crate::owning::Group::contains).
    pub fn contains(&self, queue: QueueId) -> bool {
        self.queues.get(queue).is_ok()
    }

    /// Returns the IDs of all queues, in no particular order. See
    /// [`owning::Group::queues`](crate::owning::Group::queues).
    pub fn queues(&self) -> impl Iterator<Item = QueueId> {
        self.queues.ids_from(0)
    }

    /// Returns the queue's memory tracker. See [`owning::Group::usage`](crate::owning::Group::usage).
    pub fn usage(&self, queue: QueueId) -> Result<&Shared<Usage>> {
        Ok(&self.queues.get(queue)?.account.usage)
    }

    /// Returns the queue's store. See [`owning::Group::store`](crate::owning::Group::store).
    #[inline]
    pub fn store(&self, queue: QueueId) -> Result<&S> {
        Ok(&self.queues.get(queue)?.messages.store)
    }

    /// Returns the queue's store for modification. See [`owning::Group::store_mut`](crate::owning::Group::store_mut).
    #[inline]
    pub fn store_mut(&mut self, queue: QueueId) -> Result<&mut S> {
        Ok(&mut self.queues.get_mut(queue)?.messages.store)
    }
}

/// Changing settings.
impl<S: Store> Group<S> {
    /// Turns read-ahead on or off for a queue. See
    /// [`owning::Group::set_read_ahead`](crate::owning::Group::set_read_ahead).
    pub fn set_read_ahead(&mut self, queue: QueueId, is_on: bool) -> Result<()> {
        let queue = self.queues.get_mut(queue)?;
        if is_on && queue.options.lazy_dispatch {
            return Err(LAZY_READ_AHEAD);
        }
        Ok(queue.reads_ahead = is_on)
    }

    /// Replaces the default limit on the reads that the group has in progress at once. See
    /// [`owning::Group::set_max_reads`](crate::owning::Group::set_max_reads).
    pub fn set_max_reads(&mut self, max_reads: u64) -> Result<()> {
        self.call(|Group { scheduler, .. }| {
            scheduler.has_work |= scheduler.reads.lines.listed() > 0;
            Ok(scheduler.reads.max_reads = Some(max_reads))
        })
    }

    /// Sets the usage from which the group reclaims the memory of slow and hung consumers. See
    /// [`owning::Group::set_reclaim_percent`](crate::owning::Group::set_reclaim_percent).
    pub fn set_reclaim_percent(&mut self, percent: u32) -> Result<()> {
        self.set_signed_reclaim_percent(percent.into())
    }

    /// C can also pass a negative percentage, which the error should quote as it was given.
    pub(crate) fn set_signed_reclaim_percent(&mut self, percent: i64) -> Result<()> {
        self.call(|group| {
            let Ok(percent @ ..=100) = u32::try_from(percent) else {
                let expected = "from 0 to 100";
                return Err(Error::Invalid { argument: "percent", value: percent.into(), expected });
            };
            Ok(group.scheduler.reclaim_percent = percent)
        })
    }
}

/// Internal calls for the C functions and the owning group.
impl<S: Store> Group<S> {
    pub(crate) fn inbox(&self) -> &Shared<Inbox> {
        &self.scheduler.inbox
    }

    pub(super) fn heap(&self) -> &Heap {
        &self.heap
    }

    /// Returns the first queue from the slot `position` on, and moves `position` past it.
    #[cfg(all(feature = "capi", not(loom)))]
    pub(crate) fn next_queue(&self, position: &mut u64) -> Option<QueueId> {
        let id = self.queues.ids_from(usize::try_from(*position).ok()?).next()?;
        *position = u64::from(id.slot()) + 1;
        Some(id)
    }

    /// Requeues all messages in flight, so that dropping the group discards their bodies too. No other call may follow.
    pub(crate) fn reclaim_before_drop(&mut self) {
        self.for_each_queue(|scheduler, queue| {
            queue.stop_producers();
            scheduler.reclaim_deliveries(queue);
        });
    }

    fn for_each_queue(&mut self, action: impl Fn(&mut Scheduler, &mut Queue<S>)) {
        for slot in 0..self.queues.count() {
            if let Some(queue) = self.queues.at(slot as Slot) {
                action(&mut self.scheduler, queue);
            }
        }
    }
}

/// The beginning and the end of each call.
impl<S: Store> Group<S> {
    /// A call that forgot to disarm the wake-up callback could invoke it from inside the group.
    #[inline(always)]
    pub(super) fn call<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        self.disarm_wake_up();
        if !cfg!(debug_assertions) {
            return work(self);
        }
        self.unfinished_calls += 1;
        let result = work(self);
        self.unfinished_calls -= 1;
        if self.unfinished_calls == 0 {
            self.check_invariants();
        }
        result
    }

    /// Runs a call that changes one queue, and therefore cannot evict from the others.
    #[inline(always)]
    pub(super) fn with_queue<T>(
        &mut self,
        id: QueueId,
        work: impl FnOnce(&mut Scheduler, &mut Queue<S>) -> Result<T>,
    ) -> Result<T> {
        self.call(
            #[inline(always)]
            |group| work(&mut group.scheduler, group.queues.get_mut(id)?),
        )
    }

    /// The numbers are those of the list in `mod.rs`.
    fn check_invariants(&mut self) {
        self.last_checked = (self.last_checked + 1) % self.queues.count().max(1);
        let scheduler = &self.scheduler;
        if let Some(queue) = self.queues.at(self.last_checked as Slot) {
            let (counts, account, slot) = (&queue.messages.counts, &queue.account, queue.slot());
            queue.messages.check_invariants(MAX_CHECKED_ENTRIES);
            // 1
            assert_eq!(account.message_bytes, counts.bytes(), "the trackers count every body");
            assert!(account.debt() <= account.held_bytes(), "a queue owes no more than it holds");
            assert!(
                !queue.read.lacks_memory() || account.reserved_bytes == 0,
                "a queue holds no page while it waits"
            );
            // 2
            match queue.consumers.report {
                Report::Wanted => assert!(!queue.is_worth_a_pull(), "a ready queue is forgotten"),
                Report::Due => assert!(scheduler.ready.contains(slot)),
                Report::AfterTick => assert!(scheduler.reminders.contains(slot)),
                Report::No => {}
            }
            // 3
            let needs_review = counts.reclaimable_bytes() > 0 || queue.read.lacks_memory();
            let needs_review = needs_review || counts.gaps > 0 || matches!(queue.read, Read::Paused);
            assert!(!needs_review || scheduler.reviews.contains(slot), "the queue would never be reviewed");
        }
        if self.queues.count() <= MAX_CHECKED_QUEUES {
            // 4
            let sum = |part: fn(&Queue<S>) -> u64| self.queues.iter().map(part).sum::<u64>();
            assert_eq!(scheduler.memory.cached_bytes, sum(|queue| queue.messages.counts.cached_bytes));
            assert_eq!(scheduler.memory.unsent_bytes, sum(|queue| queue.messages.counts.unsent_bytes));
            assert_eq!(scheduler.memory.sent_bytes, sum(|queue| queue.messages.counts.sent_bytes));
            assert_eq!(scheduler.counters.reading.get(), sum(|queue| queue.is_reading.into()));
            assert_eq!(scheduler.counters.missing.get(), sum(Queue::missing_messages));
            assert_eq!(scheduler.gaps.remembered.lasting, sum(|queue| queue.remembered.lasting.into()));
            assert_eq!(scheduler.gaps.remembered.brief, sum(|queue| queue.remembered.brief.into()));
            scheduler.memory.check_invariants(self.queues.iter().map(|queue| &queue.account));
            scheduler.reads.check_invariants(self.queues.iter());
        }
    }
}

impl<S: Store> std::fmt::Debug for Group<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Group").field("stats", &self.stats()).finish_non_exhaustive()
    }
}

impl<S: Store> Drop for Group<S> {
    fn drop(&mut self) {
        self.set_wake_up_callback(None);
        // Stop all producers first, or the bytes of one dropped queue would be granted to the producers of the next.
        self.for_each_queue(|_, queue| queue.stop_producers());
        self.for_each_queue(Scheduler::close);
        self.queues.clear();
        self.scheduler.inbox.close();
    }
}
