//! Pulls messages from the queues, and deals them out to competing subscriptions in round-robin order.

use super::Broker;
use super::clients::Clients;
use super::consumers::{AckMode, SubscriptionId, Subscriptions};
use super::queues::Queue;
use crate::store::{MessageId, Row, disk_size};
use crate::{Result, stomp};
use bytes::Bytes;
use queuecore::owning::{MessageRef, QueueId};
use std::sync::Arc;
use tokio::sync::Notify;

/// These two bound how long the dispatcher holds the lock.
const MAX_TURNS: usize = 64;
const MAX_PULL: usize = 128;
/// Delivery pauses while this many acknowledged messages are not yet deleted. A crash redelivers them.
const MAX_PENDING_DELETES: u64 = 20_000;
/// The bodies of delivered messages are released once this percentage of the memory limit is in use.
const RELEASE_PERCENT: u32 = 50;

impl Broker {
    /// Tells the dispatcher to call `serve_queues` for a reason that the group does not know about.
    pub fn has_due_queues(&self) -> Arc<Notify> {
        self.queues.has_due.clone()
    }

    /// Serves some of the due queues. The future completes when the group has more to do.
    pub fn serve_queues(&mut self) -> Result<impl Future<Output = ()> + use<>> {
        while let Some(queue) = self.queues.group.next_ready() {
            self.queues.make_due(queue)?;
        }
        // The commit that ends this pause also wakes the dispatcher.
        if self.writer.submitted().deletes - self.durable.deletes < MAX_PENDING_DELETES {
            for queue in self.queues.take_due(MAX_TURNS)? {
                self.serve(queue)?;
            }
        }
        Ok(self.queues.group.ready())
    }

    fn serve(&mut self, id: QueueId) -> Result {
        let Broker { queues, clients, subscriptions, .. } = self;
        let queue = queues.group.store_mut(id)?;
        if !find_taker(queue, subscriptions, clients)? {
            return Ok(());
        }
        let mut credit = 0;
        for subscription in queue.turns.iter().take(MAX_PULL) {
            credit += subscriptions.get(*subscription)?.credit();
        }
        let is_under_pressure = queues.group.usage(id)?.is_under_pressure(RELEASE_PERCENT);
        match queues.group.pull(id, credit.min(MAX_PULL)) {
            Ok(mut deliveries) => {
                // If the outboxes fill up, the remaining deliveries return to the queue.
                while find_taker(deliveries.store_mut(), subscriptions, clients)?
                    && let Some(mut delivery) = deliveries.next()
                {
                    let (message, queue) = delivery.message_and_store();
                    copy_to_outbox(&message, queue, subscriptions, clients)?;
                    if is_under_pressure {
                        delivery.release_body(); // so that a hung consumer holds almost no memory
                    }
                }
            }
            // No message is lost, and the queue is ready again within two ticks.
            Err(error) => {
                self.read_failures.warn(format_args!("a read has failed and will be retried: {error}"))
            }
        }
        Ok(())
    }
}

/// Parks subscriptions whose outbox is full, until the next in turn can take a message. Returns whether there is one.
fn find_taker(queue: &mut Queue, subscriptions: &mut Subscriptions, clients: &mut Clients) -> Result<bool> {
    while let Some(&id) = queue.turns.front() {
        let client = &mut clients[subscriptions.get(id)?.client];
        if !client.outbox.is_full() {
            return Ok(true);
        }
        client.parked.push_back(id);
        queue.turns.pop_front();
    }
    Ok(false)
}

/// Gives the message to the subscription that is next in turn.
fn copy_to_outbox(
    message: &MessageRef<Bytes>,
    queue: &mut Queue,
    subscriptions: &mut Subscriptions,
    clients: &mut Clients,
) -> Result {
    let taker: SubscriptionId = queue.turns.pop_front().ok_or("no subscription has credit")?;
    let subscription = subscriptions.get(taker)?;
    let row =
        Row { id: MessageId::new(queue.number, message.sequence), disk_bytes: disk_size(message.body.len()) };
    subscription.unacknowledged.push_back(row);
    if subscription.credit() > 0 {
        queue.turns.push_back(taker);
    }

    let client = &mut clients[subscription.client];
    let output = client.outbox.output();
    let frame = stomp::Message {
        destination: &queue.name,
        subscription: &subscription.name,
        id: row.id.0,
        is_redelivered: message.redeliveries > 0,
        content: message.body,
    };
    frame.encode(&mut output.bytes);
    if subscription.mode == AckMode::Auto {
        output.auto_acks.push((taker, row.id));
    } else {
        if client.held.is_empty() {
            client.outbox.signals.holds_messages.notify_one();
        }
        client.held.insert(row.id, taker);
        client.held_bytes += row.disk_bytes;
    }
    Ok(())
}
