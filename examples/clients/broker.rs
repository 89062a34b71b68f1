//! The demo and the tests of `tokio_broker.rs`.

use crate::common::queues::outcome;
use crate::{Body, Broker, Consumer, Database, Duration, Outcome, QueueId, Result};
use std::ops::Range;
use tokio::time::{sleep, timeout};

/// Only turns a hang into a failure.
const DEADLINE: Duration = Duration::from_secs(120);

fn order(name: &str, number: u32) -> Body {
    let length = if number % 100 == 50 { 20_000 } else { 1000 };
    format!("{name}-{number} {number:.<length$}").into()
}

async fn find(broker: &Broker, name: &str) -> Result<QueueId> {
    let name = name.to_owned();
    broker.call(move |dispatcher| dispatcher.queues.find_or_add(&name)).await
}

async fn produce(broker: &Broker, name: &str, numbers: Range<u32>) -> Result {
    let (queue, mut confirmations) = (find(broker, name).await?, Vec::new());
    for number in numbers {
        confirmations.push(broker.publish(queue, order(name, number)).await?);
    }
    for confirmation in confirmations {
        assert_eq!(outcome(confirmation).await?, Outcome::Stored);
    }
    Ok(())
}

/// Expects this order and pretends to write it to a socket. Returns its sequence.
async fn forward(consumer: &mut Consumer, name: &str, number: u32) -> Result<u64> {
    let (sequence, body) = consumer.receive().await?;
    assert_eq!(body, order(name, number));
    drop(body);
    consumer.on_sent(sequence).await?;
    Ok(sequence)
}

/// Expects and acknowledges these orders, and then disconnects with the prefetched ones in flight.
async fn consume(broker: &Broker, name: &str, numbers: Range<u32>) -> Result {
    let mut consumer = broker.subscribe(find(broker, name).await?).await?;
    for number in numbers {
        let sequence = forward(&mut consumer, name, number).await?;
        consumer.ack(sequence).await?;
    }
    Ok(())
}

async fn until(is_done: impl Fn() -> bool) {
    while !is_done() {
        sleep(Duration::from_millis(1)).await;
    }
}

