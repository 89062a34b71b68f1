//! Threads that share a heap, and free each other's blocks.
#![allow(clippy::unwrap_used, clippy::disallowed_types, reason = "a test")]

#[path = "../common/mod.rs"]
mod common;

use allocator_api2::vec::Vec as HeapVec;
use common::{Random, rounds, sampled};
use queuecore::Heap;
use std::sync::Mutex;

#[test]
fn blocks_keep_their_contents() {
    let heap = Heap::system().unwrap();
    // About 2 MiB are in use, so that some blocks are mapped and others are not.
    let slots: Vec<_> = (0..120).map(|_| Mutex::new((0, HeapVec::new_in(heap.clone())))).collect();
    let replace_blocks = |seed| {
        let mut random = Random::new(seed);
        for _ in 0..sampled(2000) * rounds() {
            let size = if random.one_in(1000) { 2 << 20 } else { random.below(36_000) as usize };
            let (byte, mut block) = (1 + random.below(255) as u8, HeapVec::new_in(heap.clone()));
            block.resize(size, byte);
            let slot = &slots[random.below(slots.len() as u64) as usize];
            let (byte, block) = std::mem::replace(&mut *slot.lock().unwrap(), (byte, block));
            assert!(block.iter().all(|found| *found == byte), "seed {seed}");
        }
    };
    std::thread::scope(|scope| (0..4).for_each(|seed| _ = scope.spawn(move || replace_blocks(seed))));
    drop(slots);
    assert_eq!(heap.bytes(), 0);
}
