//! Derives a message's key from its queue, producer, ID and body, which decides what counts as a duplicate.

use super::Deduplicator;
#[cfg(doc)]
use super::Options;
use crate::history::{Key, key_from_bytes};

/// The key that represents a message without an ID.
pub(crate) const NO_KEY: Key = [0; 16];

impl<R> Deduplicator<R> {
    /// Returns the key of a message, or `None` if its `id` is empty. Two messages are copies of each other if all four
    /// arguments are equal, so an ID that is reused by mistake cannot drop a different message.
    ///
    /// `producer` is a name that the producer keeps when it reconnects, and may be empty if IDs are unique within the
    /// queue. Leave out of `body` any header that changes in a retry, such as a timestamp.
    ///
    /// The result is the same in all versions. Starting with the secret, it applies [`key_from_bytes`] to the queue, to
    /// the producer unless that is empty, to the ID, and to the body unless [`Options::id_alone`] is set. Each result
    /// is the secret of the next step.
    pub fn key_of(&self, queue: &[u8], producer: &[u8], id: &[u8], body: &[u8]) -> Option<Key> {
        if id.is_empty() {
            return None;
        }
        let mut key = key_from_bytes(queue, &self.secret);
        if !producer.is_empty() {
            key = key_from_bytes(producer, &key);
        }
        key = key_from_bytes(id, &key);
        Some(if self.options.id_alone { key } else { key_from_bytes(body, &key) })
    }
}
