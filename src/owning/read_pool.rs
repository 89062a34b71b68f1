//! Runs the reads of a blocking store on worker threads, with timeouts and retry backoff.
//!
//! Create one [`ReadPool`] with a connection per worker, give each queue's store a [`Reader`], and submit the page from
//! [`Store::read`](super::Store::read). The pool never calls a group, so it can serve any number of groups, whether
//! they run on their own threads, behind a mutex or in async tasks.
//!
//! This example consumes its messages within the process. For consumers behind sockets, call `sent` and `ack` as in
//! the example of [`owning`](super).
//!
//! ```
//! use queuecore::owning::read_pool::{ReadPool, Reader};
//! use queuecore::owning::{Group, MESSAGE_OVERHEAD_BYTES, Page, QueueOptions, Store};
//! use queuecore::{Heap, usage::{self, Usage}};
//! use std::{io, thread, time::{Duration, Instant}};
//!
//! /// Stands in for a connection to your database.
//! struct Connection;
//!
//! impl Connection {
//!     fn select(&mut self, page: &mut Page<u64, io::Error>) -> io::Result<()> {
//!         for sequence in page.range() {
//!             if !page.add(sequence, size_of::<u64>() + MESSAGE_OVERHEAD_BYTES, sequence) {
//!                 break;
//!             }
//!         }
//!         Ok(())
//!     }
//! }
//!
//! struct Queue(Reader<Connection>);
//!
//! impl Store for Queue {
//!     type Body = u64;
//!     type Error = io::Error;
//!
//!     fn read(&mut self, page: &mut Page<u64, io::Error>) -> io::Result<()> {
//!         self.0.submit(page, |page, connection| connection.select(page));
//!         Ok(())
//!     }
//! }
//!
//! // Without this hook or a statement timeout, a hung query would keep its worker, and block retries and the shutdown.
//! let cancel = |_worker: usize| { /* interrupt that connection's query, as `sqlite3_interrupt` does */ };
//! let pool = ReadPool::with_cancel([Connection, Connection], Duration::from_secs(5), cancel)?;
//! let memory = Usage::new(usage::Options { limit: 1 << 20, ..Default::default() }, &Heap::default())?;
//! let mut group = Group::new(memory, &Heap::default())?;
//! let queue = group.add_queue(Queue(pool.reader()), QueueOptions::default())?;
//! group.open_counted(queue, 1, 100, 100)?;
//!
//! let event_loop = thread::current();
//! group.on_signal(move || event_loop.unpark())?;
//!
//! const TICK: Duration = Duration::from_millis(10);
//! let (mut received, mut last_tick) = (Vec::new(), Instant::now());
//! let mut ready = Some(queue); // a consumer arrives
//! while received.len() < 100 {
//!     // Without a limit, a fast store could keep the loop from its sockets and its timer.
//!     for _ in 0..64 {
//!         let Some(queue) = ready.take().or_else(|| group.next_ready()) else {
//!             thread::park_timeout(TICK); // only `None` arms the wake-up callback
//!             break;
//!         };
//!         match group.pull(queue, 50) {
//!             Ok(mut deliveries) => {
//!                 while let Some(delivery) = deliveries.next() {
//!                     received.push(delivery.ack()); // a broker also deletes it from the store
//!                 }
//!             }
//!             Err(error) => eprintln!("the read will be retried: {error}"),
//!         }
//!     }
//!     // A broker handles its sockets here.
//!     if last_tick.elapsed() >= TICK {
//!         last_tick = Instant::now();
//!         group.tick();
//!     }
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Reads start in FIFO order, except that repeated failures back off and unreadable queues get a limited share of the
//! workers. A worker whose query has hung stays idle for a while if healthier ones keep up. The pool uses the global
//! allocator, not a [`Heap`](crate::Heap).

// This file is only the Rust API. `src/read_pool` has the scheduler and the threads, which C and C++ use too.

pub use crate::read_pool::{Reader, Stats};

use super::page::Rows;
use super::{Page, PullError};
use crate::error::Error;
use crate::read_pool::start_and_join::Threads;
use crate::read_pool::type_erasure::{Answer, Read, Reply};
use std::thread::JoinHandle;
use std::time::Duration;
use std::{fmt, io};

/// A fixed number of worker threads that run blocking store reads, each on its own connection of type `C`.
///
/// The [module documentation](self) has an example. The pool may be dropped before or after its groups and readers.
/// Dropping it calls [`stop`](ReadPool::stop), which blocks until the running queries have returned.
///
/// # Threads
/// The pool is `Send` and `Sync`, and any thread may call it, including from a query or the cancel hook. Each
/// connection moves to its worker thread, which alone uses and drops it, so `C` must be `Send` but need not be `Sync`.
/// The workers and the timer thread also run a group's [wake-up callback](super::Group::on_signal) when they complete
/// or time out one of its reads.
///
/// The threads block all signals except SIGPROF and those of faults, such as SIGSEGV. Create the pool after you
/// daemonize, because its threads do not survive `fork`. A child may drop its copies of the pool and the readers.
pub struct ReadPool<C> {
    threads: Threads<C, JoinHandle<()>>,
}

