//! A few queues with all three parts, on tokio: `cargo run --example tokio_broker --features async`.
//!
//! One dispatcher has the owning group and the history. Producers await memory, and pages are read in the
//! background. At each queue, one read fails and one consumer disconnects with messages in flight.

use queuecore::history::{self, History, Key, Presence, key_from_bytes};
use queuecore::owning::{
    Group, MESSAGE_OVERHEAD_BYTES, Page, PullError, QueueId, QueueOptions, Store, Write,
};
use queuecore::usage::{self, Reservation, Usage};
use queuecore::{Heap, Shared};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// In a broker: random bytes, made once and stored.
const SECRET: Key = [42; 16];
/// The most messages that a consumer has in flight.
const WINDOW: usize = 10;

#[derive(Clone, Debug, PartialEq)]
struct Body {
    id: String,
    text: String,
}

impl Body {
    fn size(&self) -> usize {
        size_of::<Body>() + self.id.len() + self.text.len() + MESSAGE_OVERHEAD_BYTES
    }

    fn key(&self) -> Key {
        key_from_bytes(self.id.as_bytes(), &SECRET)
    }
}

// ---- The store

/// Stands in for one queue's table in your database. Its second read fails.
#[derive(Default)]
struct Journal {
    rows: BTreeMap<u64, Body>,
    reads: u64,
}

impl Journal {
    fn fill(&mut self, page: &mut Page<Body, io::Error>) -> io::Result<()> {
        self.reads += 1;
        if self.reads == 2 {
            return Err(io::Error::other("the database is busy"));
        }
        for (sequence, body) in self.rows.range(page.range()) {
            if !page.add(*sequence, body.size(), body.clone()) {
                break;
            }
        }
        Ok(())
    }
}

/// The broker's state of a queue, which has one consumer at a time.
#[derive(Default)]
struct Queue {
    journal: Arc<Mutex<Journal>>,
    last_sequence: u64,
    consumer: Option<Socket>,
    credit: usize,
}

impl Store for Queue {
    type Body = Body;
    type Error = io::Error;

    fn read(&mut self, page: &mut Page<Body, io::Error>) -> io::Result<()> {
        let mut page = page.defer();
        let journal = self.journal.clone();
        tokio::spawn(async move {
            let result = journal.lock().await.fill(&mut page);
            page.finish(result); // wakes the dispatcher
        });
        Ok(())
    }
}

// ---- The broker

/// Takes sequences and bodies to a consumer. The consumer's window bounds it.
type Socket = UnboundedSender<(u64, Body)>;

/// What a client tells the dispatcher about a queue. The channel needs no bound: producers wait for memory.
enum Event {
    Publish(Body, Reservation<'static>),
    Attach(Socket),
    Ack(u64),
    Detach,
}

struct Dispatcher {
    group: Group<Queue>,
    history: History,
    start: Instant,
    failed_reads: usize,
    redelivered: usize,
}

impl Dispatcher {
    /// Runs until all clients are gone.
    async fn run(&mut self, mut inbox: UnboundedReceiver<(QueueId, Event)>) -> Result<()> {
        let mut timer = tokio::time::interval(Duration::from_millis(10));
        loop {
            while let Some(queue) = self.group.next_ready() {
                self.deliver(queue)?;
            }
            tokio::select! {
                event = inbox.recv() => match event {
                    Some((queue, Event::Publish(body, memory))) => self.publish(queue, body, memory).await?,
                    Some((queue, Event::Attach(socket))) => self.attach(queue, socket)?,
                    Some((queue, Event::Ack(sequence))) => self.ack(queue, sequence).await?,
                    Some((queue, Event::Detach)) => self.detach(queue)?,
                    None => return Ok(()),
                },
                _ = timer.tick() => {
                    self.group.tick();
                    self.history.gc(self.now(), 1000);
                }
                () = self.group.ready() => {}
            }
        }
    }

    async fn publish(&mut self, queue: QueueId, body: Body, memory: Reservation<'static>) -> Result<()> {
        let now = self.now();
        if self.history.insert(&body.key(), 0, now, now)?.before != Presence::Absent {
            return Ok(()); // a duplicate: dropping `memory` gives its bytes back
        }
        let store = self.group.store_mut(queue)?;
        store.last_sequence += 1;
        let sequence = store.last_sequence;
        // All queues wait for this write. If yours is slow, spawn it, and push with `Write::Uncommitted`.
        store.journal.lock().await.rows.insert(sequence, body.clone());
        self.group.push_reserved(queue, sequence, memory, body, Write::Committed)?;
        Ok(())
    }

    fn attach(&mut self, queue: QueueId, socket: Socket) -> Result<()> {
        let store = self.group.store_mut(queue)?;
        store.consumer = Some(socket);
        store.credit = WINDOW;
        self.deliver(queue)
    }

    /// The messages in flight go to the next consumer.
    fn detach(&mut self, queue: QueueId) -> Result<()> {
        self.group.store_mut(queue)?.consumer = None;
        Ok(self.group.consumers_left(queue)?)
    }

