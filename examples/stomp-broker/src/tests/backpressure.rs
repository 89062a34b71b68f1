//! How connections use the library's futures and their own limits.

use super::*;
use tokio::task::JoinSet;

const SMALL_DISK: &str = "--disk-limit 1MiB";
/// Producers can store five such messages on that disk.
const LARGE: usize = 90_000;

#[test]
fn traffic_and_probes_do_not_cost_a_paused_send_its_place_in_line() -> Result {
    run("--max-connections 1", async |server| {
        let mut client = Client::connect(server).await?;
        client.publish("input", 0..30, 10).await?;
        let exhausted = server.write_budget.admit_owned(server.write_budget.limit()).await?;
        client.subscribe("input", "auto", 1).await?;
        client.write(&send_frame("output", 0, 10, "")).await?;
        client.receive(0..30).await?;
        assert_eq!(client.socket.read_u16().await?.to_be_bytes(), *b"\n\n", "two probes");
        assert_eq!(server.write_budget.stats().waits, 0, "abandoned requests for the budget");
        drop(exhausted);
        client.expect("RECEIPT").await.map(drop)
    })
}

#[test]
fn a_client_that_leaves_during_a_pause_leaks_neither_its_request_nor_its_quota() -> Result {
    run(&format!("{SMALL_DISK} --max-connections 1"), async |server| {
        let exhausted = server.write_budget.admit_owned(server.write_budget.limit()).await?;
        let mut client = Client::connect(server).await?;
        client.write(&send_frame("a", 0, LARGE, "")).await?;
        until(|| server.write_budget.stats().waiting == 1).await;
        drop(client);
        until(|| server.write_budget.stats().waiting == 0).await;
        until(|| server.connection_slots.available_permits() == 1).await;
        drop(exhausted);
        Client::connect(server).await?.publish("a", 0..5, LARGE).await?;
        assert_eq!(server.write_budget.bytes(), 0);
        Ok(())
    })
}

#[test]
fn a_client_that_leaves_before_or_just_after_its_grant_can_resend() -> Result {
    run("--max-connections 1", async |server| {
        for number in 0..2 {
            let frame = send_frame("a", number, 10, &format!("deduplication-id:{number}\n"));
            let mut exhausted = Some(server.write_budget.admit_owned(server.write_budget.limit()).await?);
            let mut client = Client::connect(server).await?;
            client.write(&frame).await?;
            until(|| server.write_budget.stats().waiting == 1).await;
            drop((exhausted.take_if(|_| number == 1), client));
            until(|| server.connection_slots.available_permits() == 1).await;
            drop(exhausted);
            let mut client = Client::connect(server).await?;
            for _ in 0..2 {
                client.write(&frame).await?;
                client.expect("RECEIPT").await?;
            }
            drop(client);
            until(|| server.connection_slots.available_permits() == 1).await;
        }
        let mut client = Client::connect(server).await?;
        client.publish("a", 2..3, 10).await?;
        client.subscribe("a", "client", 10).await?;
        client.consume(0..3).await
    })
}

#[test]
fn a_retry_does_not_wait_for_room_while_its_window_runs_out() -> Result {
    run("", async |server| {
        let (mut client, frame) =
            (Client::connect(server).await?, send_frame("a", 0, 10, "deduplication-id:x\n"));
        client.write(&frame).await?;
        client.expect("RECEIPT").await?;
        let _exhausted = server.write_budget.admit_owned(server.write_budget.limit()).await?;
        client.write(&frame).await?;
        client.expect("RECEIPT").await.map(drop)
    })
}

#[test]
fn a_paused_copy_is_confirmed_once_another_copy_is_stored() -> Result {
    run(SMALL_DISK, async |server| {
        let (mut producer, mut worker) = (Client::connect(server).await?, Client::connect(server).await?);
        producer.publish("jobs", 0..5, LARGE).await?;
        let frame = send_frame("results", 0, LARGE, "deduplication-id:x\n");
        producer.write(&frame).await?;
        until(|| server.disk.waiting_producers() == 1).await;
        worker.subscribe("jobs", "client", 1).await?;
        worker.receive(0..1).await?;
        worker.write(&frame).await?;
        worker.expect("RECEIPT").await?;
        producer.expect("RECEIPT").await.map(drop)
    })
}

