//! The stored queues of one dispatcher thread, which share memory without tuning.
//!
//! A [`Cursor`] cannot take memory back from another one. So the first queues fill a broker with prefetched
//! pages, and the others read one message at a time. A [`Group`] owns the cursors of many queues, and adds two rules:
//!
//! 1. From 70 % of the broker's limit on, a page is the queue's part of a quarter of that limit, among the queues of all groups that
//!    have consumers and a backlog. It is at least the bytes in flight and those that the pull asks for. The manual calls
//!    that size the queue's *quota*.
//! 2. From 85 % on, and for a reservation that does not fit, undelivered messages are evicted: first at queues without consumers, then
//!    whatever exceeds such a page.
//!
//! With several levels of parents, the strictest counts. Consumers that poll count as present between their polls.

// # For those who change it
// ## One read at a full broker
// The broker has 64 MiB, of which 86 % are in use, and two groups with 500 readers each. A fair page is 16 KiB.
// 1. The host pulls 20 messages of 1 KiB at a queue whose cache is empty: `dispatch.rs`. Its window is 20 KiB.
// 2. `eviction.rs` asks `Caches` for the highest rank: a queue without consumers. That evicts 1 % of the limit.
// 3. If the broker were still at 85 %, and no cache of this group exceeded its page, the broker would call its watchers, once. The
//    other group's `Inbox` would get a post, and signal its thread. That one evicts when its host asks for the next ready queue.
// 4. The cursor reads a page of 20 KiB, the larger of the fair page and the window, and delivers it.
// 5. The queue has more messages, so it is posted as ready. The `Ledger` enters its new rank, and that it is a reader.
//
// ## Invariants
// 1. Between two calls, the ledger has each queue's actual standing, unless it has passed the queue over. A queue that has lost
//    its rank that way has a reminder, and a debtor that is not listed has an uncommitted write.
// 2. After a pull with credit, and until its consumers leave, a queue that has a message to deliver or to read has been returned by
//    `next_ready`, or is in the inbox, or will be posted: by its cursor's `on_ready`, or by its reminder.
// 3. No step of an eviction is repeated without end: it evicts a message, raises the queue's overdraft, lowers its rank to that of a
//    fair page, or passes it over.
// 4. The group evicts only before a read, and in `next_ready`, `tick` and `consumers_left`. So a body that `push` has kept is still
//    there when the host writes it to its store next.
//
// ## Words
// | word      | meaning                                                                                  |
// |-----------|------------------------------------------------------------------------------------------|
// | reader    | a queue that has consumers or expects them, and messages that are only in the store      |
// | window    | the bytes that a queue's consumers held and asked for at their last pull                 |
// | fair page | a quarter of a parent's limit, divided by its readers                                    |
// | page      | the larger of these two; the *quota* of the manual                                       |
// | rank      | a queue's place in the order of evictions                                                |
// | overhang  | what an eviction had to leave beyond the page, since it takes only whole messages        |
// | pass over | to leave a queue out of the order of evictions or the debtors, since it cannot help now  |
// | debtor    | a queue whose messages have bytes of the reserve pool; an idle one expects no consumers  |
// | slot      | a queue's index in the group; a later queue may get the same                             |
// | post      | an entry of the inbox                                                                    |
//
// ## Files
// | file                         | job                                                           |
// |------------------------------|---------------------------------------------------------------|
// | this file, `options.rs`      | the public interface                                          |
// | `rules.rs`                   | the two rules as pure functions, and each number's reason     |
// | `dispatch.rs`, `eviction.rs` | the steps of the host's loop; those of taking memory back     |
// | `queue.rs`, `slots.rs`       | one queue; all of them by ID                                  |
// | `consumers.rs`               | whether a queue has consumers, or expects them again          |
// | `ledger.rs`, `caches.rs`     | sums over all queues; their order for evictions               |
// | `inbox.rs`                   | all that other threads touch, and the signal                  |
// | `timer.rs`, `lists.rs`       | ticks and reminders; lists of queues that need no allocation  |

mod caches;
mod consumers;
mod dispatch;
mod eviction;
mod inbox;
mod ledger;
mod lists;
#[cfg(all(test, loom))]
mod loom_models;
mod notices;
mod options;
mod queue;
mod rules;
mod slots;
#[cfg(all(test, not(loom)))]
mod tests;
mod timer;

