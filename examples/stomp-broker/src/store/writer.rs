//! A thread that commits all waiting changes in one transaction (group commit), and retries them in order.
//!
//! Invariants:
//! 1. Inserts and deletes each have a lane, and leave it only from the front, once they are durable. So no failure
//!    reorders or drops a change, and one `Position` describes what is durable.
//! 2. After a failure, each lane gets transactions of its own, so deletes can free a disk that is too full for inserts.
//! 3. The thread shares nothing with the broker except two channels. The write budget bounds the inserts in them, and
//!    the broker bounds the deletes.

use super::errors::{explain, is_temporary, with_io_errors};
use super::full_store::IS_DISK_FULL;
use super::recount::Schedule;
use super::{Insert, Lost, Position, Row, Store, Totals, disk_size};
use crate::{Result, log};
use rusqlite::ErrorCode;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

/// How often an idle writer checks whether the wall clock has been set back.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
const MIN_BACKOFF: Duration = Duration::from_millis(1);
const MAX_BACKOFF: Duration = Duration::from_millis(200);
/// Limits the deletes of one commit, so that a bulk ACK does not delay the receipts of other clients. The write budget
/// is smaller than this, so inserts cannot get ahead of the deletes that make room for them.
const MAX_DELETED_BYTES: u64 = 8 << 20;

/// A completed transaction.
pub struct Commit {
    pub inserts: Vec<Insert>,
    pub durable: Position,
    /// The result of a recount, which has a transaction of its own.
    pub lost: Option<Lost>,
}

/// Ends with an error if the store has failed in a way that no retry can fix.
pub type Commits = UnboundedReceiver<Result<Commit>>;

enum Change {
    Insert(Insert),
    Delete(Row),
    Recount,
    Checkpoint { done: oneshot::Sender<()> },
}

/// Submits changes without blocking. Dropping it stops the thread.
pub struct Writer {
    changes: Sender<Change>,
    submitted: Position,
}

impl Writer {
    pub fn start(store: Store, totals: &Totals) -> Result<(Writer, Commits)> {
        let ((changes, inbox), (reports, commits)) = (channel(), unbounded_channel());
        let mut lanes = Lanes {
            store,
            inserts: Vec::new(),
            deletes: Vec::new(),
            durable: totals.position,
            saved: totals.position,
            counted_bytes: totals.disk_bytes as i64,
            recounts: Schedule::default(),
            reports,
            failures: log::Throttled::default(),
        };
        thread::Builder::new().name("writer".into()).spawn(move || {
            if let Err(error) = lanes.run(&inbox) {
                _ = lanes
                    .reports
                    .send(Err(format!("the store has failed permanently: {}", explain(&error)).into()));
            }
        })?;
        Ok((Writer { changes, submitted: totals.position }, commits))
    }

    /// The position just after the last submitted changes.
    pub fn submitted(&self) -> Position {
        self.submitted
    }

    pub fn insert(&mut self, insert: Insert) {
        self.submitted.inserts += 1;
        _ = self.changes.send(Change::Insert(insert)); // `Commits` reports why the thread has ended
    }

    pub fn delete(&mut self, row: Row) {
        self.submitted.deletes += 1;
        _ = self.changes.send(Change::Delete(row));
    }

    pub fn recount(&self) {
        _ = self.changes.send(Change::Recount);
    }

    pub fn checkpoint(&self) -> oneshot::Receiver<()> {
        let (done, completion) = oneshot::channel();
        _ = self.changes.send(Change::Checkpoint { done });
        completion
    }
}

struct Lanes {
    store: Store,
    inserts: Vec<Insert>,
    deletes: Vec<Row>,
    durable: Position,
    /// The same position in the store's totals, where a recount adds the vanished messages to the deletes.
    saved: Position,
    /// What the committed changes add up to in the broker's disk quota.
    counted_bytes: i64,
    recounts: Schedule,
    reports: UnboundedSender<Result<Commit>>,
    failures: log::Throttled,
}

impl Lanes {
    fn run(&mut self, inbox: &Receiver<Change>) -> rusqlite::Result<()> {
        let mut backoff = MIN_BACKOFF;
        while self.receive(inbox)? {
            self.recount_if_due()?; // even while inserts fail, because a stopped queue may be what fills the disk
            if self.try_commit(self.inserts.len(), self.next_deletes())? {
                self.failures.resolve("writes have resumed");
                IS_DISK_FULL.store(false, Ordering::Relaxed);
                backoff = MIN_BACKOFF;
            } else if self.commit_what_fits()? || self.prune_keys_if_full()? {
                backoff = MIN_BACKOFF;
            } else {
                thread::sleep(backoff);
                backoff = MAX_BACKOFF.min(2 * backoff);
            }
        }
        Ok(())
    }

