//! Bounds the stored messages, so that producers wait before the disk is full.
//!
//! Producers may fill half of the limit. The other half is headroom for workers, which publish a result before they
//! acknowledge a job, and would deadlock if they waited for a quota that their own input fills.

use crate::Result;
use queuecore::usage::{AcquireError, Options, Reservation, Usage};
use queuecore::{Heap, Shared};

/// Clones share one tracker.
#[derive(Clone)]
pub struct DiskQuota {
    stored: Shared<Usage>,
    limit: u64,
}

impl DiskQuota {
    pub fn new(limit: u64) -> Result<DiskQuota> {
        let stored = Usage::new(Options { limit: limit / 2, ..Options::default() }, &Heap::default())?;
        Ok(DiskQuota { stored, limit })
    }

    /// The stored messages may exceed the limit, if that was lowered.
    pub fn recover(&self, bytes: u64) -> Result {
        Ok(self.stored.increase(bytes)?)
    }

    /// Waits until the bytes fit into the producers' half.
    pub async fn acquire(&self, bytes: u64) -> Result<Reservation<'static>> {
        self.stored.acquire_owned(bytes).await.map_err(|error| match error {
            AcquireError::TooLarge { .. } => "the message is larger than half of --disk-limit".into(),
            error => error.into(),
        })
    }

    /// Counts the bytes at once, or fails. A client gets only as much of the last quarter as it holds in unacknowledged
    /// messages, so one that floods the store still leaves room for the results of the others.
    pub fn take_headroom(&self, bytes: u64, held_bytes: u64) -> Result<Reservation<'static>> {
        if self.stored.bytes() as u64 + bytes > self.limit.min(self.limit / 4 * 3 + held_bytes) {
            return Err("the store is full; see --disk-limit".into());
        }
        self.stored.increase(bytes)?;
        Ok(self.stored.adopt(bytes)?.into_owned())
    }

    /// Call it when a delete is submitted. The writer applies that before any insert that takes its place.
    pub fn release(&self, bytes: u64) -> Result {
        Ok(self.stored.decrease(bytes)?)
    }
}
