//! The broker's view of its connections.
//!
//! Invariant: a reply is sent only once the deduplicator has confirmed all of its client's earlier SENDs, and its
//! earlier ACKs are durable. It never waits for a change that came later.

use super::Broker;
use super::consumers::Verdict;
use super::disk_quota::Holdings;
use super::outbox::{Outbox, Output, Signals};
use super::subscriptions::{SubscriptionId, SubscriptionName};
use crate::store::MessageId;
use crate::{Result, log};
use std::collections::{HashMap, HashSet, VecDeque};
use std::mem;
use std::ops::{Index, IndexMut};
use std::sync::Arc;

/// Valid from `add_client` until `remove_client`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ClientId(usize);

/// The deduplicator identifies a connection by a number.
impl From<ClientId> for u64 {
    fn from(client: ClientId) -> u64 {
        client.0 as u64
    }
}

impl From<u64> for ClientId {
    fn from(connection: u64) -> ClientId {
        ClientId(connection as usize)
    }
}

#[derive(Default)]
pub struct Client {
    pub outbox: Outbox,
    /// The writer's position just after this client's last delete.
    pub last_delete: u64,
    pub subscriptions: HashMap<SubscriptionName, SubscriptionId>,
    /// The subscriptions that wait for room in the outbox, and some that have ended.
    pub parked: VecDeque<SubscriptionId>,
    /// The messages that wait for this client's ACK.
    pub held: HashMap<MessageId, SubscriptionId>,
    pub holdings: Holdings,
}

#[derive(Default)]
pub struct Clients {
    slots: Vec<Client>,
    free_slots: Vec<ClientId>,
    awaiting_commit: HashSet<ClientId>,
}

impl Clients {
    pub fn release_replies(&mut self, durable_deletes: u64) {
        self.awaiting_commit.retain(|client| self.slots[client.0].outbox.release_replies(durable_deletes));
    }
}

impl Index<ClientId> for Clients {
    type Output = Client;

    fn index(&self, client: ClientId) -> &Client {
        &self.slots[client.0]
    }
}

impl IndexMut<ClientId> for Clients {
    fn index_mut(&mut self, client: ClientId) -> &mut Client {
        &mut self.slots[client.0]
    }
}

impl Broker {
    pub fn add_client(&mut self) -> (ClientId, Arc<Signals>) {
        let client = self.clients.free_slots.pop().unwrap_or_else(|| {
            self.clients.slots.push(Client::default());
            ClientId(self.clients.slots.len() - 1)
        });
        (client, self.signals(client))
    }

    pub fn signals(&self, client: ClientId) -> Arc<Signals> {
        self.clients[client].outbox.signals.clone()
    }

    /// Sends a frame once the client's earlier changes are durable.
    pub fn reply(&mut self, client: ClientId, frame: Vec<u8>) {
        self.hold_reply(client, frame, false);
    }

    /// Requeues the client's unacknowledged messages at once, and ends its output with a last reply.
    pub fn close(&mut self, client: ClientId, last_frame: Vec<u8>) {
        if let Err(error) = self.abandon_subscriptions(client) {
            log::write(format_args!("error: cannot requeue the messages of a closed connection: {error}"));
        }
        self.hold_reply(client, last_frame, true);
    }

    /// Drops the replies that wait for a commit, so that an ERROR can be sent after the store has failed. The next call
    /// for this client must be `close`, because a receipt would no longer wait either.
    pub fn abandon_replies(&mut self, client: ClientId) {
        self.clients[client].outbox.abandon_replies();
        self.clients[client].last_delete = 0;
    }

    pub fn remove_client(&mut self, client: ClientId) {
        self.close(client, Vec::new());
        // Otherwise, the answer to a pending write would confirm a SEND of the next client with this number.
        self.deduplicator.close(client.into());
        _ = self.take_answers(); // closing refuses nothing
        self.clients[client] = Client::default();
        self.clients.free_slots.push(client);
    }

    fn hold_reply(&mut self, client: ClientId, frame: Vec<u8>, is_last: bool) {
        let Client { outbox, last_delete, .. } = &mut self.clients[client];
        outbox.hold(frame, *last_delete, is_last);
        if outbox.release_replies(self.durable.deletes) {
            self.clients.awaiting_commit.insert(client);
        }
    }

    pub fn has_subscriptions(&self, client: ClientId) -> bool {
        !self.clients[client].subscriptions.is_empty()
    }

    /// Makes the connection write something. STOMP allows newlines between frames.
    pub fn probe(&mut self, client: ClientId) {
        let outbox = &mut self.clients[client].outbox;
        if outbox.is_empty() {
            outbox.output().bytes.push(b'\n');
        }
    }

    pub fn take_output(&mut self, client: ClientId) -> Output {
        self.clients[client].outbox.take()
    }

    /// Call it when the socket has taken the output. The client's subscriptions can then get messages again.
    pub fn finish_write(&mut self, client: ClientId, written: Output) -> Result {
        self.clients[client].outbox.finish_write(&written);
        let mut parked = mem::take(&mut self.clients[client].parked);
        if !parked.is_empty() {
            parked.rotate_left(1); // or the same queue would fill the outbox every time
        }
        for id in parked {
            if let Ok(subscription) = self.subscriptions.get(id) {
                self.queues.offer(subscription.queue, id)?;
            }
        }
        // Only now, so that a message which is stuck in the outbox is not lost with the connection.
        written
            .auto_acks
            .into_iter()
            .try_for_each(|(id, message)| self.return_credit(id, message, Verdict::Acknowledge))
    }

    /// Returns whether the SEND that has arrived last is confirmed, although it has not been accepted yet.
    pub fn is_arrival_confirmed(&self, client: ClientId) -> bool {
        self.clients[client].outbox.is_arrival_confirmed()
    }

    pub fn has_many_replies(&self, client: ClientId) -> bool {
        self.clients[client].outbox.has_many_replies()
    }
}
