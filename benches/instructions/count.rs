//! Inserts as many messages as the argument says, like `count.c`.

use queuecore::Heap;
use queuecore::history::{History, Options};
use std::hint::black_box;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let count: u64 = std::env::args().nth(1).unwrap_or_default().parse()?;
    let options = Options { hash_seed: 1, ..Options::default() };
    let mut history = History::new(1000, &options, &Heap::system()?)?;
    for number in 0..count {
        let mut key = [0; 16];
        key[..8].copy_from_slice(&number.wrapping_mul(0x9E37_79B9_7F4A_7C15).to_le_bytes());
        black_box(history.insert(black_box(&key), number, number as i64, number as i64)?);
    }
    Ok(())
}
