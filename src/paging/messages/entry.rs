//! What a queue keeps for one message, or for a run of messages that are only in the store.
//!
//! ```text
//!   push ──> Writing ──commit──> Cached ──pull──> Unsent ──sent──> Sent ──release──> Released
//!     │                          │   ^            ^   │             │                   │
//!     v                      evict   read      pull   └──requeue────┤                requeue
//!   WritingUncached ──commit──>  v   │            │                 v                   v
//!                                Stored           └──────────── Requeued ──evict──> RequeuedWithoutBody
//!                                                                        <──read───
//! ```
//! The diagram leaves out `WritingReserved` and `WritingRemoved`, which are variants of the two uncommitted states.

use crate::cursor::{MESSAGE_OVERHEAD_BYTES, Message};

#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub enum State {
    /// A tombstone, which fills the place of an entry until `Entries` can remove it cheaply.
    #[default]
    Gone,
    Unsent,
    Sent,
    Released,
    Requeued,
    RequeuedWithoutBody,
    Cached,
    /// A [`Run`].
    Stored,
    Writing,
    /// Cached only because its producer has already reserved the memory. Its commit decides whether it stays.
    WritingReserved,
    WritingUncached,
    /// Removed during its write, whose outcome the broker still has to report.
    WritingRemoved,
}

impl State {
    #[inline(always)]
    pub fn is_in_flight(self) -> bool {
        matches!(self, State::Unsent | State::Sent | State::Released)
    }

    pub fn is_requeued(self) -> bool {
        matches!(self, State::Requeued | State::RequeuedWithoutBody)
    }

    #[inline(always)]
    pub fn is_uncommitted(self) -> bool {
        matches!(
            self,
            State::Writing | State::WritingReserved | State::WritingUncached | State::WritingRemoved
        )
    }

    /// Whether the entry has a body that the group has to free.
    pub fn owns_body(self) -> bool {
        matches!(
            self,
            State::Sent | State::Requeued | State::Cached | State::Writing | State::WritingReserved
        )
    }

    /// Whether the entry needs a read before its delivery.
    pub fn needs_read(self) -> bool {
        matches!(self, State::Stored | State::WritingUncached | State::RequeuedWithoutBody)
    }
}

/// A range of committed messages that are only in the store. It takes one entry, however long it is.
#[derive(Clone, Copy)]
pub struct Run {
    pub first: u64,
    pub last: u64,
    /// An estimate of the number of messages, which is at least 1.
    pub count: u64,
    /// The size of the message with the sequence number `first`, or 0 if that is unknown.
    pub first_bytes: u32,
}

impl Run {
    pub fn of(message: &Message) -> Run {
        Run { first: message.sequence, last: message.sequence, count: 1, first_bytes: message.size_bytes }
    }

    pub fn spanning(first: u64, last: u64) -> Run {
        Run { first, last, count: last - first + 1, first_bytes: 0 }
    }

    pub fn followed_by(self, later: Run) -> Run {
        Run { last: later.last, count: self.count + later.count, ..self }
    }
}

/// A [`Run`] uses the fields of `message` for its own, so that an entry stays within `MESSAGE_OVERHEAD_BYTES`.
#[derive(Clone, Copy, Default)]
pub struct Entry {
    pub message: Message,
    pub state: State,
}
const _: () = assert!(size_of::<Entry>() <= MESSAGE_OVERHEAD_BYTES);

impl Entry {
    pub fn stored(run: Run) -> Entry {
        let count = run.count.try_into().unwrap_or(u32::MAX);
        let message =
            Message { sequence: run.first, user: run.last, size_bytes: run.first_bytes, redeliveries: count };
        Entry { message, state: State::Stored }
    }

    pub fn tombstone(sequence: u64) -> Entry {
        Entry { message: Message { sequence, ..Message::default() }, state: State::Gone }
    }

    #[inline(always)]
    pub fn run(&self) -> Option<Run> {
        let Message { sequence, user, size_bytes, redeliveries } = self.message;
        let run = Run { first: sequence, last: user, count: redeliveries.into(), first_bytes: size_bytes };
        (self.state == State::Stored).then_some(run)
    }

