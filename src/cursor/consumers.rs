//! What a cursor knows of its consumers. The host does not register them, so pulls and evictions have to tell.
//!
//! | event | `Paused` | `Active` | `Left` | `BetweenPolls` | `Returning` |
//! |---|---|---|---|---|---|
//! | a pull asks for messages | `Active` | | `Returning` | `Returning` | |
//! | a pull gets a message | | | | | `Active` |
//! | a pull of 0, with nothing in flight | `Left` | `Left` | | `Left` | `Left` |
//! | a pull of 0, with messages in flight | | `Paused` | `Paused` | | `Paused` |
//! | `evict` frees bytes | | `Paused` | | `Left` | `Left` |
//! | the group expects another poll | | | `BetweenPolls` | | |
//! | the group no longer does | | | | `Left` | |

#[derive(Clone, Copy, PartialEq)]
enum State {
    /// Nobody has pulled yet, or nobody can take messages at the moment. New ones are cached only while the broker has plenty of
    /// memory. The queue keeps all that it has borrowed, also after the last acknowledgement: only a pull of 0 *then* leads to `Left`.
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
    /// Messages up to this sequence were in memory when consumers left. No later departure evicts them, or a consumer that
    /// comes and goes would have them read without end.
    last_offered_for_eviction: u64,
}

impl Consumers {
    pub fn new() -> Consumers {
        Consumers { state: State::Paused, last_offered_for_eviction: 0 }
    }

    /// Whether consumers have asked for messages since the last pause, departure or eviction.
    #[inline]
    pub fn are_pulling(&self) -> bool {
        matches!(self.state, State::Active | State::Returning)
    }

    /// Whether consumers are pulling or between two polls. This is what "has consumers" means in most rules.
    /// A group's eviction ends it too, until the next pull, although the group still expects them.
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

    pub fn last_offered_for_eviction(&self) -> u64 {
        self.last_offered_for_eviction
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

    /// The host wants this queue's memory. Until the next pull, new messages must not fill it again.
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

    pub fn note_offered_for_eviction(&mut self, last: u64) {
        self.last_offered_for_eviction = self.last_offered_for_eviction.max(last);
    }
}
