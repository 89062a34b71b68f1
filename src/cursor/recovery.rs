//! Adds the messages that a broker finds in its store after a restart, with `open` or `open_counted`.

use super::call::Notify;
use super::{Cursor, Store};
use crate::error::{Error, Result, messages};

impl<S: Store> Cursor<S> {
    /// After a restart, adds the stored messages from `first` to `last` to the backlog. A `last` of 0 means that the
    /// store is empty. See [`owning::Group::open`](crate::owning::Group::open).
    pub fn open(&mut self, first: u64, last: u64) -> Result<()> {
        self.open_counted(first, last, 0)
    }

    /// Like `open`, for a store that has at least `messages` messages.
    pub(crate) fn open_counted(&mut self, first: u64, last: u64, messages: u64) -> Result<()> {
        if last == 0 {
            return check_count(messages, 0);
        }
        self.try_call(Notify::IfReady, |cursor| {
            cursor.backlog.open(first, last, messages)?;
            cursor.ledger.note_opened(messages, &cursor.backlog);
            Ok(cursor.read_state.note_open())
        })
    }
}

/// Checks that a recovered range with this many sequence numbers can hold the messages that the broker has counted.
pub(super) fn check_count(messages: u64, sequences: u64) -> Result<()> {
    if messages <= sequences {
        return Ok(());
    }
    Err(Error::Invalid {
        argument: "messages",
        value: messages.into(),
        expected: messages::COUNT_WITHIN_RANGE,
    })
}
