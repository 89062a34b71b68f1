//! Bounds the acknowledged messages that still have rows, by pausing the deliveries of the queues that have the most.
//!
//! A queue may pull only if it leaves as much of the limit free as it uses itself, or `MAX_HEADROOM` if that is
//! less. Draining queues therefore cannot take it all from a quiet one. A paused queue's consumers still acknowledge
//! their prefetch windows, which must not use up that room either, so the limit is *charged* only with the deletes that
//! each queue had at its last pull.
//!
//! Invariant: the pending deletes never exceed the limit plus the prefetch windows. A queue is paused only while some
//! are pending, so a commit always follows that can resume it.

use super::queues::Queue;
use crate::Result;
use queuecore::owning::{Group, QueueId};
use std::collections::VecDeque;
use std::mem;

/// A crash redelivers these. Without the headroom, it must still exceed the inserts that the write budget can hold, or
/// consumers could never catch up with producers that saturate the store.
const LIMIT: u64 = 21_000;
const MAX_HEADROOM: u64 = 1_000;

/// One queue's part of the pending deletes.
#[derive(Default)]
pub struct Share {
    pending: u64,
    charged: u64,
    is_paused: bool,
}

impl Share {
    pub fn is_empty(&self) -> bool {
        self.pending == 0
    }
}

#[derive(Default)]
pub struct PendingDeletes {
    /// The queue of each delete, in the writer's order. A queue is not removed while it is in here.
    owners: VecDeque<QueueId>,
    charged: u64,
    paused: Vec<QueueId>,
}

impl PendingDeletes {
    /// Call it before each pull. If it returns false, the queue is paused until `finish` returns it.
    pub fn admit(&mut self, queue: QueueId, share: &mut Share) -> bool {
        let of_others = self.charged - share.charged;
        let has_room = of_others + share.pending + share.pending.min(MAX_HEADROOM) < LIMIT;
        if has_room {
            self.charge(share);
        } else if !mem::replace(&mut share.is_paused, true) {
            self.paused.push(queue);
        }
        has_room
    }

    pub fn add(&mut self, queue: QueueId, share: &mut Share) {
        share.pending += 1;
        self.owners.push_back(queue);
    }

    /// Charges all of a queue's deletes. Call it whenever a subscription ends, or a consumer that moves from queue to
    /// queue could leave an uncharged window in each.
    pub fn charge(&mut self, share: &mut Share) {
        self.charged = self.charged - share.charged + share.pending;
        share.charged = share.pending;
    }

    /// Records that the oldest `count` deletes are durable, and returns the paused queues, which may try again.
    pub fn finish(&mut self, count: u64, group: &mut Group<Queue>) -> Result<Vec<QueueId>> {
        for _ in 0..count {
            let owner = self.owners.pop_front().ok_or("the writer has reported an unknown delete")?;
            let share = &mut group.store_mut(owner)?.deletes;
            share.pending -= 1;
            if share.pending < share.charged {
                self.charge(share);
            }
        }
        self.paused.retain(|id| group.contains(*id));
        for id in &self.paused {
            group.store_mut(*id)?.deletes.is_paused = false;
        }
        Ok(mem::take(&mut self.paused))
    }
}