impl<C: Send + 'static> ReadPool<C> {
    /// Creates a pool, starting one worker thread per connection and one timer thread.
    ///
    /// For a store without connections, pass `[(); 4]` to get four workers. Use at least two, because retries get only
    /// half of the workers so that failing queues cannot starve healthy ones.
    ///
    /// A query's `timeout` begins when a worker starts it, so the time that it waits for a worker does not count. An
    /// overdue query fails its read on time, but keeps its worker until it returns; use
    /// [`with_cancel`](ReadPool::with_cancel) to interrupt it.
    ///
    /// # Errors
    /// - [`io::ErrorKind::InvalidInput`] if `connections` is empty, or `timeout` is below a millisecond.
    /// - The operating system's error if a thread cannot be started.
    pub fn new(connections: impl IntoIterator<Item = C>, timeout: Duration) -> io::Result<Self> {
        Self::with_cancel(connections, timeout, |_| {})
    }

    /// Creates a pool like [`new`](ReadPool::new), with a hook that interrupts overdue queries.
    ///
    /// `cancel` receives the index of the query's connection in `connections`, and should make that query return early,
    /// as `sqlite3_interrupt` does.
    ///
    /// The timer thread calls it when a query times out or the pool stops, and then every 100 ms until the query
    /// returns. The query may just have returned, but its connection is neither reused nor dropped during the call.
    /// Keep the hook short, because it delays the other timeouts. If it panics, the pool continues. The hook is dropped
    /// on the timer thread when the pool stops.
    ///
    /// # Errors
    /// Those of [`new`](ReadPool::new).
    pub fn with_cancel(
        connections: impl IntoIterator<Item = C>,
        timeout: Duration,
        cancel: impl FnMut(usize) + Send + 'static,
    ) -> io::Result<Self> {
        let invalid = |problem| Err(io::Error::new(io::ErrorKind::InvalidInput, problem));
        let connections = Vec::from_iter(connections);
        if connections.is_empty() {
            return invalid("a read pool requires at least one connection");
        }
        if timeout < Duration::from_millis(1) {
            return invalid("the timeout of a read pool must be at least a millisecond");
        }
        Ok(ReadPool { threads: Threads::start(connections, timeout, cancel)? })
    }
}

impl<C> ReadPool<C> {
    /// Returns a new [`Reader`], through which the store of one queue submits its reads. Any thread may call this.
    ///
    /// Give each queue its own reader, because the pool tracks failures and retry backoff per reader.
    pub fn reader(&self) -> Reader<C> {
        Reader::new(&self.threads.workers)
    }

    /// Returns a consistent snapshot of the pool's counters. Any thread may call this; it briefly locks the pool.
    pub fn stats(&self) -> Stats {
        self.threads.workers.stats()
    }

    /// Stops the pool permanently, and blocks until the running queries have returned and the connections are dropped.
    ///
    /// All waiting, running and future reads fail with [`Error::Stopped`]. Running queries are
    /// interrupted only if the pool has a [cancel hook](ReadPool::with_cancel), so without one, a hung query blocks
    /// this call indefinitely.
    ///
    /// Any thread may call this, more than once. On one of the pool's own threads, it does not wait. The calling thread
    /// drops the queries that have not started, and runs the wake-up callbacks of the groups whose reads fail, so do
    /// not hold a lock that those callbacks or a query take.
    pub fn stop(&self) {
        self.threads.stop();
    }
}

impl<C> fmt::Debug for ReadPool<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadPool").field("stats", &self.stats()).finish_non_exhaustive()
    }
}

impl<C> Reader<C> {
    /// Defers `page`, queues its read for a worker thread, and returns at once.
    ///
    /// Call this from [`Store::read`](super::Store::read), and then return `Ok(())`. A worker later calls `query` with
    /// its connection, to fill the page as `read` would. The query can outlive its queue, and must not call the group
    /// or defer the page. It is dropped on that worker, as are the bodies that it has added if it fails or times out.
    /// If the pool has already stopped, the query is dropped on the calling thread without running.
    ///
    /// If the read fails, no message is lost. A [`pull`](super::Group::pull) reports the cause, and a later one
    /// retries:
    ///
    /// | Cause | [`PullError`] |
    /// |---|---|
    /// | The query returned `error` | `Store(error)` |
    /// | The query timed out | `Group(Error::Timeout)` |
    /// | The pool has stopped, or the reader was dropped before the query started | `Group(Error::Stopped)` |
    /// | The query panicked; its worker continues with the same connection | `PageDropped` |
    /// | [`Page::add`] rejected the page, for example as out of order | `Group`, with the error that `add` lists |
    ///
    /// # Panics
    /// If the page has already been deferred or submitted.
    pub fn submit<B: Send + 'static, E: Send + 'static>(
        &mut self,
        page: &mut Page<B, E>,
        query: impl FnOnce(&mut Page<B, E>, &mut C) -> Result<(), E> + Send + 'static,
    ) {
        // The query fills a draft, so that the timer thread can fail the real page while the query is still running.
        let (queue, draft) = (page.queue(), page.draft());
        let query = move |connection: &mut C| {
            let rows = draft.fill_draft(|page| query(page, connection));
            Answer { has_succeeded: rows.is_ok(), rows: Box::new(rows) }
        };
        self.submit_read(queue.to_bits(), Read { query: Box::new(query), reply: Box::new(page.defer()) });
    }
}

impl<B: Send + 'static, E: Send + 'static> Reply for Page<B, E> {
    fn complete(mut self: Box<Self>, answer: Answer) {
        self.post(answer.rows.downcast::<Rows<B, E>>().map_or(Err(Error::Internal.into()), |rows| *rows));
    }

    fn fail(mut self: Box<Self>, error: Error) {
        self.post(Err(PullError::Group(error)));
    }
}
