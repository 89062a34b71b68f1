//! Pulls messages from the queues, and deals them out to competing subscriptions in round-robin order.

use super::Broker;
use super::clients::Clients;
use super::queues::Queue;
use super::subscriptions::{AckMode, Subscription, SubscriptionName, Subscriptions};
use crate::store::{MessageId, Row, disk_size, fail_if_corrupt};
use crate::transit::PART_BYTES;
use crate::{Result, stomp};
use bytes::Bytes;
use queuecore::owning::{MessageRef, PullError, QueueId};
use queuecore::usage::Usage;
use queuecore::{Error, Shared};
use std::sync::Arc;
use tokio::sync::Notify;

/// These two bound how long the dispatcher holds the lock.
const MAX_TURNS: usize = 64;
const MAX_PULL: usize = 128;

impl Broker {
    /// Tells the dispatcher to call `serve_queues` for a reason that the group does not know about.
    pub fn due_signal(&self) -> Arc<Notify> {
        self.queues.due_signal.clone()
    }

    /// Serves some of the due queues. The future completes when there is more to do.
    pub fn serve_queues(&mut self) -> Result<impl Future<Output = ()> + use<>> {
        for _ in 0..MAX_TURNS {
            let Some(queue) = self.queues.group.next_ready() else { break };
            self.queues.make_due(queue)?;
        }
        for _ in 0..MAX_TURNS {
            if self.large_copies.is_full() {
                break;
            }
            let Some(queue) = self.queues.next_due() else { break };
            self.serve(queue)?;
        }
        let (is_due, ready) = (self.queues.has_due(), self.queues.group.ready());
        let room = self.large_copies.admit_owned(1); // a request for 0 bytes would never wait
        Ok(async move { if is_due { drop(room.await) } else { ready.await } })
    }

    fn serve(&mut self, id: QueueId) -> Result {
        let Broker { queues, clients, subscriptions, large_copies, .. } = self;
        let queue = queues.group.store_mut(id)?;
        if !self.pending_deletes.admit(id, &mut queue.deletes) || !find_taker(queue, subscriptions, clients) {
            return Ok(());
        }
        let takers = queue.turns.iter().take(MAX_PULL).filter_map(|id| subscriptions.get(*id).ok());
        let credit: usize = takers.map(|subscription| subscriptions.credit(subscription)).sum();
        let (name, number) = (queue.name.clone(), queue.number);
        let mut deliveries = match queues.group.pull(id, credit.min(MAX_PULL)) {
            Ok(deliveries) => deliveries,
            Err(PullError::Group(Error::Missing { first, last, messages })) => {
                let ids = MessageId::new(number, first)..=MessageId::new(number, last);
                return Ok(self.stopped.entry(id).or_default().warn(&name, ids, messages));
            }
            Err(error) => {
                fail_if_corrupt(&error)?;
                // No message is lost, and the queue is ready again within two ticks.
                self.read_failures.warn(format_args!("a read has failed and will be retried: {error}"));
                return Ok(());
            }
        };
        // If the outboxes fill up, the remaining deliveries return to the queue.
        while find_taker(deliveries.store_mut(), subscriptions, clients)
            && let Some(mut delivery) = deliveries.next()
        {
            let (message, queue) = delivery.message_and_store();
            copy_to_outbox(&message, queue, subscriptions, clients, large_copies)?;
            delivery.sent()?; // the group drops its body when memory is short
            if large_copies.is_full() {
                drop(deliveries);
                return self.queues.make_due(id);
            }
        }
        Ok(())
    }
}

/// Sets aside the subscriptions that cannot take a message now. Returns whether the next in turn can.
fn find_taker(queue: &mut Queue, subscriptions: &mut Subscriptions, clients: &mut Clients) -> bool {
    while let Some(&id) = queue.turns.front() {
        match subscriptions.get(id) {
            Err(_) => {} // it has ended
            Ok(subscription) if subscriptions.credit(subscription) == 0 => subscriptions.suspend(id),
            Ok(&Subscription { client, .. }) if clients[client].outbox.is_full() => {
                clients[client].parked.push_back(id)
            }
            Ok(_) => return true,
        }
        queue.turns.pop_front();
    }
    false
}

/// Gives the message to the subscription that is next in turn.
fn copy_to_outbox(
    message: &MessageRef<Bytes>,
    queue: &mut Queue,
    subscriptions: &mut Subscriptions,
    clients: &mut Clients,
    large_copies: &Shared<Usage>,
) -> Result {
    let taker = queue.turns.pop_front().ok_or("no subscription has credit")?;
    queue.turns.push_back(taker);
    let row =
        Row { id: MessageId::new(queue.number, message.sequence), disk_bytes: disk_size(message.body.len()) };
    let subscription = subscriptions.hold(taker, row)?;

    let client = &mut clients[subscription.client];
    let output = client.outbox.output();
    let frame = stomp::Message {
        destination: &queue.name,
        subscription: match &subscription.name {
            SubscriptionName::Id(id) => Some(id),
            SubscriptionName::Destination(_) => None,
        },
        id: row.id.0,
        is_redelivered: message.redeliveries > 0 || message.sequence <= queue.last_recovered,
        content: message.body,
    };
    frame.encode(&mut output.bytes, subscription.version);
    if message.body.len() > PART_BYTES {
        large_copies.increase(message.body.len() as u64)?;
        output.large_copies.push(large_copies.adopt(message.body.len() as u64)?.into_owned());
    }
    if subscription.mode == AckMode::Auto {
        output.auto_acks.push((taker, row.id));
    } else {
        if client.held.is_empty() {
            client.outbox.signals.holds_messages.notify_one();
        }
        client.held.insert(row.id, taker);
        client.holdings.add(row.disk_bytes);
    }
    Ok(())
}
