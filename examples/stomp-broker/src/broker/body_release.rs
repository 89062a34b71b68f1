//! Keeps hung consumers from holding the memory that others need.
//!
//! Under memory pressure, a body is released as soon as it has been copied to an outbox. Otherwise, it is kept for a
//! cheap redelivery. The pressure may come later, so a check runs once a second. If memory is short, it does two things:
//!
//! - It releases the bodies of each subscription that has held a message since the previous check.
//! - It withdraws the *open credit* of each queue whose subscriptions have taken nothing since then, and still cannot.
//!   That is the amount that the last pull has asked for. The group protects as much of the queue's cache from eviction
//!   until one of its bodies is released.

use super::queues::Queue;
use super::subscriptions::{Subscription, SubscriptionId, Subscriptions};
use crate::store::fail_if_corrupt;
use crate::{Result, stomp};
use queuecore::owning::{Group, QueueId};
use std::collections::HashMap;
use std::mem;

const TICKS_PER_CHECK: u64 = 100;

pub struct BodyRelease {
    /// Memory is under pressure from this percentage of the limit on.
    percent: u32,
    ticks: u64,
    /// The subscriptions that may have kept a body.
    holders: Vec<SubscriptionId>,
    /// The queues whose last pull has not been followed by a release, with the tick of that pull.
    open_credit: HashMap<QueueId, u64>,
}

impl BodyRelease {
    pub fn new(memory_limit: u64) -> BodyRelease {
        // The memory above the threshold must fit the largest message, so a very small broker releases every body.
        let percent = if memory_limit >= 4 * stomp::MAX_BODY_BYTES as u64 { 50 } else { 0 };
        BodyRelease { percent, ticks: 0, holders: Vec::new(), open_credit: HashMap::new() }
    }

    /// Call it before a pull. Returns whether to release the bodies that it delivers.
    pub fn begin_pull(&mut self, group: &Group<Queue>, queue: QueueId) -> Result<bool> {
        self.open_credit.insert(queue, self.ticks);
        Ok(group.usage(queue)?.is_under_pressure(self.percent))
    }

    /// Notes that a queue has no open credit, because its pull has released a body or its last subscription has ended.
    pub fn forget_credit(&mut self, queue: QueueId) {
        self.open_credit.remove(&queue);
    }

    /// Includes a subscription in the next check, because it has just kept a body.
    pub fn watch(&mut self, id: SubscriptionId, subscription: &mut Subscription) {
        if subscription.held_since_check.is_none() {
            subscription.held_since_check = Some(0);
            self.holders.push(id);
        }
    }

    /// Call it every 10 ms.
    pub fn tick(&mut self, group: &mut Group<Queue>, subscriptions: &mut Subscriptions) -> Result {
        self.ticks += 1;
        if !self.ticks.is_multiple_of(TICKS_PER_CHECK) {
            return Ok(());
        }
        for id in mem::take(&mut self.holders) {
            let Ok(holder) = subscriptions.get_mut(id) else { continue };
            let is_slow = holder.held_since_check.take().is_some_and(|count| count > 0);
            if is_slow && self.lacks_memory(group, holder.queue)? {
                for row in &holder.unacknowledged {
                    group.release_body(holder.queue, row.id.sequence());
                }
            } else if !holder.unacknowledged.is_empty() {
                holder.held_since_check = Some(holder.unacknowledged.len());
                self.holders.push(id);
            }
        }
        for (queue, pulled_at) in mem::take(&mut self.open_credit) {
            let is_blocked =
                pulled_at + TICKS_PER_CHECK <= self.ticks && group.store(queue)?.turns.is_empty();
            if !(is_blocked && self.lacks_memory(group, queue)? && withdraw_credit(group, queue)?) {
                self.open_credit.insert(queue, pulled_at);
            }
        }
        Ok(())
    }

    fn lacks_memory(&self, group: &Group<Queue>, queue: QueueId) -> Result<bool> {
        Ok(group.usage(queue)?.is_under_pressure(self.percent) || group.waits_for_memory(queue)?)
    }
}

/// Pulls one message, releases its body and puts it back. Returns false if none is cached yet.
fn withdraw_credit(group: &mut Group<Queue>, queue: QueueId) -> Result<bool> {
    if group.queue_stats(queue)?.totals.in_memory == 0 {
        return Ok(false);
    }
    let pulled = match group.pull(queue, 1) {
        Ok(mut deliveries) => deliveries.next().map(|mut delivery| delivery.message_and_store().0.sequence),
        Err(error) => return fail_if_corrupt(&error).map(|()| false),
    };
    let Some(sequence) = pulled else { return Ok(false) };
    group.release_body(queue, sequence);
    group.put_back(queue, sequence)?;
    Ok(true)
}
