//! Counts store reads.

use super::*;
use crate::broker::{AckMode, SubscriptionName};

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

async fn drain_healthy_queue(server: &Arc<Server>, messages: u64, max_reads: u64) -> Result {
    let (mut healthy, reads_before) = (Client::connect(server).await?, reads(server));
    healthy.subscribe("healthy", "client", 100).await?;
    healthy.consume(0..messages).await?;
    let pages = reads(server) - reads_before;
    assert!(pages <= max_reads, "{pages} reads for {messages} messages, instead of at most {max_reads}");
    Ok(())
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
                let (name, queue) = (SubscriptionName::Id("0".into()), format!("/queue/{number}"));
                broker.subscribe(client, name, &queue, AckMode::Individual, 20, Version::V1_2)?;
            }
        }
        until(|| server.broker().stats().deliveries.delivered == QUEUES * 20).await;
        assert_eq!(reads(server), QUEUES, "one read for each backlog");
        Ok(())
    })
}

/// Without `sent`, the hung consumers hold twice the memory limit.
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
        drain_healthy_queue(server, 5000, 25).await
    })
}

/// Here, the hung consumers hold little, but their queues have cached pages. Only their low weights keep those small.
#[test]
fn the_backlogs_of_hung_consumers_do_not_shrink_the_pages_of_a_healthy_one() -> Result {
    let hung_queues = || (0..20).map(|number| format!("hung{number}"));
    let data = store_backlogs(hung_queues().map(|name| (name, 1500)).chain([("healthy".into(), 20_000)]))?;
    run_in(&data, "--memory-limit 8MiB", async |server| {
        let mut hung = Client::connect(server).await?;
        for queue in hung_queues() {
            hung.subscribe(&queue, "client", 100).await?;
            hung.receive(0..100).await?;
        }
        drain_healthy_queue(server, 20_000, 30).await
    })
}

fn memory(server: &Server) -> u64 {
    server.memory.bytes() as u64
}

#[test]
fn bodies_that_were_sent_before_memory_ran_short_are_released_later() -> Result {
    run("--memory-limit 8MiB", async |server| {
        let (mut hung, mut producer) = (Client::connect(server).await?, Client::connect(server).await?);
        hung.subscribe("hung", "client", 30).await?;
        for number in 0..30 {
            producer.publish("hung", number..number + 1, 100_000).await?;
            hung.receive(number..number + 1).await?;
        }
        let ticks = server.broker().stats().ticks;
        until(|| server.broker().stats().ticks > ticks + 200).await;
        assert!(memory(server) > 3_000_000, "without pressure, only {} bytes were kept", memory(server));

        let _pressure = server.memory.try_acquire_owned(2 << 20)?;
        until(|| memory(server) < (2 << 20) + 100_000).await;
        drop(hung);
        producer.subscribe("hung", "client", 30).await?;
        producer.consume(0..30).await
    })
}

/// Each worker leaves while its pull waits for a page, so no release ends the credit of that pull.
#[test]
fn the_credit_of_a_worker_that_has_left_does_not_protect_the_caches_of_hung_consumers() -> Result {
    let data = store_backlogs([("healthy".into(), 20_000)].into_iter())?;
    let shared_queues = Vec::from_iter((0..100).map(|number| format!("shared{number}")));
    run_in(&data, "", async |server| {
        let mut producer = Client::connect(server).await?;
        for queue in &shared_queues {
            producer.publish(queue, 0..60, 20_000).await?;
        }
        Ok(())
    })?;
    run_in(&data, "--memory-limit 8MiB", async |server| {
        let mut hung = Client::connect(server).await?;
        for queue in &shared_queues {
            hung.subscribe(queue, "client", 1).await?;
            hung.receive(0..1).await?;
        }
        {
            let mut broker = server.broker();
            for queue in &shared_queues {
                let (worker, name) = (broker.add_client().0, SubscriptionName::Id("0".into()));
                broker.subscribe(
                    worker,
                    name,
                    &format!("/queue/{queue}"),
                    AckMode::Individual,
                    100,
                    Version::V1_2,
                )?;
                loop {
                    drop(broker.serve_queues()?);
                    match broker.take_output(worker) {
                        output if output.bytes.is_empty() => break,
                        output => broker.finish_write(worker, output)?,
                    }
                }
                broker.remove_client(worker);
            }
        }
        let ticks = server.broker().stats().ticks;
        until(|| server.broker().stats().ticks > ticks + 300).await;
        drain_healthy_queue(server, 20_000, 100).await // 22 to 36 are usual, and 280 without the withdrawal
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
