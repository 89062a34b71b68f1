//! The changes that the broker submits to the writer.

use bytes::Bytes;
use queuecore::dedup::Write;
use queuecore::owning::{MESSAGE_OVERHEAD_BYTES, QueueId};
use queuecore::usage::Reservation;

/// A queue's number followed by a sequence number. It is also the message's row ID, so the table needs no index.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct MessageId(pub u64);

impl MessageId {
    /// 45 bits last for 11 years at 100,000 messages per second, and leave 18 of SQLite's 63 for the queue.
    pub const SEQUENCE_BITS: u32 = 45;
    pub const MAX_SEQUENCE: u64 = (1 << Self::SEQUENCE_BITS) - 1;
    pub const MAX_QUEUES: u64 = 1 << 18;

    pub fn new(queue_number: u64, sequence: u64) -> MessageId {
        MessageId(queue_number << Self::SEQUENCE_BITS | sequence.min(Self::MAX_SEQUENCE))
    }

    pub fn queue_number(self) -> u64 {
        self.0 >> Self::SEQUENCE_BITS
    }

    pub fn sequence(self) -> u64 {
        self.0 & Self::MAX_SEQUENCE
    }
}

/// What a message of this length counts against the memory limit. A shared `Bytes` allocates a header of its own.
pub fn memory_size(length: usize) -> usize {
    length + 2 * size_of::<Bytes>() + MESSAGE_OVERHEAD_BYTES
}

/// What a message of this length counts against the disk limit.
pub fn disk_size(length: usize) -> u64 {
    length as u64 + 16
}

pub struct Insert {
    pub id: MessageId,
    pub content: Bytes,
    pub write: Write,
    /// A queue's name is stored with its first message.
    pub new_queue_name: Option<String>,
    /// The group's ID of the queue, for reporting the commit.
    pub queue: QueueId,
    /// Dropping it returns its bytes to the write budget.
    pub _budget: Reservation<'static>,
}

/// A message in the store. It carries its size, because a released message has no body to measure.
#[derive(Clone, Copy)]
pub struct Row {
    pub id: MessageId,
    pub disk_bytes: u64,
}

/// A position in the writer's two lanes: how many inserts and deletes there have been since the store was created.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub struct Position {
    pub inserts: u64,
    pub deletes: u64,
}

impl Position {
    pub fn backlog(self) -> i64 {
        self.inserts as i64 - self.deletes as i64
    }

    pub fn has_reached(self, other: Position) -> bool {
        self.inserts >= other.inserts && self.deletes >= other.deletes
    }
}
