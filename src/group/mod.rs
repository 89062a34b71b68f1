//! The raw group: pages the stored queues of one dispatcher thread, which share memory without tuning.
//!
//! A [`Group`] keeps as many messages in memory as the broker's limit allows, and reads the others from your
//! store in pages. Here the host frees the bodies of its messages by hand. **Most hosts want
//! [`owning::Group`](crate::owning::Group),** which does that, and has the same loop and guarantees.
//!
//! # Use
//! 1. Create a group below the broker's [`Usage`], and [add each queue](Group::add_queue) with its [`Store`].
//!    If that has messages from before a restart, call [`open`](Group::open).
//! 2. Write each new message to the store, and [`push`](Group::push) it.
//! 3. When a consumer arrives or gets credit, [`pull`](Group::pull). Later, [`ack`](Group::ack) or
//!    [`requeue`](Group::requeue) each message. After the last consumer, call [`Group::consumers_left`].
//! 4. Call [`tick`](Group::tick) every 10 to 100 ms. Before you sleep, pull at each queue that
//!    [`next_ready`](Group::next_ready) returns, until there is none.
//!
//! [`Group`] has an example.
//!
//! # Guarantees
//! - **Order.** A queue delivers its messages in the order of their sequences, and each once unless you return
//!   it. An evicted message is read again. Messages in flight and uncommitted writes are never evicted, but you can
//!   [release the body](Group::release_body) of a message that you have sent.
//! - **Memory.** Queues take the broker to at most 110 % of its limit, plus one message for each queue without
//!   `hard_limit`. What you count beyond the limit yourself, with `increase` or `admit`, comes on top.
//! - **A queue with nothing in flight gets its next message,** unless it has `hard_limit`.
//! - **Progress.** No queue waits for the broker's memory for ever, if unfinished batches and what queues have
//!   borrowed for stalled consumers take less than 5 % of the limit together. A consumer is *stalled* if it does
//!   not acknowledge, or stops pulling without leaving. With `hard_limit`, one message counts as a batch. A
//!   message whose body was released counts only its overhead, so batches can then be far larger than the limit.
//! - **Producers keep the last 5 %** of the limit: reads do not take it, unless a single message is larger.
//! - **No cost in a calm broker.** Below 70 % of each limit, the group evicts nothing and shortens no page, unless
//!   a producer or a read lacks memory, or a `notify_below` waits or has waited within 1,000 ticks.
//!
//! Caches also yield to a producer that waits or was refused, and to a `notify_below`. In the repository,
//! `docs/policy.md` says which ones and how far, and `docs/cursor.md` has each step and the exact guarantees.

