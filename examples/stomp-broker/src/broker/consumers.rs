//! Subscriptions and their acknowledgements.
//!
//! Invariants:
//! 1. Every message in flight is in the `unacknowledged` of exactly one subscription. It may have no body in memory, so
//!    its row stays in the store until it is acknowledged.
//! 2. A subscription with credit is in its queue's `turns` or its client's `parked`. One without is in neither.

use super::{Broker, ClientId};
use crate::Result;
use crate::options::Options;
use crate::store::{MessageId, Row};
use queuecore::owning::QueueId;
use std::collections::{HashMap, VecDeque};

/// A subscription gets at least this window if it asks for it, and never more than the maximum.
const ASSURED_PREFETCH: usize = 10;
const MAX_PREFETCH: usize = 10_000;

/// Never reused, so a late event cannot affect another subscription.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct SubscriptionId(u64);

#[derive(Clone, Copy, PartialEq)]
pub enum AckMode {
    /// The broker acknowledges a message once it has written it to the socket.
    Auto,
    Cumulative,
    Individual,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Verdict {
    Acknowledge,
    Requeue,
}

pub struct Subscription {
    pub client: ClientId,
    pub name: String,
    pub queue: QueueId,
    pub mode: AckMode,
    prefetch: usize,
    /// In the order of delivery.
    pub unacknowledged: VecDeque<Row>,
}

impl Subscription {
    pub fn credit(&self) -> usize {
        self.prefetch - self.unacknowledged.len()
    }
}

pub struct Subscriptions {
    by_id: HashMap<SubscriptionId, Subscription>,
    last_id: u64,
    max_count: usize,
    /// The sum of all prefetch windows, and the most that it should be.
    total_prefetch: usize,
    prefetch_budget: usize,
}

impl Subscriptions {
    pub fn new(options: &Options) -> Subscriptions {
        let (max_count, prefetch_budget) =
            (options.max_subscriptions as usize, options.memory_limit as usize / 256);
        Subscriptions { by_id: HashMap::new(), last_id: 0, max_count, total_prefetch: 0, prefetch_budget }
    }

    pub fn get(&mut self, id: SubscriptionId) -> Result<&mut Subscription> {
        Ok(self.by_id.get_mut(&id).ok_or("the subscription has ended")?)
    }

    /// Even without its body, an unacknowledged message uses some memory. So a new subscription gets at most a quarter
    /// of the remaining budget, and hung consumers cannot fill the memory limit with large windows.
    fn clamp_prefetch(&self, requested: usize) -> usize {
        let share = self.prefetch_budget.saturating_sub(self.total_prefetch) / 4;
        requested.min(share.clamp(ASSURED_PREFETCH, MAX_PREFETCH))
    }
}

impl Broker {
    pub fn subscribe(
        &mut self,
        client: ClientId,
        name: &str,
        destination: &str,
        mode: AckMode,
        prefetch: usize,
    ) -> Result {
        let subscriptions = &mut self.subscriptions;
        if self.clients[client].subscriptions.contains_key(name) {
            return Err("the connection already has a subscription with this id".into());
        }
        if subscriptions.by_id.len() == subscriptions.max_count {
            return Err("there are too many subscriptions; see --max-subscriptions".into());
        }
        let queue = self.queues.find_or_add(destination)?;
        let prefetch = subscriptions.clamp_prefetch(prefetch);
        subscriptions.total_prefetch += prefetch;
        subscriptions.last_id += 1;
        let (id, name) = (SubscriptionId(subscriptions.last_id), name.to_owned());
        self.clients[client].subscriptions.insert(name.clone(), id);
        subscriptions.by_id.insert(
            id,
            Subscription { client, name, queue, mode, prefetch, unacknowledged: VecDeque::new() },
        );
        self.queues.group.store_mut(queue)?.subscription_count += 1;
        self.queues.offer(queue, id)
    }

