//! How SENDs wait at `--max-ids`, and how the deduplicator's answers become receipts.

use super::*;
use queuecore::dedup::{Stats, Write};

/// Producers can store five such messages under a disk limit of 1 MiB.
const LARGE: usize = 90_000;

fn send_with_id(number: u64, size: usize) -> String {
    send_frame("a", number, size, &format!("deduplication-id:{number}\n"))
}

fn stats(server: &Server) -> Stats {
    server.broker().deduplicator().stats()
}

/// Blocks all commits until the result is dropped.
fn lock_store(server: &Server) -> Result<rusqlite::Connection> {
    let database = rusqlite::Connection::open(server.options.data.join("queues.db"))?;
    database.execute_batch("BEGIN IMMEDIATE")?;
    Ok(database)
}

/// Takes the room of one ID, until the write is rejected. It stands for an ID that expires when the test says so.
fn occupy_room(server: &Server, key: u8) -> Result<Write> {
    let mut broker = server.broker();
    let publish = broker.deduplicator().arrive(Some([key; 16]), u64::MAX, 0)?;
    Ok(broker.deduplicator().begin_write(publish)?.unwrap())
}

fn free_room(server: &Server, write: Write) -> Result {
    let mut broker = server.broker();
    broker.deduplicator().reject(write)?;
    broker.deduplicator().next_answer();
    Ok(())
}

#[test]
fn a_client_that_leaves_while_it_waits_for_id_room_leaks_nothing() -> Result {
    run("--max-ids 1 --max-connections 1", async |server| {
        let occupied = occupy_room(server, 1)?;
        let mut client = Client::connect(server).await?;
        client.write(&send_with_id(0, 10)).await?;
        until(|| server.id_waiters.count() == 1).await;
        drop(client);
        until(|| server.connection_slots.available_permits() == 1).await;
        free_room(server, occupied)?;
        assert_eq!(server.paused_producers(), 0);
        assert_eq!(stats(server).unanswered, 0);
        assert_eq!(server.disk.bytes(), 0);
        assert_eq!(server.write_budget.bytes(), 0);
        let mut client = Client::connect(server).await?;
        client.write(&send_with_id(0, 10)).await?;
        client.expect("RECEIPT").await?;
        assert_eq!(server.broker().backlog(), 1);
        Ok(())
    })
}

#[test]
fn a_worker_that_loses_its_id_room_keeps_neither_quota_nor_budget_nor_debt() -> Result {
    run("--max-ids 1 --disk-limit 1MiB", async |server| {
        let mut worker = Client::connect(server).await?;
        worker.publish("jobs", 0..5, LARGE).await?;
        worker.subscribe("jobs", "client", 1).await?;
        worker.receive(0..1).await?;
        let stored_bytes = server.disk.bytes();
        let exhausted = server.write_budget.admit_owned(server.write_budget.limit()).await?;
        worker.write(&send_with_id(0, LARGE)).await?; // it can borrow for one such result
        until(|| server.write_budget.stats().waiting == 1).await;
        let occupied = occupy_room(server, 1)?;
        drop(exhausted);
        until(|| server.id_waiters.count() == 1).await;
        assert_eq!(server.disk.bytes(), stored_bytes);
        assert_eq!(server.write_budget.bytes(), 0);
        free_room(server, occupied)?;
        worker.expect("RECEIPT").await.map(drop)
    })
}

#[test]
fn one_producer_does_not_take_all_the_id_room() -> Result {
    run("--max-ids 8", async |server| {
        let occupied = (1..=8).map(|key| occupy_room(server, key)).collect::<Result<Vec<_>>>()?;
        let mut producers = Vec::new();
        for first in 0..8 {
            let mut producer = Client::connect(server).await?;
            producer.write(&(send_with_id(first, 10) + &send_with_id(100 + first, 10))).await?;
            producers.push(producer);
        }
        let mut consumer = Client::connect(server).await?;
        consumer.subscribe("a", "auto", 10).await?;
        for write in occupied {
            until(|| server.id_waiters.count() == 8).await;
            free_room(server, write)?;
            let number = number_of(&consumer.expect("MESSAGE").await?);
            assert!(number < 100, "message {number} has overtaken another producer's first");
        }
        Ok(())
    })
}

