//! Busy queues must not delay quiet ones through the writer, or fall behind their producers permanently.

use super::*;
use crate::store::{Insert, memory_size};
use rusqlite::Connection;

/// No commit succeeds until the result is dropped.
fn block_commits(data: &TempDir) -> Result<Connection> {
    let other = Connection::open(data.path().join("queues.db"))?;
    other.execute_batch("BEGIN IMMEDIATE")?;
    Ok(other)
}

/// Waits until there are at least so many deletes and they have stopped, and returns their number.
async fn deletes_at_pause(server: &Server, at_least: u64) -> u64 {
    let deletes = || server.broker().submitted().deletes;
    loop {
        let (before, ticks) = (deletes(), server.broker().stats().ticks);
        until(|| server.broker().stats().ticks > ticks + 20).await;
        if before >= at_least && deletes() == before {
            return before;
        }
    }
}

/// Returns a client whose pipe holds all of its messages, so that they are acknowledged without being read.
async fn drain(server: &Arc<Server>, queues: Range<u64>, prefetch: u64) -> Result<Client> {
    let mut client = Client::connect_with_buffer(server, 64 << 20).await?;
    for queue in queues {
        client.subscribe(&queue.to_string(), "auto", prefetch).await?;
    }
    Ok(client)
}

async fn publish_backlogs(server: &Arc<Server>, queues: u64, each: u64) -> Result {
    let mut producer = Client::connect(server).await?;
    for queue in 0..queues {
        producer.publish(&queue.to_string(), 0..each, 10).await?;
    }
    Ok(())
}

#[test]
fn draining_queues_leave_pending_deletes_for_a_quiet_one() -> Result {
    let data = TempDir::new()?;
    run_in(&data, "", async |server| {
        publish_backlogs(server, 16, 2000).await?;
        let mut quiet = Client::connect(server).await?;
        quiet.publish("quiet", 0..80, 300).await?;
        let outage = block_commits(&data)?;
        let _busy = drain(server, 0..16, 100).await?;
        let pending = deletes_at_pause(server, 15_000).await;
        assert!(pending <= 21_000 + 16 * 100, "{pending} deletes are pending");
        quiet.subscribe("quiet", "client", 1).await?;
        quiet.consume(0..80).await?;
        drop(outage);
        until(|| server.broker().submitted().deletes == 32_080).await;
        Ok(())
    })
}

#[test]
fn a_consumer_that_moves_between_queues_cannot_exceed_the_pending_deletes() -> Result {
    let data = TempDir::new()?;
    run_in(&data, "", async |server| {
        publish_backlogs(server, 22, 1001).await?;
        let outage = block_commits(&data)?;
        let mut client = Client::connect(server).await?;
        let mut hung = Client::connect(server).await?;
        for queue in 0..21 {
            hung.subscribe(&queue.to_string(), "client", 1).await?;
            hung.receive(0..1).await?;
            client.subscribe(&queue.to_string(), "client", 1000).await?;
            let messages = client.receive(1..1001).await?;
            let last = messages[999].header("ack").unwrap();
            client.write(&format!("ACK\nid:{last}\n\n\0UNSUBSCRIBE\nid:{queue}\n\n\0")).await?;
        }
        client.subscribe("21", "auto", 1000).await?;
        assert_eq!(deletes_at_pause(server, 21_000).await, 21_000);
        drop(outage);
        client.receive(0..1000).await.map(drop)
    })
}

/// The writer takes all that is waiting, so these two numbers decide whether a backlog shrinks.
#[test]
fn a_commit_can_have_more_deletes_than_inserts() -> Result {
    let data = TempDir::new()?;
    run_in(&data, "", async |server| {
        let most_inserts = server.write_budget.limit() / (memory_size(0) + size_of::<Insert>()) as u64;
        publish_backlogs(server, 1, 22_000).await?;
        let _outage = block_commits(&data)?;
        let _busy = drain(server, 0..1, 100).await?;
        let deletes = deletes_at_pause(server, 15_000).await;
        assert!(deletes > most_inserts * 11 / 10, "{deletes} deletes, and {most_inserts} inserts");
        Ok(())
    })
}
