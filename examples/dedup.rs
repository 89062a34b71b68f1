//! Deduplicates the publishes to a durable queue, whose store commits at once, and keeps the IDs across a restart.

use queuecore::dedup::{Deduplicator, Options, Outcome, receipt};
use queuecore::{Heap, Result};
use std::time::Duration;

/// In a broker: random bytes, generated once and stored.
const SECRET: [u8; 16] = [42; 16];

/// Stands in for your store.
#[derive(Default)]
struct Store {
    is_down: bool,
    messages: Vec<Vec<u8>>,
    receipts: Vec<u8>,
}

impl Store {
    /// Stores a message and its receipt in one transaction. If it returns false, it has certainly stored neither.
    fn commit(&mut self, body: &[u8], receipt: &[u8]) -> bool {
        if !self.is_down {
            self.messages.push(body.to_vec());
            self.receipts.extend(receipt);
        }
        !self.is_down
    }
}

/// A broker also calls `tick` every 10 to 100 ms, and `close` when a connection closes.
fn start(store: &Store) -> Result<Deduplicator<u64>> {
    let mut dedup =
        Deduplicator::new(Duration::from_secs(300), SECRET, &Options::default(), &Heap::default())?;
    dedup.load(&store.receipts)?;
    Ok(dedup)
}

fn on_publish(dedup: &mut Deduplicator<u64>, store: &mut Store, connection: u64, tag: u64) -> Result<()> {
    let body = b"two pizzas";
    let publish = dedup.arrive(dedup.key_of(b"orders", b"shop-1", b"order-113", body), connection, tag)?;
    // If `publish.needs_backpressure()`, a broker waits here until there is room for the message.
    if let Some(write) = dedup.begin_write(publish)? {
        let is_stored = receipt([&write]).is_ok_and(|receipt| store.commit(body, &receipt));
        if is_stored { dedup.stored(write)? } else { dedup.reject(write)? }
    }
    while let Some(answer) = dedup.next_answer() {
        match answer.outcome {
            Outcome::Stored(_) | Outcome::Duplicate(_) => println!("copy {}: confirmed", answer.reply),
            Outcome::Rejected | Outcome::Refused => println!("copy {}: rejected", answer.reply),
            Outcome::Closed => {} // its number may already belong to another connection
        }
    }
    Ok(())
}

fn main() -> Result<()> {
    let mut store = Store { is_down: true, ..Store::default() };
    let mut dedup = start(&store)?;
    on_publish(&mut dedup, &mut store, 7, 1)?;
    store.is_down = false;
    on_publish(&mut dedup, &mut store, 7, 2)?;

    let mut restarted = start(&store)?; // the producer has missed the confirm
    on_publish(&mut restarted, &mut store, 8, 3)?;
    println!("{} stored", store.messages.len());
    Ok(())
}
// prints: copy 1: rejected
// prints: copy 2: confirmed
// prints: copy 3: confirmed
// prints: 1 stored
