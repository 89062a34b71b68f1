//! The subscriptions of all clients, and their prefetch windows.
//!
//! Even without its body, an unacknowledged message uses some memory. So all subscriptions share a budget of messages,
//! and none may hold more than a quarter of what is left of it. Hung consumers then cannot fill the memory limit,
//! however many there are, and idle ones cost nothing.

use super::ClientId;
use crate::Result;
use crate::options::Options;
use crate::store::{MessageId, Row};
use queuecore::owning::QueueId;
use std::collections::{HashMap, HashSet, VecDeque};

/// The budget never shrinks a window below the first, and no window exceeds the second.
const ASSURED_WINDOW: usize = 10;
const MAX_WINDOW: usize = 10_000;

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

pub struct Subscription {
    pub client: ClientId,
    pub name: String,
    pub queue: QueueId,
    pub mode: AckMode,
    pub prefetch: usize,
    /// In the order of delivery.
    pub unacknowledged: VecDeque<Row>,
}

pub struct Subscriptions {
    by_id: HashMap<SubscriptionId, Subscription>,
    /// Those that have left their queue's turns for lack of credit.
    out_of_credit: HashSet<SubscriptionId>,
    last_id: u64,
    max_count: usize,
    total_unacknowledged: usize,
    budget: usize,
}

impl Subscriptions {
    pub fn new(options: &Options) -> Subscriptions {
        Subscriptions {
            by_id: HashMap::new(),
            out_of_credit: HashSet::new(),
            last_id: 0,
            max_count: options.max_subscriptions as usize,
            total_unacknowledged: 0,
            budget: options.memory_limit as usize / 256,
        }
    }

    pub fn add(&mut self, subscription: Subscription) -> Result<SubscriptionId> {
        if self.by_id.len() == self.max_count {
            return Err("there are too many subscriptions; see --max-subscriptions".into());
        }
        self.last_id += 1;
        self.by_id.insert(SubscriptionId(self.last_id), subscription);
        Ok(SubscriptionId(self.last_id))
    }

    pub fn remove(&mut self, id: SubscriptionId) -> Result<Subscription> {
        let removed = self.by_id.remove(&id).ok_or("the subscription has ended")?;
        self.out_of_credit.remove(&id);
        self.total_unacknowledged -= removed.unacknowledged.len();
        Ok(removed)
    }

    pub fn get(&self, id: SubscriptionId) -> Result<&Subscription> {
        Ok(self.by_id.get(&id).ok_or("the subscription has ended")?)
    }

    /// How many more messages the subscription can take now.
    pub fn credit(&self, subscription: &Subscription) -> usize {
        let share = self.budget.saturating_sub(self.total_unacknowledged) / 4;
        let window = subscription.prefetch.min(share.clamp(ASSURED_WINDOW, MAX_WINDOW));
        window.saturating_sub(subscription.unacknowledged.len())
    }

    pub fn hold(&mut self, id: SubscriptionId, row: Row) -> Result<&Subscription> {
        let subscription = self.by_id.get_mut(&id).ok_or("the subscription has ended")?;
        subscription.unacknowledged.push_back(row);
        self.total_unacknowledged += 1;
        Ok(subscription)
    }

    /// Removes the messages that an ACK or NACK covers. Returns `None` if the subscription no longer has this one.
    pub fn release(&mut self, id: SubscriptionId, message: MessageId) -> Option<(&Subscription, Vec<Row>)> {
        let subscription = self.by_id.get_mut(&id)?;
        let last = subscription.unacknowledged.iter().position(|row| row.id == message)?;
        let first = if subscription.mode == AckMode::Cumulative { 0 } else { last };
        let rows = Vec::from_iter(subscription.unacknowledged.drain(first..=last));
        if subscription.unacknowledged.is_empty() {
            subscription.unacknowledged.shrink_to(super::IDLE_CAPACITY);
        }
        self.total_unacknowledged -= rows.len();
        Some((subscription, rows))
    }

    pub fn suspend(&mut self, id: SubscriptionId) {
        self.out_of_credit.insert(id);
    }

    /// Returns whether the subscription was suspended.
    pub fn resume(&mut self, id: SubscriptionId) -> bool {
        self.out_of_credit.remove(&id)
    }

    /// Resumes the subscriptions whose windows have grown because others have released messages.
    pub fn resume_grown(&mut self) -> Vec<SubscriptionId> {
        let has_credit = |id: &SubscriptionId| self.credit(&self.by_id[id]) > 0;
        let grown = Vec::from_iter(self.out_of_credit.iter().copied().filter(has_credit));
        grown.iter().for_each(|id| _ = self.out_of_credit.remove(id));
        grown
    }
}
