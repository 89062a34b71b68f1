//! The owning group, recommended for paging: a [group](crate::group) that also owns the message bodies, so that no
//! sequence of calls can leak a body or drop it twice.
//!
//! ```
//! use queuecore::owning::{Group, MESSAGE_OVERHEAD_BYTES, Page, QueueOptions, Store, Write};
//! use queuecore::{Heap, usage::{self, Usage}};
//! use std::collections::BTreeMap;
//!
//! /// Stands in for your database.
//! struct Journal(BTreeMap<u64, String>);
//!
//! fn size(body: &str) -> usize {
//!     body.len() + size_of::<String>() + MESSAGE_OVERHEAD_BYTES
//! }
//!
//! impl Store for Journal {
//!     type Body = String;
//!     type Error = std::io::Error;
//!
//!     fn read(&mut self, page: &mut Page<String, Self::Error>) -> std::io::Result<()> {
//!         for (sequence, body) in self.0.range(page.range()) {
//!             if !page.add(*sequence, size(body), body.clone()) {
//!                 break;
//!             }
//!         }
//!         Ok(())
//!     }
//! }
//!
//! let broker = Usage::new(usage::Options { limit: 100_000, ..Default::default() }, &Heap::default())?;
//! let mut group = Group::new(broker, &Heap::default())?;
//! let queue = group.add_queue(Journal(BTreeMap::new()), QueueOptions::default())?;
//! for sequence in 1..=10_000 {
//!     let body = format!("order {sequence}");
//!     group.store_mut(queue)?.0.insert(sequence, body.clone());
//!     group.push(queue, sequence, size(&body), body, Write::Committed)?;
//! }
//!
//! let mut ready = Some(queue); // a consumer arrives
//! while let Some(queue) = ready.take().or_else(|| group.next_ready()) {
//!     let mut deliveries = group.pull(queue, 50)?;
//!     while let Some(delivery) = deliveries.next() {
//!         let sequence = delivery.sequence();
//!         assert_eq!(delivery.ack(), format!("order {sequence}"));
//!         deliveries.store_mut().0.remove(&sequence);
//!     }
//! }
//! assert!(group.store(queue)?.0.is_empty());
//! # assert!(group.queue_stats(queue)?.totals.fetches > 0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

// # For those who change it
// This layer has no rule of its own: the *raw* group, `crate::group`, decides what is in memory. `include/queuecore/owning_*.hpp` is
// the same layer for C++.
//
// | file                       | job                                             |
// |----------------------------|-------------------------------------------------|
// | this file, `messages.rs`   | the group's calls; `outcomes.rs` has their results |
// | `bodies.rs`                | a body's block, and who owns its address        |
// | `deliveries.rs`            | lends the messages of a pull                    |
// | `page.rs`                  | what a store fills                              |
// | `queue.rs`                 | the store that the raw group sees               |
// | `mailbox.rs`               | all that other threads touch                    |
// | `read_pool/`               | optional worker threads for blocking stores     |

mod bodies;
mod deliveries;
#[cfg(all(test, loom))]
mod loom_models;
mod mailbox;
mod messages;
mod outcomes;
mod page;
mod queue;
pub mod read_pool;

pub use crate::cursor::MESSAGE_OVERHEAD_BYTES;
pub use crate::group::{DetailedGroupStats, Monitor, QueueId, QueueOptions, Stats};
pub use deliveries::{Deliveries, Delivery, MessageRef};
pub use outcomes::{PullError, PushError, Pushed, Settled, Write};
pub use page::Page;

use crate::cursor::{self, Message};
use crate::error::{Error, Result};
use crate::memory::{Heap, Shared, reserve};
use crate::usage::Usage;
use allocator_api2::vec::Vec;
use mailbox::Mailbox;
use page::PageMailbox;
use queue::Queue;
use std::marker::PhantomData;

/// Where the host keeps the messages of one queue. Keep the queue's other state there too, such as the credit of its consumers:
/// [`Group::store_mut`] finds it.
pub trait Store {
    /// The content of a message. If its `drop` panics during an eviction or a purge, the panic hook reports that, and the call goes on.
    type Body;
    /// Why a read has failed. [`Group::pull`] returns it. If you would use `Box<dyn Error>`, see [`PullError`].
    type Error;

    /// Fills a page. To read in the background, submit the page to a [`read_pool`] or call [`Page::defer`], and return
    /// `Ok(())` at once.
    fn read(&mut self, page: &mut Page<Self::Body, Self::Error>) -> std::result::Result<(), Self::Error>;
}

type RawGroup<S> = crate::group::Group<Queue<S>>;

/// Owns the queues of one dispatcher, with their stores and their bodies. One thread at a time may use it.
///
/// The host calls [`next_ready`](Group::next_ready) until there is none before it sleeps, and [`tick`](Group::tick) from a timer.
pub struct Group<S: Store> {
    raw: RawGroup<S>,
    /// The messages of the last pull. It always has room for one.
    pulled: Vec<Message, Heap>,
    mailbox: PageMailbox<S::Body, S::Error>,
    heap: Heap,
    /// The raw group has only their addresses. A `Delivery` must not be `Sync` unless they are.
    bodies: PhantomData<Box<S::Body>>,
}