#[test]
fn acks_behind_a_paused_send_free_a_full_store() -> Result {
    run(SMALL_DISK, async |server| {
        let (mut producer, mut client) = (Client::connect(server).await?, Client::connect(server).await?);
        let mut first_owner = Client::connect(server).await?;
        producer.publish("a", 0..5, LARGE).await?;
        first_owner.subscribe("a", "client", 5).await?;
        first_owner.receive(0..5).await?;
        client.subscribe("a", "client", 5).await?;
        client.write(&send_frame("b", 0, LARGE, "")).await?;
        until(|| server.disk.waiting_producers() == 1).await;

        drop(first_owner); // the paused client now gets the only messages that can make room
        let (mut messages, mut is_confirmed) = (Vec::new(), false);
        while messages.len() < 5 || !is_confirmed {
            match client.next().await? {
                frame if frame.command == "MESSAGE" => messages.push(frame),
                frame => is_confirmed = frame.command == "RECEIPT",
            }
        }
        client.ack(&messages[4]).await?;
        producer.publish("a", 5..9, LARGE).await
    })
}

#[test]
fn an_auto_ack_message_that_is_stuck_in_a_slow_socket_is_not_lost() -> Result {
    run("", async |server| {
        Client::connect(server).await?.publish("a", 0..3, 1000).await?;
        let mut slow = Client::connect_with_buffer(server, 200).await?;
        slow.subscribe("a", "auto", 10).await?;
        slow.socket.read_u8().await?; // the write has begun
        drop(slow);
        let mut next = Client::connect(server).await?;
        next.subscribe("a", "auto", 10).await?;
        next.receive(0..3).await.map(drop)
    })
}

#[test]
fn one_backlog_does_not_starve_the_other_subscriptions_of_its_connection() -> Result {
    run("", async |server| {
        let (mut client, names) = (Client::connect_with_buffer(server, 1000).await?, ["a", "b", "c"]);
        for name in names {
            Client::connect(server).await?.publish(name, 0..100, LARGE).await?;
            client.subscribe(name, "client", 100).await?;
        }
        let mut unserved = Vec::from(names);
        for _ in 0..50 {
            let message = client.expect("MESSAGE").await?;
            unserved.retain(|name| message.header("subscription") != Some(name));
        }
        assert_eq!(unserved, [""; 0]);
        Ok(())
    })
}

#[test]
fn receipts_for_a_client_that_does_not_read_do_not_pile_up() -> Result {
    run("", async |server| {
        let mut client = Client::connect_with_buffer(server, 1000).await?;
        let frame = format!("ACK\nid:1\nreceipt:{:01000}\n\n\0", 0);
        client.write(&frame.repeat(100)).await?;
        let sent = timeout(Duration::from_millis(300), client.write(&frame.repeat(900))).await;
        assert!(sent.is_err(), "the broker has buffered a megabyte of receipts");
        Ok(())
    })
}

#[test]
fn concurrent_producers_keep_their_order_under_backpressure() -> Result {
    run("--memory-limit 1MiB --disk-limit 1MiB", async |server| {
        let (mut next, mut producers) = ([0, 1000, 2000, 3000], JoinSet::new());
        for first in next {
            let mut producer = Client::connect(server).await?;
            producers.spawn(async move { producer.publish("a", first..first + 1000, 2000).await });
        }
        let mut consumer = Client::connect(server).await?;
        consumer.subscribe("a", "auto", 10).await?;
        for _ in 0..4000 {
            let number = number_of(&consumer.expect("MESSAGE").await?);
            assert_eq!(number, next[number as usize / 1000]);
            next[number as usize / 1000] += 1;
        }
        producers.join_all().await.into_iter().collect()
    })
}

#[test]
fn an_accept_error_does_not_end_the_server() -> Result {
    run("", async |server| {
        let (ours, theirs) = duplex(1000);
        let mut results =
            [Err(std::io::Error::other("too many open files")), Ok((theirs, Peer::default()))].into_iter();
        let accept = async || match results.next() {
            Some(result) => result,
            None => std::future::pending().await,
        };
        tokio::select! {
            () = server.listen(accept) => Err("the server has ended".into()),
            client = Client::start(ours) => client.map(drop),
        }
    })
}
