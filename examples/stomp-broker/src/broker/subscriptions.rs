//! The subscriptions of all clients, and their prefetch windows.
//!
//! Even without its body, an unacknowledged message uses some memory. So all subscriptions share a budget of messages,
//! and one that holds a quarter of what is left gets no further message. Hung consumers then cannot fill the memory
//! limit, and idle ones cost nothing.

use super::ClientId;
use crate::Result;
use crate::options::Options;
use crate::stomp::Version;
use crate::store::{MessageId, Row};
use queuecore::owning::QueueId;
use std::collections::{BTreeSet, HashMap, VecDeque};

const MAX_WINDOW: usize = 10_000;

/// Never reused, so a late event cannot affect another subscription.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SubscriptionId(u64);

#[derive(Clone, Copy, PartialEq)]
pub enum AckMode {
    /// The broker acknowledges a message once it has written it to the socket.
    Auto,
    Cumulative,
    Individual,
}

/// How a client refers to one of its subscriptions.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum SubscriptionName {
    Id(String),
    Destination(String),
}

pub struct Subscription {
    pub client: ClientId,
    pub name: SubscriptionName,
    pub version: Version,
    pub queue: QueueId,
    pub mode: AckMode,
    pub prefetch: usize,
    /// In the order of delivery.
    pub unacknowledged: VecDeque<Row>,
}

impl Subscription {
    /// The shared window at which it would have credit. No window is enough once it has reached its own prefetch.
    fn window_to_resume(&self) -> usize {
        let count = self.unacknowledged.len();
        if count < self.prefetch { count + 1 } else { usize::MAX }
    }
}

pub struct Subscriptions {
    by_id: HashMap<SubscriptionId, Subscription>,
    /// Those that have left their queue's turns for lack of credit, ordered by `window_to_resume`.
    suspended: BTreeSet<(usize, SubscriptionId)>,
    last_id: u64,
    max_count: usize,
    total_unacknowledged: usize,
    budget: usize,
}

impl Subscriptions {
    pub fn new(options: &Options) -> Subscriptions {
        Subscriptions {
            by_id: HashMap::new(),
            suspended: BTreeSet::new(),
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
        self.suspended.remove(&(removed.window_to_resume(), id));
        self.total_unacknowledged -= removed.unacknowledged.len();
        Ok(removed)
    }

    pub fn get(&self, id: SubscriptionId) -> Result<&Subscription> {
        Ok(self.by_id.get(&id).ok_or("the subscription has ended")?)
    }

    /// Drops the ended subscriptions from a list once they are the majority, so that an unsubscribe needs no search.
    pub fn prune(&self, list: &mut VecDeque<SubscriptionId>, live_count: usize) {
        if list.len() > 2 * live_count {
            list.retain(|id| self.by_id.contains_key(id));
        }
    }

    /// How many more messages the subscription can take now.
    pub fn credit(&self, subscription: &Subscription) -> usize {
        subscription.prefetch.min(self.shared_window()).saturating_sub(subscription.unacknowledged.len())
    }

    /// A spent budget still leaves a small window, so that healthy consumers continue beside hung ones.
    fn shared_window(&self) -> usize {
        let least = if self.total_unacknowledged < 2 * self.budget { 10 } else { 1 };
        (self.budget.saturating_sub(self.total_unacknowledged) / 4).clamp(least, MAX_WINDOW)
    }

    pub fn hold(&mut self, id: SubscriptionId, row: Row) -> Result<&mut Subscription> {
        let subscription = self.by_id.get_mut(&id).ok_or("the subscription has ended")?;
        subscription.unacknowledged.push_back(row);
        self.total_unacknowledged += 1;
        Ok(subscription)
    }

    /// Removes and returns the messages that an ACK or NACK covers. Resume the subscription first.
    pub fn release(&mut self, id: SubscriptionId, message: MessageId) -> Result<Vec<Row>> {
        let subscription = self.by_id.get_mut(&id).ok_or("the subscription has ended")?;
        let Some(last) = subscription.unacknowledged.iter().position(|row| row.id == message) else {
            return Ok(Vec::new());
        };
        let first = if subscription.mode == AckMode::Cumulative { 0 } else { last };
        let rows = Vec::from_iter(subscription.unacknowledged.drain(first..=last));
        if subscription.unacknowledged.is_empty() {
            subscription.unacknowledged.shrink_to(super::IDLE_CAPACITY);
        }
        self.total_unacknowledged -= rows.len();
        Ok(rows)
    }

    pub fn suspend(&mut self, id: SubscriptionId) {
        self.suspended.insert((self.by_id[&id].window_to_resume(), id));
    }

    /// Returns whether the subscription was suspended.
    pub fn resume(&mut self, id: SubscriptionId) -> bool {
        self.suspended.remove(&(self.by_id[&id].window_to_resume(), id))
    }

    /// Resumes a subscription whose window has grown because others have released messages.
    pub fn resume_next(&mut self) -> Option<SubscriptionId> {
        let &(needed, _) = self.suspended.first()?;
        if needed <= self.shared_window() { self.suspended.pop_first().map(|(_, id)| id) } else { None }
    }
}