    #[inline(always)]
    pub fn first(&self) -> u64 {
        self.message.sequence
    }

    pub fn last(&self) -> u64 {
        self.run().map_or(self.first(), |run| run.last)
    }
}

/// Sums over a queue's entries.
#[derive(Default, PartialEq, Debug)]
pub struct Counts {
    /// The bodies of uncommitted messages, which cannot be evicted.
    pub uncommitted_bytes: u64,
    /// The bodies of committed messages that wait for their delivery.
    pub cached_bytes: u64,
    pub unsent_bytes: u64,
    pub sent_bytes: u64,
    /// The overhead of the messages in flight whose bodies were released.
    pub released_bytes: u64,
    /// The messages of `uncommitted_bytes` and `cached_bytes`.
    pub cached: u64,
    pub in_flight: u64,
    pub uncommitted: u64,
    pub requeued: u64,
    /// The messages that need a read, which is an estimate for runs.
    pub to_read: u64,
    /// The part of `to_read` that is in runs.
    pub backlog: u64,
}

impl Counts {
    #[inline(always)]
    pub fn add(&mut self, state: State, message: &Message) {
        self.for_each_sum(state, message, |sum, amount| *sum += amount);
    }

    #[inline(always)]
    pub fn subtract(&mut self, state: State, message: &Message) {
        self.for_each_sum(state, message, |sum, amount| *sum -= amount);
    }

    /// Changes the state of an entry. If both states are constants, only the sums that differ cost instructions.
    #[inline(always)]
    pub fn transition(&mut self, entry: &mut Entry, from: State, to: State) {
        debug_assert_eq!(entry.state, from);
        let message = entry.message;
        self.subtract(from, &message);
        self.add(to, &message);
        entry.state = to;
    }

    #[inline(always)]
    fn for_each_sum(&mut self, state: State, message: &Message, change: impl Fn(&mut u64, u64)) {
        use State::*;
        let size = u64::from(message.size_bytes);
        let bodies = match state {
            Unsent => Some((&mut self.unsent_bytes, &mut self.in_flight)),
            Sent => Some((&mut self.sent_bytes, &mut self.in_flight)),
            Cached | Requeued => Some((&mut self.cached_bytes, &mut self.cached)),
            Writing | WritingReserved => Some((&mut self.uncommitted_bytes, &mut self.cached)),
            Gone | Released | RequeuedWithoutBody | Stored | WritingUncached | WritingRemoved => None,
        };
        if let Some((bytes, messages)) = bodies {
            change(bytes, size);
            change(messages, 1);
        }
        match state {
            Released => {
                change(&mut self.in_flight, 1);
                change(&mut self.released_bytes, overhead(message).into());
            }
            Stored => {
                change(&mut self.to_read, message.redeliveries.into());
                change(&mut self.backlog, message.redeliveries.into());
            }
            RequeuedWithoutBody | WritingUncached => change(&mut self.to_read, 1),
            _ => {}
        }
        change(&mut self.requeued, state.is_requeued().into());
        change(&mut self.uncommitted, state.is_uncommitted().into());
    }

    /// Returns the bytes of the committed bodies that are cached, unsent and sent.
    pub fn bodies(&self) -> [u64; 3] {
        [self.cached_bytes, self.unsent_bytes, self.sent_bytes]
    }

    /// Whether any committed message has its body in memory.
    pub fn has_bodies(&self) -> bool {
        self.reclaimable_bytes() + self.unsent_bytes > 0
    }

    #[inline(always)]
    pub fn reclaimable_bytes(&self) -> u64 {
        self.cached_bytes + self.sent_bytes
    }

    pub fn in_flight_bytes(&self) -> u64 {
        self.unsent_bytes + self.sent_bytes + self.released_bytes
    }

    /// Returns what the trackers have to count.
    pub fn bytes(&self) -> u64 {
        self.uncommitted_bytes + self.cached_bytes + self.in_flight_bytes()
    }
}

/// Returns what the trackers count for a message in flight whose body was released.
#[inline(always)]
pub fn overhead(message: &Message) -> u32 {
    message.size_bytes.min(MESSAGE_OVERHEAD_BYTES as u32)
}
