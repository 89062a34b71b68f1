//! A task for each TCP connection, on one owning group behind a mutex: `cargo run --example tokio_connections`.
//!
//! A client sends the name of its queue, and then lines: `publish TEXT`, `subscribe` or `ack SEQUENCE`. A new
//! subscriber takes the queue over. Each queue gets a backlog, one failed read and many takeovers.
#![allow(clippy::disallowed_types, reason = "a host has its own locks")]

use queuecore::Heap;
use queuecore::owning::{
    Group, MESSAGE_OVERHEAD_BYTES, Page, PullError, QueueId, QueueOptions, Store, Write,
};
use queuecore::usage::{Options, Usage};
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The lines that wait for a socket. The subscriber's credit bounds them.
type Outbox = UnboundedSender<String>;

/// The most messages that a subscriber has in flight.
const PREFETCH: usize = 20;
/// The dispatcher serves so many queues before it lets the connections have the lock.
const MAX_TURNS: usize = 8;

#[derive(Default)]
struct Queue {
    /// Stands in for your database. A slow one would defer its reads, and write outside the lock.
    rows: BTreeMap<u64, String>,
    has_failed_once: bool,
    last_sequence: u64,
    subscriber: Option<Outbox>,
    credit: usize,
}

impl Queue {
    fn belongs_to(&self, connection: &Outbox) -> bool {
        self.subscriber.as_ref().is_some_and(|subscriber| subscriber.same_channel(connection))
    }
}

fn size(text: &str) -> usize {
    size_of::<String>() + text.len() + MESSAGE_OVERHEAD_BYTES
}

impl Store for Queue {
    type Body = String;
    type Error = io::Error;

    fn read(&mut self, page: &mut Page<String, io::Error>) -> io::Result<()> {
        if !std::mem::replace(&mut self.has_failed_once, true) {
            return Err(io::Error::other("the disk is busy"));
        }
        for (sequence, text) in self.rows.range(page.range()) {
            if !page.add(*sequence, size(text), text.clone()) {
                break;
            }
        }
        Ok(())
    }
}

/// All that the mutex guards. No method waits.
struct Broker {
    group: Group<Queue>,
    names: HashMap<String, QueueId>,
    failed_reads: u64,
    redelivered: u64,
}

impl Broker {
    fn find_or_add(&mut self, name: String) -> Result<QueueId> {
        if let Some(queue) = self.names.get(&name) {
            return Ok(*queue);
        }
        let queue = self.group.add_queue(Queue::default(), QueueOptions::default())?;
        self.names.insert(name, queue);
        Ok(queue)
    }

    /// The sequence and the push share one lock, since pushes must be in order.
    fn publish(&mut self, queue: QueueId, text: &str) -> Result {
        let state = self.group.store_mut(queue)?;
        state.last_sequence += 1;
        let sequence = state.last_sequence;
        state.rows.insert(sequence, text.to_owned());
        if let Err(failed) = self.group.push(queue, sequence, size(text), text.to_owned(), Write::Committed) {
            self.group.store_mut(queue)?.rows.remove(&sequence);
            return Err(failed.into());
        }
        Ok(())
    }

    fn subscribe(&mut self, queue: QueueId, connection: &Outbox) -> Result {
        let state = self.group.store_mut(queue)?;
        (state.subscriber, state.credit) = (Some(connection.clone()), PREFETCH);
        self.group.requeue_all(queue)?;
        self.serve(queue)
    }

    /// Ignores a connection that has lost its queue: the new subscriber may have the same message in flight.
    fn ack(&mut self, queue: QueueId, connection: &Outbox, sequence: u64) -> Result {
        if !self.group.store(queue)?.belongs_to(connection) || self.group.ack(queue, sequence)?.is_none() {
            return Ok(());
        }
        let state = self.group.store_mut(queue)?;
        state.rows.remove(&sequence);
        state.credit += 1;
        self.serve(queue)
    }

    fn disconnect(&mut self, queue: QueueId, connection: &Outbox) -> Result {
        let state = self.group.store_mut(queue)?;
        if state.belongs_to(connection) {
            (state.subscriber, state.credit) = (None, 0);
            self.group.consumers_left(queue)?;
        }
        Ok(())
    }

