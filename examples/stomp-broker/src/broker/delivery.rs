//! Pulls messages from the queues, and deals them out to competing subscriptions in round-robin order.

use super::Broker;
use super::clients::Clients;
use super::queues::Queue;
use super::subscriptions::{AckMode, Subscriptions};
use crate::store::{MessageId, Row, disk_size, explain};
use crate::{Result, stomp};
use bytes::Bytes;
use queuecore::owning::{MessageRef, PullError, QueueId};
use std::sync::Arc;
use tokio::sync::Notify;

/// These two bound how long the dispatcher holds the lock.
const MAX_TURNS: usize = 64;
const MAX_PULL: usize = 128;
/// Delivery pauses while this many acknowledged messages are not yet deleted. A crash redelivers them.
const MAX_PENDING_DELETES: u64 = 20_000;

/// The bodies of delivered messages are released once this percentage of the memory limit is in use. Hung consumers
/// can keep that much, and the rest must have room for the largest message.
pub fn release_percent(memory_limit: u64) -> u32 {
    if memory_limit >= 4 * stomp::MAX_BODY_BYTES as u64 { 50 } else { 0 }
}

impl Broker {
    /// Tells the dispatcher to call `serve_queues` for a reason that the group does not know about.
    pub fn due_signal(&self) -> Arc<Notify> {
        self.queues.due_signal.clone()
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
            credit += subscriptions.credit(subscriptions.get(*subscription)?);
        }
        let is_under_pressure = queues.group.usage(id)?.is_under_pressure(self.release_percent);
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
                let reason = match &error {
                    PullError::Store(error) => explain(error),
                    error => error.to_string(),
                };
                self.read_failures.warn(format_args!("a read has failed and will be retried: {reason}"))
            }
        }
        Ok(())
    }
}

/// Sets aside the subscriptions that cannot take a message now. Returns whether the next in turn can.
fn find_taker(queue: &mut Queue, subscriptions: &mut Subscriptions, clients: &mut Clients) -> Result<bool> {
    while let Some(&id) = queue.turns.front() {
        let subscription = subscriptions.get(id)?;
        let client = &mut clients[subscription.client];
        if subscriptions.credit(subscription) == 0 {
            subscriptions.suspend(id);
        } else if client.outbox.is_full() {
            client.parked.push_back(id);
        } else {
            return Ok(true);
        }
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
    let taker = queue.turns.pop_front().ok_or("no subscription has credit")?;
    queue.turns.push_back(taker);
    let row =
        Row { id: MessageId::new(queue.number, message.sequence), disk_bytes: disk_size(message.body.len()) };
    let subscription = subscriptions.hold(taker, row)?;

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
        client.holdings.add(row.disk_bytes);
    }
    Ok(())
}
