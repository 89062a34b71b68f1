//! Counts what happens to the messages that pulls return, so that an operator can tell a hung consumer from a busy one.

/// The progress of consumers, for one queue or a whole group. Each field counts messages, and never decreases.
///
/// A message that is removed while in flight, for example because it has expired, counts only as delivered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct DeliveryStats {
    /// Messages that pulls have returned, including redeliveries and those that were put back later.
    pub delivered: u64,
    /// Messages that were acknowledged.
    pub acknowledged: u64,
    /// Messages that were requeued by `requeue`, `requeue_all` or `consumers_left`. An owning group also requeues the
    /// messages in flight when it removes their queue.
    pub requeued: u64,
    /// Messages that went back to the queue without a redelivery: by `put_back`, or because the consumer of an owning
    /// group did not take all messages of a pull.
    pub put_back: u64,
}

/// Counts a queue's completed deliveries by outcome. Every delivery is either counted here or still in flight, so the
/// total can be derived, and a pull does not have to update a counter.
#[derive(Default)]
pub(crate) struct EndedDeliveries {
    pub acknowledged: u64,
    pub removed: u64,
    pub requeued: u64,
    pub put_back: u64,
}

impl EndedDeliveries {
    pub fn consumed(&self) -> u64 {
        self.acknowledged + self.removed
    }

    pub fn stats(&self, in_flight: u64) -> DeliveryStats {
        let EndedDeliveries { acknowledged, removed, requeued, put_back } = *self;
        let delivered = in_flight + acknowledged + removed + requeued + put_back;
        DeliveryStats { delivered, acknowledged, requeued, put_back }
    }
}
