//! Decides how far pages shrink after a failed read, and how they grow back.

/// A failed read divides the number of messages in the next page by this factor, and a successful read multiplies it
/// again. A few reads thus isolate an unreadable message, and load everything before it.
const RETRY_PAGE_DIVISOR: usize = 4;

#[derive(Clone, Copy, Debug)]
pub enum Outcome {
    Loaded { messages: usize },
    Failed { asked_messages: usize },
}

/// Returns the cap on the number of messages in the next page, given the cap `most` and the outcome of the last read.
pub fn next_max_retry_messages(most: usize, outcome: Outcome) -> usize {
    match outcome {
        Outcome::Loaded { .. } => most.saturating_mul(RETRY_PAGE_DIVISOR),
        Outcome::Failed { asked_messages } => (asked_messages / RETRY_PAGE_DIVISOR).max(1),
    }
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum LastRead {
    Succeeded,
    Failed,
    /// The read failed although it requested only one message.
    FailedAlone,
}

impl From<Outcome> for LastRead {
    fn from(outcome: Outcome) -> LastRead {
        match outcome {
            Outcome::Loaded { .. } => LastRead::Succeeded,
            Outcome::Failed { asked_messages: 1 } => LastRead::FailedAlone,
            Outcome::Failed { .. } => LastRead::Failed,
        }
    }
}

/// Whether `outcome` shows that the size of the page did not cause the earlier failures: a read of a single message
/// failed, and its retry has succeeded. The queue can then return to whole pages at once, so a store outage costs one
/// short read instead of four. Only groups with a read limit, which is the default, apply this rule.
pub fn ends_outage(last_read: LastRead, outcome: Outcome) -> bool {
    last_read == LastRead::FailedAlone && matches!(outcome, Outcome::Loaded { .. })
}