/// The group and its queues.
impl<S: Store> Group<S> {
    /// Creates a group without queues. `parent` counts their memory: the tracker of the broker, or of a tenant. Several groups may
    /// have the same one. Each body in memory gets a block from `heap`.
    ///
    /// # Errors
    /// [`Error::NoMemory`] if an allocation fails.
    pub fn new(parent: Shared<Usage>, heap: &Heap) -> Result<Group<S>> {
        let raw = RawGroup::new(parent, heap)?;
        let mut pulled = Vec::new_in(heap.clone());
        reserve(&mut pulled, 1)?;
        let mailbox = Mailbox::new(raw.inbox().clone())?;
        Ok(Group { raw, pulled, mailbox, heap: heap.clone(), bodies: PhantomData })
    }

    /// Adds an empty queue without consumers, and creates its tracker.
    ///
    /// # Errors
    /// - [`Error::Invalid`] if an option is out of range.
    /// - [`Error::Full`] if the group has 2^24 queues.
    /// - [`Error::NoMemory`] if an allocation fails.
    pub fn add_queue(&mut self, store: S, options: QueueOptions) -> Result<QueueId> {
        let id = self.raw.add_queue(Queue::new(store, self.mailbox.clone(), self.heap.clone()), options)?;
        self.raw.store_mut(id)?.id = Some(id);
        Ok(id)
    }

    /// Turns read-ahead on or off for a queue. It is off at first, and helps at a slow store that reads in the
    /// background. A pull that leaves less than a page in the cache then starts the next read, if there is memory
    /// to spare. If that read fails, the next pull that has to read says so.
    ///
    /// # Errors
    /// - [`Error::Invalid`] if `is_on` is true, and the queue has `lazy_dispatch`.
    /// - [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn set_read_ahead(&mut self, queue: QueueId, is_on: bool) -> Result<()> {
        self.raw.set_read_ahead(queue, is_on)
    }

    /// Limits how many store reads the group has in progress; 0, the default, means no limit. Choose about four times the
    /// workers of your read pool. You can change it at any time.
    ///
    /// Without a limit, thousands of backlogs reserve memory for reads that only wait for a connection, and pages shrink. With
    /// one, further queues wait in FIFO order and reserve nothing, and [`next_ready`](Group::next_ready) starts each read
    /// when its turn comes. So that call may run [`Store::read`] of any queue, even if its consumers have left. Meanwhile,
    /// pulls wait with [`Wait::Commit`](cursor::Wait::Commit), as they do during a read.
    ///
    /// Every read must end, if only by a timeout, or it keeps its slot. Retries of failed reads neither wait nor count, so
    /// the limit does not replace a connection pool. Stores that can hang independently belong in separate groups.
    ///
    /// # Errors
    /// [`Error::NoMemory`] if an allocation fails.
    pub fn set_max_reads(&mut self, max_reads: u64) -> Result<()> {
        self.raw.set_max_reads(max_reads)
    }

    /// After a restart, tells a queue that its store has messages from `first` to `last`. Call it before the first `push`.
    /// Nothing is read until a consumer pulls. A `last` of 0 means that the store is empty.
    ///
    /// # Errors
    /// - [`Error::Invalid`] if `first` is 0, above `last` or not above all earlier sequences, or `last` is `u64::MAX`.
    /// - [`Error::NoMemory`] if an allocation fails.
    /// - [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn open(&mut self, queue: QueueId, first: u64, last: u64) -> Result<()> {
        self.raw.open(queue, first, last)
    }

    /// Removes a queue, drops its bodies, those in flight too, and returns its store. Reservations that wait at its tracker end with
    /// [`Error::Stopped`].
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn remove_queue(&mut self, queue: QueueId) -> Result<S> {
        self.raw.requeue_all(queue)?;
        let store = self.raw.store_mut(queue)?.store.take();
        self.raw.remove_queue(queue)?;
        store.ok_or(Error::Internal)
    }

    /// Whether the queue is of this group, and has not been removed.
    pub fn contains(&self, queue: QueueId) -> bool {
        self.raw.contains(queue)
    }

    /// Returns the ID of each queue, in no particular order.
    pub fn queues(&self) -> impl Iterator<Item = QueueId> {
        self.raw.queues()
    }

    /// The tracker of a queue. Producers on any thread may reserve there, and it can change the queue's limit.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn usage(&self, queue: QueueId) -> Result<&Shared<Usage>> {
        self.raw.usage(queue)
    }

    /// The store that a queue reads from.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn store(&self, queue: QueueId) -> Result<&S> {
        self.raw.store(queue)?.store.as_ref().ok_or(Error::Internal)
    }

    /// The store of a queue, to write and delete messages.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn store_mut(&mut self, queue: QueueId) -> Result<&mut S> {
        self.raw.store_mut(queue)?.store.as_mut().ok_or(Error::Internal)
    }

    /// Returns the statistics of the group.
    pub fn stats(&self) -> Stats {
        self.raw.stats()
    }

    /// Returns the statistics of the group, with the totals of its reads and ticks.
    pub fn detailed_stats(&self) -> DetailedGroupStats {
        self.raw.detailed_stats()
    }

    /// Returns a handle with which other threads read the statistics of the group.
    pub fn monitor(&self) -> Monitor {
        self.raw.monitor()
    }

    /// Returns one queue's statistics, including what its last pull waits for.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn queue_stats(&self, queue: QueueId) -> Result<cursor::DetailedStats> {
        self.raw.queue_stats(queue)
    }

    /// Returns whether the queue's last pull had to wait for memory, and either still waits or was made within the last 1,000
    /// ticks. The second case keeps a starving consumer visible between its polls. In contrast, the statistic `last_wait`
    /// keeps its value until the next pull, which a consumer without credit never makes.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn waits_for_memory(&self, queue: QueueId) -> Result<bool> {
        self.raw.waits_for_memory(queue)
    }
}

