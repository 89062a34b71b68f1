//! Shares the broker between tasks, and runs those that belong to no client: the dispatcher and the listener.

use crate::admission::IdWaiters;
use crate::broker::{Broker, DiskQuota};
use crate::options::Options;
use crate::peer::Peer;
use crate::store::{Commits, Store};
use crate::transit::Transit;
use crate::{Result, connection, log};
use queuecore::usage::{self, Usage};
use queuecore::{Heap, Shared};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use std::{io, process};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Semaphore, watch};
use tokio::task::yield_now;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

/// A shutdown waits this long for the last commits and receipts, and then for the checkpoint.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(1);
/// After a fatal error, the ERROR frames get this long to reach the sockets. Waiting longer would delay the restart.
const ABORT_TIMEOUT: Duration = Duration::from_millis(200);

pub enum Stop {
    Shutdown,
    Failure(String),
}

pub struct Server {
    pub options: Options,
    broker: Mutex<Broker>,
    /// Counts unfinished writes. It is not a child of the memory tracker, so hung consumers cannot block producers.
    pub write_budget: Shared<Usage>,
    pub disk: DiskQuota,
    pub transit: Transit,
    pub id_waiters: IdWaiters,
    pub connection_slots: Semaphore,
    pub is_accept_failing: AtomicBool,
    pub memory: Shared<Usage>,
    /// Each connection holds a receiver until it has closed.
    pub stop_reason: watch::Sender<Option<Stop>>,
}

impl Server {
    /// Recovers the stored queues. Pass the second result to `dispatch`.
    pub fn open(options: Options, store: Store) -> Result<(Arc<Server>, Commits)> {
        let tracker = |limit| Usage::new(usage::Options { limit, ..Default::default() }, &Heap::default());
        let memory = tracker(options.memory_limit)?;
        let disk = DiskQuota::new(options.disk_limit)?;
        let (broker, commits) = Broker::open(&options, store, memory.clone(), disk.clone())?;
        let server = Server {
            broker: Mutex::new(broker),
            write_budget: tracker((options.memory_limit / 4).min(4 << 20))?,
            disk,
            transit: Transit::new(&options)?,
            id_waiters: IdWaiters::default(),
            connection_slots: Semaphore::new(options.max_connections as usize),
            is_accept_failing: AtomicBool::new(false),
            memory,
            stop_reason: watch::Sender::default(),
            options,
        };
        Ok((Arc::new(server), commits))
    }

    /// Locks the broker. The compiler ensures that no spawned task holds the lock across an `await`.
    pub fn broker(&self) -> MutexGuard<'_, Broker> {
        // After a panic under the lock, only the store can be trusted.
        self.broker.lock().unwrap_or_else(|_| process::abort())
    }

    pub fn paused_producers(&self) -> usize {
        self.id_waiters.count() + self.disk.waiting_producers() + self.write_budget.stats().waiting as usize
    }

    /// Delivers messages and completes writes. It returns only after an error that no retry can fix.
    pub async fn dispatch(&self, commits: &mut Commits) -> Result {
        let due_signal = self.broker().due_signal();
        let mut timer = interval(Duration::from_millis(10));
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let ready = self.broker().serve_queues()?; // serves a few, and returns a future for the next call
            tokio::select! {
                () = ready => {}
                () = due_signal.notified() => {} // a consumer has new credit
                _ = timer.tick() => {
                    self.broker().tick()?;
                    self.id_waiters.wake();
                }
                commit = commits.recv() => self.broker().finish(commit.ok_or("the writer has panicked")??)?,
            }
            yield_now().await; // lets the connections run, even if there is always more to serve
        }
    }

    /// Starts a task for each connection, and never returns.
    pub async fn listen<S>(self: &Arc<Self>, mut accept: impl AsyncFnMut() -> io::Result<(S, Peer)>)
    where
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        let mut failures = log::Throttled::default();
        loop {
            match accept().await {
                Ok((socket, peer)) => drop(tokio::spawn(connection::run(self.clone(), socket, peer))),
                Err(error) => {
                    // The process may be out of file descriptors, so give other connections time to close.
                    failures.warn(format_args!("cannot accept a connection: {error}"));
                    self.is_accept_failing.store(true, Ordering::Relaxed);
                    sleep(Duration::from_millis(100)).await;
                    self.is_accept_failing.store(false, Ordering::Relaxed);
                }
            }
        }
    }

    /// Call it when `dispatch` has failed. It tells the clients why, and confirms nothing more.
    pub async fn abort(&self, reason: String) {
        self.stop_reason.send_replace(Some(Stop::Failure(reason)));
        _ = timeout(ABORT_TIMEOUT, self.stop_reason.closed()).await;
        self.broker().log_last_discards();
    }

    /// Stops reading from the clients, and waits until they have the receipts for all that they have sent so far.
    pub async fn shut_down(&self) {
        self.stop_reason.send_replace(Some(Stop::Shutdown));
        let flushed = async {
            self.stop_reason.closed().await;
            while !self.broker().is_flushed() {
                sleep(Duration::from_millis(1)).await; // for the changes of clients that have gone
            }
        };
        _ = timeout(FLUSH_TIMEOUT, flushed).await;
        self.broker().log_last_discards();
        if self.broker().is_flushed() {
            let checkpoint = self.broker().checkpoint();
            if timeout(CHECKPOINT_TIMEOUT, checkpoint).await.is_err() {
                log::write(format_args!(
                    "warning: the final checkpoint timed out; do not delete queues.db-wal"
                ));
            }
        } else {
            log::write(format_args!("warning: stopping with unfinished writes, none of which was confirmed"));
        }
    }
}
