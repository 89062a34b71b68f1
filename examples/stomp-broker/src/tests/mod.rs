//! Tests that need the broker's internals, or pipes with less buffering than TCP. The black-box tests are in `tests/`.

mod backpressure;
mod busy_neighbours;
#[path = "../../../../tests/common/mod.rs"]
pub mod common;
mod deduplication;
mod paging;
mod removal;
mod retries;

use crate::options::Options;
use crate::peer::Peer;
use crate::server::Server;
use crate::stomp::{Decoder, Frame, Version};
use crate::store::{Commits, Store};
use crate::{Result, connection};
use bytes::BytesMut;
use clap::Parser;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::time::{sleep, timeout};

/// Only turns a hang into a failure.
const DEADLINE: Duration = Duration::from_secs(120);

fn options(data: &TempDir, arguments: &str) -> Options {
    let directory = data.path().to_str().unwrap();
    Options::parse_from(["stomp-broker", "--data", directory].into_iter().chain(arguments.split_whitespace()))
}

fn open(data: &TempDir, arguments: &str) -> Result<(Arc<Server>, Commits)> {
    Server::open(options(data, arguments), Store::open(&options(data, arguments))?)
}

/// Runs a broker on several threads, so that the library's futures are also woken across threads.
fn run_in(data: &TempDir, arguments: &str, test: impl AsyncFnOnce(&Arc<Server>) -> Result) -> Result {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(4).enable_all().build()?;
    let (server, mut commits) = open(data, arguments)?;
    let result = runtime.block_on(async {
        tokio::select! {
            result = server.dispatch(&mut commits) => result,
            result = timeout(DEADLINE, test(&server)) => result?,
        }
    });
    assert_eq!(server.broker().missing_messages(), 0);
    drop((runtime, server));
    while commits.blocking_recv().is_some() {} // until the writer has closed the store
    result
}

fn run(arguments: &str, test: impl AsyncFnOnce(&Arc<Server>) -> Result) -> Result {
    run_in(&TempDir::new()?, arguments, test)
}

async fn until(is_done: impl Fn() -> bool) {
    while !is_done() {
        sleep(Duration::from_millis(1)).await;
    }
}

/// A SEND with a receipt, whose body is its number.
fn send_frame(queue: &str, number: u64, size: usize, more_headers: &str) -> String {
    let padding = "0".repeat(size - 10);
    format!("SEND\ndestination:/queue/{queue}\nreceipt:{number}\n{more_headers}\n{padding}{number:010}\0")
}

fn number_of(message: &Frame) -> u64 {
    str::from_utf8(&message.body).unwrap().parse().unwrap()
}

struct Client {
    socket: DuplexStream,
    decoder: Decoder,
    input: BytesMut,
}

impl Client {
    async fn connect(server: &Arc<Server>) -> Result<Client> {
        Client::connect_with_buffer(server, 1 << 20).await
    }

    async fn connect_with_buffer(server: &Arc<Server>, bytes: usize) -> Result<Client> {
        let (ours, theirs) = duplex(bytes);
        tokio::spawn(connection::run(server.clone(), theirs, Peer::default()));
        Client::start(ours).await
    }

    async fn start(socket: DuplexStream) -> Result<Client> {
        let mut client = Client { socket, decoder: Decoder::new(usize::MAX), input: BytesMut::new() };
        client.write("CONNECT\naccept-version:1.2\n\n\0").await?;
        client.expect("CONNECTED").await?;
        Ok(client)
    }

    async fn write(&mut self, frames: &str) -> Result {
        Ok(self.socket.write_all(frames.as_bytes()).await?)
    }

    async fn expect(&mut self, command: &str) -> Result<Frame> {
        let frame = self.next().await?;
        assert_eq!(frame.command, command, "with the headers {:?}", frame.headers);
        Ok(frame)
    }

    async fn next(&mut self) -> Result<Frame> {
        loop {
            if let Some(frame) = self.decoder.decode(&mut self.input, Version::V1_2)? {
                return Ok(frame);
            }
            self.input.reserve(1 << 16);
            assert_ne!(
                self.socket.read_buf(&mut self.input).await?,
                0,
                "the broker has closed the connection"
            );
        }
    }

    async fn publish(&mut self, queue: &str, numbers: Range<u64>, size: usize) -> Result {
        for window in Vec::from_iter(numbers).chunks(1000) {
            for number in window {
                self.write(&send_frame(queue, *number, size, "")).await?;
            }
            for number in window {
                assert_eq!(self.expect("RECEIPT").await?.header("receipt-id"), Some(&*number.to_string()));
            }
        }
        Ok(())
    }

    async fn subscribe(&mut self, queue: &str, mode: &str, prefetch: u64) -> Result {
        let headers =
            format!("id:{queue}\ndestination:/queue/{queue}\nack:{mode}\nprefetch-count:{prefetch}");
        self.write(&format!("SUBSCRIBE\n{headers}\n\n\0")).await
    }

    async fn ack(&mut self, message: &Frame) -> Result {
        self.write(&format!("ACK\nid:{}\n\n\0", message.header("ack").unwrap())).await
    }

    /// Expects these messages, and returns them unacknowledged.
    async fn receive(&mut self, numbers: Range<u64>) -> Result<Vec<Frame>> {
        let mut messages = Vec::new();
        for number in numbers {
            let message = self.expect("MESSAGE").await?;
            assert_eq!(number_of(&message), number);
            messages.push(message);
        }
        Ok(messages)
    }

    async fn consume(&mut self, numbers: Range<u64>) -> Result {
        for number in numbers {
            let messages = self.receive(number..number + 1).await?;
            self.ack(&messages[0]).await?;
        }
        Ok(())
    }
}
