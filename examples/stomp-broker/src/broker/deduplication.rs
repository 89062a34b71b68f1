//! Passes every SEND through one deduplicator, whose answers decide when it is confirmed.
//!
//! A SEND goes through `arrive`, then `Broker::publish` unless it is a copy of another, and then `accept`. One that fails
//! or is cancelled on the way ends its connection, and `remove_client` then closes its publishes.
//!
//! Invariants:
//! 1. Only an answer that says its message is stored confirms a SEND.
//! 2. Each call that can produce answers takes them all before it releases the broker's lock.

use super::{Broker, ClientId};
use crate::Result;
use crate::options::Options;
use crate::stomp::Frame;
use crate::store::{MessageId, Store, Writes};
use queuecore::Heap;
use queuecore::dedup::{self, Answer, Deduplicator, Outcome, Publish};
use queuecore::history::{Key, key_from_bytes};
use std::time::Duration;

/// The reply of each publish is the number of its SEND within its connection.
pub fn recover(options: &Options, store: &Store, secret: Key) -> Result<Deduplicator<u64>> {
    // The saved keys are derived from the queue and the ID, without the body.
    let settings = dedup::Options { max_ids: options.max_keys(), id_alone: true, ..Default::default() };
    let window = Duration::from_secs(options.id_window);
    let mut deduplicator = Deduplicator::new(window, secret, &settings, &Heap::default())?;
    store.load_keys(|records| deduplicator.restore(records).map(drop))?;
    Ok(deduplicator)
}

/// A SEND between `arrive` and `accept`.
pub struct Arrival {
    pub client: ClientId,
    pub has_id: bool,
    /// Whether it repeats a message that is stored or being written, and so skips backpressure.
    pub is_copy: bool,
    /// The publishes that still wait for `begin_write`, one per key.
    publishes: [Option<Publish>; 2],
}

impl Broker {
    /// Call it before backpressure, because a long wait could outlast the window of the original.
    pub fn arrive(&mut self, client: ClientId, destination: &str, send: &Frame) -> Result<Arrival> {
        let (key, second_key) = self.keys_of(destination, send);
        let number = self.clients[client].outbox.begin_send();
        let mut arrival = Arrival { client, has_id: key.is_some(), is_copy: false, publishes: [None, None] };
        for (index, key) in [key].into_iter().chain(second_key.map(Some)).enumerate() {
            let publish = self.deduplicator.arrive(key, client.into(), number)?;
            if !publish.needs_backpressure() {
                arrival.is_copy = self.deduplicator.begin_write(publish)?.is_none();
                break;
            }
            arrival.publishes[index] = Some(publish);
        }
        self.take_answers()?;
        Ok(arrival)
    }

    /// Returns the key of a message with an ID, and rarely a second one. It is a duplicate if either is known.
    ///
    /// A consumer may retry a job by republishing it with all of its headers. That copy is a new message, so its key
    /// includes the `message-id` of the original, which is the same if the consumer has to send the copy again.
    fn keys_of(&self, destination: &str, send: &Frame) -> (Option<Key>, Option<Key>) {
        let id = send.header("deduplication-id").unwrap_or_default();
        let Some(key) = self.deduplicator.key_of(destination.as_bytes(), b"", id.as_bytes(), b"") else {
            return (None, None);
        };
        let original = send.header("message-id").and_then(|id| id.parse().ok()).map(MessageId);
        let original = original.filter(|id| self.queues.numbers.get(destination) == Some(id.queue_number()));
        let key_of_copy = original.map(|id| key_from_bytes(&id.0.to_le_bytes(), &key));
        if original.is_some_and(|id| id.sequence() <= self.queues.last_sequence(destination)) {
            return (key_of_copy, None);
        }
        // If the queue has yet to issue this ID, the message is no copy. But a later resend could look like one, so it
        // gets both keys.
        (Some(key), key_of_copy)
    }

    /// Returns whether a new ID may be written, and warns if not. A message can have two keys, so the deduplicator's
    /// limit is one more than `--max-ids`.
    pub fn check_id_room(&mut self) -> bool {
        let has_room = self.deduplicator.stats().room >= 2;
        if !has_room {
            self.id_pauses
                .warn(format_args!("producers of new IDs are paused until old IDs expire; see --max-ids"));
        }
        has_room
    }

    /// Returns `None` if there is nothing to write, because another copy was accepted while this one waited.
    pub(super) fn begin_writes(&mut self, arrival: &mut Arrival) -> Result<Option<Writes>> {
        let mut writes = [None, None];
        for (index, publish) in arrival.publishes.iter_mut().map_while(Option::take).enumerate() {
            writes[index] = self.deduplicator.begin_write(publish)?;
            if writes[index].is_none() {
                return self.withdraw(writes).map(|()| None);
            }
        }
        Ok(Some(writes))
    }

    /// Makes the client's later replies wait until this SEND is confirmed.
    pub fn accept(&mut self, arrival: Arrival) -> Result {
        self.withdraw(arrival.publishes)?; // a copy leaves the publish of its other key unused
        self.clients[arrival.client].outbox.accept_send();
        Ok(())
    }

    /// Rejects publishes, or writes that have only just begun, so that no copy can be waiting for them.
    pub(super) fn withdraw(&mut self, publishes: [Option<impl Into<Publish>>; 2]) -> Result {
        publishes.into_iter().flatten().try_for_each(|publish| self.deduplicator.reject(publish))?;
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
                // The writer never gives up on a write, so only `withdraw` rejects. That SEND has either failed, or gets
                // its answer through its other key.
                Outcome::Rejected | Outcome::Closed => {}
            }
        }
        result
    }
}
