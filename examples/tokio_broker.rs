//! Durable queues with deduplication, owned by one task: `cargo run --example tokio_broker --features async`.
//!
//! Clients send their calls to the dispatcher through a channel. `common/queues.rs` has the read and write paths, and
//! `clients/broker.rs` has the demo and the tests.
#![allow(clippy::disallowed_types, reason = "a broker has its own locks")]

#[path = "clients/broker.rs"]
mod clients;
mod common;

use common::database::Database;
use common::queues::{Confirmation, Outbox, Outcome, PREFETCH, Queues, Written};
use common::{Body, Result, size};
use queuecore::history::{self, History, Key, key_from_bytes};
use queuecore::owning::QueueId;
use queuecore::usage::{Reservation, Usage};
use queuecore::{Heap, Shared};
use std::collections::HashMap;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot, watch};

/// In a real broker, generate random bytes once and store them.
const SECRET: Key = [42; 16];

/// The first word of a message is its ID, which is unique across all queues.
fn key(body: &str) -> Key {
    key_from_bytes(body.split(' ').next().unwrap_or_default().as_bytes(), &SECRET)
}

type Call = Box<dyn FnOnce(&mut Dispatcher) + Send>;

struct Dispatcher {
    queues: Queues,
    /// The IDs of stored messages. This example does not restore them after a restart.
    history: History,
    /// The IDs of unfinished writes. A duplicate shares the original's outcome, so it is never confirmed too early.
    writing: HashMap<Key, Confirmation>,
    start: Instant,
}

impl Dispatcher {
    async fn run(mut self, mut calls: mpsc::UnboundedReceiver<Call>, mut written: Written) -> Result {
        let mut timer = tokio::time::interval(Duration::from_millis(10));
        loop {
            while let Some(queue) = self.queues.group.next_ready() {
                self.queues.serve(queue)?;
            }
            tokio::select! {
                call = calls.recv() => match call {
                    Some(call) => call(&mut self),
                    None => return Ok(()), // all clients are gone
                },
                write = written.inserts.recv() => {
                    let (insert, result) = write.ok_or("the writer has panicked")?;
                    let (key, now) = (key(&insert.body), self.now());
                    self.writing.remove(&key);
                    if result.is_ok() {
                        self.history.insert(&key, 0, now, now)?;
                    }
                    self.queues.finish_write(insert, result)?;
                }
                queue = written.deletes.recv() => {
                    self.queues.finish_delete(queue.ok_or("the writer has panicked")?)?;
                }
                _ = timer.tick() => {
                    self.queues.group.tick();
                    self.history.gc(self.now(), 1000);
                }
                () = self.queues.group.ready() => {}
            }
        }
    }

    fn find_original(&self, key: &Key) -> Option<Confirmation> {
        if self.history.find(key, self.now()).is_duplicate() {
            return Some(watch::channel(Outcome::Stored).1);
        }
        self.writing.get(key).cloned()
    }

    fn publish(&mut self, queue: QueueId, body: Body, budget: Reservation<'static>) -> Result<Confirmation> {
        let key = key(&body);
        if let Some(original) = self.find_original(&key) {
            return Ok(original);
        }
        let confirmation = self.queues.publish(queue, body, budget)?;
        self.writing.insert(key, confirmation.clone());
        Ok(confirmation)
    }

    fn ack(&mut self, queue: QueueId, consumer: &Outbox, sequence: u64, key: &Key) -> Result {
        if self.queues.ack(queue, consumer, sequence)?
            && let Some(entry) = self.history.find(key, self.now()).entry
        {
            self.history.erase(entry)?;
        }
        Ok(())
    }

    fn now(&self) -> i64 {
        self.start.elapsed().as_nanos() as i64
    }
}

/// A client's handle to the dispatcher.
#[derive(Clone)]
struct Broker {
    calls: mpsc::UnboundedSender<Call>,
    write_budget: Shared<Usage>,
}

