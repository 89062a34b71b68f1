//! Bounds the stored messages, so that producers wait before the disk is full.
//!
//! A worker is a client that publishes a result before it acknowledges a job. It would deadlock if it waited for a
//! quota that its own input fills, so the limit has three parts:
//!
//! - Producers wait at 45 %.
//! - Workers may continue up to 50 %, for results that are larger or more numerous than their jobs.
//! - The second half is only for one result per held message. That is enough even if workers hold the whole first half.
//!
//! No finite limit covers workers that hold each other's results, or that publish several for the same job. At 100 %,
//! all workers are refused.

use crate::Result;
use queuecore::usage::{AcquireError, Options, Reservation, Usage};
use queuecore::{Heap, Shared};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

/// A result may be this much larger than its job, for headers such as a correlation ID.
const EXTRA_RESULT_BYTES: u64 = 256;

/// One client's claim to the second half: it borrows against the messages that it holds.
#[derive(Default)]
pub struct Holdings {
    allowed_bytes: u64,
    borrowed_bytes: u64,
}

impl Holdings {
    pub fn add(&mut self, message_bytes: u64) {
        self.allowed_bytes += message_bytes + EXTRA_RESULT_BYTES;
    }
}

/// The bytes of one message. Dropping it releases them, and leaves no debt, so a worker can ask again.
pub struct Grant {
    bytes: Reservation<'static>,
    is_borrowed: bool,
}

/// Clones share one tracker.
#[derive(Clone)]
pub struct DiskQuota {
    /// Counts the grants and `kept_bytes`.
    stored: Shared<Usage>,
    /// The bytes of the messages that were given to the writer. If a recount has released a vanished row whose message
    /// is then acknowledged, this is too low until the next recount, and can be negative, which a tracker cannot. Only
    /// the holder of the broker's lock changes it.
    kept_bytes: Arc<AtomicI64>,
    limit: u64,
}

impl DiskQuota {
    pub fn new(limit: u64) -> Result<DiskQuota> {
        let stored = Usage::new(Options { limit: limit / 100 * 45, ..Options::default() }, &Heap::default())?;
        Ok(DiskQuota { stored, kept_bytes: Arc::default(), limit })
    }

    /// Counts the messages that are in the store at startup. They can exceed a limit that has been lowered.
    pub fn recover(&self, bytes: u64) -> Result {
        self.change_kept(bytes.try_into()?)
    }

    /// Waits until the bytes fit into the producers' part.
    pub async fn acquire(&self, bytes: u64) -> Result<Grant> {
        match self.stored.acquire_owned(bytes).await {
            Ok(bytes) => Ok(Grant { bytes, is_borrowed: false }),
            Err(AcquireError::TooLarge { .. }) => {
                Err("the message is larger than 45 % of --disk-limit".into())
            }
            Err(error) => Err(error.into()),
        }
    }

    pub fn bytes(&self) -> u64 {
        self.stored.bytes() as u64
    }

    pub fn waiting_producers(&self) -> usize {
        self.stored.stats().waiting as usize
    }

    /// Counts a worker's bytes at once, or fails.
    pub fn take_headroom(&self, bytes: u64, worker: &Holdings) -> Result<Grant> {
        let total = self.bytes() + bytes;
        let is_borrowed = total > self.limit / 2;
        if is_borrowed && (total > self.limit || worker.borrowed_bytes + bytes > worker.allowed_bytes) {
            return Err("the store is full; see --disk-limit".into());
        }
        self.stored.increase(bytes)?;
        Ok(Grant { bytes: self.stored.adopt(bytes)?.into_owned(), is_borrowed })
    }

    /// Call it when the message's write is submitted. The bytes then count until `release`.
    pub fn keep(&self, grant: Grant, client: &mut Holdings) -> Result {
        let bytes = grant.bytes.bytes();
        if grant.is_borrowed {
            client.borrowed_bytes += bytes;
        }
        self.change_kept(bytes.try_into()?)
    }

    /// Call it when a worker no longer holds a message. Near the limit, it repays only the bytes that are deleted, so
    /// that its extra headers and NACKs add at most one more window before it is refused.
    pub fn repay(&self, worker: &mut Holdings, message_bytes: u64, is_deleted: bool) {
        let allowance = message_bytes + EXTRA_RESULT_BYTES;
        let repaid = match self.bytes() {
            stored if stored < self.limit / 4 * 3 => allowance,
            _ if is_deleted => message_bytes,
            _ => 0,
        };
        worker.allowed_bytes -= allowance;
        worker.borrowed_bytes = worker.borrowed_bytes.saturating_sub(repaid);
    }

    /// Releases the bytes of vanished rows, or counts them again if they were released twice.
    pub fn correct(&self, lost_bytes: i64) -> Result {
        self.change_kept(-lost_bytes)
    }

    /// Call it when a delete is submitted. The writer frees that space before it is needed for an insert.
    pub fn release(&self, bytes: u64) -> Result {
        self.change_kept(-i64::try_from(bytes)?)
    }

    fn change_kept(&self, change: i64) -> Result {
        let before = self.kept_bytes.fetch_add(change, Ordering::Relaxed);
        let difference = (before + change).max(0) - before.max(0);
        let bytes = difference.unsigned_abs();
        Ok(if difference >= 0 { self.stored.increase(bytes) } else { self.stored.decrease(bytes) }?)
    }
}
