//! A queue's weight, which determines its part of the spare memory.
//!
//! ```text
//! weight    = square root of the bytes that the queue's consumers acknowledge per 100 ticks
//! allowance = spare memory * weight / SCALE
//! ```
//!
//! The square root minimizes the total number of reads. Nobody adds up the weights: the more queues cache, the less
//! memory is spare, until their allowances fit. Network switches share their packet buffers in this way, under the name
//! *dynamic threshold*. It works across groups and threads, because all of them see the same spare memory.

/// A queue that consumes 1 KiB per 100 ticks may have 1/32 of the spare memory.
pub const SCALE: u64 = 1024;
/// The weight from a queue's first pull until its rate is known.
const FIRST_WEIGHT: u64 = 64;
/// The size to assume for the messages of a queue that has seen none.
pub const DEFAULT_MESSAGE_BYTES: u64 = 1024;

pub struct Weight {
    value: u64,
    /// What was acknowledged since `measured_at`, plus an eighth of what was delivered.
    pub consumed_bytes: u64,
    measured_at: u64,
    /// The average size of recent messages, or 0 before the first.
    usual_bytes: u64,
}

impl Weight {
    pub const WITHOUT_CONSUMERS: Weight =
        Weight { value: 1, consumed_bytes: 0, measured_at: 0, usual_bytes: 0 };

    /// Returns the lowest weight of a queue in use. A few slow queues would otherwise leave most spare memory unused.
    pub fn least(busy_queues: u64) -> u64 {
        (2 * SCALE / (busy_queues + 1)).max(1)
    }

    pub fn get(&self) -> u64 {
        self.value
    }

    pub fn start(&mut self, now: u64, least: u64) {
        (self.value, self.measured_at) = (FIRST_WEIGHT.max(least), now);
    }

    /// A rate that is too low to measure yet can only lower the weight.
    pub fn measure(&mut self, now: u64, least: u64) {
        let ticks = (now - self.measured_at).max(1);
        let weight_at = |bytes: u64| {
            ((bytes.saturating_mul(100) / ticks).min(SCALE * SCALE) as f32).sqrt().max(1.0) as u64
        };
        if self.consumed_bytes > 2 * self.usual_bytes {
            let weight = weight_at(self.consumed_bytes);
            self.value = weight.max(weight.midpoint(self.value));
            (self.consumed_bytes, self.measured_at) = (0, now);
        } else {
            let at_most = self.consumed_bytes + self.usual_bytes.max(DEFAULT_MESSAGE_BYTES);
            self.value = self.value.min(weight_at(at_most));
        }
        self.value = self.value.max(least);
    }

    pub fn allowance(&self, spare_bytes: u64) -> u64 {
        spare_bytes * self.value / SCALE
    }

    /// Returns the bytes that are `times` allowances once they have been taken out of the spare memory.
    pub fn part_of(&self, spare_bytes: u64, times: u64) -> u64 {
        let weight = u128::from(times * self.value);
        (u128::from(spare_bytes) * weight / (u128::from(SCALE) + weight)) as u64
    }

    pub fn note_sizes(&mut self, bytes: u64, messages: u64) {
        let earlier = if self.usual_bytes == 0 { 0 } else { 8 };
        self.usual_bytes = (earlier * self.usual_bytes + bytes).div_ceil(earlier + messages);
    }

    pub fn usual_bytes(&self) -> Option<u64> {
        Some(self.usual_bytes).filter(|bytes| *bytes > 0)
    }
}
