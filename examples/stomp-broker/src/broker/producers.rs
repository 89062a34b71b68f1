//! Accepts admitted messages, and makes them deliverable once they are durable.
//!
//! Invariants:
//! 1. One call numbers a message, pushes it and submits its write, so all three orders agree.
//! 2. The write budget counts a message until it is committed, and the disk quota until it is acknowledged.
//! 3. A duplicate is confirmed only after its original has been committed.

use super::{Broker, ClientId};
use crate::Result;
use crate::stomp::Frame;
use crate::store::{Insert, MessageId, memory_size};
use bytes::Bytes;
use queuecore::history::{Key, key_from_bytes};
use queuecore::owning::Write;
use queuecore::usage::Reservation;
use std::mem;

impl Broker {
    /// A message without a deduplication ID has no key, and is never a duplicate.
    ///
    /// A consumer may retry a job by republishing it with all of its headers. That copy is a new message, so its key
    /// includes the `message-id` of the original, which is the same if the consumer has to send the copy again.
    pub fn key_of(&self, destination: &str, send: &Frame) -> Option<Key> {
        let key = self
            .deduplication
            .key_of(destination, send.header("deduplication-id").filter(|id| !id.is_empty())?);
        match send.header("message-id").and_then(|id| id.parse().ok()) {
            Some(id) if self.queues.has_issued(destination, MessageId(id)) => {
                Some(key_from_bytes(&id.to_le_bytes(), &key))
            }
            _ => Some(key),
        }
    }

    /// Returns whether the key belongs to a duplicate. If so, the client's receipts wait until the original is durable.
    pub fn absorb_duplicate(&mut self, client: ClientId, key: Option<Key>) -> bool {
        let Some(position) = key.and_then(|key| self.deduplication.find_original(&key)) else { return false };
        let changes = &mut self.clients[client].changes;
        changes.inserts = changes.inserts.max(position);
        true
    }

    /// Returns `None` if the client holds no unacknowledged message, and so can safely wait for the disk quota.
    pub fn take_headroom(&mut self, client: ClientId, bytes: u64) -> Option<Result<Reservation<'static>>> {
        let client = &mut self.clients[client];
        (!client.held.is_empty()).then(|| self.disk.take_headroom(bytes, &mut client.holdings))
    }

    pub fn publish(
        &mut self,
        client: ClientId,
        destination: &str,
        content: Bytes,
        key: Option<Key>,
        disk: Reservation<'static>,
        budget: Reservation<'static>,
    ) -> Result {
        if self.absorb_duplicate(client, key) {
            return Ok(()); // another copy was accepted while this one waited
        }
        let queue = self.queues.find_or_add(destination)?; // only now, because it could be removed during a wait
        let state = self.queues.group.store_mut(queue)?;
        if state.last_sequence == MessageId::MAX_SEQUENCE {
            return Err("the store has run out of sequence numbers".into());
        }
        state.last_sequence += 1;
        let id = MessageId::new(state.number, state.last_sequence);
        let position = self.writer.submitted().inserts + 1;

        let group = &mut self.queues.group;
        group.push(queue, id.sequence(), memory_size(content.len()), content.clone(), Write::Uncommitted)?;
        let entry = key.map(|key| self.deduplication.begin_write(&key, position)).transpose();
        let entry = entry.inspect_err(|_| _ = group.aborted(queue, id.sequence()))?; // or it would block the queue
        let state = group.store_mut(queue)?;
        let new_queue_name = (!mem::replace(&mut state.is_stored, true)).then(|| state.name.to_string());
        disk.detach();
        self.writer.insert(Insert { id, content, key, entry, new_queue_name, queue, _budget: budget });
        self.clients[client].changes.inserts = position;
        Ok(())
    }

    pub(super) fn finish_insert(&mut self, insert: Insert) -> Result {
        self.queues.group.committed(insert.queue, insert.id.sequence())?;
        insert.entry.map_or(Ok(()), |entry| self.deduplication.end_write(entry))
    }
}
