//! What a cursor knows about its consumers.
//!
//! Caching is worthwhile only if somebody will take the messages soon, but the broker does not register its consumers.
//! The cursor therefore infers their state from pulls and evictions, and a group adds what it learns from its ticks
//! (`group/queue/consumers.rs`). The table shows the next state after each event; an empty cell means no change.
//!
//! | Event | `Paused` | `Active` | `Left` | `BetweenPolls` | `Returning` |
//! |---|---|---|---|---|---|
//! | A pull asks for messages | `Active` | | `Returning` | `Returning` | |
//! | A pull gets a message | | | | | `Active` |
//! | A pull of 0, with nothing in flight | `Left` | `Left` | | `Left` | `Left` |
//! | A pull of 0, with messages in flight | | `Paused` | `Paused` | `Paused` | `Paused` |
//! | `evict` frees bytes | | `Paused` | | `Left` | `Left` |
//! | The group expects another poll | | | `BetweenPolls` | | |
//! | The group stops expecting a poll | | | | `Left` | |

#[derive(Clone, Copy, PartialEq)]
enum State {
    /// Nobody has pulled yet, or nobody has credit. New messages are cached only while the broker has plenty of memory.
    /// The queue keeps everything that it has borrowed, even after the last acknowledgement, until another pull of 0
    /// leads to `Left`.
    Paused,
    Active,
    /// The consumers have left. Unlike in `Paused`, the queue keeps few borrowed bytes, even if a page arrives later.
    Left,
    /// Like `Left`, but the group expects another poll, so new messages are cached as in `Active`.
    BetweenPolls,
    /// Consumers that had left are pulling again. Borrowed pages stay small, as they may leave after one message.
    Returning,
}

pub(super) struct Consumers {
    state: State,
    /// The highest sequence number that was cached when consumers left. When they leave again, messages up to this
    /// number are not evicted, because a consumer that comes and goes would otherwise cause endless rereads.
    protected_through: u64,
}

impl Consumers {
    pub fn new() -> Consumers {
        Consumers { state: State::Paused, protected_through: 0 }
    }

    /// Whether consumers have asked for messages since the last pull of 0 messages or external eviction.
    #[inline]
    pub fn are_pulling(&self) -> bool {
        matches!(self.state, State::Active | State::Returning)
    }

    /// Whether the queue has consumers for the purposes of `cursor/policy`. After an eviction by the group, the result
    /// is false until the next pull, although the group itself still counts the consumers.
    #[inline]
    pub fn are_pulling_or_between_polls(&self) -> bool {
        matches!(self.state, State::Active | State::BetweenPolls | State::Returning)
    }

    pub fn have_left(&self) -> bool {
        matches!(self.state, State::Left | State::BetweenPolls)
    }

    /// Whether the consumers have left and received no message since. That includes consumers that are still away,
    /// because a read that has waited at the read limit can start without a pull.
    pub fn may_leave_soon(&self) -> bool {
        self.state == State::Returning || self.have_left()
    }

    pub fn protected_through(&self) -> u64 {
        self.protected_through
    }

    #[inline]
    pub fn note_pull(&mut self) {
        self.state = match self.state {
            State::Paused | State::Active => State::Active,
            State::Left | State::BetweenPolls | State::Returning => State::Returning,
        };
    }

    #[inline]
    pub fn note_delivery(&mut self) {
        self.state = State::Active;
    }

    pub fn note_pull_of_none(&mut self, in_flight_bytes: u64) {
        self.state = if in_flight_bytes == 0 { State::Left } else { State::Paused };
    }

    /// Records an eviction by the broker or the group, so that pushes do not refill the cache before the next pull.
    pub fn note_external_eviction(&mut self) {
        self.state = match self.state {
            State::Paused | State::Active => State::Paused,
            State::Left | State::BetweenPolls | State::Returning => State::Left,
        };
    }

    /// Records whether the group expects the consumers that have left to poll again.
    pub fn expect_poll(&mut self, is_expected: bool) {
        debug_assert!(self.have_left(), "the consumers must have left before `expect_poll` is called");
        self.state = if is_expected { State::BetweenPolls } else { State::Left };
    }

    pub fn protect_through(&mut self, last: u64) {
        self.protected_through = self.protected_through.max(last);
    }
}
