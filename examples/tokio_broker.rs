//! A few queues with all three parts, on tokio: `cargo run --example tokio_broker --features async`.

use queuecore::cursor::{Fetch, Message, Store};
use queuecore::group::{Group, QueueId, QueueOptions};
use queuecore::history::{self, History, Key, Presence, key_from_bytes};
use queuecore::usage::{self, AcquireError, Reservation, Usage};
use queuecore::{Heap, Result, Shared};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// In a broker: random bytes, made once and stored.
const SECRET: Key = [42; 16];

struct Publish {
    queue: QueueId,
    id: String,
    body: Vec<u8>,
    memory: Reservation<'static>,
}

/// Stands in for your database.
#[derive(Default)]
struct Journal {
    messages: BTreeMap<u64, (Message, Vec<u8>)>,
    last_sequence: u64,
}

impl Store for Journal {
    fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> std::result::Result<usize, i32> {
        let (mut count, mut bytes) = (0, 0);
        for (_, (message, _)) in self.messages.range(fetch.first..=fetch.last).take(page.len()) {
            bytes += u64::from(message.size_bytes);
            if count > 0 && bytes > fetch.max_bytes {
                break;
            }
            page[count] = *message;
            count += 1;
        }
        Ok(count)
    }
}

/// Each queue comes with its tracker. The channel needs no bound: producers wait for memory.
async fn produce(
    queues: Vec<(QueueId, Shared<Usage>)>,
    dispatcher: mpsc::UnboundedSender<Publish>,
) -> std::result::Result<(), AcquireError> {
    for (number, (queue, usage)) in (0..1000).zip(queues.iter().cycle()) {
        let size = if number % 100 == 0 { 20_000 } else { 1000 };
        let memory = usage.acquire_owned(size).await?;
        _ = dispatcher.send(Publish {
            queue: *queue,
            id: format!("order-{number}"),
            body: vec![0; size as usize],
            memory,
        });
    }
    Ok(())
}

struct Dispatcher {
    group: Group<Journal>,
    history: History,
    start: Instant,
    delivered: u64,
}

impl Dispatcher {
    fn publish(&mut self, Publish { queue, id, body, memory }: Publish) -> Result<()> {
        let now = self.start.elapsed().as_nanos() as i64;
        let put = self.history.insert(&key_from_bytes(id.as_bytes(), &SECRET), 0, now, now)?;
        if let (Presence::Absent, Some(entry)) = (put.before, put.entry) {
            let journal = self.group.store_mut(queue)?;
            journal.last_sequence += 1;
            let sequence = journal.last_sequence;
            let message =
                Message { sequence, user: entry.to_bits(), size_bytes: body.len() as u32, redeliveries: 0 };
            journal.messages.insert(sequence, (message, body));
            self.group.push_reserved(queue, message, &mut Some(memory), false)?;
        }
        Ok(())
    }

    /// The queue's consumer takes up to 50 messages, and acknowledges them at once.
    fn deliver(&mut self, queue: QueueId) -> Result<()> {
        let mut batch = Vec::new();
        self.group.pull(queue, 50, |message| batch.push(message))?;
        for message in batch {
            self.delivered += 1;
            self.group.ack(queue, message.sequence)?;
            self.group.store_mut(queue)?.messages.remove(&message.sequence);
            history::Entry::from_bits(message.user).map(|entry| self.history.erase(entry)).transpose()?;
        }
        Ok(())
    }

    /// Runs until the producers are gone. Returns how many messages were delivered, and how many were duplicates.
    async fn run(mut self, mut inbox: mpsc::UnboundedReceiver<Publish>) -> Result<(u64, u64)> {
        let mut timer = tokio::time::interval(Duration::from_millis(10));
        loop {
            while let Some(queue) = self.group.next_ready() {
                self.deliver(queue)?;
            }
            tokio::select! {
                publish = inbox.recv() => match publish {
                    Some(publish) => self.publish(publish)?,
                    None => return Ok((self.delivered, self.history.duplicates())),
                },
                _ = timer.tick() => self.group.tick(),
                () = self.group.ready() => {}
            }
        }
    }
}

#[tokio::main]
async fn main() -> std::result::Result<(), Box<dyn std::error::Error>> {
    let heap = Heap::system()?;
    let memory = Usage::new(usage::Options { limit: 100_000, ..Default::default() }, &heap)?;
    let mut dispatcher = Dispatcher {
        group: Group::new(memory.clone(), &heap)?,
        history: History::with_window(Duration::from_secs(300), &history::Options::default(), &heap)?,
        start: Instant::now(),
        delivered: 0,
    };
    let mut queues = Vec::new();
    for _ in 0..3 {
        let queue = dispatcher.group.add_queue(Journal::default(), QueueOptions::default())?;
        queues.push((queue, dispatcher.group.usage(queue)?.clone()));
        dispatcher.deliver(queue)?; // its consumer arrives
    }

    let (sender, inbox) = mpsc::unbounded_channel();
    let dispatcher = tokio::spawn(dispatcher.run(inbox));
    // The second producer sends the same orders again.
    tokio::try_join!(produce(queues.clone(), sender.clone()), produce(queues, sender))?;
    let (delivered, duplicates) = dispatcher.await??;
    println!("{delivered} delivered, {duplicates} duplicates, {} bytes in use", memory.bytes());
    assert_eq!((delivered, duplicates, memory.bytes()), (1000, 1000, 0));
    Ok(())
}

#[test]
fn runs() -> std::result::Result<(), Box<dyn std::error::Error>> {
    main()
}
