//! Gives each queue name a number, which is part of its message IDs.
//!
//! The name of a removed queue is *retired*: it keeps its number, as its row in the store does, until no unused number
//! is left. So its message IDs are still recognized when a consumer republishes the last job of a queue.

use crate::store::{MessageId, StoredQueue};
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

/// At least this many retired names keep their numbers, unless `--max-queues` leaves no room for that.
const MIN_RETIRED: u64 = 10_000;

#[derive(Default)]
pub struct Numbers {
    /// The number of each name, and its key in `retired` if it is there.
    by_name: HashMap<Arc<str>, (u64, u64)>,
    /// The oldest first.
    retired: BTreeMap<u64, Arc<str>>,
    retirements: u64,
    never_used: VecDeque<u64>,
}

impl Numbers {
    /// All stored names start as retired ones. The store does not record their order.
    pub fn recover(max_queues: u64, stored: &[StoredQueue]) -> Numbers {
        let taken = HashSet::<u64>::from_iter(stored.iter().map(|queue| queue.number));
        // A random start makes it unlikely that the message IDs of another broker look like ours. Number 0 comes last,
        // because its IDs resemble the counters and timestamps that some producers put into `message-id`.
        let start = 1 + RandomState::new().hash_one(()) % (MessageId::MAX_QUEUES - 1);
        let free =
            (start..MessageId::MAX_QUEUES).chain((0..start).rev()).filter(|number| !taken.contains(number));
        let never_used =
            free.take(((max_queues + MIN_RETIRED) as usize).saturating_sub(taken.len())).collect();
        let mut numbers = Numbers { never_used, ..Numbers::default() };
        stored.iter().for_each(|queue| numbers.retire(queue.name.as_str().into(), queue.number));
        numbers
    }

    pub fn get(&self, name: &str) -> Option<u64> {
        self.by_name.get(name).map(|(number, _)| *number)
    }

    /// Call it for a name that has no queue. It fails only if more than `max_queues` are in use.
    pub fn assign(&mut self, name: &Arc<str>) -> Option<u64> {
        if let Some((number, retirement)) = self.by_name.get(name) {
            self.retired.remove(retirement);
            return Some(*number);
        }
        let number = self
            .never_used
            .pop_front()
            .or_else(|| Some(self.by_name.remove(&self.retired.pop_first()?.1)?.0))?;
        self.by_name.insert(name.clone(), (number, 0));
        Some(number)
    }

    pub fn retire(&mut self, name: Arc<str>, number: u64) {
        self.retirements += 1;
        self.retired.insert(self.retirements, name.clone());
        self.by_name.insert(name, (number, self.retirements));
    }
}
