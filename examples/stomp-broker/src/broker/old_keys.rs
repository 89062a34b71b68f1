//! Recognizes a resend whose first attempt was saved with the first version of the keys. That version ignored a
//! `message-id` unless it came from the destination queue. A broker without such stored keys does not need this file.
//!
//! An old key can thus stand for a message that was published directly, or for a job that came from another queue. It
//! cannot stand for a job that was created after the key was saved, which is how we tell a job that returns from a
//! retry queue from a resend.

use crate::store::{KeyRow, MessageId, Position, StoredQueue, Totals};
use queuecore::history::Key;
use std::collections::HashMap;
use std::time::{Duration, Instant};

pub struct OldKeys {
    /// The keys expire in the order in which they were saved, so this also gives that order.
    expiries: HashMap<Key, Instant>,
    last_expiry: Instant,
    /// The highest sequence number at the time of the upgrade. `None` if no newer key has been saved since.
    last_old_sequence: Option<u64>,
    /// The rest describes the store at startup.
    start: Instant,
    queue_names: HashMap<u64, String>,
    last_sequence: u64,
    inserts: u64,
}

impl OldKeys {
    pub fn new(queues: Vec<StoredQueue>, totals: &Totals) -> OldKeys {
        let start = Instant::now();
        OldKeys {
            expiries: HashMap::new(),
            last_expiry: start,
            last_old_sequence: None,
            start,
            queue_names: queues.into_iter().map(|queue| (queue.number, queue.name)).collect(),
            last_sequence: totals.last_sequence,
            inserts: totals.position.inserts,
        }
    }

    /// Call it for each row, oldest first.
    pub fn add(&mut self, row: &KeyRow) {
        if row.is_old {
            // Rows can have the same time after the clock has been set back.
            self.last_expiry = (self.start + row.remaining).max(self.last_expiry + Duration::from_nanos(1));
            self.expiries.extend(row.records.iter().map(|record| (record.key, self.last_expiry)));
        }
        self.last_old_sequence =
            if row.is_old { None } else { self.last_old_sequence.or(row.start_sequence) };
    }

    pub fn have_expired(&self) -> bool {
        self.last_expiry <= Instant::now()
    }

    /// Returns whether `key` is an old key that a SEND of `original` may have saved. `key_at` derives that SEND's key
    /// for a queue, without the `message-id`.
    pub fn may_belong_to(
        &self,
        key: &Key,
        original: MessageId,
        submitted: Position,
        key_at: impl Fn(&str) -> Option<Key>,
    ) -> bool {
        let Some(expiry) = self.expiries.get(key) else { return false };
        // Each insert raises the highest sequence number by at most one.
        let highest = self.last_sequence + (submitted.inserts - self.inserts);
        let new_sequences = self.last_old_sequence.unwrap_or(self.last_sequence) + 1..=highest;
        let is_new = original.queue_number() != 0 && new_sequences.contains(&original.sequence());
        let source_key = self.queue_names.get(&original.queue_number()).and_then(|name| key_at(name));
        let source_expiry = source_key.and_then(|key| self.expiries.get(&key));
        *expiry > Instant::now() && !is_new && source_expiry.is_none_or(|source| source < expiry)
    }
}