// # For those who change it
// A cursor cannot take memory back from another one. So the first queues would fill a broker with prefetched
// pages, and the others read one message at a time. A group owns the cursors, and divides the memory:
// - From 70 % of the broker's limit on, a page is at most the queue's quota.
// - Queues that rest lend their fair shares of the reserve pool to the others.
// - Cached messages are evicted for whoever needs their memory: `eviction/mod.rs` has the table.
//
// ## One read at a full broker
// The broker has 64 MiB, of which 86 % are in use, and two groups with 500 readers each. The base quota is 16 KiB.
// 1. The host pulls 20 messages of 1 KiB at a queue whose cache is empty: `dispatch.rs`. Its window is 20 KiB.
// 2. `eviction/mod.rs` asks `Caches` for the highest rank: a queue without consumers. That evicts 1 % of the limit.
// 3. If the broker were still at 85 %, and no cache of this group exceeded its quota, the broker would call its watchers, once. The
//    other group's `Inbox` would get a post, and signal its thread. That one evicts when its host asks for the next ready queue.
// 4. The cursor reads its quota of 20 KiB, the larger of the base quota and the window, and delivers that page.
// 5. The queue has more messages, so it is posted as ready. The `Ledger` enters its new rank, and that it is a reader.
//
// `eviction/producers.rs` follows a producer through its wait.
//
// ## Invariants
// Debug builds check them at the end of each call, in `call.rs`; the third one at its step.
// 1. The ledger has each queue's actual rank, and knows whether it reads, waits, or is an idle debtor, unless it has passed the queue
//    over. A queue that has lost its rank that way has a reminder, and an idle debtor that is not listed has an uncommitted write.
// 2. After a pull with credit, and until its consumers leave, a queue that has a message to deliver or to read has been returned by
//    `next_ready`, or is in the inbox, or will be posted: by its cursor's `on_ready`, or by its reminder. `read_line.rs`
//    has the invariants for a queue that waits for its turn at the store.
// 3. No step of an eviction is repeated without end: it evicts a message, raises the queue's overdraft, lowers its rank to that of its
//    quota, or passes it over.
// 4. The group evicts only before a read, and in `next_ready`, `tick` and `consumers_left`. So a body that `push` has kept is still
//    there when the host writes it to its store next.
// 5. Each state that ends with time has its deadline, and a queue rests exactly while the rule says so.
//
// ## Words
// | word        | meaning                                                                                    |
// |-------------|--------------------------------------------------------------------------------------------|
// | present     | consumers, from their first pull until `consumers_left`                                    |
// | expected    | consumers that are present, or between two polls                                           |
// | stalled     | a consumer that does not acknowledge, or stops pulling without leaving; never a queue      |
// | inactive    | a queue, from the second tick after its last pull or finished read on                      |
// | quiet       | a queue, from the 100th such tick on                                                       |
// | reader      | a queue that expects consumers, and has messages that are only in the store                |
// | claim       | what each reader outside the read line has to the quotas, and each large cache in use      |
// | window      | the bytes that a queue's consumers held and asked for at their last pull; 0 after a release |
// | base quota  | a quarter of a parent's limit, divided by its claims; the whole quarter if there are none  |
// | quota       | the larger of these two; 0 for a queue without consumers                                   |
// | rank        | a queue's place in the order of evictions                                                  |
// | overhang    | what an eviction had to leave beyond the quota, since it takes only whole messages         |
// | pass over   | to take a queue off a list of the ledger until its next update, since it cannot help now   |
// | idle debtor | a queue that expects no consumers, and whose messages have bytes of the reserve pool       |
// | recall      | the eviction of what queues could borrow only because others rested                        |
// | trim        | to free the bookkeeping that a quiet queue does not use; no message leaves memory          |
// | notice      | a `notify_below` of the host that waits                                                    |
// | slot        | a queue's index in the group; a later queue may get the same                               |
// | post        | an entry of the inbox                                                                      |
//
// ## Files
// | file                     | job                                                                    |
// |--------------------------|------------------------------------------------------------------------|
// | this file, `options.rs`  | the public interface                                                   |
// | `messages.rs`            | its calls for the messages of one queue                                |
// | `call.rs`                | the beginning and the end of each call                                 |
// | `rules.rs`               | each rule as a pure function, and each number, with its reason         |
// | `read_ahead.rs`          | the rule for reads that no pull waits for, with its reasons            |
// | `read_line.rs`           | the read limit, and why each queue gets its turn at the store          |
// | `dispatch.rs`            | the steps of the host's loop, and the order of a tick's jobs           |
// | `eviction/`              | who yields memory to whom                                              |
// | `queue/`, `slots.rs`     | one queue: its consumers, its standing, how it yields; all queues by ID |
// | `parent.rs`              | one tracker above the queues                                           |
// | `ledger.rs`, `caches.rs` | sums over all queues; their order for evictions                        |
// | `inbox.rs`               | all that other threads change, and the signal                          |
// | `futures.rs`             | the calls that wake no task                                            |
// | `stats.rs`               | the statistics, which other threads read                               |
// | `timer.rs`, `lists.rs`   | ticks, deadlines and reminders; lists that need no allocation          |
//
// `make test-trace` fails if a change makes a difference that a host can see in one of its seeded brokers.

mod caches;
mod call;
mod dispatch;
mod eviction;
mod futures;
mod inbox;
mod ledger;
mod lists;
#[cfg(all(test, loom))]
mod loom_models;
mod messages;
mod options;
mod parent;
mod queue;
mod read_ahead;
mod read_line;
mod rules;
mod slots;
mod stats;
#[cfg(all(test, not(loom)))]
mod tests;
mod timer;

pub(crate) use inbox::Inbox;
#[cfg(all(test, loom))]
pub(crate) use inbox::Post;
pub use options::QueueOptions;
pub use slots::QueueId;
#[cfg(all(feature = "capi", not(loom)))]
pub(crate) use slots::unknown_queue;
pub use stats::{DetailedGroupStats, Monitor, Stats};

