//! Messages in flight, and requeued ones. They keep their entries, and so their order and their redelivery counts.

use super::Messages;
use super::entry::{Entry, LATE, State, overhead};
use crate::cursor::{Message, Store};

impl<S: Store> Messages<S> {
    /// Delivers the next message, if it is committed and in memory.
    #[inline(always)]
    pub fn deliver(&mut self) -> Option<Message> {
        if self.counts.requeued > 0 {
            return self.redeliver();
        }
        let at = Some(self.entries.next).filter(|at| *at < self.entries.oldest_write)?;
        let entry = Some(&mut self.entries[at]).filter(|entry| entry.state == State::Cached)?;
        self.counts.transition(entry, State::Cached, State::Unsent);
        let message = entry.message;
        self.entries.advance(self.counts.gaps);
        Some(message)
    }

    #[cold]
    #[inline(never)]
    fn redeliver(&mut self) -> Option<Message> {
        let at = self.next_position()?;
        let entry = Some(&mut self.entries[at]).filter(|it| it.state == State::Requeued && !it.has(LATE))?;
        self.counts.transition(entry, State::Requeued, State::Unsent);
        let message = entry.message;
        self.find_next_requeued(at, message.sequence);
        Some(message)
    }

    /// Updates `first_requeued` after a change of the entry at this position, which has begun at `sequence`.
    pub(super) fn find_next_requeued(&mut self, at: usize, sequence: u64) {
        if self.counts.requeued == 0 || sequence != self.first_requeued {
            return;
        }
        let is_requeued = |at: &usize| self.entries[*at].state.is_requeued();
        let only_one = (self.counts.requeued == 1).then(|| self.entries.find(self.last_requeued)).flatten();
        if let Some(next) = only_one.filter(is_requeued).or_else(|| (at..self.entries.next).find(is_requeued))
        {
            self.first_requeued = self.entries[next].first();
        }
    }

    pub fn find_in_flight(&mut self, sequence: u64) -> Option<usize> {
        self.entries.find_in_flight(sequence).map(|(at, _)| at)
    }

    /// Removes a message in flight. Returns its last state, its full size, and the message as the trackers have counted
    /// it: one whose body was released has a `user` of 0, and the size of its overhead.
    #[inline(always)]
    pub fn ack(&mut self, sequence: u64) -> Option<(State, u64, Message)> {
        let (at, entry) = self.entries.find_in_flight(sequence)?;
        let Entry { mut message, state, .. } = *entry;
        let size_bytes = message.size_bytes.into();
        match state {
            State::Sent => self.counts.transition(entry, State::Sent, State::Gone),
            State::Unsent => self.counts.transition(entry, State::Unsent, State::Gone),
            _ => {
                self.counts.transition(entry, State::Released, State::Gone);
                (message.user, message.size_bytes) = (0, overhead(&message));
            }
        }
        self.entries.note_tombstone(at);
        Some((state, size_bytes, message))
    }

    /// Takes over the body of a message in flight, and returns the bytes that this adds to those sent.
    #[inline(always)]
    pub fn mark_sent(&mut self, sequence: u64) -> Option<u64> {
        let (_, entry) = self.entries.find_in_flight(sequence)?;
        if entry.state != State::Unsent {
            return Some(0);
        }
        self.counts.transition(entry, State::Unsent, State::Sent);
        self.first_sent = self.first_sent.min(sequence);
        Some(entry.message.size_bytes.into())
    }

    /// Discards the body of the message in flight at a position, if it still has one.
    pub fn release(&mut self, at: usize) {
        let entry = &mut self.entries[at];
        match entry.state {
            State::Unsent => self.counts.transition(entry, State::Unsent, State::Released),
            State::Sent => self.counts.transition(entry, State::Sent, State::Released),
            _ => return,
        }
        self.store.discard(&entry.message);
    }

    /// Discards sent bodies, oldest first, and takes their number from `budget`.
    pub fn release_sent(&mut self, budget: &mut usize) {
        if self.counts.sent_bytes == 0 {
            return;
        }
        for at in self.entries.first_above(self.first_sent - 1)..self.entries.next {
            if self.counts.sent_bytes == 0 || *budget == 0 {
                return self.first_sent = self.entries[at].first();
            }
            if self.entries[at].state == State::Sent {
                self.release(at);
                *budget -= 1;
            }
        }
        self.first_sent = u64::MAX;
    }

    /// Returns the message in flight at a position to the queue, unless `remove_through` has covered it.
    pub fn requeue(&mut self, at: usize, is_redelivery: bool) {
        if !self.take_back(at, is_redelivery) {
            self.entries.tidy();
        }
    }

    /// Returns the number of messages that were in flight.
    pub fn requeue_all(&mut self) -> u64 {
        let (count, mut at) = (self.counts.in_flight, self.entries.start);
        while self.counts.in_flight > 0 {
            if self.entries[at].state.is_in_flight() {
                self.take_back(at, true);
            }
            at += 1;
        }
        self.entries.tidy();
        count
    }

    /// Returns false if that leaves a tombstone.
    fn take_back(&mut self, at: usize, is_redelivery: bool) -> bool {
        let mut entry = self.entries[at];
        if entry.first() <= self.removed_through {
            self.replace(at, Entry::tombstone(entry.first()));
            if entry.state != State::Released {
                self.store.discard(&entry.message);
            }
            return false;
        }
        entry.message.redeliveries = entry.message.redeliveries.saturating_add(is_redelivery.into());
        let state = if entry.state == State::Released { State::RequeuedWithoutBody } else { State::Requeued };
        self.put_in_front(at, Entry { state, ..entry });
        true
    }

    /// Replaces a delivered or passed entry with a requeued or overdue one.
    pub(super) fn put_in_front(&mut self, at: usize, entry: Entry) {
        if self.counts.requeued == 0 {
            (self.first_requeued, self.last_requeued) = (u64::MAX, 0);
        }
        self.first_requeued = self.first_requeued.min(entry.first());
        self.last_requeued = self.last_requeued.max(entry.last());
        self.replace(at, entry);
    }
}
