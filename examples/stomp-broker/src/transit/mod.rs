//! Bounds the memory of large frames whose progress depends on a client: a SEND that is still arriving or is paused,
//! and a MESSAGE that does not fit into its socket.
//!
//! Such a frame is kept in parts. A part stays in memory if its budget has room, and is spilled to a file otherwise.
//! Nothing ever waits for a budget, so stalled clients block nobody and workers cannot deadlock. If the disk has no room
//! either, `connection` ends the frame with an error or a timeout.

mod spill_file;

use crate::Result;
use crate::options::Options;
use bytes::Bytes;
use queuecore::usage::{self, Reservation, Usage};
use queuecore::{Heap, Shared};
use spill_file::{Block, SpillFile};

/// A connection keeps less than this of a frame by itself.
pub const PART_BYTES: usize = 32 << 10;

/// Each has its own budget, so that paused producers cannot stop those who drain the store, even if the disk is full.
#[derive(Clone, Copy)]
pub enum Role {
    Producer,
    /// A client that publishes while it holds unacknowledged messages.
    Worker,
    Consumer,
}

/// Dropping it frees its memory or its block.
pub enum Part {
    InMemory { bytes: Bytes, _budget: Reservation<'static> },
    Spilled(Block),
}

impl Part {
    pub async fn load(&self) -> Result<Bytes> {
        match self {
            Part::InMemory { bytes, .. } => Ok(bytes.clone()),
            Part::Spilled(block) => block.read().await,
        }
    }
}

pub struct Transit {
    budgets: [Shared<Usage>; 3],
    file: SpillFile,
}

impl Transit {
    pub fn new(options: &Options) -> Result<Transit> {
        let budgets = [budget(options)?, budget(options)?, budget(options)?];
        Ok(Transit { budgets, file: SpillFile::start(options.data.clone())? })
    }

    /// Fails only if neither the budget nor the disk has room.
    pub async fn keep(&self, role: Role, bytes: Box<[u8; PART_BYTES]>) -> Result<Part> {
        let bytes = Bytes::from(bytes as Box<[u8]>);
        match self.budgets[role as usize].try_acquire_owned(PART_BYTES as u64) {
            Ok(budget) => Ok(Part::InMemory { bytes, _budget: budget }),
            Err(_) => self.file.write(bytes).await.map(Part::Spilled),
        }
    }
}

/// Creates one of four equal budgets, each of which holds at least one frame. The fourth is `Broker::large_copies`.
pub fn budget(options: &Options) -> Result<Shared<Usage>> {
    let limit = (options.memory_limit / 4).max(2 << 20);
    Ok(Usage::new(usage::Options { limit, ..Default::default() }, &Heap::default())?)
}
