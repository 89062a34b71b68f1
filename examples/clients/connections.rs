//! The demo and the tests of `tokio_connections.rs`.

use crate::{Broker, PUBLISH_WINDOW, Result, read_line};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Only turns a hang into a failure.
const DEADLINE: Duration = Duration::from_secs(120);
const QUEUES: u64 = 10;
const MESSAGES: u64 = 400;

fn text_of(number: u64) -> String {
    format!("{number:0>500}")
}

struct Client<S>(BufReader<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    async fn new(socket: S, name: u64) -> Result<Self> {
        let mut client = Client(BufReader::new(socket));
        client.send(&name.to_string()).await?;
        Ok(client)
    }

    async fn send(&mut self, line: &str) -> Result {
        Ok(self.0.write_all(format!("{line}\n").as_bytes()).await?)
    }

    async fn publish(mut self, numbers: RangeInclusive<u64>) -> Result {
        for window in Vec::from_iter(numbers).chunks(PUBLISH_WINDOW) {
            for number in window {
                self.send(&format!("publish {}", text_of(*number))).await?;
            }
            for _ in window {
                assert_eq!(read_line(&mut self.0).await?, "Stored");
            }
        }
        Ok(())
    }

    /// Returns the sequence of the next delivery, and the number in its text.
    async fn receive(&mut self) -> Result<(u64, u64)> {
        let line = read_line(&mut self.0).await?;
        let (sequence, text) = line.split_once(' ').ok_or("expected a delivery")?;
        Ok((sequence.parse()?, text.parse()?))
    }
}

async fn connect(address: SocketAddr, name: u64) -> Result<Client<TcpStream>> {
    let socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    Client::new(socket, name).await
}

/// After every 100 messages, a new connection takes over while the old one is still open.
async fn consume(address: SocketAddr, name: u64) -> Result {
    let (mut acknowledged, mut old_clients) = (0, Vec::new());
    for goal in (100..=MESSAGES).step_by(100) {
        let mut client = connect(address, name).await?;
        client.send("subscribe").await?;
        // A new connection may begin with messages whose acknowledgements came too late.
        let mut expected = 1..=acknowledged + 1;
        while acknowledged < goal {
            let (sequence, number) = client.receive().await?;
            assert!(expected.contains(&number), "got {number}, expected {expected:?}");
            client.send(&format!("ack {sequence}")).await?;
            (acknowledged, expected) = (number, number + 1..=number + 1);
        }
        old_clients.push(client);
    }
    Ok(())
}

