//! Durable queues on a blocking database, each with one consumer at a time. Only `open` and dropping them block.
//!
//! A producer is admitted against the write budget. Its message is then pushed as uncommitted, written, committed and
//! confirmed. Nothing here bounds the backlog on disk: when the disk is full, producers wait until consumers make room.
//!
//! A message in flight may have no body in memory, so its row stays in the database until it is acknowledged.

use super::database::Database;
use super::{Body, Result, size, writer};
use queuecore::owning::read_pool::{ReadPool, Reader};
use queuecore::owning::{Group, Page, QueueId, QueueOptions, Settled, Store, Write};
use queuecore::usage::{Options, Reservation, Usage};
use queuecore::{Heap, Shared};
use std::collections::HashMap;
use std::io;
use std::sync::mpsc::Sender;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

pub const MEMORY_BYTES: u64 = 200_000;
pub const WRITE_BUDGET_BYTES: u64 = 20_000;
/// The most messages that a queue has in flight or waiting to be deleted. Counting the deletes keeps them from piling
/// up when a consumer is faster than the database.
pub const PREFETCH: usize = 20;
const READ_WORKERS: usize = 4;

/// Carries messages to a consumer. Call `serve` after receiving one, in case the channel was full.
pub type Outbox = mpsc::Sender<(u64, Body)>;

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Outcome {
    Pending,
    Stored,
    Rejected,
}

pub type Confirmation = watch::Receiver<Outcome>;

pub async fn outcome(mut confirmation: Confirmation) -> Result<Outcome> {
    Ok(*confirmation.wait_for(|outcome| *outcome != Outcome::Pending).await?)
}

/// A write, which holds its share of the budget until it is finished.
pub struct Insert {
    queue: QueueId,
    name: String,
    sequence: u64,
    pub body: Body,
    confirm: watch::Sender<Outcome>,
    _budget: Reservation<'static>,
}

struct Delete {
    queue: QueueId,
    name: String,
    sequence: u64,
}

/// The changes that the writers have completed.
pub struct Written {
    /// Pass each to `finish_write`.
    pub inserts: mpsc::UnboundedReceiver<(Insert, io::Result<()>)>,
    /// Pass each to `finish_delete`.
    pub deletes: mpsc::UnboundedReceiver<QueueId>,
}

pub struct Queue {
    name: String,
    reader: Reader<Database>,
    last_sequence: u64,
    consumer: Option<Outbox>,
    credit: usize,
    /// `serve` withholds this much credit, even from a later consumer.
    pending_deletes: usize,
}

// [store]
impl Store for Queue {
    type Body = Body;
    type Error = io::Error;

    fn read(&mut self, page: &mut Page<Body, io::Error>) -> io::Result<()> {
        let name = self.name.clone();
        self.reader.submit(page, move |page, database| database.select(&name, page));
        Ok(())
    }
}
// [store]

pub struct Queues {
    pub group: Group<Queue>,
    /// Counts only unfinished writes. It is not a child of the memory tracker, so hung consumers cannot block producers.
    pub write_budget: Shared<Usage>,
    /// `on_sent` releases bodies once this percentage of the memory limit is in use. The default is 50.
    pub release_percent: u32,
    names: HashMap<String, QueueId>,
    pool: ReadPool<Database>,
    inserts: Sender<Insert>,
    /// Deletes have their own thread, because a write that is being retried on a full disk depends on them.
    deletes: Sender<Delete>,
}

impl Queues {
    pub fn open(database: &Database) -> Result<(Queues, Written)> {
        let tracker = |limit| Usage::new(Options { limit, ..Options::default() }, &Heap::default());
        let (report_insert, inserts) = mpsc::unbounded_channel();
        let (report_delete, deletes) = mpsc::unbounded_channel();
        let (inserter, deleter) = (database.clone(), database.clone());
        let mut queues = Queues {
            group: Group::new(tracker(MEMORY_BYTES)?, &Heap::default())?,
            write_budget: tracker(WRITE_BUDGET_BYTES)?,
            release_percent: 50,
            names: HashMap::new(),
            pool: ReadPool::new(vec![database.clone(); READ_WORKERS], Duration::from_secs(5))?,
            inserts: writer::spawn(
                move |insert: &Insert| inserter.insert(&insert.name, insert.sequence, &insert.body),
                move |insert, result| _ = report_insert.send((insert, result)),
            ),
            deletes: writer::spawn(
                move |delete: &Delete| deleter.delete(&delete.name, delete.sequence),
                move |delete, _| _ = report_delete.send(delete.queue),
            ),
        };
        queues.group.set_max_reads(4 * READ_WORKERS as u64)?; // further queues wait without reserving memory
        for (name, first, last) in database.backlogs() {
            let queue = queues.find_or_add(&name)?;
            queues.group.open(queue, first, last)?;
            queues.group.store_mut(queue)?.last_sequence = last;
        }
        Ok((queues, Written { inserts, deletes }))
    }