    /// Requeues the unacknowledged messages. Those of an auto subscription are acknowledged instead, because the client
    /// will receive them ahead of this frame's receipt.
    pub fn unsubscribe(&mut self, client: ClientId, name: &str) -> Result {
        let id =
            *self.clients[client].subscriptions.get(name).ok_or("there is no subscription with this id")?;
        let is_auto = self.subscriptions.get(id)?.mode == AckMode::Auto;
        self.end_subscription(id, if is_auto { Verdict::Acknowledge } else { Verdict::Requeue })
    }

    pub fn unsubscribe_all(&mut self, client: ClientId) -> Result {
        let names = Vec::from_iter(self.clients[client].subscriptions.keys().cloned());
        names.iter().try_for_each(|name| self.unsubscribe(client, name))
    }

    /// For a connection that has ended without DISCONNECT.
    pub(super) fn abandon_subscriptions(&mut self, client: ClientId) -> Result {
        let ids = Vec::from_iter(self.clients[client].subscriptions.values().copied());
        ids.into_iter().try_for_each(|id| self.end_subscription(id, Verdict::Requeue))
    }

    fn end_subscription(&mut self, id: SubscriptionId, verdict: Verdict) -> Result {
        let ended = self.subscriptions.by_id.remove(&id).ok_or("the subscription has ended")?;
        self.subscriptions.total_prefetch -= ended.prefetch;
        let client = &mut self.clients[ended.client];
        client.subscriptions.remove(&ended.name);
        client.parked.retain(|other| *other != id);
        for row in ended.unacknowledged {
            self.settle(ended.client, ended.queue, row, verdict)?;
        }
        let queue = self.queues.group.store_mut(ended.queue)?;
        queue.turns.retain(|other| *other != id);
        queue.subscription_count -= 1;
        if queue.subscription_count == 0 {
            self.queues.group.consumers_left(ended.queue)?; // so that other queues can have its cache
        }
        self.queues.make_due(ended.queue)
    }

    /// Handles ACK and NACK. It ignores a message that the client does not hold, for example after an UNSUBSCRIBE.
    pub fn answer(&mut self, client: ClientId, message: MessageId, verdict: Verdict) -> Result {
        match self.clients[client].held.get(&message) {
            Some(id) => self.return_credit(*id, message, verdict),
            None => Ok(()),
        }
    }

    /// Does nothing if the subscription has ended, or no longer has the message.
    pub(super) fn return_credit(
        &mut self,
        id: SubscriptionId,
        message: MessageId,
        verdict: Verdict,
    ) -> Result {
        let Some(subscription) = self.subscriptions.by_id.get_mut(&id) else { return Ok(()) };
        let (client, queue, had_credit) =
            (subscription.client, subscription.queue, subscription.credit() > 0);
        let Some(last) = subscription.unacknowledged.iter().position(|row| row.id == message) else {
            return Ok(());
        };
        let first = if subscription.mode == AckMode::Cumulative { 0 } else { last };
        for row in Vec::from_iter(subscription.unacknowledged.drain(first..=last)) {
            self.settle(client, queue, row, verdict)?;
        }
        if had_credit { self.queues.make_due(queue) } else { self.queues.offer(queue, id) }
    }

    fn settle(&mut self, client: ClientId, queue: QueueId, row: Row, verdict: Verdict) -> Result {
        let client = &mut self.clients[client];
        if client.held.remove(&row.id).is_some() {
            client.held_bytes -= row.disk_bytes;
        }
        if verdict == Verdict::Requeue {
            self.queues.group.requeue(queue, row.id.sequence())?;
            return Ok(());
        }
        // Unlike the group's `ack`, `settle` also accepts a message whose body was released.
        self.queues.group.settle(queue, row.id.sequence())?;
        self.writer.delete(row);
        client.changes.deletes = self.writer.submitted().deletes;
        self.disk.release(row.disk_bytes)
    }
}
