//! The handles that a broker holds at each stage of a publish, and the answer. Neither handle can be cloned, so each
//! stage happens at most once.

use super::NO_KEY;
use crate::history::Key;

/// A publish that has arrived. Pass it to [`begin_write`](super::Deduplicator::begin_write), or to
/// [`reject`](super::Deduplicator::reject). You may also drop it if it needs no backpressure, or once you have closed
/// its connection.
#[derive(Debug)]
#[must_use = "pass it to begin_write or reject, or its producer may never get an answer"]
pub struct Publish {
    /// Unique among the publishes of a process, for all practical purposes. It reveals a stale or foreign handle.
    pub(crate) serial: u64,
    pub(crate) slot: u32,
    pub(crate) needs_backpressure: bool,
}

impl Publish {
    /// Returns whether the message may have to be written. If not, do not make its producer wait. You may then skip
    /// `begin_write`, which would return `None`, and its answer comes all the same.
    pub fn needs_backpressure(&self) -> bool {
        self.needs_backpressure
    }
}

/// A message that your broker has to store. Report the outcome with [`stored`](super::Deduplicator::stored) or
/// [`reject`](super::Deduplicator::reject). You may send it to your writer thread, which can make its
/// [`receipt`](super::receipt).
#[derive(Debug)]
#[must_use = "pass it to stored or reject, or its producer never gets an answer"]
pub struct Write {
    /// A number of yours for the answer, such as the message's sequence number. It starts as 0. Set it before you make
    /// the receipt. Duplicates get it only with [`remember_values`](super::Options::remember_values).
    pub value: u64,
    pub(crate) publish: Publish,
    pub(crate) key: Key,
    /// Identifies the deduplicator's secret in a receipt.
    pub(crate) fingerprint: u64,
}

impl Write {
    /// Returns the message's key, for a store that saves keys in a format of its own instead of receipts.
    pub fn key(&self) -> Option<Key> {
        (self.key != NO_KEY).then_some(self.key)
    }
}

impl From<Write> for Publish {
    fn from(write: Write) -> Publish {
        write.publish
    }
}

/// The final result of one publish.
#[derive(Debug)]
pub struct Answer<R> {
    /// What you passed to [`arrive`](super::Deduplicator::arrive).
    pub reply: R,
    /// The connection that you passed with it.
    pub connection: u64,
    /// What to tell the producer.
    pub outcome: Outcome,
}

/// What to tell a producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// Confirm the publish, because its message has been stored. This holds its [`Write::value`].
    Stored(u64),
    /// Confirm the publish, because another copy has been stored. This holds the value of that copy's write with
    /// [`remember_values`](super::Options::remember_values), and otherwise 0.
    Duplicate(u64),
    /// Reject the publish, because you have rejected it or the write that it was waiting for.
    Rejected,
    /// Reject the publish, because the deduplicator is at [`max_ids`](super::Options::max_ids), or because 1,048,576
    /// copies are already waiting for pending writes. The producer may retry later.
    Refused,
    /// Send nothing, because you have closed the connection.
    Closed,
}

impl Outcome {
    /// Returns whether to confirm the publish, which is the case for a duplicate too.
    pub fn is_stored(self) -> bool {
        matches!(self, Outcome::Stored(_) | Outcome::Duplicate(_))
    }
}
