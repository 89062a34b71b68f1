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
    /// host must call again by itself.
    ///
    /// A pull of 0 messages says that no consumer can take any: it ends a wait. If consumers hold nothing either, it evicts
    /// what the queue has borrowed beyond half a share.
    pub fn pull(&mut self, max: usize, mut deliver: impl FnMut(Message)) -> Result<Pull> {
        self.has_consumers = max > 0;
        self.last_wait = None;
        let was_waiting = self.notifier.is_waiting();
        if was_waiting {
            self.notifier.set_waiting(false);
        }
        loop {
            let pulled = self.take(max, &mut deliver);
            if pulled > 0 || max == 0 {
                if was_waiting || max == 0 || self.wants_memory() {
                    self.end_pull();
                }
                self.has_left = max == 0 && self.held_bytes == 0;
                return Ok(Pull::Messages(pulled));
            }
            if let Some(wait) = self.load(max).inspect_err(|_| self.end_pull())? {
                if wait != Wait::Parent {
                    self.abandon_claim();
                }
                // Last of all, so that a pull never calls its own `on_ready`. An earlier answer has called nobody.
                self.notifier.set_waiting(true);
                if !self.has_answer() {
                    self.last_wait = Some(wait);
                    return Ok(Pull::Nothing(wait));
                }
                self.notifier.set_waiting(false);
            }
        }
    }

    /// A pull ends without a wait.
    #[cold]
    fn end_pull(&mut self) {
        self.end_requests(|_, _| true);
        if !self.has_consumers && self.held_bytes == 0 {
            self.evict_idle_loan();
        }
        self.abandon_claim();
        self.notifier.complete_futures();
    }

    /// To give room back could call the `on_ready` of another queue, under a lock that the host holds during pulls. Only hosts
    /// with a hard limit expect that, and their queues depend on the room.
    fn abandon_claim(&mut self) {
        if self.has_hard_limit {
            self.release_claim();
        } else if self.read.is_none() {
            let unused = std::mem::take(&mut self.account.claim);
            self.account.lender.iter().for_each(|lender| lender.abandon(unused));
        }
    }

    /// Whether memory has the next message for a pull.
    pub(super) fn has_next(&self) -> bool {
        self.memory.front().is_some_and(|message| message.sequence < self.end_of_memory())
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
        // Consumers that return may need the room that they have left. A queue that waits gets it in its turn.
        if let Some(lender) = self.account.lender.as_ref().filter(|_| !self.has_request()) {
            self.account.claim.add(lender.take_abandoned());
        }
        match self.claim_or_wait()? {
            None => self.start_read(range, wanted)?,
            // Later messages must not keep the memory that the next ones need.
            Some(_) if self.can_evict() => {
                let needed = self.sizes.map_or(u64::MAX, |sizes| sizes.of(range.count));
                let freed = self.evict_newest(needed.min(self.options.page_bytes).max(1), 0);
                self.account.release_to_claim(freed);
            }
            wait => return Ok(wait),
        }
        Ok(None)
    }
}
