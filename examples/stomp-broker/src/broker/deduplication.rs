//! Passes every SEND through one deduplicator, whose answers decide when it is confirmed.
//!
//! A SEND goes through `arrive`, then `Broker::publish` unless it is a copy of another, and then `accept`. One that fails
//! or is cancelled on the way ends its connection, and `remove_client` then closes its publishes.
//!
//! Invariants:
//! 1. Only an answer that says its message is stored confirms a SEND.
//! 2. Each call that can produce answers takes them all before it releases the broker's lock.

use super::old_keys::OldKeys;
use super::{Broker, ClientId};
use crate::Result;
use crate::options::Options;
use crate::stomp::Frame;
use crate::store::{MessageId, Store, Totals};
use queuecore::Heap;
use queuecore::dedup::{self, Answer, Deduplicator, Outcome, Publish, Write};
use queuecore::history::{Key, key_from_bytes};
use std::time::Duration;

/// The reply of each publish is the number of its SEND within its connection.
pub fn recover(
    options: &Options,
    store: &Store,
    totals: &Totals,
) -> Result<(Deduplicator<u64>, Option<OldKeys>)> {
    // The saved keys are derived from the queue and the ID, without the body.
    let settings = dedup::Options { max_ids: options.max_ids, id_alone: true, ..Default::default() };
    let window = Duration::from_secs(options.id_window);
    let mut deduplicator = Deduplicator::new(window, totals.secret, &settings, &Heap::default())?;
    let mut old_keys = OldKeys::new(store.queues()?, totals);
    store.load_keys(|row| {
        old_keys.add(&row);
        deduplicator.restore(&row.records).map(drop)
    })?;
    Ok((deduplicator, Some(old_keys)))
}

/// Returns the ID of the message that this SEND republishes. Our IDs are numbers, so any other text is the producer's own.
pub fn original_of(send: &Frame) -> Option<MessageId> {
    send.header("message-id")?.parse().ok().map(MessageId)
}

/// A SEND between `arrive` and `accept`.
pub struct Arrival {
    pub client: ClientId,
    pub has_id: bool,
    /// Whether it repeats a message that is stored or being written, and so skips backpressure.
    pub is_copy: bool,
    /// `begin_write` takes it.
    publish: Option<Publish>,
}

impl Broker {
    /// Call it before backpressure, because a long wait could outlast the window of the original.
    pub fn arrive(&mut self, client: ClientId, destination: &str, send: &Frame) -> Result<Arrival> {
        let key = self.key_of(destination, send);
        let number = self.clients[client].outbox.begin_send();
        let publish = self.deduplicator.arrive(key, client.into(), number)?;
        let is_copy = !publish.needs_backpressure();
        self.take_answers()?;
        Ok(Arrival { client, has_id: key.is_some(), is_copy, publish: Some(publish) })
    }

    /// Returns the key of a message that has a deduplication ID.
    ///
    /// A consumer may retry or move a job by republishing it with all of its headers. That is a new message, so its key
    /// includes the `message-id` of the original, which is the same if the consumer has to send it again.
    fn key_of(&self, destination: &str, send: &Frame) -> Option<Key> {
        let id = send.header("deduplication-id")?;
        let key_at = |queue: &str| self.deduplicator.key_of(queue.as_bytes(), b"", id.as_bytes(), b"");
        let key = key_at(destination)?;
        let is_saved_under_old_key = |original| {
            self.old_keys
                .as_ref()
                .is_some_and(|old| old.may_belong_to(&key, original, self.submitted(), key_at))
        };
        Some(match original_of(send) {
            Some(original) if !is_saved_under_old_key(original) => {
                key_from_bytes(&original.0.to_le_bytes(), &key)
            }
            _ => key,
        })
    }

    /// Returns whether a new ID may be written, and warns if not.
    pub fn check_id_room(&mut self) -> bool {
        let has_room = self.deduplicator.stats().room > 0;
        if !has_room {
            self.id_pauses
                .warn(format_args!("producers of new IDs are paused until old IDs expire; see --max-ids"));
        }
        has_room
    }

    /// Returns `None` if there is nothing to write, because another copy has been accepted.
    pub(super) fn begin_write(&mut self, arrival: &mut Arrival) -> Result<Option<Write>> {
        let write =
            self.deduplicator.begin_write(arrival.publish.take().ok_or("the write has already begun")?)?;
        self.take_answers()?;
        Ok(write)
    }

    /// Makes the client's later replies wait until this SEND is confirmed.
    pub fn accept(&mut self, arrival: Arrival) {
        self.clients[arrival.client].outbox.accept_send();
    }

    /// Rejects a write that has only just begun, so that no copy can be waiting for it.
    pub(super) fn withdraw(&mut self, write: Write) -> Result {
        self.deduplicator.reject(write)?;
        self.take_answers()
    }

    /// Confirms the SENDs whose messages are stored. Fails if a publish was refused, which happens only within `arrive`
    /// or `begin_write`, so the error reaches the SEND that it concerns.
    pub(super) fn take_answers(&mut self) -> Result {
        let mut result = Ok(());
        while let Some(Answer { reply: number, connection, outcome }) = self.deduplicator.next_answer() {
            let outbox = &mut self.clients[connection.into()].outbox;
            match outcome {
                Outcome::Stored(_) => outbox.confirm_write(number),
                Outcome::Duplicate(_) => outbox.confirm_copy(number),
                Outcome::Refused => result = Err("too many duplicates are waiting for the store".into()),
                // The writer never gives up on a write, so only `withdraw` rejects, and that SEND has failed.
                Outcome::Rejected | Outcome::Closed => {}
            }
        }
        result
    }
}