#[test]
fn a_send_that_waits_for_id_room_is_confirmed_once_its_copy_is_stored() -> Result {
    run("--max-ids 1", async |server| {
        let mut clients = [Client::connect(server).await?, Client::connect(server).await?];
        let occupied = occupy_room(server, 1)?;
        for client in &mut clients {
            client.write(&send_with_id(0, 10)).await?;
        }
        until(|| server.id_waiters.count() == 2).await;
        free_room(server, occupied)?;
        for client in &mut clients {
            client.expect("RECEIPT").await?;
        }
        assert_eq!(server.broker().backlog(), 1);
        Ok(())
    })
}

#[test]
fn copies_of_a_pending_write_do_not_pile_up() -> Result {
    run("", async |server| {
        const COUNT: usize = 10_000;
        let (mut client, outage) = (Client::connect(server).await?, lock_store(server)?);
        client.write(&"SEND\ndestination:/queue/a\ndeduplication-id:x\n\n\0".repeat(COUNT)).await?;
        client.write("DISCONNECT\nreceipt:0\n\n\0").await?;
        until(|| stats(server).unanswered > 1000).await;
        sleep(Duration::from_millis(200)).await; // a slow machine can hide a failure, but cannot cause one
        let unanswered = stats(server).unanswered;
        assert!(unanswered < 2000, "{unanswered} copies are waiting");
        drop(outage);
        client.expect("RECEIPT").await?;
        assert_eq!(stats(server).duplicates, COUNT as u64 - 1);
        Ok(())
    })
}

#[test]
fn a_refused_copy_gets_an_error_instead_of_a_receipt() -> Result {
    run("", async |server| {
        let mut client = Client::connect(server).await?;
        let key = server.broker().deduplicator().key_of(b"/queue/a", b"", b"0", b"");
        while stats(server).refused == 0 {
            let mut broker = server.broker();
            let publish = broker.deduplicator().arrive(key, u64::MAX, 0)?;
            _ = broker.deduplicator().begin_write(publish)?; // the first write never ends
            broker.deduplicator().next_answer();
        }
        client.write(&send_with_id(0, 10)).await?;
        assert_eq!(client.expect("ERROR").await?.header("receipt-id"), Some("0"));
        Ok(())
    })
}

#[test]
fn the_write_of_a_client_that_has_left_does_not_confirm_a_send_of_its_successor() -> Result {
    run("--max-connections 1", async |server| {
        let (mut client, outage) = (Client::connect(server).await?, lock_store(server)?);
        client.write(&send_frame("a", 0, 10, "")).await?;
        until(|| stats(server).pending_writes == 1).await;
        let exhausted = server.write_budget.admit_owned(server.write_budget.limit()).await?;
        client.write(&send_frame("a", 1, 10, "")).await?;
        drop(client); // a probe of the paused SEND notices that
        until(|| server.connection_slots.available_permits() == 1).await;

        let mut successor = Client::connect(server).await?;
        successor.write(&send_frame("a", 2, 10, "")).await?;
        until(|| server.write_budget.stats().waiting == 1).await;
        drop(outage);
        until(|| stats(server).pending_writes == 0).await;
        assert!(!server.broker().is_arrival_confirmed(0.into()));
        drop(exhausted);
        successor.expect("RECEIPT").await?;
        assert_eq!(server.broker().backlog(), 2);
        Ok(())
    })
}

#[test]
fn a_send_that_fails_does_not_block_its_retry() -> Result {
    run("--max-queues 1", async |server| {
        Client::connect(server).await?.publish("other", 0..1, 10).await?;
        for _ in 0..2 {
            let mut client = Client::connect(server).await?;
            client.write(&send_with_id(0, 10)).await?;
            client.expect("ERROR").await?;
            assert_eq!(stats(server).pending_writes, 0);
        }
        Ok(())
    })
}
