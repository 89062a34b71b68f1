//! What a cursor knows about its consumers.
//!
//! Caching is worthwhile only if somebody will take the messages soon, but the broker does not register its consumers.
//! The cursor therefore infers their state from pulls and evictions. A group refines that with its clock
//! (`group/queue/consumers.rs`).
//!
//! | Event | `Paused` | `Active` | `Left` | `BetweenPolls` | `Returning` |
//! |---|---|---|---|---|---|
//! | A pull asks for messages | `Active` | | `Returning` | `Returning` | |
//! | A pull gets a message | | | | | `Active` |
//! | A pull of 0, with nothing in flight | `Left` | `Left` | | `Left` | `Left` |
//! | A pull of 0, with messages in flight | | `Paused` | `Paused` | | `Paused` |
//! | `evict` frees bytes | | `Paused` | | `Left` | `Left` |
//! | The group expects another poll | | | `BetweenPolls` | | |
//! | The group no longer does | | | | `Left` | |

#[derive(Clone, Copy, PartialEq)]
enum State {
    /// Nobody has pulled yet, or nobody has credit. New messages are cached only while the broker has plenty of memory.
    /// The queue keeps everything that it has borrowed, even after the last acknowledgement, until another pull of 0
    /// leads to `Left`.
    Paused,
    Active,
    /// Like `Paused`, and the queue keeps few borrowed bytes, also of a page that arrives later.
    Left,
    /// Like `Left`, but new messages are cached as for consumers that are pulling.
    BetweenPolls,
    /// Like `Active`, but its borrowed page is small: these consumers may take one message and leave again.
    Returning,
}

pub(super) struct Consumers {
    state: State,
    /// Messages up to this sequence were in memory when consumers left. No later departure evicts them, or a consumer
    /// that comes and goes would cause endless rereads.
    protected_through: u64,
}

impl Consumers {
    pub fn new() -> Consumers {
        Consumers { state: State::Paused, protected_through: 0 }
    }

    /// Whether consumers have asked for messages since the last pause, departure or eviction.
    #[inline]
    pub fn are_pulling(&self) -> bool {
        matches!(self.state, State::Active | State::Returning)
    }

    /// This is what "has consumers" means in the cursor's rules. An eviction by the group also makes it false until the
    /// next pull, although the group itself still counts the consumers.
    #[inline]
    pub fn are_pulling_or_between_polls(&self) -> bool {
        matches!(self.state, State::Active | State::BetweenPolls | State::Returning)
    }

    pub fn have_left(&self) -> bool {
        matches!(self.state, State::Left | State::BetweenPolls)
    }

    /// Whether they have left before, and have got no message since. A queued read can start while they are away.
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

    /// The broker or the group has evicted, so new messages must not refill the cache before the next pull.
    pub fn note_external_eviction(&mut self) {
        self.state = match self.state {
            State::Paused | State::Active => State::Paused,
            State::Left | State::BetweenPolls | State::Returning => State::Left,
        };
    }

    /// The group says whether the consumers that have left will poll again.
    pub fn expect_poll(&mut self, is_expected: bool) {
        debug_assert!(self.have_left(), "only consumers that have left can be between polls");
        self.state = if is_expected { State::BetweenPolls } else { State::Left };
    }

    pub fn protect_through(&mut self, last: u64) {
        self.protected_through = self.protected_through.max(last);
    }
}