pub use ledger::Stats;
pub use options::QueueOptions;
pub use slots::QueueId;
#[cfg(all(feature = "capi", not(loom)))]
pub(crate) use slots::unknown_queue;

use crate::cursor::{self, Cursor, Message, Store};
use crate::error::{Error, Result};
use crate::memory::{Heap, Shared, reserve};
use crate::usage::{Reservation, Usage, Watch};
use allocator_api2::boxed::Box;
use allocator_api2::vec::Vec;
use eviction::Parent;
use inbox::Inbox;
use ledger::Ledger;
use queue::Queue;
use slots::Slots;
use std::mem::take;
use timer::{Deadline, Timer};

/// Owns the queues of one dispatcher. One thread at a time may use it.
///
/// The host calls [`next_ready`](Group::next_ready) until there is none before it sleeps, and [`tick`](Group::tick) from a timer.
/// Each method that takes a [`QueueId`] returns [`Error::Misuse`] if that queue was removed, or is of another group.
///
/// ```
/// use queuecore::cursor::{Fetch, Message, Store};
/// use queuecore::group::{Group, QueueOptions};
/// use queuecore::{Heap, usage::{self, Usage}};
///
/// /// Has a message of 100 bytes for each sequence.
/// struct Journal;
///
/// impl Store for Journal {
///     fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> Result<usize, i32> {
///         let count = page.len().min(fetch.max_bytes as usize / 100).max(1);
///         for (message, sequence) in page[..count].iter_mut().zip(fetch.first..) {
///             *message = Message { sequence, size_bytes: 100, ..Message::default() };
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
///     group.open(queue, 1, 1000)?;
///     group.pull(queue, 20, |message| delivered.push((queue, message)))?; // a consumer arrives
/// }
/// let mut acknowledged = 0;
/// while !delivered.is_empty() {
///     for (queue, message) in delivered.drain(..) {
///         group.ack(queue, message.sequence)?;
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
    queues: Slots<Queue<S>>,
    ledger: Ledger,
    inbox: Shared<Inbox>,
    /// `ready` has made a future that `begin_call` has to complete.
    has_future: bool,
    /// From the group's tracker up to the root.
    parents: Vec<Parent, Heap>,
    /// A reservation may lack bytes at one of them. Only their locks would tell, so the group looks only while this is set.
    may_have_shortage: bool,
    /// What the parents had counted at the last tick.
    short_pages: u64,
    timer: Timer,
    heap: Heap,
}

/// The group and its queues.
impl<S: Store> Group<S> {
    /// Creates a group without queues. `parent` counts their memory: the tracker of the broker, or of a tenant. Several groups may
    /// have the same one.
    pub fn new(parent: Shared<Usage>, heap: &Heap) -> Result<Group<S>> {
        let inbox = Inbox::new(heap)?;
        let mut parents = Vec::new_in(heap.clone());
        reserve(&mut parents, parent.path().count())?;
        for level in parent.path() {
            let inbox = inbox.clone();
            parents
                .push(Parent::new(Watch::new(level, move |level, cause| inbox.check_parent(level, cause))?));
        }
        Ok(Group {
            queues: Slots::new(heap),
            short_pages: parent.short_pages(),
            ledger: Ledger::new(parent, heap),
            inbox,
            has_future: false,
            parents,
            may_have_shortage: true,
            timer: Timer::new(heap),
            heap: heap.clone(),
        })
    }

    /// Adds an empty queue without consumers, and creates its tracker.
    pub fn add_queue(&mut self, store: S, options: QueueOptions) -> Result<QueueId> {
        self.begin_call();
        let id = self.queues.prepare_insert()?;
        let slots = self.queues.count();
        self.inbox.grow(slots, &self.heap)?;
        self.ledger.grow(slots)?;
        self.timer.grow(slots)?;
        let mut queue = Queue::new(id, store, options, self.ledger.parent(), &self.inbox, &self.heap)?;
        queue.used_at = self.timer.now();
        self.queues.insert(id, Box::try_new_in(queue, self.heap.clone()).map_err(|_| Error::NoMemory)?);
        self.ledger.add();
        self.timer.start(Deadline::Quiet, id.slot());
        Ok(id)
    }