    fn deliver(&mut self, queue: QueueId) -> Result<()> {
        let store = self.group.store(queue)?;
        let Some(socket) = store.consumer.clone() else { return Ok(()) };
        let mut deliveries = match self.group.pull(queue, store.credit) {
            Ok(deliveries) => deliveries,
            Err(PullError::Group(error)) => return Err(error.into()),
            Err(error) => {
                // No message is lost, and the queue is ready again within two ticks.
                eprintln!("a read will be retried: {error}");
                self.failed_reads += 1;
                return Ok(());
            }
        };
        while let Some(delivery) = deliveries.next() {
            if delivery.redeliveries() > 0 {
                self.redelivered += 1;
            }
            // If the consumer is gone, its `Detach` is on the way, and requeues this message too.
            _ = socket.send((delivery.sequence(), delivery.body().clone()));
            deliveries.store_mut().credit -= 1;
        }
        Ok(())
    }

    async fn ack(&mut self, queue: QueueId, sequence: u64) -> Result<()> {
        let Some(body) = self.group.ack(queue, sequence)? else {
            return Ok(()); // It is repeated, or late: then the message keeps its row, and comes again.
        };
        if let Some(entry) = self.history.find(&body.key(), self.now()).entry {
            self.history.erase(entry)?;
        }
        let store = self.group.store_mut(queue)?;
        store.journal.lock().await.rows.remove(&sequence);
        store.credit += 1;
        self.deliver(queue)
    }

    fn now(&self) -> i64 {
        self.start.elapsed().as_nanos() as i64
    }
}

// ---- The clients

/// Produces and consumes the orders of one queue.
struct Client {
    name: &'static str,
    queue: QueueId,
    usage: Shared<Usage>,
    dispatcher: UnboundedSender<(QueueId, Event)>,
}

/// Detaches a consumer however it ends: also by an error, a panic or a cancellation.
struct DetachOnDrop<'a>(&'a Client);

impl Drop for DetachOnDrop<'_> {
    fn drop(&mut self) {
        _ = self.0.send(Event::Detach);
    }
}

impl Client {
    async fn run(self) -> Result<()> {
        self.produce(0..300).await?; // more than fits, so a backlog grows
        self.consume(0..100, 5).await?;
        // The producer sends 100 orders again, while the next consumer catches up.
        tokio::try_join!(self.produce(200..400), self.consume(100..400, 0))?;
        Ok(())
    }

    async fn produce(&self, numbers: Range<u32>) -> Result<()> {
        for number in numbers {
            let body = self.order(number);
            let memory = self.usage.acquire_owned(body.size() as u64).await?;
            self.send(Event::Publish(body, memory))?;
        }
        Ok(())
    }

    /// Expects and acknowledges these orders. Then receives `unacknowledged` more, and disconnects.
    async fn consume(&self, numbers: Range<u32>, unacknowledged: usize) -> Result<()> {
        let (socket, mut messages) = unbounded_channel();
        self.send(Event::Attach(socket))?;
        let _detach = DetachOnDrop(self);
        for number in numbers {
            let (sequence, body) = messages.recv().await.ok_or("the broker is gone")?;
            assert_eq!(body, self.order(number), "each order comes in its turn, intact");
            self.send(Event::Ack(sequence))?;
        }
        for _ in 0..unacknowledged {
            messages.recv().await.ok_or("the broker is gone")?;
        }
        Ok(())
    }

    fn order(&self, number: u32) -> Body {
        let length = if number % 100 == 50 { 20_000 } else { 1000 };
        Body { id: format!("{}-{number}", self.name), text: format!("order {number:.<length$}") }
    }

    fn send(&self, event: Event) -> Result<()> {
        self.dispatcher.send((self.queue, event)).map_err(|_| "the broker is gone".into())
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let heap = Heap::system()?;
    let memory = Usage::new(usage::Options { limit: 200_000, ..Default::default() }, &heap)?;
    let mut dispatcher = Dispatcher {
        group: Group::new(memory.clone(), &heap)?,
        history: History::with_window(Duration::from_secs(300), &history::Options::default(), &heap)?,
        start: Instant::now(),
        failed_reads: 0,
        redelivered: 0,
    };
    let (sender, inbox) = unbounded_channel();
    let mut add_queue = |name| -> Result<Client> {
        let queue = dispatcher.group.add_queue(Queue::default(), QueueOptions::default())?;
        Ok(Client { name, queue, usage: dispatcher.group.usage(queue)?.clone(), dispatcher: sender.clone() })
    };
    let books = add_queue("books")?;
    let games = add_queue("games")?;
    let tools = add_queue("tools")?;
    let queues = [books.queue, games.queue, tools.queue];
    drop(sender);

    // A broker spawns each of these. In one task, the first producer is sure to fill the memory and wait.
    let all = async { tokio::try_join!(books.run(), games.run(), tools.run(), dispatcher.run(inbox)) };
    tokio::time::timeout(Duration::from_secs(120), all).await??; // only turns a hang into a failure

    let Dispatcher { group, history, failed_reads, redelivered, .. } = dispatcher;
    for queue in queues {
        assert!(group.queue_stats(queue)?.totals.loaded > 0, "no backlog was read");
        assert_eq!(group.store(queue)?.journal.lock().await.rows.len(), 0, "rows left");
    }
    assert!(memory.stats().waits > 0, "nobody has waited for memory");
    assert_eq!(failed_reads, queues.len(), "failed reads");
    assert!(redelivered >= 5 * queues.len(), "only {redelivered} messages were redelivered");
    assert_eq!(history.duplicates(), 300, "duplicates");
    assert_eq!(memory.bytes(), 0, "bytes in use");
    println!("all orders delivered, {redelivered} of them twice; {} duplicates", history.duplicates());
    Ok(())
}

#[test]
fn runs() -> Result<()> {
    main()
}