/// The loop.
impl<S: Store> Group<S> {
    /// Returns the next queue that can go on: pull there with its consumers' credit. Queues take turns in FIFO order. Only this call and
    /// `fail_read` take in the deferred pages that have ended. It also evicts what others need, and starts the reads whose turn
    /// at the [read limit](Group::set_max_reads) has come.
    ///
    /// After `None` the thread may sleep, until the signal or [`ready`](Group::ready).
    #[inline]
    pub fn next_ready(&mut self) -> Option<QueueId> {
        loop {
            if self.mailbox.has_results() {
                self.finish_reads();
            }
            let ready = self.raw.next_ready();
            if ready.is_some() || !self.mailbox.has_results() {
                return ready;
            }
        }
    }

    /// Replaces the signal for a thread that sleeps. Any thread calls it once after `next_ready` has returned `None`, when there is
    /// something to do. It only wakes the thread, as a channel or an eventfd does.
    ///
    /// Each call that changes the group cancels it, so ask `next_ready` again before you sleep.
    ///
    /// # Errors
    /// [`Error::NoMemory`] if an allocation fails.
    pub fn on_signal(&mut self, signal: impl Fn() + Send + Sync + 'static) -> Result<()> {
        self.raw.on_signal(signal)
    }

    /// Completes when `next_ready` has something to do, or after the next call that changes the group. The future does not borrow the
    /// group, and may be dropped at any moment.
    ///
    /// Several tasks may each await one, with the group behind a mutex. Idle tasks do not wake each other: a
    /// `next_ready` that finds nothing to do is no change, nor is a pull that waits as the last one did.
    pub fn ready(&mut self) -> impl Future<Output = ()> + Send + use<S> {
        let future = self.raw.ready();
        self.complete_futures_for_pages();
        future
    }

    /// Follows each call of the raw group that can leave futures pending. A worker that has ended its page before
    /// this thread armed the signal has woken nobody.
    fn complete_futures_for_pages(&mut self) {
        if self.mailbox.has_results() {
            self.raw.disarm_signal();
        }
    }

    /// Gives up a queue's deferred read, as after a deadline, and frees the bytes that are reserved for it. The next
    /// pull that needs the page returns `error`, and a later one reads again. Returns false if no read is pending:
    /// a page that has ended is kept. Either way, call `next_ready` before you sleep.
    ///
    /// The worker may still fill and end its page, which is then dropped. No tracker counts its bodies meanwhile.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed, or is of another group.
    pub fn fail_read(&mut self, queue: QueueId, error: S::Error) -> Result<bool> {
        if self.raw.contains(queue) {
            self.finish_reads();
        }
        if self.raw.queue_stats(queue)?.pending_read.is_none() {
            return Ok(false);
        }
        let code = self.raw.store_mut(queue)?.give_up_read(error);
        self.raw.fetched(queue, Err(code)).map(|()| true)
    }

    /// Advances the group's clock. Call it every 10 to 100 ms, and `next_ready` afterwards. Without it, producers and queues can wait
    /// for ever.
    pub fn tick(&mut self) {
        self.raw.tick();
    }

    #[inline(never)]
    fn finish_reads(&mut self) {
        while let Some((read, rows)) = self.mailbox.take_oldest() {
            if let Ok(queue) = self.raw.store_mut(read.queue)
                && queue.waits_for(read)
            {
                let messages = queue.unpack_deferred(rows);
                let finished = self.raw.fetched(read.queue, messages.as_deref().map_err(|code| *code));
                debug_assert_eq!(finished, Ok(()), "the raw group waits for the same read");
            }
        }
    }
}

impl<S: Store> std::fmt::Debug for Group<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.raw.fmt(f)
    }
}

impl<S: Store> Drop for Group<S> {
    fn drop(&mut self) {
        self.raw.set_signal(None);
        self.raw.reclaim_before_drop();
        self.mailbox.close();
    }
}
