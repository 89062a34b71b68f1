//! Accepts admitted messages, and makes them deliverable once they are durable.
//!
//! Invariants:
//! 1. One call numbers a message, pushes it and submits its write, so all three orders agree.
//! 2. The write budget counts a message until it is committed, and the disk quota until it is acknowledged.

use super::{Arrival, Broker, ClientId, Grant};
use crate::Result;
use crate::store::{Insert, MessageId, memory_size};
use bytes::Bytes;
use queuecore::owning::{QueueId, Write};
use queuecore::usage::Reservation;
use std::mem;

impl Broker {
    pub fn holds_messages(&self, client: ClientId) -> bool {
        !self.clients[client].held.is_empty()
    }

    /// Returns `None` if the client holds no unacknowledged message, and so can safely wait for the disk quota.
    pub fn take_headroom(&self, client: ClientId, bytes: u64) -> Option<Result<Grant>> {
        self.holds_messages(client).then(|| self.disk.take_headroom(bytes, &self.clients[client].holdings))
    }

    /// Submits the message's write, unless it has become a copy. If it has an ID, call `check_id_room` first, under the
    /// same lock.
    pub fn publish(
        &mut self,
        arrival: &mut Arrival,
        destination: &str,
        content: Bytes,
        disk: Grant,
        budget: Reservation<'static>,
    ) -> Result {
        let Some(write) = self.begin_write(arrival)? else { return Ok(()) };
        let (queue, id, new_queue_name) = match self.push(destination, &content) {
            Ok(pushed) => pushed,
            Err(error) => return self.withdraw(write).and(Err(error)), // or its retries would wait indefinitely
        };
        let client = &mut self.clients[arrival.client];
        self.disk.keep(disk, &mut client.holdings)?;
        client.outbox.begin_write();
        self.writer.insert(Insert { id, content, write, new_queue_name, queue, _budget: budget });
        Ok(())
    }

    /// Numbers a message and adds it to its queue. Also returns the queue's name if the store does not have that yet.
    fn push(&mut self, destination: &str, content: &Bytes) -> Result<(QueueId, MessageId, Option<String>)> {
        let queue = self.queues.find_or_add(destination)?; // only now, because it could be removed during a wait
        let group = &mut self.queues.group;
        let state = group.store_mut(queue)?;
        if state.last_sequence == MessageId::MAX_SEQUENCE {
            return Err("the store has run out of sequence numbers".into());
        }
        state.last_sequence += 1;
        let id = MessageId::new(state.number, state.last_sequence);
        group.push(queue, id.sequence(), memory_size(content.len()), content.clone(), Write::Uncommitted)?;
        let state = group.store_mut(queue)?;
        Ok((queue, id, (!mem::replace(&mut state.is_stored, true)).then(|| state.name.to_string())))
    }

    pub(super) fn finish_insert(&mut self, insert: Insert) -> Result {
        self.queues.group.committed(insert.queue, insert.id.sequence())?;
        self.deduplicator.stored(insert.write)?;
        self.take_answers()
    }
}
