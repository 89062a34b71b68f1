//! The calls that take a publish from its arrival, through its write, to its answer.

#[cfg(doc)]
use super::receipt;
use super::slot_table::State;
use super::{Answer, Deduplicator, NO_KEY, Outcome, Publish, Write};
use crate::error::{Error, Result};
use crate::history::{Key, NO_TIME, Presence};
use crate::sync;

impl<R> Deduplicator<R> {
    /// Registers a publish, whose `reply` comes back in exactly one answer. Call it as soon as the message arrives, and
    /// before backpressure, because a long wait could outlast the window. Then pass the result to `begin_write`.
    ///
    /// `key` is from [`key_of`](Self::key_of) or a derivation of your own. A message without a key, or with one of all
    /// zeros, is never a duplicate. `connection` is any number that you later pass to [`close`](Self::close).
    ///
    /// # Errors
    /// [`Error::NoMemory`]. The reply is dropped and gets no answer, so reject the message yourself.
    pub fn arrive(&mut self, key: Option<Key>, connection: u64, reply: R) -> Result<Publish> {
        let key = key.unwrap_or(NO_KEY);
        // The table's work overlaps with the history's cache miss.
        if key != NO_KEY {
            self.ids.prefetch_bucket(&key);
        }
        let slot = self.open.add(key, connection, reply)?;
        let is_copy = self.answer_if_remembered(slot) || self.join_pending_write(slot);
        Ok(Publish { serial: self.open[slot].serial, slot, needs_backpressure: !is_copy })
    }

    /// Call it once the message has passed backpressure. If it returns a write, store the message together with its
    /// [`receipt`], and then call `stored` or `reject`, even if the connection has closed meanwhile.
    ///
    /// `None` means only that there is nothing to write, so drop the message and release its bytes. It is not a reason
    /// to confirm, because the publish may have been refused or closed, or may wait for a write that will fail.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the publish is from another deduplicator.
    #[must_use = "a write that is neither stored nor rejected leaves its producer waiting forever"]
    pub fn begin_write(&mut self, publish: Publish) -> Result<Option<Write>> {
        let waiting = self.open.find(&publish)?.filter(|slot| self.open[*slot].state == State::Waiting);
        let Some(slot) = waiting else { return Ok(None) };
        let may_have_been_loaded = publish.serial < self.first_serial_after_load;
        if (may_have_been_loaded && self.answer_if_remembered(slot)) || self.join_pending_write(slot) {
            return Ok(None);
        }
        let key = self.open[slot].key;
        if key != NO_KEY && !self.make_room() {
            self.refuse(slot);
            return Ok(None);
        }
        self.open.start_write(slot, sync::milliseconds());
        Ok(Some(Write { publish, key, fingerprint: self.fingerprint, value: 0 }))
    }

    /// Reports that a message and its receipt are durable. This starts its window, and answers the publish and all of
    /// its copies, including those that still wait at backpressure.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the write is from another deduplicator.
    pub fn stored(&mut self, write: Write) -> Result<()> {
        let writing = self.open.find(&write.publish)?.filter(|slot| self.open[*slot].is_writing());
        let slot = writing.ok_or(Error::Misuse("the write", "was already reported as stored or rejected"))?;
        let key = self.open[slot].key;
        if key != NO_KEY && self.ids.remember(&key, write.value, self.now()).is_err() {
            self.forgotten += 1; // the message is in the store all the same, so it has to be confirmed
        }
        let duplicate = Outcome::Duplicate(if self.options.remember_values { write.value } else { 0 });
        self.open.end_write(slot, Outcome::Stored(write.value), duplicate);
        self.duplicates += self.open.answer_waiting_copies(slot, duplicate);
        Ok(())
    }

    /// Rejects a [`Write`] that has failed, along with the copies that were waiting for it, or a [`Publish`] that you
    /// turn down without a write. A retry is then accepted. If the publish already has an answer, that one stands.
    ///
    /// Call it only if the message is certainly not in the store. A write that times out may still have committed, and
    /// the producer's retry would be stored as well, so repeat such a write idempotently instead.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the publish is from another deduplicator.
    pub fn reject(&mut self, publish: impl Into<Publish>) -> Result<()> {
        let Some(slot) = self.open.find(&publish.into())? else { return Ok(()) };
        if self.open[slot].is_writing() {
            self.open.end_write(slot, Outcome::Rejected, Outcome::Rejected);
        } else {
            self.open.answer(slot, Outcome::Rejected);
        }
        Ok(())
    }

    /// Call it when a connection closes. All of its publishes whose answers you have not taken get [`Outcome::Closed`],
    /// so you may reuse its number at once. Those answers are ready now, except that a pending write still has to be
    /// reported first.
    pub fn close(&mut self, connection: u64) {
        self.open.close(connection);
    }

    /// Returns the next answer, if one is ready. Take them all at the end of each event that has used the deduplicator.
    ///
    /// Answers come in the order of their outcomes, so a duplicate's can overtake that of an earlier message. If your
    /// protocol confirms in order or cumulatively, hold each answer until the connection's earlier ones have come.
    pub fn next_answer(&mut self) -> Option<Answer<R>> {
        self.open.take_answer()
    }

    fn answer_if_remembered(&mut self, slot: u32) -> bool {
        let key = &self.open[slot].key;
        // Most keys are new, and for those the first lookup saves reading the clock.
        if *key == NO_KEY || self.ids.find(key, NO_TIME).before == Presence::Absent {
            return false;
        }
        let original = self.ids.find(key, self.now());
        if original.before == Presence::Remembered {
            self.duplicates += 1;
            self.open.answer(slot, Outcome::Duplicate(original.value));
        }
        original.before == Presence::Remembered
    }
}
