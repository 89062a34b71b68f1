//! How messages get from memory to the consumers.

use super::Cursor;
use super::policy::Wait;
use super::queue::State::Evicted;
use super::store::{Message, Store};
use crate::error::Result;

/// What a pull did.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Pull {
    /// It returned so many messages.
    Messages(usize),
    /// It returned nothing. `on_ready` follows when another pull may return something.
    Nothing(Wait),
}

impl<S: Store> Cursor<S> {
    /// Passes the next messages to `deliver`, at most `max`. Loads a page only if memory has none. After an error, the
    /// host must call again by itself. A pull of 0 messages ends a wait, and passes the queue's turn on. If consumers
    /// hold nothing, it also evicts what keeps a parent above 98 %.
    pub fn pull(&mut self, max: usize, mut deliver: impl FnMut(Message)) -> Result<Pull> {
        self.has_consumers = max > 0;
        loop {
            if self.notifier.is_waiting() {
                self.notifier.set_waiting(false);
            }
            let pulled = self.take(max, &mut deliver);
            if pulled > 0 || max == 0 {
                self.turns.cancel();
                if max == 0 && self.held_bytes == 0 {
                    self.evict_excess();
                }
                return Ok(Pull::Messages(pulled));
            }
            if let Some(wait) = self.load(max).inspect_err(|_| self.turns.cancel())? {
                // Last of all, so that a pull never calls its own `on_ready`. An earlier answer has called nobody.
                self.notifier.set_waiting(true);
                if !self.turns.has_answer() {
                    return Ok(Pull::Nothing(wait));
                }
            }
        }
    }

    /// Moves messages from memory to the consumers.
    fn take(&mut self, max: usize, deliver: &mut impl FnMut(Message)) -> usize {
        let end = self.end_of_memory();
        for taken in 0..max {
            let Some(message) = self.memory.take(end) else { return taken };
            self.held_bytes += u64::from(message.size_bytes);
            self.last_delivered = self.last_delivered.max(message.sequence);
            deliver(message);
        }
        max
    }

    /// Messages from this sequence on are not committed yet, or come after others that are only in the store.
    #[inline]
    pub(super) fn end_of_memory(&self) -> u64 {
        self.first_open().min(self.first_stored()).min(self.memory.first_from(0, Evicted))
    }

    /// Takes one step towards having the next message in memory, or returns what that waits for.
    #[inline(never)]
    fn load(&mut self, wanted: usize) -> Result<Option<Wait>> {
        let range = match self.next_range() {
            Ok(range) => range,
            Err(wait) => return Ok(Some(wait)),
        };
        if let Some(error) = self.failure.take() {
            return Err(error);
        }
        match self.claim_or_wait()? {
            None => self.start_read(range, wanted)?,
            // Later messages must not keep the memory that the next ones need.
            Some(_) if self.can_evict() => {
                self.turns.cancel();
                self.evict_newest(u64::MAX);
            }
            wait => return Ok(wait),
        }
        Ok(None)
    }
}