use crate::cursor::{self, Message, Store};
use crate::error::{Error, Result};
use crate::memory::{Heap, Shared, reserve};
use crate::usage::{Usage, Watch};
use allocator_api2::boxed::Box;
use allocator_api2::vec::Vec;
use call::{Checks, Evictions};
use ledger::Ledger;
use parent::Parent;
use queue::Queue;
use read_ahead::Pause;
use read_line::ReadLine;
use slots::Slots;
use timer::{Deadline, Timer};

/// Owns the queues of one dispatcher. One thread at a time may use it. The host frees the bodies of its messages by hand: prefer
/// [`owning::Group`](crate::owning::Group), which does that.
///
/// The host calls [`next_ready`](Group::next_ready) until there is none before it sleeps, and [`tick`](Group::tick) from a timer.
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
    /// `ready` has made a future that `disarm_signal` has to complete.
    has_future: bool,
    /// From the group's tracker up to the root.
    parents: Vec<Parent, Heap>,
    /// A reservation may lack bytes at one of them. Only their locks would tell, so the group looks only while this is set.
    may_have_shortage: bool,
    /// How many short pages the parents' pools had counted at the last tick.
    short_pages: u64,
    /// The pause after a shortage at a parent.
    read_ahead_pause: Pause,
    read_line: ReadLine,
    timer: Timer,
    checks: Checks,
    heap: Heap,
}

/// The group and its queues.
impl<S: Store> Group<S> {
    /// Creates a group without queues. `parent` counts their memory: the tracker of the broker, or of a tenant. Several groups may
    /// have the same one.
    ///
    /// # Errors
    /// [`Error::NoMemory`] if an allocation fails.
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
            ledger: Ledger::new(parent, heap)?,
            inbox,
            has_future: false,
            parents,
            may_have_shortage: true,
            read_ahead_pause: Pause::default(),
            read_line: ReadLine::new(heap),
            timer: Timer::new(heap),
            checks: Checks::default(),
            heap: heap.clone(),
        })
    }

    /// Adds an empty queue without consumers, and creates its tracker.
    ///
    /// # Errors
    /// - [`Error::Invalid`] if an option is out of range.
    /// - [`Error::Full`] if the group has 2^24 queues.
    /// - [`Error::NoMemory`] if an allocation fails.
    pub fn add_queue(&mut self, store: S, options: QueueOptions) -> Result<QueueId> {
        self.call(Evictions::Forbidden, |group| {
            let id = group.queues.prepare_insert()?;
            let slots = group.queues.count();
            group.inbox.grow(slots, &group.heap)?;
            group.ledger.grow(slots)?;
            group.timer.grow(slots)?;
            group.read_line.grow(slots)?;
            let queue = Queue::new(
                id,
                store,
                options,
                group.ledger.parent(),
                &group.inbox,
                group.timer.now(),
                &group.heap,
            )?;
            group.queues.insert(id, Box::try_new_in(queue, group.heap.clone()).map_err(|_| Error::NoMemory)?);
            group.ledger.add();
            group.timer.start(Deadline::Quiet, id.slot());
            Ok(id)
        })
    }

    /// Turns read-ahead on or off for a queue. It is off at first, and helps at a slow store that reads in the
    /// background. A pull that leaves less than a page in the cache then starts the next read, if there is memory
    /// to spare. If that read fails, the next pull that has to read says so.
    ///
    /// # Errors
    /// - [`Error::Invalid`] if `is_on` is true, and the queue has `lazy_dispatch`.
    /// - [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn set_read_ahead(&mut self, queue: QueueId, is_on: bool) -> Result<()> {
        let queue = self.queues.get_mut(queue)?;
        if is_on && queue.cursor.has_lazy_dispatch() {
            let expected = "0 at a queue with lazy_dispatch";
            return Err(Error::Invalid { argument: "read-ahead", value: 1, expected });
        }
        queue.reads_ahead = is_on;
        Ok(())
    }

    /// Removes a queue, discards its cache, and drops its store. The messages in flight stay the host's, and so does the
    /// result of a read in progress. Reservations that wait at its tracker end with [`Error::Stopped`].
    ///
    /// Like dropping the group, this waits for callbacks that other threads run for the queue, the signal included.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn remove_queue(&mut self, queue: QueueId) -> Result<()> {
        self.call(Evictions::Forbidden, |group| {
            let mut removed = group.queues.remove(queue)?;
            group.ledger.remove(&mut removed);
            group.timer.forget(queue.slot());
            group.read_line.forget(&removed, group.ledger.counters());
            removed.stop_producers();
            drop(removed);
            group.inbox.remove_all(queue.slot());
            Ok(())
        })
    }

    /// Whether the queue is of this group, and has not been removed.
    pub fn contains(&self, queue: QueueId) -> bool {
        self.queues.get(queue).is_ok()
    }

    /// Returns the ID of each queue, in no particular order.
    pub fn queues(&self) -> impl Iterator<Item = QueueId> {
        self.queues.ids_from(0)
    }

    /// The tracker of a queue. Producers on any thread may reserve there, and it can change the queue's limit.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn usage(&self, queue: QueueId) -> Result<&Shared<Usage>> {
        Ok(self.queues.get(queue)?.cursor.usage())
    }

    /// The store that a queue reads from.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn store(&self, queue: QueueId) -> Result<&S> {
        Ok(self.queues.get(queue)?.cursor.store())
    }

    /// The store of a queue, to write and delete messages.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn store_mut(&mut self, queue: QueueId) -> Result<&mut S> {
        Ok(self.queues.get_mut(queue)?.cursor.store_mut())
    }

    /// Returns the statistics of the group.
    #[inline]
    pub fn stats(&self) -> Stats {
        self.ledger.counters().stats()
    }

    /// Returns the statistics of the group, with the totals of its reads and ticks.
    pub fn detailed_stats(&self) -> DetailedGroupStats {
        self.ledger.counters().detailed_stats()
    }

    /// Returns a handle with which other threads read the statistics of the group.
    pub fn monitor(&self) -> Monitor {
        Monitor(self.ledger.counters().clone())
    }

    /// Returns one queue's statistics, including what its last pull waits for.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn queue_stats(&self, queue: QueueId) -> Result<cursor::DetailedStats> {
        Ok(self.queues.get(queue)?.cursor.detailed_stats())
    }

    /// Returns whether the queue's last pull had to wait for memory, and either still waits or was made within the last 1,000
    /// ticks. The second case keeps a starving consumer visible between its polls. In contrast, the statistic `last_wait`
    /// keeps its value until the next pull, which a consumer without credit never makes.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn waits_for_memory(&self, queue: QueueId) -> Result<bool> {
        let Queue { cursor, used_at, .. } = self.queues.get(queue)?;
        Ok(matches!(cursor.last_wait(), Some(cursor::Wait::Memory | cursor::Wait::Parent))
            && (cursor.awaits_wake_up() || rules::is_poll(*used_at, self.timer.now())))
    }
}