    /// Removes a queue, discards its cache, and drops its store. The messages in flight stay the host's, and so does the
    /// result of a read in progress. Reservations that wait at its tracker end with [`Error::Stopped`].
    ///
    /// Like dropping the group, this waits for callbacks that other threads run for the queue, the signal included.
    pub fn remove_queue(&mut self, queue: QueueId) -> Result<()> {
        self.begin_call();
        let mut removed = self.queues.remove(queue)?;
        self.ledger.remove(&mut removed);
        self.timer.forget(queue.slot());
        removed.stop_producers();
        drop(removed);
        self.inbox.remove_all(queue.slot());
        Ok(())
    }

    /// Whether the queue is of this group, and has not been removed.
    pub fn contains(&self, queue: QueueId) -> bool {
        self.queues.get(queue).is_ok()
    }

    /// The tracker of a queue. Producers on any thread may reserve there, and it can change the queue's limit.
    pub fn usage(&self, queue: QueueId) -> Result<&Shared<Usage>> {
        Ok(self.queues.get(queue)?.cursor.usage())
    }

    /// The store that a queue reads from.
    pub fn store(&self, queue: QueueId) -> Result<&S> {
        Ok(self.queues.get(queue)?.cursor.store())
    }

    /// The same, to write and delete messages.
    pub fn store_mut(&mut self, queue: QueueId) -> Result<&mut S> {
        Ok(self.queues.get_mut(queue)?.cursor.store_mut())
    }

    /// Returns the statistics of the group.
    #[inline]
    pub fn stats(&self) -> Stats {
        self.ledger.stats()
    }

    /// Returns those of one queue, and why it stands still.
    pub fn queue_stats(&self, queue: QueueId) -> Result<cursor::DetailedStats> {
        Ok(self.queues.get(queue)?.cursor.detailed_stats())
    }
}

/// The loop.
impl<S: Store> Group<S> {
    /// Returns the next queue that can go on: pull there with its consumers' credit. A queue is returned once after each such pull, as
    /// soon as another one may return something. Queues take turns in FIFO order.
    ///
    /// This also evicts what others need. After `None` the thread may sleep, until the signal or [`ready`](Group::ready).
    #[inline]
    pub fn next_ready(&mut self) -> Option<QueueId> {
        self.begin_call();
        self.take_ready()
    }

    /// Replaces the signal for a thread that sleeps. It is called once after `next_ready` has returned `None`, when there is something
    /// to do: by any thread, inside a call of a tracker or of another group. It only wakes the thread, as a channel or an eventfd does.
    ///
    /// No call of this group runs it. Any of them that changes the group cancels it, so ask `next_ready` again before you sleep.
    ///
    /// This method waits until a running call of the old signal has returned, except from inside it. So does dropping the group.
    pub fn on_signal(&mut self, signal: impl Fn() + Send + Sync + 'static) -> Result<()> {
        self.set_signal(Some(cursor::callback(signal, &self.heap)?));
        Ok(())
    }

    /// Completes when `next_ready` has something to do, or after the next call that changes the group. The future does not borrow the
    /// group, and may be dropped at any moment.
    pub fn ready(&mut self) -> impl Future<Output = ()> + Send + use<S> {
        self.has_future = true;
        self.inbox.future(self.ledger.caches().highest_rank())
    }

    /// Call it every 10 to 100 ms, and `next_ready` afterwards. It ticks the trackers, evicts for producers and for queues that wait
    /// for the reserve pool, makes a queue ready again whose pull has failed, and gives back memory that was reserved for a pull which
    /// has not come.
    pub fn tick(&mut self) {
        self.begin_call();
        self.run_tick();
    }

    /// Passes the next messages to `deliver`, at most `max`, and returns their number. They are in flight now. With a `max` of 0,
    /// it does nothing. Otherwise the queue has consumers from now on, and `next_ready` returns it when it can go on; after an error,
    /// after two ticks. It reads only if the cache lacks the next message, so it may return fewer messages than the queue has.
    #[inline]
    pub fn pull(&mut self, queue: QueueId, max: usize, deliver: impl FnMut(Message)) -> Result<usize> {
        if max == 0 {
            return self.queues.get(queue).map(|_| 0);
        }
        self.begin_call();
        self.pull_messages(queue, max, deliver)
    }

    /// The last consumer of a queue has left. Requeues all messages in flight, so their bodies are no longer the host's. The
    /// queue's cache is now among the first to be evicted.
    ///
    /// Call it after each poll too. Consumers that have come back within 1,000 ticks are expected again, and keep their page so long.
    pub fn consumers_left(&mut self, queue: QueueId) -> Result<()> {
        self.begin_call();
        let left = self.queues.get_mut(queue)?;
        left.note_departure(self.timer.now());
        if left.expects_consumers() {
            self.timer.start(Deadline::Absence, queue.slot());
        }
        left.is_posted = false;
        self.inbox.remove_ready(queue.slot());
        self.ledger.update(left);
        self.evict_above_threshold();
        Ok(())
    }
}

