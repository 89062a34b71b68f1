//! What the store reads of one call have done, which the cursor returns to its group.

use super::policy::failed_reads::Outcome;
use super::read_causes::{CauseCounts, ReadCause};

/// One call can start and complete several reads. If a panic interrupts a call, its reads appear in the next summary.
/// The pulls of a bare cursor never take theirs, so the counts may wrap around.
#[must_use]
pub(crate) struct ReadSummary {
    pub started: u32,
    pub failed: u32,
    /// The number of messages that were loaded into the cache.
    pub loaded: u32,
    /// If the call has finished loading a short recovered backlog, the reads that this took, including an earlier one.
    pub catch_up_reads: u32,
    /// The messages that those reads have loaded.
    pub catch_up_loaded: u32,
    pub causes: CauseCounts,
}

impl ReadSummary {
    pub const NONE: ReadSummary = ReadSummary {
        started: 0,
        failed: 0,
        loaded: 0,
        catch_up_reads: 0,
        catch_up_loaded: 0,
        causes: CauseCounts::NONE,
    };

    pub(super) fn note_start(&mut self) {
        self.started = self.started.wrapping_add(1);
    }

    pub(super) fn note_outcome(&mut self, outcome: Outcome, cause: ReadCause) {
        match outcome {
            Outcome::Loaded { messages } => self.loaded = self.loaded.wrapping_add(messages as u32),
            Outcome::Failed { .. } => self.failed = self.failed.wrapping_add(1),
        }
        self.causes.add(cause);
    }
}
