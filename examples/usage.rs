//! A producer waits at the memory limit until a consumer is done with a message.

use queuecore::Heap;
use queuecore::usage::{Options, Usage};
use std::time::Duration;

fn main() -> queuecore::Result<()> {
    let queue = Usage::new(Options { limit: 100, ..Options::default() }, &Heap::default())?;
    queue.try_admit(110)?; // any size is admitted as long as the tracker is not full
    let first = queue.adopt(110)?; // releases its bytes when it is dropped
    println!("full: {}", queue.is_full());

    std::thread::scope(|threads| {
        threads.spawn(move || drop(first)); // the consumer
        queue.admit(50, Some(Duration::from_secs(60)))?;
        let _second = queue.adopt(50)?;
        println!("after the wait: {} bytes in use", queue.bytes());
        Ok(())
    })
}
// prints: full: true
// prints: after the wait: 50 bytes in use
