//! Tests of the deduplicator. As a fuzz target, this program runs the model and the reader of receipts instead.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]
#![cfg_attr(fuzzing, no_main, allow(unused, reason = "only the random tests run"))]

#[path = "../common/allocator.rs"]
mod allocator;
#[path = "../common/mod.rs"]
mod common;

mod clock;
mod life_cycle;
mod model;
mod receipts;
mod recovery;

use queuecore::Heap;
use queuecore::dedup::{Deduplicator, Options, Outcome, Write};
use queuecore::history::Key;
use std::time::Duration;

const SECRET: Key = [9; 16];
const WINDOW: Duration = Duration::from_secs(1000);
const WITH_VALUES: Options = Options { max_ids: 0, id_alone: false, remember_values: true };

type Dedup = Deduplicator<u64>;

/// Also stops the clocks of this thread, so that only the test moves them.
fn new(options: Options) -> Dedup {
    clock::advance(Duration::ZERO);
    Deduplicator::new(WINDOW, SECRET, &options, &Heap::default()).unwrap()
}

/// The number 0 gives the key of a message without an ID.
fn key(number: u64) -> Key {
    u128::from(number).to_le_bytes()
}

/// Publishes a message on connection 0, and returns its write if it needs one. Its reply and its value are its number.
fn begin(dedup: &mut Dedup, number: u64) -> Option<Write> {
    let publish = dedup.arrive(Some(key(number)), 0, number).unwrap();
    let mut write = dedup.begin_write(publish).unwrap()?;
    write.value = number;
    Some(write)
}

/// Publishes a message to a store that commits at once.
fn publish(dedup: &mut Dedup, number: u64) -> Outcome {
    if let Some(write) = begin(dedup, number) {
        dedup.stored(write).unwrap();
    }
    dedup.next_answer().unwrap().outcome
}

fn answers(dedup: &mut Dedup) -> Vec<(u64, Outcome)> {
    std::iter::from_fn(|| dedup.next_answer()).map(|answer| (answer.reply, answer.outcome)).collect()
}

// Each input gets a thread, whose clocks start at the time of the pinned receipts, and do not affect the fuzzer's.
#[cfg(fuzzing)]
libfuzzer_sys::fuzz_target!(|input: &[u8]| std::thread::scope(|scope| {
    let thread = scope.spawn(|| match input {
        [0, rest @ ..] => _ = model::run(common::Random::with_input(0, rest), rest.len() as u64 / 2),
        [1, rest @ ..] => receipts::check_load(&receipts::with_checksum(rest)),
        [2, rest @ ..] => receipts::check_load(&receipts::with_header(rest)),
        _ => receipts::check_load(input),
    });
    thread.join().unwrap(); // unlike the scope, this waits for its destructors, so that the leak check sees them
}));