    pub fn find_or_add(&mut self, name: &str) -> Result<QueueId> {
        if let Some(queue) = self.names.get(name) {
            return Ok(*queue);
        }
        let reader = self.pool.reader();
        let state = Queue {
            name: name.to_owned(),
            reader,
            last_sequence: 0,
            consumer: None,
            credit: 0,
            pending_deletes: 0,
        };
        let queue = self.group.add_queue(state, QueueOptions::default())?;
        self.names.insert(name.to_owned(), queue);
        Ok(queue)
    }

    /// Numbers, pushes and queues the write in one step, so that all three have the same order with concurrent producers.
    pub fn publish(
        &mut self,
        queue: QueueId,
        body: Body,
        budget: Reservation<'static>,
    ) -> Result<Confirmation> {
        let state = self.group.store_mut(queue)?;
        state.last_sequence += 1;
        let (name, sequence) = (state.name.clone(), state.last_sequence);
        self.group.push(queue, sequence, size(&body), body.clone(), Write::Uncommitted)?;
        let (confirm, confirmation) = watch::channel(Outcome::Pending);
        self.inserts.send(Insert { queue, name, sequence, body, confirm, _budget: budget })?;
        Ok(confirmation)
    }

    pub fn finish_write(&mut self, insert: Insert, result: io::Result<()>) -> Result {
        if result.is_ok() {
            self.group.committed(insert.queue, insert.sequence)?;
            insert.confirm.send_replace(Outcome::Stored);
        } else {
            self.group.aborted(insert.queue, insert.sequence)?;
            insert.confirm.send_replace(Outcome::Rejected);
        }
        Ok(())
    }

    /// A new consumer takes the queue over, including the messages in flight.
    pub fn subscribe(&mut self, queue: QueueId, consumer: &Outbox) -> Result {
        let state = self.group.store_mut(queue)?;
        (state.consumer, state.credit) = (Some(consumer.clone()), PREFETCH);
        self.group.requeue_all(queue)?;
        self.serve(queue)
    }

    pub fn unsubscribe(&mut self, queue: QueueId, consumer: &Outbox) -> Result {
        if self.is_subscribed(queue, consumer)? {
            self.group.store_mut(queue)?.consumer = None;
            self.group.consumers_left(queue)?;
        }
        Ok(())
    }

    /// Call it when a message's socket write has completed, so that a consumer that hangs holds little memory. A late
    /// call is harmless.
    pub fn on_sent(&mut self, queue: QueueId, sequence: u64) {
        if self.group.usage(queue).is_ok_and(|tracker| tracker.is_under_pressure(self.release_percent)) {
            self.group.release_body(queue, sequence);
        }
    }

    /// Returns false if the acknowledgement is repeated or comes from a consumer that has lost the queue.
    pub fn ack(&mut self, queue: QueueId, consumer: &Outbox, sequence: u64) -> Result<bool> {
        // Unlike the group's `ack`, `settle` also accepts a message whose body was released.
        if !self.is_subscribed(queue, consumer)? || self.group.settle(queue, sequence)? != Settled::Done {
            return Ok(false);
        }
        let state = self.group.store_mut(queue)?;
        state.credit += 1;
        state.pending_deletes += 1;
        self.deletes.send(Delete { queue, name: state.name.clone(), sequence })?;
        Ok(true)
    }

    pub fn finish_delete(&mut self, queue: QueueId) -> Result {
        self.group.store_mut(queue)?.pending_deletes -= 1;
        self.serve(queue)
    }

    pub fn serve(&mut self, queue: QueueId) -> Result {
        let state = self.group.store(queue)?;
        let Some(consumer) = state.consumer.clone() else { return Ok(()) };
        let credit = state.credit.saturating_sub(state.pending_deletes);
        match self.group.pull(queue, credit.min(consumer.capacity())) {
            Ok(mut deliveries) => {
                while let Some(delivery) = deliveries.next() {
                    // This fails only if the consumer is gone, and its `unsubscribe` then requeues the message.
                    _ = consumer.try_send((delivery.sequence(), delivery.body().clone()));
                    deliveries.store_mut().credit -= 1;
                }
            }
            // No message is lost, and the queue is ready again within two ticks.
            Err(error) => eprintln!("retrying a read: {error}"),
        }
        Ok(())
    }

    fn is_subscribed(&self, queue: QueueId, consumer: &Outbox) -> Result<bool> {
        Ok(self.group.store(queue)?.consumer.as_ref().is_some_and(|current| current.same_channel(consumer)))
    }
}