/// The loop.
impl<S: Store> Group<S> {
    /// Returns the next queue that can go on: pull there with its consumers' credit. A queue is returned once after each such pull, as
    /// soon as another one may return something. Queues take turns in FIFO order.
    ///
    /// This also evicts what others need, so it may call [`Store::discard`] of any queue. With a
    /// [read limit](Group::set_max_reads), it starts the reads whose turn has come, and so may call [`Store::fetch`] too.
    /// After `None` the thread may sleep, until the signal or [`ready`](Group::ready).
    #[inline]
    pub fn next_ready(&mut self) -> Option<QueueId> {
        if self.has_future {
            return self.next_ready_beside_futures();
        }
        self.call(Evictions::Allowed, Group::take_ready)
    }

    /// Replaces the signal for a thread that sleeps. It is called once after `next_ready` has returned `None`, when there is something
    /// to do: by any thread, inside a call of a tracker or of another group. It only wakes the thread, as a channel or an eventfd does.
    ///
    /// No call of this group runs it. Any of them that changes the group cancels it, so ask `next_ready` again before you sleep.
    ///
    /// This method waits until a running call of the old signal has returned, except from inside it. So does dropping the group.
    ///
    /// # Errors
    /// [`Error::NoMemory`] if an allocation fails.
    pub fn on_signal(&mut self, signal: impl Fn() + Send + Sync + 'static) -> Result<()> {
        self.set_signal(Some(cursor::callback(signal, &self.heap)?));
        Ok(())
    }

