//! Returns in-flight messages to the queue, and keeps their redelivery counts across an eviction and a reread.

use super::Cache;
use crate::cursor::messages::entries::State::{Cached, Evicted, InFlight};
use crate::cursor::{Message, not_found};
use crate::error::Result;

/// The result of requeuing or putting back in-flight messages.
#[derive(Clone, Copy, Default)]
#[must_use]
pub(crate) struct Returned {
    /// Whether any of the messages is now evicted instead of cached, because its body had been released.
    pub has_evicted: bool,
    /// The per-message overhead that is still charged for the evicted messages. The caller has to release it.
    pub overhead_bytes: u64,
}

impl Cache {
    /// Returns an in-flight message to its position in the queue, and counts a redelivery.
    #[inline(always)]
    pub fn requeue(&mut self, sequence: u64) -> Result<Returned> {
        let returned = self.return_to_queue(sequence, 1)?;
        self.ended.requeued += 1;
        Ok(returned)
    }

    /// Returns an in-flight message to its position in the queue without counting a redelivery.
    pub fn put_back(&mut self, sequence: u64) -> Result<Returned> {
        let returned = self.return_to_queue(sequence, 0)?;
        self.ended.put_back += 1;
        Ok(returned)
    }

    pub fn requeue_all(&mut self) -> Returned {
        let mut all = Returned::default();
        let mut sequence = self.entries.first_from(0, InFlight);
        while let Ok(returned) = self.requeue(sequence) {
            all.has_evicted |= returned.has_evicted;
            all.overhead_bytes += returned.overhead_bytes;
            sequence = self.entries.first_from(sequence + 1, InFlight);
        }
        all
    }

    #[inline(always)]
    fn return_to_queue(&mut self, sequence: u64, redeliveries: u32) -> Result<Returned> {
        let entries = self.entries.get_mut().ok_or(not_found(sequence))?;
        let (message, state) = entries.return_to_queue(sequence).ok_or(not_found(sequence))?;
        message.redeliveries = message.redeliveries.saturating_add(redeliveries);
        let bytes = u64::from(message.size_bytes);
        self.in_flight_bytes -= bytes;
        if state == Cached {
            return Ok(Returned::default());
        }
        self.revision += 1;
        Ok(Returned { has_evicted: true, overhead_bytes: bytes })
    }

    /// Caches evicted messages again with the bodies from `page`, preserving their redelivery counts.
    pub fn restore(&mut self, page: &[Message]) {
        for message in page {
            if let Some(entries) = self.evicted_entries_mut()
                && let Some(entry) = entries.set_state(message.sequence, Evicted, Cached)
            {
                *entry = Message { redeliveries: entry.redeliveries.max(message.redeliveries), ..*message };
            }
        }
    }
}