/// The first half of the messages exceeds the memory limit, so the consumers begin with a backlog.
pub async fn demo(address: SocketAddr, broker: &Broker) -> Result {
    let mut clients = JoinSet::new();
    for name in 0..QUEUES {
        timeout(DEADLINE, connect(address, name).await?.publish(1..=MESSAGES / 2)).await??;
    }
    for name in 0..QUEUES {
        clients.spawn(connect(address, name).await?.publish(MESSAGES / 2 + 1..=MESSAGES));
        clients.spawn(consume(address, name));
    }
    timeout(DEADLINE, clients.join_all()).await?.into_iter().collect::<Result>()?;
    let loaded = broker.with(|queues| Ok(queues.group.detailed_stats().loaded))?;
    assert!(loaded > 0, "no backlog was read");
    println!("{} messages delivered in order; {loaded} read from the database", QUEUES * MESSAGES);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::queues::{MEMORY_BYTES, PREFETCH, WRITE_BUDGET_BYTES};
    use crate::{
        Arc, Database, MAX_LINE_BYTES, Mutex, Queues, TcpListener, dispatch, listen, run_connection,
    };
    use tokio::io::{AsyncReadExt, DuplexStream, duplex};

    #[tokio::main(worker_threads = 4)]
    async fn run(test: impl AsyncFnOnce(&Broker, &Database) -> Result) -> Result {
        let database = Database::default();
        let (queues, written) = Queues::open(&database)?;
        let broker = Broker(Arc::new(Mutex::new(queues)));
        tokio::spawn(dispatch(broker.clone(), written));
        timeout(DEADLINE, test(&broker, &database)).await?
    }

    /// Connects through a pipe that buffers less than one message.
    async fn pipe(broker: &Broker) -> Result<Client<DuplexStream>> {
        pipe_to(broker, 0).await
    }

    async fn pipe_to(broker: &Broker, name: u64) -> Result<Client<DuplexStream>> {
        let (ours, theirs) = duplex(200);
        tokio::spawn(run_connection(broker.clone(), theirs));
        Client::new(ours, name).await
    }

    async fn until(is_done: impl Fn() -> bool) {
        while !is_done() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    #[test]
    fn the_demo_runs() -> Result {
        crate::main()
    }

    #[test]
    fn an_accept_error_does_not_end_the_server() -> Result {
        run(async |broker, _| {
            let listener = TcpListener::bind("127.0.0.1:0").await?;
            let mut error = Some(std::io::Error::other("too many open files"));
            let accept = async || match error.take() {
                Some(error) => Err(error),
                None => Ok(listener.accept().await?.0),
            };
            tokio::select! {
                _ = listen(broker.clone(), accept) => Err("the server has ended".into()),
                result = connect(listener.local_addr()?, 0).await?.publish(1..=1) => result,
            }
        })
    }

    #[test]
    fn concurrent_publishers_keep_their_order_through_failed_writes() -> Result {
        run(async |broker, database| {
            database.disk().faults = 3;
            let (mut next, mut publishers) = ([0, 100, 200, 300], JoinSet::new());
            for first in next {
                publishers.spawn(pipe(broker).await?.publish(first..=first + 99));
            }
            let mut consumer = pipe(broker).await?;
            consumer.send("subscribe auto-ack").await?;
            for count in 0..400 {
                database.disk().faults += u32::from(count % 40 == 0);
                let (_, number) = consumer.receive().await?;
                assert_eq!(number, next[number as usize / 100]);
                next[number as usize / 100] += 1;
            }
            publishers.join_all().await.into_iter().collect()
        })
    }

    #[test]
    fn acknowledgements_behind_a_blocked_publish_free_a_full_disk() -> Result {
        run(async |broker, database| {
            let budget = broker.with(|queues| Ok(queues.write_budget.clone()))?;
            database.disk().max_rows = Some(1);
            pipe(broker).await?.publish(1..=1).await?;
            let mut client = pipe(broker).await?;
            client.send("subscribe").await?;
            client.receive().await?;
            // The first of these is retried on the full disk and exhausts the budget, so the others wait.
            for _ in 0..PUBLISH_WINDOW {
                client.send(&format!("publish {}", ".".repeat(WRITE_BUDGET_BYTES as usize))).await?;
            }
            until(|| budget.stats().waiting > 0).await;
            client.send("ack 1").await?;
            while read_line(&mut client.0).await? != "Stored" {}
            Ok(())
        })
    }

    #[test]
    fn deletes_do_not_pile_up_behind_a_fast_consumer() -> Result {
        run(async |broker, database| {
            let window = PREFETCH as u64;
            pipe(broker).await?.publish(1..=2 * window).await?;
            database.disk().faults = u32::MAX; // the messages are cached, so only deletes fail
            let mut client = pipe(broker).await?;
            client.send("subscribe auto-ack").await?;
            for _ in 0..window {
                client.receive().await?;
            }
            let extra = timeout(Duration::from_millis(20), client.receive()).await;
            assert!(extra.is_err(), "{extra:?} was delivered beyond a window of pending deletes");
            database.disk().faults = 0;
            assert_eq!(client.receive().await?.1, window + 1);
            Ok(())
        })
    }

    #[test]
    fn traffic_does_not_cost_a_blocked_publish_its_place_in_line() -> Result {
        run(async |broker, database| {
            pipe(broker).await?.publish(1..=30).await?;
            let budget = broker.with(|queues| Ok(queues.write_budget.clone()))?;
            let _exhausted = budget.admit_owned(WRITE_BUDGET_BYTES).await?;
            let mut client = pipe(broker).await?;
            client.send("publish blocked").await?;
            until(|| budget.stats().waiting > 0).await;
            client.send("subscribe").await?;
            for _ in 0..30 {
                let (sequence, _) = client.receive().await?;
                client.send(&format!("ack {sequence}")).await?;
            }
            until(|| database.disk().rows() == 0).await;
            assert_eq!(budget.stats().waits, 0, "abandoned requests for the budget");
            Ok(())
        })
    }

    #[test]
    fn a_message_that_is_stuck_in_a_slow_socket_is_not_acknowledged() -> Result {
        run(async |broker, _| {
            pipe(broker).await?.publish(1..=30).await?;
            let (mut slow, mut next) = (pipe(broker).await?, pipe(broker).await?);
            slow.send("subscribe auto-ack").await?;
            slow.0.read_u8().await?; // the write has begun
            next.send("subscribe").await?;
            assert_eq!(next.receive().await?, (1, 1));
            Ok(())
        })
    }

    #[test]
    fn hung_consumers_do_not_keep_others_from_filling_their_windows() -> Result {
        run(async |broker, _| {
            let (window, mut hung) = (PREFETCH as u64, Vec::new());
            // Together, the windows hold twice the memory limit.
            for name in 0..2 * MEMORY_BYTES / (window * text_of(0).len() as u64) {
                pipe_to(broker, name).await?.publish(1..=window).await?;
                let mut client = pipe_to(broker, name).await?;
                client.send("subscribe").await?;
                for number in 1..=window {
                    assert_eq!(client.receive().await?, (number, number));
                }
                hung.push(client);
            }
            Ok(())
        })
    }

    #[test]
    fn a_released_message_survives_a_disconnect_and_is_deleted_after_its_ack() -> Result {
        run(async |broker, database| {
            broker.with(|queues| Ok(queues.release_percent = 0))?;
            pipe(broker).await?.publish(1..=2).await?;
            let receive_both = async || -> Result<_> {
                let mut client = pipe(broker).await?;
                client.send("subscribe").await?;
                assert_eq!(client.receive().await?, (1, 1));
                assert_eq!(client.receive().await?, (2, 2)); // so the first write has been reported
                Ok(client)
            };
            drop(receive_both().await?);
            let mut client = receive_both().await?;
            client.send("ack 1").await?;
            until(|| database.disk().rows() == 1).await;
            let loaded = broker.with(|queues| Ok(queues.group.detailed_stats().loaded))?;
            assert!(loaded > 0, "no body was released");
            Ok(())
        })
    }

    #[test]
    fn a_client_that_exceeds_its_limits_is_disconnected() -> Result {
        run(async |broker, database| {
            database.disk().max_rows = Some(0);
            for flood in ["publish x\n".repeat(3 * PUBLISH_WINDOW), "x".repeat(MAX_LINE_BYTES as usize)] {
                let mut client = pipe(broker).await?;
                _ = client.0.write_all(flood.as_bytes()).await;
                assert_eq!(client.0.read(&mut [0]).await?, 0);
            }
            Ok(())
        })
    }
}
