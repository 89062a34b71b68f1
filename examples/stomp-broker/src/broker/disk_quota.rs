//! Bounds the stored messages, so that producers wait before the disk is full.
//!
//! A worker publishes a result before it acknowledges a job, and would deadlock if it waited for a quota that its own
//! input fills. So the limit has three parts:
//!
//! - Producers wait at 45 %.
//! - Workers may continue up to 50 %, for results that are larger or more numerous than their jobs.
//! - Beyond that, a worker borrows against the messages that it holds, and repays with each ACK. The workers cannot
//!   hold more than the first half, so the second has room for all of their results.

use crate::Result;
use queuecore::usage::{AcquireError, Options, Reservation, Usage};
use queuecore::{Heap, Shared};

/// One client's claim to the headroom.
#[derive(Default)]
pub struct Holdings {
    /// The size of the messages that wait for its ACK.
    pub held_bytes: u64,
    borrowed_bytes: u64,
}

/// Clones share one tracker.
#[derive(Clone)]
pub struct DiskQuota {
    stored: Shared<Usage>,
    limit: u64,
}

impl DiskQuota {
    pub fn new(limit: u64) -> Result<DiskQuota> {
        let stored = Usage::new(Options { limit: limit / 100 * 45, ..Options::default() }, &Heap::default())?;
        Ok(DiskQuota { stored, limit })
    }

    /// The stored messages may exceed the limit, if that was lowered.
    pub fn recover(&self, bytes: u64) -> Result {
        Ok(self.stored.increase(bytes)?)
    }

    /// Waits until the bytes fit into the producers' part.
    pub async fn acquire(&self, bytes: u64) -> Result<Reservation<'static>> {
        self.stored.acquire_owned(bytes).await.map_err(|error| match error {
            AcquireError::TooLarge { .. } => "the message is larger than 45 % of --disk-limit".into(),
            error => error.into(),
        })
    }

    /// Counts a worker's bytes at once, or fails. Like `admit`, it lets one message exceed what the worker may borrow.
    pub fn take_headroom(&self, bytes: u64, worker: &mut Holdings) -> Result<Reservation<'static>> {
        let total = self.stored.bytes() as u64 + bytes;
        if total > self.limit / 2 {
            if total > self.limit || worker.borrowed_bytes >= worker.held_bytes {
                return Err("the store is full; see --disk-limit".into());
            }
            worker.borrowed_bytes += bytes;
        }
        self.stored.increase(bytes)?;
        Ok(self.stored.adopt(bytes)?.into_owned())
    }

    /// Call it when a delete is submitted. The writer applies that before any insert that takes its place.
    pub fn release(&self, bytes: u64, worker: &mut Holdings) -> Result {
        worker.borrowed_bytes = worker.borrowed_bytes.saturating_sub(bytes);
        Ok(self.stored.decrease(bytes)?)
    }
}
