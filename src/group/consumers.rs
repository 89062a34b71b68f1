//! Whether a queue has consumers. They arrive with a pull, and leave when the host says so.

use super::rules::POLLING_TICKS;

#[derive(Default)]
pub struct Consumers {
    are_present: bool,
    /// They are present; or they poll, and have left only a short time ago.
    are_expected: bool,
    /// Their last absence was short.
    are_polling: bool,
    /// They have left during a read for them. The next message stays in the cache if it can: at a full broker, a consumer that comes
    /// for a moment at a time would otherwise never get one.
    are_owed_a_message: bool,
    /// The tick of their last departure.
    left_at: Option<u64>,
}

impl Consumers {
    #[inline]
    pub fn are_present(&self) -> bool {
        self.are_present
    }

    #[inline]
    pub fn are_expected(&self) -> bool {
        self.are_expected
    }

    pub fn are_owed_a_message(&self) -> bool {
        self.are_owed_a_message
    }

    pub fn arrive(&mut self, now: u64) {
        self.are_present = true;
        self.are_expected = true;
        self.are_polling = self.left_at.is_some_and(|left_at| now - left_at < POLLING_TICKS);
        self.are_owed_a_message = false;
    }

    /// Does nothing if they have left already.
    pub fn leave(&mut self, now: u64, is_during_read: bool) {
        if self.are_present {
            self.are_present = false;
            self.are_expected = self.are_polling;
            self.are_owed_a_message = is_during_read;
            self.left_at = Some(now);
        }
    }

    /// They have been absent for `POLLING_TICKS`.
    pub fn stop_expecting(&mut self) {
        self.are_expected = false;
    }
}