pub async fn demo(broker: Broker, database: &Database) -> Result {
    let client = async |name| {
        produce(&broker, name, 0..300).await?; // more than fits in memory
        database.disk().faults = 2;
        consume(&broker, name, 0..100).await?;
        // The producer resends 100 orders while the next consumer catches up.
        tokio::try_join!(produce(&broker, name, 200..400), consume(&broker, name, 100..400))
    };
    timeout(DEADLINE, async { tokio::try_join!(client("books"), client("games"), client("tools")) })
        .await??;
    timeout(DEADLINE, until(|| database.disk().rows() == 0)).await?;
    let loaded = broker.call(|dispatcher| Ok(dispatcher.queues.group.detailed_stats().loaded)).await?;
    assert!(loaded > 0, "no backlog was read");
    assert_eq!(broker.write_budget.bytes(), 0, "bytes of unfinished writes");
    println!("1200 orders delivered in order and without duplicates; {loaded} read from the database");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::database::MAX_BODY_BYTES;
    use crate::common::queues::{MEMORY_BYTES, PREFETCH, WRITE_BUDGET_BYTES};

    #[tokio::main(flavor = "current_thread")]
    async fn run(database: &Database, test: impl AsyncFnOnce(&Broker) -> Result) -> Result {
        let (broker, dispatcher) = Broker::open(database)?;
        tokio::spawn(dispatcher);
        timeout(DEADLINE, test(&broker)).await?
    }

    async fn set_memory_limit(broker: &Broker, bytes: u64) -> Result {
        let queue = find(broker, "a").await?;
        let tracker =
            broker.call(move |dispatcher| Ok(dispatcher.queues.group.usage(queue)?.clone())).await?;
        Ok(tracker.parent().ok_or("the queue has no parent")?.set_limit(bytes)?)
    }

    async fn release_all_bodies(broker: &Broker) -> Result {
        broker.call(|dispatcher| Ok(dispatcher.queues.release_percent = 0)).await
    }

    async fn reads(broker: &Broker) -> Result<u64> {
        broker.call(|dispatcher| Ok(dispatcher.queues.group.detailed_stats().fetches)).await
    }

    /// The broker finds these orders when it starts.
    fn store_backlog(database: &Database, name: &str, messages: u32) -> Result {
        for number in 0..messages {
            database.insert(name, u64::from(number) + 1, &order(name, number))?;
        }
        Ok(())
    }

    /// Runs a test with a backlog in "a", beside hung consumers whose windows hold twice the memory limit.
    fn run_beside_hung_consumers(
        limit: u64,
        backlog: u32,
        test: impl AsyncFnOnce(&Broker) -> Result,
    ) -> Result {
        let (database, window) = (Database::default(), PREFETCH as u32);
        let names = Vec::from_iter((0..=2 * limit / (1000 * PREFETCH as u64)).map(|i| format!("hung{i}")));
        store_backlog(&database, "a", backlog)?;
        names.iter().try_for_each(|name| store_backlog(&database, name, window))?;
        run(&database, async |broker| {
            set_memory_limit(broker, limit).await?;
            let mut hung = Vec::new();
            for name in &names {
                let mut consumer = broker.subscribe(find(broker, name).await?).await?;
                for number in 0..window {
                    forward(&mut consumer, name, number).await?;
                }
                hung.push(consumer);
            }
            test(broker).await
        })
    }

    #[test]
    fn the_demo_runs() -> Result {
        crate::main()
    }

    #[test]
    fn failed_writes_reads_and_deletes_lose_nothing_across_a_restart() -> Result {
        let database = Database::default();
        database.disk().faults = 3;
        run(&database, async |broker| produce(broker, "a", 0..40).await)?;
        run(&database, async |broker| {
            produce(broker, "a", 40..60).await?;
            database.disk().faults = 3;
            consume(broker, "a", 0..59).await?;
            let mut consumer = broker.subscribe(find(broker, "a").await?).await?;
            let (last, _) = consumer.receive().await?;
            database.disk().faults = 3;
            consumer.ack(last).await?;
            Ok(until(|| database.disk().rows() == 0).await)
        })
    }

    #[test]
    fn deletes_do_not_pile_up_behind_a_fast_consumer() -> Result {
        let (database, window) = (Database::default(), PREFETCH as u32);
        run(&database, async |broker| {
            produce(broker, "a", 0..2 * window).await?;
            database.disk().faults = u32::MAX; // the messages are cached, so only deletes fail
            consume(broker, "a", 0..window).await?;
            let mut next = broker.subscribe(find(broker, "a").await?).await?;
            assert_eq!(next.messages.len(), 0, "deliveries beyond a window of pending deletes");
            database.disk().faults = 0;
            assert_eq!(next.receive().await?.1, order("a", window));
            Ok(())
        })
    }

    #[test]
    fn an_unstorable_message_neither_blocks_its_queue_nor_counts_as_stored() -> Result {
        run(&Database::default(), async |broker| {
            let body = format!("a-0 {}", ".".repeat(MAX_BODY_BYTES));
            let confirmation = broker.publish(find(broker, "a").await?, body.into()).await?;
            assert_eq!(outcome(confirmation).await?, Outcome::Rejected);
            produce(broker, "a", 0..2).await?;
            consume(broker, "a", 0..2).await
        })
    }

    #[test]
    fn a_duplicate_is_not_confirmed_before_the_original_is_stored() -> Result {
        let database = Database::default();
        database.disk().max_rows = Some(0);
        run(&database, async |broker| {
            let queue = find(broker, "a").await?;
            let publish = || broker.publish(queue, order("a", 0));
            let (first, second) = tokio::try_join!(publish(), publish())?;
            assert_eq!([*first.borrow(), *second.borrow()], [Outcome::Pending; 2]);
            database.disk().max_rows = None;
            assert_eq!([outcome(first).await?, outcome(second).await?], [Outcome::Stored; 2]);
            produce(broker, "a", 1..2).await?;
            consume(broker, "a", 0..2).await
        })
    }

    #[test]
    fn a_retry_does_not_wait_for_the_budget_while_its_window_runs_out() -> Result {
        run(&Database::default(), async |broker| {
            produce(broker, "a", 0..1).await?;
            let _exhausted = broker.write_budget.admit_owned(WRITE_BUDGET_BYTES).await?;
            produce(broker, "a", 0..1).await
        })
    }

    #[test]
    fn hung_consumers_do_not_block_a_healthy_queue() -> Result {
        run(&Database::default(), async |broker| {
            // Each holds one large message, and together they hold twice the memory limit.
            let (mut hung, mut bytes) = (Vec::new(), 0);
            while bytes < 2 * MEMORY_BYTES {
                let name = format!("hung{}", hung.len());
                let mut consumer = broker.subscribe(find(broker, &name).await?).await?;
                produce(broker, &name, 50..51).await?;
                bytes += consumer.receive().await?.1.len() as u64;
                hung.push(consumer);
            }
            produce(broker, "healthy", 0..60).await?;
            consume(broker, "healthy", 0..60).await
        })
    }

    #[test]
    fn hung_consumers_do_not_shrink_the_pages_of_a_healthy_one() -> Result {
        run_beside_hung_consumers(2 << 20, 600, async |broker| {
            let reads_before = reads(broker).await?;
            consume(broker, "a", 0..600).await?;
            assert_eq!(reads(broker).await? - reads_before, 3, "reads for three pages");
            Ok(())
        })
    }

    #[test]
    fn a_batch_above_the_memory_limit_completes_beside_hung_consumers() -> Result {
        run_beside_hung_consumers(15_000, PREFETCH as u32, async |broker| {
            let (mut consumer, mut batch) = (broker.subscribe(find(broker, "a").await?).await?, Vec::new());
            for number in 0..PREFETCH as u32 {
                batch.push(forward(&mut consumer, "a", number).await?);
            }
            for sequence in batch {
                consumer.ack(sequence).await?;
            }
            Ok(())
        })
    }

    #[test]
    fn a_released_message_survives_a_disconnect_and_leaves_nothing_after_its_ack() -> Result {
        let database = Database::default();
        run(&database, async |broker| {
            let queue = find(broker, "a").await?;
            let live_ids = || broker.call(|dispatcher| Ok(dispatcher.history.stats().live));
            release_all_bodies(broker).await?;
            produce(broker, "a", 0..1).await?;
            forward(&mut broker.subscribe(queue).await?, "a", 0).await?;
            let mut consumer = broker.subscribe(queue).await?;
            let sequence = forward(&mut consumer, "a", 0).await?;
            assert_eq!(reads(broker).await?, 1, "reads of the released body");
            assert_eq!(live_ids().await?, 1);
            consumer.ack(sequence).await?;
            assert_eq!(live_ids().await?, 0);
            Ok(until(|| database.disk().rows() == 0).await)
        })
    }

    #[test]
    fn a_redelivery_causes_no_read_without_pressure() -> Result {
        run(&Database::default(), async |broker| {
            produce(broker, "a", 0..1).await?;
            forward(&mut broker.subscribe(find(broker, "a").await?).await?, "a", 0).await?;
            consume(broker, "a", 0..1).await?;
            assert_eq!(reads(broker).await?, 0);
            Ok(())
        })
    }

    #[test]
    fn late_write_completions_lose_and_repeat_nothing() -> Result {
        let database = Database::default();
        run(&database, async |broker| {
            let queue = find(broker, "a").await?;
            release_all_bodies(broker).await?;
            produce(broker, "a", 0..3).await?;
            let mut first = broker.subscribe(queue).await?;
            let (sequence, _) = first.receive().await?;
            first.ack(sequence).await?;
            first.on_sent(sequence).await?; // after the acknowledgement
            let outbox = first.outbox.clone();
            broker.call(move |dispatcher| dispatcher.queues.unsubscribe(queue, &outbox)).await?;
            first.on_sent(sequence + 1).await?; // after the disconnect, which has requeued it
            let second = broker.subscribe(queue).await?;
            first.on_sent(sequence + 2).await?; // after the redelivery
            drop(second);
            consume(broker, "a", 1..3).await?;
            assert_eq!(reads(broker).await?, 1, "reads of the released body");
            until(|| database.disk().rows() == 0).await;

            let removed = find(broker, "removed").await?;
            let complete_after_removal = move |dispatcher: &mut crate::Dispatcher| {
                dispatcher.queues.group.remove_queue(removed)?;
                Ok(dispatcher.queues.on_sent(removed, 1))
            };
            broker.call(complete_after_removal).await
        })
    }

    /// Without a read limit, the waiting reads reserve all memory, and the later ones get short pages.
    #[test]
    #[allow(clippy::await_holding_lock, reason = "only the read pool's threads wait for it")]
    fn many_backlogs_are_read_in_whole_pages_after_a_restart() -> Result {
        let (database, window) = (Database::default(), PREFETCH as u32);
        let names = Vec::from_iter((0..200).map(|i| format!("backlog{i}")));
        names.iter().try_for_each(|name| store_backlog(&database, name, window))?;
        run(&database, async |broker| {
            set_memory_limit(broker, 32 << 20).await?;
            let (paused_reads, mut consumers) = (database.disk(), Vec::new());
            for name in &names {
                consumers.push(broker.subscribe(find(broker, name).await?).await?);
            }
            drop(paused_reads);
            for (name, consumer) in names.iter().zip(&mut consumers) {
                for number in 0..window {
                    forward(consumer, name, number).await?;
                }
            }
            assert_eq!(reads(broker).await?, names.len() as u64);
            Ok(())
        })
    }
}
