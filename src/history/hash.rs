//! The hash function that maps a key to its bucket.

use super::Key;
use foldhash::SharedSeed;
use foldhash::quality::FoldHasher;
use std::hash::{BuildHasher, Hasher, RandomState};

/// foldhash with separate seeds for each table. No set of keys collides for all seeds, but the hash is not
/// cryptographic.
#[repr(C)]
pub(crate) struct KeyHash(u64, SharedSeed);

impl KeyHash {
    /// Creates a hash function from `seed`, or from random seeds if that is 0.
    pub(crate) fn new(seed: u64) -> KeyHash {
        if seed != 0 {
            return KeyHash(seed, SharedSeed::global_fixed().clone());
        }
        // foldhash derives its own seeds from addresses and the time. Those of `std` come from the kernel, but the
        // children of a `fork` inherit them, so mix in the process ID.
        let (state, process) = (RandomState::new(), std::process::id());
        KeyHash(state.hash_one((process, 0)), SharedSeed::from_u64(state.hash_one((process, 1))))
    }

    #[inline(always)]
    pub(crate) fn of(&self, key: &Key) -> u64 {
        let mut hasher = FoldHasher::with_seed(self.0, &self.1);
        hasher.write_u128(u128::from_le_bytes(*key));
        hasher.finish()
    }
}