    /// Takes whatever is waiting, so the changes that arrive during one commit form the next batch. While idle, it
    /// corrects the key log, and fails if that meets a permanent error. Returns false once the `Writer` has been dropped.
    fn receive(&mut self, inbox: &Receiver<Change>) -> rusqlite::Result<bool> {
        loop {
            let is_idle =
                self.inserts.is_empty() && self.deletes.is_empty() && !self.recounts.is_due(&self.store);
            match inbox.recv_timeout(if is_idle { IDLE_TIMEOUT } else { Duration::ZERO }) {
                Ok(Change::Insert(insert)) => self.inserts.push(insert),
                Ok(Change::Delete(row)) => self.deletes.push(row),
                Ok(Change::Recount) => self.recounts.request(),
                Ok(Change::Checkpoint { done }) => {
                    self.recounts.end_pause(); // this is the last chance for a repeat
                    self.recount_if_due()?;
                    if let Err(error) = self.store.database.empty_log() {
                        log::write(format_args!("warning: the final checkpoint has failed: {error}"));
                    }
                    _ = done.send(());
                }
                Err(RecvTimeoutError::Timeout) if is_idle => self.store.correct_key_time()?,
                Err(error) => return Ok(error == RecvTimeoutError::Timeout),
            }
        }
    }

    /// Returns how many deletes the next commit may take.
    fn next_deletes(&self) -> usize {
        let mut bytes = 0;
        let is_last = |row: &Row| {
            bytes += row.disk_bytes;
            bytes >= MAX_DELETED_BYTES
        };
        self.deletes.iter().position(is_last).map_or(self.deletes.len(), |last| last + 1)
    }

    /// Tries ever shorter batches from each lane, because a nearly full disk may have room for those.
    fn commit_what_fits(&mut self) -> rusqlite::Result<bool> {
        let (mut deletes, mut inserts) = (self.next_deletes(), self.inserts.len());
        while deletes > 0 && !self.try_commit(0, deletes)? {
            deletes /= 2;
        }
        while inserts > 0 && !self.try_commit(inserts, 0)? {
            inserts /= 2;
        }
        Ok(deletes + inserts > 0)
    }

    /// Commits delete expired keys only when they save new ones. So without this, keys that have filled the disk would
    /// block the inserts indefinitely, even after all messages have been consumed. Returns whether it has deleted any.
    fn prune_keys_if_full(&mut self) -> rusqlite::Result<bool> {
        if !IS_DISK_FULL.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let result = with_io_errors(|| self.store.prune_keys());
        Ok(self.unless_temporary(result)? == Some(true))
    }

    /// Commits this many changes from the front of each lane. Returns false after an error that may be temporary.
    fn try_commit(&mut self, inserts: usize, deletes: usize) -> rusqlite::Result<bool> {
        let commit = || self.store.commit(self.saved, &self.inserts[..inserts], &self.deletes[..deletes]);
        let result = with_io_errors(commit);
        let Some(()) = self.unless_temporary(result)? else { return Ok(false) };
        for position in [&mut self.durable, &mut self.saved] {
            position.inserts += inserts as u64;
            position.deletes += deletes as u64;
        }
        let inserts = Vec::from_iter(self.inserts.drain(..inserts));
        self.counted_bytes +=
            inserts.iter().map(|insert| disk_size(insert.content.len()) as i64).sum::<i64>();
        self.counted_bytes -= self.deletes.drain(..deletes).map(|row| row.disk_bytes as i64).sum::<i64>();
        _ = self.reports.send(Ok(Commit { inserts, durable: self.durable, lost: None }));
        Ok(true)
    }

    fn recount_if_due(&mut self) -> rusqlite::Result<()> {
        if !self.recounts.is_due(&self.store) {
            return Ok(());
        }
        let (start, result) = (Instant::now(), with_io_errors(|| self.store.recount(self.saved)));
        self.recounts.note_scan(start);
        // Commits continue until the next attempt, because a bad sector can fail every scan.
        let Some((saved, bytes)) = self.unless_temporary(result)?.flatten() else { return Ok(()) };
        while let result = with_io_errors(|| self.store.save_recount(saved, bytes))
            && self.unless_temporary(result)?.is_none()
        {
            thread::sleep(MAX_BACKOFF);
        }
        let lost = Lost {
            messages: self.saved.backlog() - saved.backlog(),
            bytes: self.counted_bytes - bytes as i64,
        };
        (self.saved, self.counted_bytes) = (saved, bytes as i64);
        self.recounts.note_success();
        _ = self.reports.send(Ok(Commit { inserts: Vec::new(), durable: self.durable, lost: Some(lost) }));
        Ok(())
    }

    /// Logs an error that may be temporary, and returns `None` for it.
    fn unless_temporary<T>(&mut self, result: rusqlite::Result<T>) -> rusqlite::Result<Option<T>> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(error) if is_temporary(&error) => {
                if error.sqlite_error_code() == Some(ErrorCode::DiskFull) {
                    IS_DISK_FULL.store(true, Ordering::Relaxed);
                }
                self.failures.warn(format_args!("a write has failed and will be retried: {error}"));
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}
