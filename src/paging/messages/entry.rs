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
//! The diagram leaves out `WritingReserved` and `WritingRemoved`, which are variants of the two uncommitted states, and
//! the states of messages that a page has left out, which `gaps.rs` explains.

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
    /// A [`Run`] that a page has left out, and that the queue moves past because it expects its removal.
    Passed,
    /// Likewise for a message that was `RequeuedWithoutBody`.
    RequeuedPassed,
    /// A passed run to which the queue has returned. Like requeued messages, it comes before all first deliveries.
    Overdue,
}

impl State {
    #[inline(always)]
    pub fn is_in_flight(self) -> bool {
        matches!(self, State::Unsent | State::Sent | State::Released)
    }

    pub fn is_requeued(self) -> bool {
        matches!(self, State::Requeued | State::RequeuedWithoutBody | State::Overdue)
    }

    pub fn is_gap(self) -> bool {
        matches!(self, State::Passed | State::RequeuedPassed | State::Overdue)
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
        matches!(self, State::Stored | State::WritingUncached | State::RequeuedWithoutBody) || self.is_gap()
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
    /// A lower bound on the number of messages, including any in the run's doubtful range (see `ledger.rs`).
    pub known: u32,
    /// Whether every number in the range is a message, unless it is withdrawn.
    pub is_exact: bool,
    /// Whether `last` is certainly a message.
    pub has_last: bool,
    /// Whether later messages get a run of their own, so that they are counted separately.
    pub is_sealed: bool,
}

impl Run {
    pub fn of(message: &Message) -> Run {
        Run { first_bytes: message.size_bytes, ..Run::counted(message.sequence, message.sequence, 1) }
    }

    /// Returns a range that has at least `messages` messages.
    pub fn counted(first: u64, last: u64, messages: u64) -> Run {
        let (count, known) = (last - first + 1, messages.try_into().unwrap_or(u32::MAX));
        let is_exact = messages == count;
        Run { first, last, count, first_bytes: 0, known, is_exact, has_last: is_exact, is_sealed: false }
    }

    /// `is_adjacent` means that all numbers between the two runs are withdrawn.
    pub fn followed_by(self, later: Run, is_adjacent: bool) -> Run {
        Run {
            first: self.first,
            first_bytes: self.first_bytes,
            count: self.count + later.count,
            known: self.known.saturating_add(later.known),
            is_exact: self.is_exact && later.is_exact && is_adjacent,
            ..later
        }
    }

    /// Stops expecting this many messages.
    pub fn lower_known(&mut self, messages: u64) {
        self.known = u64::from(self.known).saturating_sub(messages) as u32;
    }
}

// The flags of a run.
const EXACT: u16 = 1;
const HAS_LAST: u16 = 2;
const SEALED: u16 = 4;
/// The broker has acknowledged the message while it was requeued, and so may have deleted its row.
pub const EXCUSED: u16 = 8;
/// The queue has passed the message and returned to it, and has yet to tell the broker.
pub const LATE: u16 = 16;

/// A [`Run`] uses the fields of `message` for its own, so that an entry stays within `MESSAGE_OVERHEAD_BYTES`. The
/// layout lets a push write all other fields with one instruction.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub struct Entry {
    pub message: Message,
    pub state: State,
    /// How many reviews have found the entry passed.
    pub reviews: u8,
    pub flags: u16,
    pub known: u32,
}
const _: () = assert!(size_of::<Entry>() <= MESSAGE_OVERHEAD_BYTES);

impl Entry {
    #[inline(always)]
    pub fn new(message: Message, state: State) -> Entry {
        Entry { message, state, reviews: 0, flags: 0, known: 0 }
    }

    pub fn stored(run: Run) -> Entry {
        Entry::new(Message::default(), State::Stored).with_run(run)
    }

    pub fn passed(run: Run) -> Entry {
        Entry::new(Message::default(), State::Passed).with_run(run)
    }

    /// Returns an entry in the same state for another run.
    pub fn with_run(self, run: Run) -> Entry {
        let count = run.count.try_into().unwrap_or(u32::MAX);
        let message =
            Message { sequence: run.first, user: run.last, size_bytes: run.first_bytes, redeliveries: count };
        let flags = (u16::from(run.is_exact) * EXACT)
            | (u16::from(run.has_last) * HAS_LAST)
            | (u16::from(run.is_sealed) * SEALED);
        Entry { message, flags, known: run.known, ..self }
    }

    pub fn tombstone(sequence: u64) -> Entry {
        Entry::new(Message { sequence, ..Message::default() }, State::Gone)
    }

    #[inline(always)]
    pub fn has(&self, flag: u16) -> bool {
        self.flags & flag != 0
    }

    #[inline(always)]
    pub fn run(&self) -> Option<Run> {
        let Message { sequence, user, size_bytes, redeliveries } = self.message;
        matches!(self.state, State::Stored | State::Passed | State::Overdue).then(|| Run {
            first: sequence,
            last: user,
            count: redeliveries.into(),
            first_bytes: size_bytes,
            known: self.known,
            is_exact: self.has(EXACT),
            has_last: self.has(HAS_LAST),
            is_sealed: self.has(SEALED),
        })
    }

    /// Returns the entry's run if that is a part of the backlog.
    #[inline(always)]
    pub fn backlog(&self) -> Option<Run> {
        self.run().filter(|_| self.state == State::Stored)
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
    /// The part of `to_read` that is in `Stored` runs.
    pub backlog: u64,
    /// The entries that are passed or overdue.
    pub gaps: u64,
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
            Passed | RequeuedPassed | Overdue => None,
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
            Passed | RequeuedPassed | Overdue => {
                change(&mut self.to_read, 1);
                change(&mut self.gaps, 1);
            }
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
