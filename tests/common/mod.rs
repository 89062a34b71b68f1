//! What the random tests share.
#![allow(clippy::unwrap_used, reason = "these are tests")]

/// Random numbers. The first ones come from the input of a fuzzer, the others from a small generator (splitmix64).
pub struct Random<'a> {
    pub seed: u64,
    pub input: &'a [u8],
}

impl Random<'_> {
    pub fn new(seed: u64) -> Self {
        Random { seed, input: &[] }
    }

    pub fn below(&mut self, end: u64) -> u64 {
        let bytes = (64 - (end - 1).leading_zeros()).div_ceil(8) as usize;
        if let Some((first, rest)) = self.input.split_at_checked(bytes) {
            self.input = rest;
            return first.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)) % end;
        }
        self.seed = self.seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = (self.seed ^ (self.seed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((u128::from(z ^ (z >> 31)) * u128::from(end)) >> 64) as u64
    }

    pub fn one_in(&mut self, chances: u64) -> bool {
        self.below(chances) == 0
    }
}

/// `ROUNDS=10` runs the random tests with ten times as many seeds.
pub fn rounds() -> u64 {
    std::env::var("ROUNDS").map_or(1, |rounds| rounds.parse().unwrap())
}

/// Chooses the size of a test that `make test-miri` runs too. Miri is thousands of times slower.
#[allow(dead_code, reason = "it does not run each program")]
pub const fn unless_miri(usual: u64, with_miri: u64) -> u64 {
    if cfg!(miri) { with_miri } else { usual }
}

/// Scales down a number of seeds or steps for `make test`, which compiles without optimization. CI uses the full number.
#[allow(dead_code, reason = "not every program has long tests")]
pub const fn sampled(full: u64) -> u64 {
    if cfg!(sample) { full.div_ceil(60) } else { full }
}