    /// Completes when `next_ready` has something to do, or after the next call that changes the group. The future does not borrow the
    /// group, and may be dropped at any moment.
    ///
    /// Several tasks may each await one, with the group behind a mutex. Idle tasks do not wake each other: a
    /// `next_ready` that finds nothing to do is no change, nor is a pull that waits as the last one did.
    pub fn ready(&mut self) -> impl Future<Output = ()> + Send + use<S> {
        self.has_future = true;
        let future = self.inbox.future(self.ledger.caches().highest_rank());
        if self.read_line.is_turn_due() {
            self.disarm_signal();
        }
        future
    }

    /// Advances the group's clock. Call it every 10 to 100 ms, and `next_ready` afterwards.
    ///
    /// It ticks the trackers, lets quiet queues rest and frees their empty buffers, makes a queue ready again whose pull has failed,
    /// and gives back memory that was reserved for a pull which has not come. It evicts for producers, for `notify_below` and for
    /// queues that need the reserve pool, so it may call [`Store::discard`] of any queue.
    pub fn tick(&mut self) {
        self.call(Evictions::Allowed, Group::run_tick);
    }

    /// Passes the next messages to `deliver`, at most `max`, and returns their number. They are in flight now, and their bodies
    /// are the caller's until it requeues them. With a `max` of 0, it does nothing.
    ///
    /// The queue has consumers from now on, and `next_ready` returns it when it can go on; after an error, within two ticks. It
    /// reads only if the cache lacks the next message, or [to read ahead](Group::set_read_ahead), so it may return
    /// fewer messages than the queue has. Before a read, it may call [`Store::discard`] of any queue.
    ///
    /// # Errors
    /// - [`Error::Store`] or [`Error::BadPage`] if the read has failed. No message is lost.
    /// - [`Error::Full`] if the queue has a hard limit, and its next message exceeds a parent's limit.
    /// - [`Error::Stopped`] if it would have to wait at a tracker that is stopped.
    /// - [`Error::NoMemory`] if an allocation fails.
    /// - [`Error::Misuse`] if the queue was removed, or is of another group.
    #[inline]
    pub fn pull(&mut self, queue: QueueId, max: usize, deliver: impl FnMut(Message)) -> Result<usize> {
        if max == 0 {
            return self.queues.get(queue).map(|_| 0);
        }
        if self.has_future {
            return self.pull_beside_futures(queue, max, deliver);
        }
        self.call(Evictions::Allowed, |group| group.pull_messages(queue, max, deliver))
    }

    /// The last consumer of a queue has left. Requeues all messages in flight, so their bodies are no longer the host's. The
    /// queue's cache is now among the first to be evicted, unless its consumers are expected again. This may call
    /// [`Store::discard`] of any queue.
    ///
    /// Call it after each poll too. Consumers that have come back within 1,000 ticks are expected again.
    /// Their queue then counts as having consumers, for 1,000 ticks.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn consumers_left(&mut self, queue: QueueId) -> Result<()> {
        self.call(Evictions::Allowed, |group| {
            let left = group.queues.get_mut(queue)?;
            let requeued = left.note_departure(group.timer.now());
            group.ledger.counters().requeued.add(requeued);
            if left.consumers.are_between_polls() {
                group.timer.start(Deadline::Absence, queue.slot());
            }
            left.is_posted = false;
            group.inbox.remove_ready(queue.slot());
            group.ledger.update(left);
            group.evict_above_threshold();
            Ok(())
        })
    }
}

/// What the C functions and the owning group need besides.
impl<S: Store> Group<S> {
    pub(crate) fn inbox(&self) -> &Shared<Inbox> {
        &self.inbox
    }

    /// Returns the first queue from the slot `position` on, and moves `position` past it.
    #[cfg(all(feature = "capi", not(loom)))]
    pub(crate) fn next_queue(&self, position: &mut u64) -> Option<QueueId> {
        let id = self.queues.ids_from(usize::try_from(*position).ok()?).next()?;
        *position = u64::from(id.slot()) + 1;
        Some(id)
    }

    /// Takes back all messages in flight, so that dropping the group discards their bodies too. No other call may follow.
    pub(crate) fn reclaim_before_drop(&mut self) {
        for slot in 0..self.queues.count() {
            if let Some(queue) = self.queues.at(slot as lists::Slot) {
                queue.cursor.reclaim_before_drop();
            }
        }
    }

    pub(crate) fn set_signal(&mut self, signal: Option<cursor::Callback>) {
        self.inbox.set_signal(signal);
        self.disarm_signal();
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
