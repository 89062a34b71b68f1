//! Handles SUBSCRIBE, UNSUBSCRIBE, ACK and NACK.
//!
//! Invariants:
//! 1. Every message in flight is in the `unacknowledged` of exactly one subscription. It may have no body in memory, so
//!    its row stays in the store until it is acknowledged.
//! 2. A subscription is in exactly one place: in its queue's `turns`, parked until its client's socket write completes,
//!    or suspended until it has credit again.

use super::subscriptions::{AckMode, Subscription, SubscriptionId, SubscriptionName};
use super::{Broker, ClientId};
use crate::Result;
use crate::stomp::Version;
use crate::store::{MessageId, Row};
use queuecore::owning::QueueId;
use std::collections::VecDeque;

#[derive(Clone, Copy, PartialEq)]
pub enum Verdict {
    Acknowledge,
    Requeue,
}

impl Broker {
    pub fn subscribe(
        &mut self,
        client: ClientId,
        name: SubscriptionName,
        destination: &str,
        mode: AckMode,
        prefetch: usize,
        version: Version,
    ) -> Result {
        if self.clients[client].subscriptions.contains_key(&name) {
            return Err("the connection already has a subscription with this id".into());
        }
        let queue = self.queues.find_or_add(destination)?;
        let subscription = Subscription {
            client,
            name: name.clone(),
            version,
            queue,
            mode,
            prefetch,
            unacknowledged: VecDeque::new(),
        };
        let id = self.subscriptions.add(subscription);
        let id = id.inspect_err(|_| _ = self.queues.remove_if_unused(queue))?;
        self.clients[client].subscriptions.insert(name, id);
        self.queues.group.store_mut(queue)?.subscription_count += 1;
        self.queues.offer(queue, id)
    }

    /// A destination stands for all of the client's subscriptions to it, with or without an ID.
    pub fn unsubscribe(&mut self, client: ClientId, name: &SubscriptionName) -> Result {
        let own = &self.clients[client].subscriptions;
        let ids = match name {
            SubscriptionName::Id(_) => Vec::from_iter(own.get(name).copied()),
            SubscriptionName::Destination(destination) => {
                let queue = self.queues.find(destination);
                let matches =
                    |id: &_| self.subscriptions.get(*id).is_ok_and(|other| Some(other.queue) == queue);
                own.values().copied().filter(matches).collect()
            }
        };
        if ids.is_empty() {
            return Err("there is no subscription with this id".into());
        }
        ids.into_iter().try_for_each(|id| self.cancel(id))
    }

    pub fn unsubscribe_all(&mut self, client: ClientId) -> Result {
        let ids = Vec::from_iter(self.clients[client].subscriptions.values().copied());
        ids.into_iter().try_for_each(|id| self.cancel(id))
    }

    /// Requeues the unacknowledged messages. Those of an auto subscription are acknowledged instead, because the client
    /// will receive them ahead of this frame's receipt.
    fn cancel(&mut self, id: SubscriptionId) -> Result {
        let is_auto = self.subscriptions.get(id)?.mode == AckMode::Auto;
        self.end_subscription(id, if is_auto { Verdict::Acknowledge } else { Verdict::Requeue })
    }

    /// For a connection that has ended without DISCONNECT.
    pub(super) fn abandon_subscriptions(&mut self, client: ClientId) -> Result {
        let ids = Vec::from_iter(self.clients[client].subscriptions.values().copied());
        ids.into_iter().try_for_each(|id| self.end_subscription(id, Verdict::Requeue))
    }

    fn end_subscription(&mut self, id: SubscriptionId, verdict: Verdict) -> Result {
        let ended = self.subscriptions.remove(id)?;
        let client = &mut self.clients[ended.client];
        client.subscriptions.remove(&ended.name);
        self.subscriptions.prune(&mut client.parked, client.subscriptions.len());
        for row in ended.unacknowledged {
            self.settle(ended.client, ended.queue, row, verdict)?;
        }
        let queue = self.queues.group.store_mut(ended.queue)?;
        queue.subscription_count -= 1;
        self.subscriptions.prune(&mut queue.turns, queue.subscription_count);
        self.pending_deletes.charge(&mut queue.deletes);
        if queue.subscription_count > 0 {
            return self.queues.make_due(ended.queue);
        }
        self.queues.group.consumers_left(ended.queue)?; // so that other queues can have its cache
        self.queues.remove_if_unused(ended.queue)
    }

    /// Handles ACK and NACK. It ignores a message that the client does not hold, for example after an UNSUBSCRIBE.
    pub fn answer(&mut self, client: ClientId, message: MessageId, verdict: Verdict) -> Result {
        match self.clients[client].held.get(&message) {
            Some(id) => self.return_credit(*id, message, verdict),
            None => Ok(()),
        }
    }

    /// Handles a NACK with `requeue:false`. There is no dead-letter queue, so only the log shows these messages.
    pub fn discard(&mut self, client: ClientId, message: MessageId) -> Result {
        let Some(&id) = self.clients[client].held.get(&message) else { return Ok(()) };
        let before = self.writer.submitted().deletes;
        self.return_credit(id, message, Verdict::Acknowledge)?;
        let earlier = self.unlogged_discards.take().map_or(0, |(count, _)| count);
        let queue = self.queues.group.store(self.subscriptions.get(id)?.queue)?.name.clone();
        self.unlogged_discards = Some((earlier + self.writer.submitted().deletes - before, queue));
        self.log_discards();
        Ok(())
    }

    /// Call it at shutdown, to log the discards that the rate limit has held back.
    pub fn log_last_discards(&mut self) {
        self.discards = Default::default();
        self.log_discards();
    }

    pub(super) fn log_discards(&mut self) {
        if let Some((count, queue)) = self.unlogged_discards.take_if(|_| self.discards.is_due()) {
            self.discards.warn(format_args!(
                "requeue:false has discarded {count} message(s), the last from {queue:?}"
            ));
        }
    }

    /// Does nothing if the subscription has ended, or no longer has the message.
    pub(super) fn return_credit(
        &mut self,
        id: SubscriptionId,
        message: MessageId,
        verdict: Verdict,
    ) -> Result {
        let Ok(&Subscription { client, queue, .. }) = self.subscriptions.get(id) else { return Ok(()) };
        let was_suspended = self.subscriptions.resume(id);
        for row in self.subscriptions.release(id, message)? {
            self.settle(client, queue, row, verdict)?;
        }
        if was_suspended { self.queues.offer(queue, id) } else { self.queues.make_due(queue) }
    }

    fn settle(&mut self, client: ClientId, queue: QueueId, row: Row, verdict: Verdict) -> Result {
        let client = &mut self.clients[client];
        if client.held.remove(&row.id).is_some() {
            self.disk.repay(&mut client.holdings, row.disk_bytes, verdict == Verdict::Acknowledge);
        }
        if client.held.is_empty() {
            client.held.shrink_to(super::IDLE_CAPACITY);
        }
        if verdict == Verdict::Requeue {
            self.queues.group.requeue(queue, row.id.sequence())?;
            return Ok(());
        }
        self.queues.group.ack(queue, row.id.sequence())?;
        self.writer.delete(row);
        client.last_delete = self.writer.submitted().deletes;
        self.pending_deletes.add(queue, &mut self.queues.group.store_mut(queue)?.deletes);
        self.disk.release(row.disk_bytes)
    }
}
