//! What the random tests share.
#![allow(clippy::unwrap_used, reason = "these are tests")]

/// Random numbers, which come from a fuzzer's input until that is used up, and then from a seeded generator.
pub struct Random<'a> {
    #[allow(dead_code, reason = "not every program reads it")]
    pub seed: u64,
    input: &'a [u8],
    generator: fastrand::Rng,
}

impl<'a> Random<'a> {
    pub fn new(seed: u64) -> Self {
        Self::with_input(seed, &[])
    }

    pub fn with_input(seed: u64, input: &'a [u8]) -> Self {
        Random { seed, input, generator: fastrand::Rng::with_seed(seed) }
    }

    pub fn below(&mut self, end: u64) -> u64 {
        let bytes = (64 - (end - 1).leading_zeros()).div_ceil(8) as usize;
        if let Some((first, rest)) = self.input.split_at_checked(bytes) {
            self.input = rest;
            return first.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)) % end;
        }
        self.generator.u64(..end)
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
