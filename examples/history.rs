//! Detects a retried publish within the deduplication window.

use queuecore::Heap;
use queuecore::history::{History, Options, key_from_bytes};
use std::time::Duration;

/// Times are nanoseconds of your monotonic clock.
const MINUTE: i64 = 60_000_000_000;

fn main() -> queuecore::Result<()> {
    // This heap returns the memory of expired IDs to the operating system.
    let mut history = History::with_window(Duration::from_secs(300), &Options::default(), &Heap::system()?)?;
    let secret = [42; 16]; // in a broker: random bytes, generated once and stored
    let key = key_from_bytes(b"order-113", &secret);

    for now in [0, 2 * MINUTE, 6 * MINUTE] {
        let lookup = history.insert(&key, 0, now, now)?;
        if lookup.is_duplicate() {
            println!("duplicate"); // confirm it only once the original is stored
        } else if let Some(entry) = lookup.entry {
            println!("new");
            // Once the message is stored, its ID is remembered until the window ends. If the write fails, use `forget`.
            history.erase(entry)?;
        }
        history.gc(now, 1000); // a broker calls this from a timer
    }
    Ok(())
}
// prints: new
// prints: duplicate
// prints: new
