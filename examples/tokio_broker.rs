//! One queue with all three parts, on tokio: `cargo run --example tokio_broker --features async`.

use queuecore::cursor::{self, Cursor, Fetch, Message, Pull, Store};
use queuecore::history::{self, History, Key, Presence, key_from_bytes};
use queuecore::usage::{self, AcquireError, Reservation, Usage};
use queuecore::{Heap, Result, Shared};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// In a broker: random bytes, made once and stored.
const SECRET: Key = [42; 16];

struct Publish {
    id: String,
    body: Vec<u8>,
    memory: Reservation<'static>,
}

/// Stands in for your database.
#[derive(Default)]
struct Journal(BTreeMap<u64, (Message, Vec<u8>)>);

impl Store for Journal {
    fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> std::result::Result<usize, i32> {
        let (mut count, mut bytes) = (0, 0);
        for (_, (message, _)) in self.0.range(fetch.first..=fetch.last).take(page.len()) {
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

/// The channel needs no bound: producers wait for memory.
async fn produce(
    memory: Shared<Usage>,
    queue: mpsc::UnboundedSender<Publish>,
) -> std::result::Result<(), AcquireError> {
    for number in 0..1000 {
        let size = if number % 100 == 0 { 20_000 } else { 1000 };
        let memory = memory.acquire_owned(size).await?;
        _ = queue.send(Publish { id: format!("order-{number}"), body: vec![0; size as usize], memory });
    }
    Ok(())
}

/// Returns how many messages were delivered, and how many were duplicates.
async fn run_queue(memory: Shared<Usage>, mut inbox: mpsc::UnboundedReceiver<Publish>) -> Result<(u64, u64)> {
    let (heap, start) = (Heap::system()?, Instant::now());
    let mut history = History::with_window(Duration::from_secs(300), &history::Options::default(), &heap)?;
    let mut cursor = Cursor::new(memory, Journal::default(), cursor::Options::default(), &heap)?;
    let (mut sequence, mut delivered) = (0, 0);
    loop {
        let now = start.elapsed().as_nanos() as i64;
        tokio::select! {
            Some(Publish { id, body, memory }) = inbox.recv() => {
                let put = history.insert(&key_from_bytes(id.as_bytes(), &SECRET), 0, now, now)?;
                if let (Presence::Absent, Some(entry)) = (put.before, put.entry) {
                    sequence += 1;
                    let message = Message { sequence, user: entry.to_bits(), size_bytes: body.len() as u32, redeliveries: 0 };
                    cursor.store_mut().0.insert(sequence, (message, body));
                    cursor.push_reserved(message, &mut Some(memory), false)?;
                }
            }
            () = cursor.ready(), if delivered < sequence => {
                let mut batch = Vec::new();
                if let Pull::Messages(count) = cursor.pull(50, |message| batch.push(message))? {
                    delivered += count as u64;
                }
                // The consumer acknowledges at once.
                for message in batch {
                    cursor.ack(message.sequence)?;
                    cursor.store_mut().0.remove(&message.sequence);
                    history::Entry::from_bits(message.user).map(|entry| history.erase(entry)).transpose()?;
                }
            }
            else => return Ok((delivered, history.duplicates())),
        }
    }
}

#[tokio::main]
async fn main() -> std::result::Result<(), Box<dyn std::error::Error>> {
    let memory = Usage::new(usage::Options { limit: 100_000, ..Default::default() }, &Heap::default())?;
    let (sender, inbox) = mpsc::unbounded_channel();
    let queue = tokio::spawn(run_queue(memory.clone(), inbox));
    // The second producer sends the same orders again.
    tokio::try_join!(produce(memory.clone(), sender.clone()), produce(memory.clone(), sender))?;
    let (delivered, duplicates) = queue.await??;
    println!("{delivered} delivered, {duplicates} duplicates, {} bytes in use", memory.bytes());
    assert_eq!((delivered, duplicates, memory.bytes()), (1000, 1000, 0));
    Ok(())
}

#[test]
fn runs() -> std::result::Result<(), Box<dyn std::error::Error>> {
    main()
}
