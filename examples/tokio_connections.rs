//! A task per TCP connection, with the queues behind a mutex: `cargo run --example tokio_connections --features async`.
//!
//! A client sends the name of its queue, and then lines: `publish TEXT`, `subscribe`, `subscribe auto-ack` or
//! `ack SEQUENCE`. The broker answers each publish, in order, with `Stored` or `Rejected`, and delivers `SEQUENCE TEXT`.
//! `common/queues.rs` has the read and write paths, and `clients/connections.rs` has the demo and the tests.
#![allow(clippy::disallowed_types, reason = "a broker has its own locks")]

#[path = "clients/connections.rs"]
mod clients;
mod common;

use common::database::Database;
use common::queues::{PREFETCH, Queues, Written, outcome};
use common::{Body, Result, size};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

/// The most unanswered publishes that a client may have. With `MAX_LINE_BYTES`, it bounds what a connection buffers, so
/// the broker never has to stop reading a socket that also carries acknowledgements.
const PUBLISH_WINDOW: usize = 16;
const MAX_LINE_BYTES: u64 = 32_768;
/// The dispatcher serves this many queues before it lets the connections have the lock.
const MAX_TURNS: usize = 8;

#[derive(Clone)]
struct Broker(Arc<Mutex<Queues>>);

impl Broker {
    /// A closure cannot await, so no task sleeps while it holds the lock.
    fn with<T>(&self, work: impl FnOnce(&mut Queues) -> Result<T>) -> Result<T> {
        work(&mut *self.0.lock().map_err(|_| "a task has panicked with the lock")?)
    }
}

async fn dispatch(broker: Broker, mut written: Written) -> Result {
    let mut timer = tokio::time::interval(Duration::from_millis(10));
    // [dispatch]
    loop {
        let ready = broker.with(|queues| {
            for _ in 0..MAX_TURNS {
                let Some(queue) = queues.group.next_ready() else { break };
                queues.serve(queue)?;
            }
            Ok(queues.group.ready())
        })?;
        tokio::select! {
            () = ready => tokio::task::yield_now().await,
            _ = timer.tick() => broker.with(|queues| Ok(queues.group.tick()))?,
            write = written.inserts.recv() => {
                let (insert, result) = write.ok_or("the writer has panicked")?;
                broker.with(|queues| queues.finish_write(insert, result))?;
            }
            queue = written.deletes.recv() => {
                let queue = queue.ok_or("the writer has panicked")?;
                broker.with(|queues| queues.finish_delete(queue))?;
            }
        }
    }
    // [dispatch]
}

async fn listen(broker: Broker, mut accept: impl AsyncFnMut() -> io::Result<TcpStream>) -> Result {
    loop {
        match accept().await.and_then(|socket| socket.set_nodelay(true).map(|()| socket)) {
            Ok(socket) => drop(tokio::spawn(run_connection(broker.clone(), socket))),
            Err(error) => {
                // The process may be out of file descriptors, so give other connections time to close.
                eprintln!("cannot accept a connection: {error}");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn read_line(input: &mut BufReader<impl AsyncRead + Unpin>) -> Result<String> {
    let mut line = String::new();
    input.take(MAX_LINE_BYTES).read_line(&mut line).await?;
    Ok(line.strip_suffix('\n').ok_or("the connection has closed, or a line is too long")?.to_owned())
}

/// Runs four loops concurrently, so that one of them can wait without stopping the others.
async fn run_connection(broker: Broker, socket: impl AsyncRead + AsyncWrite) -> Result {
    let (input, output) = tokio::io::split(socket);
    let (mut input, output) = (BufReader::new(input), tokio::sync::Mutex::new(output));
    let name = read_line(&mut input).await?;
    let queue = broker.with(|queues| queues.find_or_add(&name))?;
    let write_budget = broker.with(|queues| Ok(queues.write_budget.clone()))?;
    let (to_publish, mut publishes) = mpsc::channel::<Body>(PUBLISH_WINDOW);
    let (to_confirm, mut confirmations) = mpsc::channel(PUBLISH_WINDOW);
    let (outbox, mut deliveries) = mpsc::channel(PREFETCH);
    let is_auto_ack = AtomicBool::new(false);

    let read = async {
        while let Ok(line) = read_line(&mut input).await {
            match line.split_once(' ').unwrap_or((&line, "")) {
                ("publish", text) => to_publish.try_send(text.into())?, // fails beyond the client's window
                ("subscribe", mode @ ("" | "auto-ack")) => {
                    is_auto_ack.store(mode == "auto-ack", Relaxed);
                    broker.with(|queues| queues.subscribe(queue, &outbox))?;
                }
                ("ack", sequence) => {
                    _ = broker.with(|queues| queues.ack(queue, &outbox, sequence.parse()?))?
                }
                _ => return Err(format!("unknown command: {line}").into()),
            }
        }
        Ok(())
    };
    let publish = async {
        while let Some(body) = publishes.recv().await {
            // Await this future to completion. Recreated in a `select!` loop, it would keep losing its place in line.
            let budget = write_budget.admit_owned(size(&body) as u64).await?;
            to_confirm.send(broker.with(|queues| queues.publish(queue, body, budget))?).await?;
        }
        Ok(())
    };
    let confirm = async {
        while let Some(confirmation) = confirmations.recv().await {
            let line = format!("{:?}\n", outcome(confirmation).await?);
            output.lock().await.write_all(line.as_bytes()).await?;
        }
        Ok(())
    };
    let deliver = async {
        while let Some((sequence, body)) = deliveries.recv().await {
            output.lock().await.write_all(format!("{sequence} {body}\n").as_bytes()).await?;
            // Acknowledge only after the write, so that messages for a slow socket still count against the memory limit.
            if is_auto_ack.load(Relaxed) {
                broker.with(|queues| queues.ack(queue, &outbox, sequence))?;
            } else {
                broker.with(|queues| Ok(queues.on_sent(queue, sequence)))?;
            }
            broker.with(|queues| queues.serve(queue))?;
        }
        Ok(())
    };
    let result: Result = tokio::select! {
        result = read => result,
        result = publish => result,
        result = confirm => result,
        result = deliver => result,
    };
    broker.with(|queues| queues.unsubscribe(queue, &outbox)).and(result)
}

#[tokio::main(worker_threads = 4)]
async fn main() -> Result {
    let (queues, written) = Queues::open(&Database::default())?;
    let broker = Broker(Arc::new(Mutex::new(queues)));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    tokio::select! {
        result = dispatch(broker.clone(), written) => result,
        result = listen(broker.clone(), async || Ok(listener.accept().await?.0)) => result,
        result = clients::demo(listener.local_addr()?, &broker) => result,
    }
}
