//! A producer waits at the memory limit until a consumer is done with a message.

use queuecore::Heap;
use queuecore::usage::{Options, Usage};
use std::time::Duration;

fn main() -> queuecore::Result<()> {
    let queue = Usage::new(Options { limit: 100, ..Options::default() }, &Heap::default())?;
    let first = queue.try_acquire(60)?; // releases its bytes when it is dropped
    println!("50 more fit: {}", queue.try_acquire(50).is_ok());

    std::thread::scope(|threads| {
        threads.spawn(move || drop(first)); // the consumer
        let _second = queue.acquire(50, Some(Duration::from_secs(60)))?;
        println!("after the wait: {} bytes in use", queue.bytes());
        Ok(())
    })
}
// prints: 50 more fit: false
// prints: after the wait: 50 bytes in use