/// The messages of one queue.
impl<S: Store> Group<S> {
    /// See [`Cursor::open`].
    pub fn open(&mut self, queue: QueueId, first: u64, last: u64) -> Result<()> {
        self.change(queue, |cursor| cursor.open(first, last))
    }

    /// See [`Cursor::push`].
    #[inline]
    pub fn push(&mut self, queue: QueueId, message: Message, is_open: bool) -> Result<bool> {
        self.change(queue, |cursor| cursor.push(message, is_open))
    }

    /// See [`Cursor::push_reserved`]. The reservation is from the queue's [tracker](Group::usage).
    #[inline]
    pub fn push_reserved(
        &mut self,
        queue: QueueId,
        message: Message,
        reservation: &mut Option<Reservation<'_>>,
        is_open: bool,
    ) -> Result<bool> {
        self.change(queue, |cursor| cursor.push_reserved(message, reservation, is_open))
    }

    /// See [`Cursor::committed`].
    #[inline]
    pub fn committed(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.change(queue, |cursor| cursor.committed(sequence))
    }

    /// See [`Cursor::aborted`].
    pub fn aborted(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.change(queue, |cursor| cursor.aborted(sequence))
    }

    /// See [`Cursor::fetched`]. If the queue was removed meanwhile, the bodies remain the caller's.
    pub fn fetched(&mut self, queue: QueueId, page: std::result::Result<&[Message], i32>) -> Result<()> {
        self.change(queue, |cursor| cursor.fetched(page))?;
        self.queues.get_mut(queue)?.note_use(&mut self.timer);
        Ok(())
    }

    /// See [`Cursor::ack`].
    #[inline]
    pub fn ack(&mut self, queue: QueueId, sequence: u64) -> Result<Message> {
        self.begin_call();
        // The cache and the backlog stay as they are, and a pull that waits for memory does so until the next one.
        let queue = self.queues.get_mut(queue)?;
        let message = queue.cursor.ack(sequence)?;
        if queue.is_quiet {
            std::hint::cold_path();
            self.ledger.update(queue);
        }
        Ok(message)
    }

    /// See [`Cursor::requeue`].
    pub fn requeue(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.change(queue, |cursor| cursor.requeue(sequence))
    }

    /// See [`Cursor::remove`].
    pub fn remove_message(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        self.change(queue, |cursor| Ok(cursor.remove(sequence)))
    }

    /// See [`Cursor::clear`].
    pub fn clear(&mut self, queue: QueueId) -> Result<()> {
        self.change(queue, |cursor| Ok(cursor.clear()))
    }
}

impl<S: Store> Group<S> {
    /// The first step of each call that can post to the inbox. The thread is awake, so it needs no signal.
    #[inline(always)]
    fn begin_call(&mut self) {
        if self.inbox.is_armed() {
            self.inbox.disarm();
            if take(&mut self.has_future) {
                self.inbox.complete_futures();
            }
        }
    }

    /// Runs a call of a queue's cursor.
    #[inline(always)]
    pub(crate) fn change<T>(
        &mut self,
        id: QueueId,
        work: impl FnOnce(&mut Cursor<S>) -> Result<T>,
    ) -> Result<T> {
        self.begin_call();
        let queue = self.queues.get_mut(id)?;
        let result = work(&mut queue.cursor)?;
        queue.forget_overhang();
        queue.post_if_ready(&self.inbox);
        self.ledger.update(queue);
        Ok(result)
    }

    pub(crate) fn set_signal(&mut self, signal: Option<cursor::Callback>) {
        self.inbox.set_signal(signal);
        self.begin_call();
    }
}

impl<S: Store> std::fmt::Debug for Group<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Group").field("stats", &self.stats()).finish_non_exhaustive()
    }
}

impl<S: Store> Drop for Group<S> {
    fn drop(&mut self) {
        self.set_signal(None);
        // All first. Otherwise the bytes of one queue would be granted to the producers of the next.
        self.queues.iter().for_each(Queue::stop_producers);
        self.queues.clear();
        self.inbox.close();
    }
}
