//! Creates and recovers queues. They share one group, which decides what is in memory, and one read pool.

use super::subscriptions::SubscriptionId;
use crate::Result;
use crate::options::Options;
use crate::store::{self, MessageId, Store};
use bytes::Bytes;
use queuecore::owning::read_pool::{ReadPool, Reader};
use queuecore::owning::{self, Group, Page, PagingPolicy, QueueId, QueueOptions};
use queuecore::usage::{self, Usage};
use queuecore::{Heap, cursor};
use rusqlite::Connection;
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

const READERS: usize = 4;

/// The group owns these, and calls each the "store" of its queue.
pub struct Queue {
    pub name: String,
    pub number: u64,
    pub last_sequence: u64,
    /// Whether its name is in the store, or on the way there.
    pub is_stored: bool,
    pub subscription_count: usize,
    /// The subscriptions that may be able to take a message, in round-robin order.
    pub turns: VecDeque<SubscriptionId>,
    is_due: bool,
    reader: Reader<Connection>,
}

impl owning::Store for Queue {
    type Body = Bytes;
    type Error = rusqlite::Error;

    fn read(&mut self, page: &mut Page<Bytes, rusqlite::Error>) -> rusqlite::Result<()> {
        let number = self.number;
        self.reader.submit(page, move |page, connection| store::read_page(connection, number, page));
        Ok(())
    }
}

pub struct Queues {
    pub group: Group<Queue>,
    pool: ReadPool<Connection>,
    by_name: HashMap<String, QueueId>,
    /// One for each queue that may still be created.
    free_numbers: Vec<u64>,
    /// All queues continue above the highest sequence number of earlier runs, so no message ID is used twice.
    last_recovered_sequence: u64,
    /// The queues that wait to be served, and the dispatcher's wake-up for them.
    due: VecDeque<QueueId>,
    pub due_signal: Arc<Notify>,
}

impl Queues {
    pub fn recover(options: &Options, store: &Store, last_sequence: u64) -> Result<Queues> {
        let connections = (0..READERS).map(|_| store.open_reader()).collect::<rusqlite::Result<Vec<_>>>()?;
        let handles = Vec::from_iter(connections.iter().map(Connection::get_interrupt_handle));
        let timeout = Duration::from_millis(options.read_timeout.into());
        let pool = ReadPool::with_cancel(connections, timeout, move |index| handles[index].interrupt())?;

        let memory = usage::Options { limit: options.memory_limit, ..Default::default() };
        let mut group = Group::new(Usage::new(memory, &Heap::default())?, &Heap::default())?;
        group.set_policy(PagingPolicy::WeightedQuotas)?; // busy queues get more memory than slow or hung ones
        group.set_max_reads(4 * READERS as u64)?; // further queues wait without reserving memory

        let backlogs = store.backlogs()?;
        let taken: HashSet<u64> = backlogs.iter().map(|backlog| backlog.oldest.queue_number()).collect();
        let free_numbers = (0..MessageId::MAX_QUEUES).filter(|number| !taken.contains(number));
        let mut queues = Queues {
            group,
            pool,
            by_name: HashMap::new(),
            free_numbers: free_numbers
                .take((options.max_queues as usize).saturating_sub(taken.len()))
                .collect(),
            last_recovered_sequence: last_sequence,
            due: VecDeque::new(),
            due_signal: Arc::default(),
        };
        for backlog in backlogs {
            let queue = queues.add(&backlog.name, backlog.oldest.queue_number(), true)?;
            queues.group.open(queue, backlog.oldest.sequence(), backlog.newest.sequence())?;
        }
        Ok(queues)
    }

    pub fn find_or_add(&mut self, name: &str) -> Result<QueueId> {
        if let Some(queue) = self.by_name.get(name) {
            return Ok(*queue);
        }
        let number = self.free_numbers.pop().ok_or("there are too many queues; see --max-queues")?;
        self.add(name, number, false)
    }

    fn add(&mut self, name: &str, number: u64, is_stored: bool) -> Result<QueueId> {
        let queue = Queue {
            name: name.to_owned(),
            number,
            last_sequence: self.last_recovered_sequence,
            is_stored,
            subscription_count: 0,
            turns: VecDeque::new(),
            is_due: false,
            reader: self.pool.reader(),
        };
        // A busy queue caches about a page, which should hold its uncommitted messages. So let bytes limit the page.
        let pages = cursor::Options { page_messages: 4096, ..Default::default() };
        let id = self.group.add_queue(queue, QueueOptions::default().with_cursor_options(pages))?;
        self.by_name.insert(name.to_owned(), id);
        Ok(id)
    }

    /// Adds a subscription to the queue's turns.
    pub fn offer(&mut self, queue: QueueId, subscription: SubscriptionId) -> Result {
        self.group.store_mut(queue)?.turns.push_back(subscription);
        self.make_due(queue)
    }

    /// Leaves the pull to the dispatcher, so that many acknowledgements share one.
    pub fn make_due(&mut self, id: QueueId) -> Result {
        let queue = self.group.store_mut(id)?;
        if !queue.is_due && !queue.turns.is_empty() {
            queue.is_due = true;
            self.due.push_back(id);
            self.due_signal.notify_one();
        }
        Ok(())
    }

    /// Returns the queues that have waited longest, and wakes the dispatcher again if there are more.
    pub fn take_due(&mut self, max: usize) -> Result<Vec<QueueId>> {
        let taken = Vec::from_iter(self.due.drain(..max.min(self.due.len())));
        for id in &taken {
            self.group.store_mut(*id)?.is_due = false;
        }
        if !self.due.is_empty() {
            self.due_signal.notify_one();
        }
        Ok(taken)
    }
}