    fn serve(&mut self, queue: QueueId) -> Result {
        let mut deliveries = match self.group.pull(queue, self.group.store(queue)?.credit) {
            Ok(deliveries) => deliveries,
            Err(PullError::Store(_)) => {
                // A broker logs the error. The queue is ready again within two ticks.
                self.failed_reads += 1;
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        while let Some(delivery) = deliveries.next() {
            self.redelivered += u64::from(delivery.redeliveries() > 0);
            let line = format!("{} {}\n", delivery.sequence(), delivery.body());
            let state = deliveries.store_mut();
            state.credit -= 1;
            if let Some(subscriber) = &state.subscriber {
                // If the connection has ended, its `disconnect` requeues the message.
                _ = subscriber.send(line);
            }
        }
        Ok(())
    }
}

#[derive(Clone)]
struct SharedBroker(Arc<Mutex<Broker>>);

impl SharedBroker {
    /// A closure cannot await, so no task sleeps with the lock.
    fn with<T>(&self, work: impl FnOnce(&mut Broker) -> Result<T>) -> Result<T> {
        work(&mut *self.0.lock().map_err(|_| "a task has panicked with the lock")?)
    }
}

/// Serves the ready queues, and ticks. It takes the future of `ready` under the lock, and awaits it outside.
async fn dispatch(broker: SharedBroker) -> Result {
    let mut timer = tokio::time::interval(Duration::from_millis(20));
    loop {
        let ready = broker.with(|broker| {
            for _ in 0..MAX_TURNS {
                let Some(queue) = broker.group.next_ready() else { break };
                broker.serve(queue)?;
            }
            Ok(broker.group.ready())
        })?;
        tokio::select! {
            () = ready => tokio::task::yield_now().await,
            _ = timer.tick() => broker.with(|broker| Ok(broker.group.tick()))?,
        }
    }
}

async fn accept(broker: SharedBroker, listener: TcpListener) -> Result {
    loop {
        // An error ends only that connection.
        tokio::spawn(run_connection(broker.clone(), listener.accept().await?.0));
    }
}

async fn run_connection(broker: SharedBroker, socket: TcpStream) -> Result {
    socket.set_nodelay(true)?;
    let (input, mut output) = socket.into_split();
    let mut lines = BufReader::new(input).lines();
    let name = lines.next_line().await?.ok_or("the client has named no queue")?;
    let queue = broker.with(|broker| broker.find_or_add(name))?;
    let (outbox, mut outgoing) = unbounded_channel::<String>();

    let session = async {
        loop {
            // It writes before it reads, so a client that does not read cannot fill its outbox.
            let line = tokio::select! {
                biased;
                Some(line) = outgoing.recv() => {
                    output.write_all(line.as_bytes()).await?;
                    continue;
                }
                line = lines.next_line() => line?,
            };
            let Some(line) = line else { return Ok(()) };
            broker.with(|broker| match line.split_once(' ').unwrap_or((&line, "")) {
                ("publish", text) => broker.publish(queue, text),
                ("subscribe", _) => broker.subscribe(queue, &outbox),
                ("ack", sequence) => broker.ack(queue, &outbox, sequence.parse()?),
                (command, _) => Err(format!("unknown command: {command}").into()),
            })?;
        }
    };
    let ended: Result = session.await;
    broker.with(|broker| broker.disconnect(queue, &outbox)).and(ended)
}

// ---- The clients

const QUEUES: u64 = 10;
const MESSAGES: u64 = 1000;

fn text_of(sequence: u64) -> String {
    format!("{sequence:.<500}")
}

async fn connect(address: SocketAddr, name: u64) -> Result<BufReader<TcpStream>> {
    let mut socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    socket.write_all(format!("{name}\n").as_bytes()).await?;
    Ok(BufReader::new(socket))
}

/// Returns when the broker has taken all messages, and has closed the connection.
async fn publish(address: SocketAddr, name: u64, sequences: impl Iterator<Item = u64>) -> Result {
    let mut socket = connect(address, name).await?;
    for sequence in sequences {
        socket.write_all(format!("publish {}\n", text_of(sequence)).as_bytes()).await?;
    }
    socket.shutdown().await?;
    socket.read_line(&mut String::new()).await?;
    Ok(())
}

/// After each 100 messages, a new connection takes over while the old one is still open.
async fn consume(address: SocketAddr, name: u64) -> Result {
    let (mut newest, mut old_sockets) = (0, Vec::new());
    for goal in (100..=MESSAGES).step_by(100) {
        let mut socket = connect(address, name).await?;
        socket.write_all(b"subscribe\n").await?;
        // A new connection may begin with messages whose acknowledgements came too late.
        let mut expected = 1..=newest + 1;
        while newest < goal {
            let mut line = String::new();
            socket.read_line(&mut line).await?;
            let (sequence, text) = line.trim_end().split_once(' ').ok_or("the connection has ended")?;
            let sequence: u64 = sequence.parse()?;
            assert!(expected.contains(&sequence), "got {sequence}, expected {expected:?}");
            assert_eq!(text, text_of(sequence));
            (newest, expected) = (newest.max(sequence), sequence + 1..=sequence + 1);
            if sequence < goal {
                socket.write_all(format!("ack {sequence}\n").as_bytes()).await?;
            }
        }
        old_sockets.push(socket);
    }
    Ok(())
}

/// The first half of the messages exceeds the limit, so the consumer begins with a backlog.
async fn run_client(address: SocketAddr, name: u64) -> Result {
    publish(address, name, 1..=MESSAGES / 2).await?;
    tokio::try_join!(publish(address, name, MESSAGES / 2 + 1..=MESSAGES), consume(address, name))?;
    Ok(())
}

#[tokio::main(worker_threads = 4)]
async fn main() -> Result {
    let memory = Usage::new(Options { limit: 200_000, ..Options::default() }, &Heap::default())?;
    let group = Group::new(memory, &Heap::default())?;
    let broker = Broker { group, names: HashMap::new(), failed_reads: 0, redelivered: 0 };
    let broker = SharedBroker(Arc::new(Mutex::new(broker)));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;

    let clients: JoinSet<_> = (0..QUEUES).map(|name| run_client(address, name)).collect();
    let deadline = Duration::from_secs(120); // only turns a hang into a failure
    tokio::select! {
        failed = dispatch(broker.clone()) => failed?,
        failed = accept(broker.clone(), listener) => failed?,
        results = tokio::time::timeout(deadline, clients.join_all()) => results?.into_iter().collect::<Result>()?,
    }

    broker.with(|broker| {
        assert!(broker.group.detailed_stats().loaded > 0, "no backlog was read");
        assert_eq!(broker.failed_reads, QUEUES, "failed reads");
        assert!(broker.redelivered >= QUEUES, "only {} messages were redelivered", broker.redelivered);
        println!("{} messages in order, and {} redeliveries", QUEUES * MESSAGES, broker.redelivered);
        Ok(())
    })
}

#[test]
fn runs() -> Result {
    main()
}
