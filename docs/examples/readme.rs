use queuecore::Heap;
use queuecore::usage::{Options, Usage};

fn main() -> queuecore::Result<()> {
    let queue = Usage::new(Options { limit: 64 << 20, ..Options::default() }, &Heap::default())?;
    let message = queue.try_acquire(48 << 20)?;
    println!("below 70 %: {}", queue.is_below(70));
    drop(message);
    println!("{} bytes in use", queue.bytes());
    Ok(())
}
// prints: below 70 %: false
// prints: 0 bytes in use
