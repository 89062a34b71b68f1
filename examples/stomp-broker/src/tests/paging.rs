//! Counts store reads.

use super::*;
use crate::broker::AckMode;

/// Stores a backlog in each queue, and stops the broker.
fn store_backlogs(backlogs: impl Iterator<Item = (String, u64)>) -> Result<TempDir> {
    let data = TempDir::new()?;
    run_in(&data, "", async |server| {
        let mut client = Client::connect(server).await?;
        for (queue, count) in backlogs {
            client.publish(&queue, 0..count, 1000).await?;
        }
        Ok(())
    })?;
    Ok(data)
}

fn reads(server: &Server) -> u64 {
    server.broker().stats().fetches
}

/// Without the read limit, the waiting reads reserve all memory, and the later ones get short pages.
#[test]
fn many_backlogs_are_read_in_whole_pages_after_a_restart() -> Result {
    const QUEUES: u64 = 500;
    let data = store_backlogs((0..QUEUES).map(|number| (number.to_string(), 20)))?;
    run_in(&data, "--memory-limit 32MiB", async |server| {
        {
            let mut broker = server.broker(); // all consumers arrive at once
            for number in 0..QUEUES {
                let (client, _) = broker.add_client();
                broker.subscribe(client, "0", &format!("/queue/{number}"), AckMode::Individual, 20)?;
            }
        }
        until(|| server.broker().stats().deliveries.delivered == QUEUES * 20).await;
        assert_eq!(reads(server), QUEUES, "one read for each backlog");
        Ok(())
    })
}

/// Without `release_body`, the hung consumers hold twice the memory limit.
#[test]
fn hung_consumers_do_not_shrink_the_pages_of_a_healthy_one() -> Result {
    let hung_queues = || (0..40).map(|number| format!("hung{number}"));
    let data = store_backlogs(hung_queues().map(|name| (name, 400)).chain([("healthy".into(), 5000)]))?;
    run_in(&data, "--memory-limit 8MiB", async |server| {
        let mut hung = Client::connect(server).await?;
        for queue in hung_queues() {
            hung.subscribe(&queue, "client", 400).await?;
            hung.receive(0..400).await?;
        }
        let (mut healthy, reads_before) = (Client::connect(server).await?, reads(server));
        healthy.subscribe("healthy", "client", 100).await?;
        healthy.consume(0..5000).await?;
        let pages = reads(server) - reads_before;
        assert!(pages <= 25, "{pages} reads for 5,000 messages");
        Ok(())
    })
}

#[test]
fn a_batch_above_the_memory_limit_completes_and_is_read_again_after_a_disconnect() -> Result {
    run("--memory-limit 1MiB", async |server| {
        Client::connect(server).await?.publish("a", 0..100, 30_000).await?;
        for _ in 0..2 {
            let mut consumer = Client::connect(server).await?;
            consumer.subscribe("a", "client", 100).await?;
            consumer.receive(0..100).await?;
            consumer.write("DISCONNECT\nreceipt:bye\n\n\0").await?;
            consumer.expect("RECEIPT").await?;
        }
        let loaded = server.broker().stats().loaded;
        assert!(loaded > 100, "only {loaded} messages were read, so no body was released");
        Ok(())
    })
}

#[test]
fn a_redelivery_causes_no_read_without_memory_pressure() -> Result {
    run("", async |server| {
        let mut client = Client::connect(server).await?;
        client.subscribe("a", "client", 1).await?;
        Client::connect(server).await?.publish("a", 0..1, 10).await?;
        let first = client.expect("MESSAGE").await?;
        client.write(&format!("NACK\nid:{}\n\n\0", first.header("ack").unwrap())).await?;
        let second = client.expect("MESSAGE").await?;
        assert_eq!([first.header("redelivered"), second.header("redelivered")], [None, Some("true")]);
        assert_eq!(reads(server), 0);
        Ok(())
    })
}