impl Broker {
    /// Also returns the dispatcher's future, which the caller must run.
    fn open(database: &Database) -> Result<(Broker, impl Future<Output = Result> + use<>)> {
        let (queues, written) = Queues::open(database)?;
        let history =
            History::with_window(Duration::from_secs(300), &history::Options::default(), &Heap::default())?;
        let (calls, inbox) = mpsc::unbounded_channel();
        let broker = Broker { calls, write_budget: queues.write_budget.clone() };
        let dispatcher = Dispatcher { queues, history, writing: HashMap::new(), start: Instant::now() };
        Ok((broker, dispatcher.run(inbox, written)))
    }

    /// Runs `work` on the dispatcher, even if the caller does not await the result.
    fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Dispatcher) -> Result<T> + Send + 'static,
    ) -> impl Future<Output = Result<T>> {
        let (reply, result) = oneshot::channel();
        _ = self.calls.send(Box::new(move |dispatcher| _ = reply.send(work(dispatcher))));
        async { result.await.map_err(|_| "the broker has stopped")? }
    }

    /// Waits for the write budget but not for the write, so that a producer can pipeline its messages.
    async fn publish(&self, queue: QueueId, body: Body) -> Result<Confirmation> {
        // Check before waiting, too: the original's deduplication window could end during the wait.
        let key = key(&body);
        if let Some(original) = self.call(move |dispatcher| Ok(dispatcher.find_original(&key))).await? {
            return Ok(original);
        }
        let budget = self.write_budget.admit_owned(size(&body) as u64).await?;
        self.call(move |dispatcher| dispatcher.publish(queue, body, budget)).await
    }

    async fn subscribe(&self, queue: QueueId) -> Result<Consumer> {
        let (outbox, messages) = mpsc::channel(PREFETCH);
        let keys = HashMap::new();
        let consumer = Consumer { broker: self.clone(), queue, outbox: outbox.clone(), messages, keys };
        self.call(move |dispatcher| dispatcher.queues.subscribe(queue, &outbox)).await?;
        Ok(consumer)
    }
}

/// Unsubscribes when it is dropped, including by an error, a panic or a cancellation.
struct Consumer {
    broker: Broker,
    queue: QueueId,
    outbox: Outbox,
    messages: mpsc::Receiver<(u64, Body)>,
    /// The IDs of unacknowledged messages by sequence, because their bodies may be released before the acknowledgement.
    keys: HashMap<u64, Key>,
}

impl Consumer {
    async fn receive(&mut self) -> Result<(u64, Body)> {
        let queue = self.queue;
        self.broker.call(move |dispatcher| dispatcher.queues.serve(queue)).await?;
        tokio::select! {
            Some((sequence, body)) = self.messages.recv() => {
                self.keys.insert(sequence, key(&body));
                Ok((sequence, body))
            }
            () = self.broker.calls.closed() => Err("the broker has stopped".into()),
        }
    }

    /// Call it when you have written a message to the client's socket and dropped its body.
    async fn on_sent(&self, sequence: u64) -> Result {
        let queue = self.queue;
        self.broker.call(move |dispatcher| Ok(dispatcher.queues.on_sent(queue, sequence))).await
    }

    async fn ack(&mut self, sequence: u64) -> Result {
        let Some(key) = self.keys.remove(&sequence) else { return Ok(()) }; // repeated, or never received
        let (queue, outbox) = (self.queue, self.outbox.clone());
        self.broker.call(move |dispatcher| dispatcher.ack(queue, &outbox, sequence, &key)).await
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        let (queue, outbox) = (self.queue, self.outbox.clone());
        drop(self.broker.call(move |dispatcher| dispatcher.queues.unsubscribe(queue, &outbox)));
    }
}

#[tokio::main]
async fn main() -> Result {
    let database = Database::default();
    let (broker, dispatcher) = Broker::open(&database)?;
    tokio::try_join!(dispatcher, clients::demo(broker, &database))?;
    Ok(())
}
