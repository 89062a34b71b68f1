//! Ends a delivery, by acknowledging its message or by returning it to the queue.

use super::accounting::window_shrinking;
use super::call::Notify;
use super::messages::cache::Returned;
use super::{Cursor, Message, Store, not_found};
use crate::error::Result;

impl<S: Store> Cursor<S> {
    /// Acknowledges a message in flight, and returns it so that you can free its body. See
    /// [`group::Group::ack`](crate::group::Group::ack).
    #[inline(always)]
    pub fn ack(&mut self, sequence: u64) -> Result<Message> {
        self.try_call(Notify::AfterAck, |cursor| {
            let message = cursor.cache.acknowledge(sequence).ok_or(not_found(sequence))?;
            window_shrinking::release_acknowledged(&mut cursor.account, message.size_bytes.into());
            Ok(message)
        })
    }

    /// Returns a message in flight to its original position, and counts a redelivery. See
    /// [`group::Group::requeue`](crate::group::Group::requeue).
    pub fn requeue(&mut self, sequence: u64) -> Result<()> {
        self.try_call(Notify::IfReady, |cursor| {
            cursor.cache.requeue(sequence).map(|returned| cursor.note_returned(returned))
        })
    }

    /// Requeues a message without counting a redelivery.
    pub(crate) fn put_back(&mut self, sequence: u64) -> Result<()> {
        self.try_call(Notify::IfReady, |cursor| {
            cursor.cache.put_back(sequence).map(|returned| cursor.note_returned(returned))
        })
    }

    /// Requeues each message that is in flight, and returns their number.
    pub(crate) fn requeue_all(&mut self) -> u64 {
        let count = self.cache.in_flight_count() as u64;
        self.call(Notify::IfReady, |cursor| {
            let returned = cursor.cache.requeue_all();
            cursor.note_returned(returned);
        });
        count
    }

    /// Follows a requeue. A message that returns without its body is evicted, so its overhead no longer counts, and it
    /// may have to be read before a message that did not fit.
    #[inline(always)]
    fn note_returned(&mut self, returned: Returned) {
        if returned.has_evicted {
            std::hint::cold_path();
            self.read_state.forget_refused();
            self.account.release(returned.overhead_bytes);
        }
        if self.removed_through > 0 {
            self.drop_removed_entries();
        }
    }
}
