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

/// A message is a duplicate if one of these is known. Only a message with a deduplication ID has any.
pub type Keys = [Option<Key>; 2];

impl Broker {
    /// A consumer may retry a job by republishing it with all of its headers. That copy is a new message, so its key
    /// includes the `message-id` of the original, which is the same if the consumer has to send the copy again.
    pub fn keys_of(&self, destination: &str, send: &Frame) -> Keys {
        let Some(id) = send.header("deduplication-id").filter(|id| !id.is_empty()) else { return [None; 2] };
        let key = self.deduplication.key_of(destination, id);
        let original = send.header("message-id").and_then(|id| id.parse().ok()).map(MessageId);
        match original.filter(|id| self.queues.numbers.get(destination) == Some(id.queue_number())) {
            None => [Some(key), None],
            // If the queue has yet to issue this ID, the message is no copy. But a later resend could look like one,
            // so it gets both keys.
            Some(id) => {
                let is_copy = id.sequence() <= self.queues.last_sequence(destination);
                [(!is_copy).then_some(key), Some(key_from_bytes(&id.0.to_le_bytes(), &key))]
            }
        }
    }

    /// Returns whether the keys belong to a duplicate. If so, the client's receipts wait until the original is durable.
    pub fn absorb_duplicate(&mut self, client: ClientId, keys: Keys) -> bool {
        let original = keys.iter().flatten().find_map(|key| self.deduplication.find_original(key));
        let Some(position) = original else { return false };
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
        keys: Keys,
        disk: Reservation<'static>,
        budget: Reservation<'static>,
    ) -> Result {
        if self.absorb_duplicate(client, keys) {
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
        let [first, second] =
            keys.map(|key| key.map(|key| self.deduplication.begin_write(&key, position)).transpose());
        let entries = first.and_then(|first| Ok([first, second?]));
        let entries = entries.inspect_err(|_| _ = group.aborted(queue, id.sequence()))?; // or it would block the queue
        let state = group.store_mut(queue)?;
        let new_queue_name = (!mem::replace(&mut state.is_stored, true)).then(|| state.name.to_string());
        disk.detach();
        self.writer.insert(Insert { id, content, keys, entries, new_queue_name, queue, _budget: budget });
        self.clients[client].changes.inserts = position;
        Ok(())
    }

    pub(super) fn finish_insert(&mut self, insert: Insert) -> Result {
        self.queues.group.committed(insert.queue, insert.id.sequence())?;
        insert.entries.into_iter().flatten().try_for_each(|entry| self.deduplication.end_write(entry))
    }
}
