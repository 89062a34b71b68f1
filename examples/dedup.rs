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
    // IDs are unique per queue, so each queue has its own secret. A message without an ID gets no key.
    let key = key_from_bytes(b"order-113", &key_from_bytes(b"orders", &secret));

    for (now, write_succeeds) in [(0, false), (MINUTE, true), (2 * MINUTE, true), (7 * MINUTE, true)] {
        let lookup = history.insert(&key, 0, now, now)?; // after an error, such as a full history, reject the message
        if lookup.is_duplicate() {
            println!("duplicate"); // if the original is still live, wait for the outcome of its write
        } else if write_succeeds && let Some(entry) = lookup.entry {
            history.erase(entry)?; // only once the message and its key are stored
            println!("stored");
        } else {
            history.forget_key(&key); // or the retry of a lost message would be confirmed and dropped
            println!("rejected");
        }
        history.gc(now, 1000); // a broker calls this from a timer
    }
    Ok(())
}
// prints: rejected
// prints: stored
// prints: duplicate
// prints: stored
