//! What a queue remembers between the pages that leave something out.
//!
//! # Doubtful ranges
//! If a run is not exact, a gap in its page may or may not be a message. The run then keeps counting the messages that
//! it has not seen, so a later removal in the range that it has moved past must still lower that count. The range is
//! *doubtful* until the run's last page shows whether anything is lacking.
//!
//! # Why a correct broker never stops
//! 1. `Run::known` counts only messages that are neither loaded nor removed, and every removal that could be of such a
//!    message lowers it. So each message that a page lacks is one whose row is gone.
//! 2. Until the queue stops, the number of messages in a [`Wait`] never rises, and each removal in its range lowers it.
//!    The wait therefore ends once the broker has reported the rows that were gone when it began.

use super::Messages;
use super::entry::{EXCUSED, Run, State};
use super::ranges::Ranges;
use crate::cursor::{Message, Store};
use crate::error::{Error, Result};
use crate::memory::{Heap, reserve};
use allocator_api2::boxed::Box;
use allocator_api2::vec::Vec;
use std::ops::RangeInclusive;

/// One doubtful range belongs to the run that is being read, and the others to the passed ends of earlier runs.
const MAX_DOUBTS: usize = 32;
/// A little more than a default page.
const KEPT_FOUND: usize = 256;

/// The messages that a page has left out.
#[derive(Clone, Copy)]
pub struct Lack {
    /// The page's first gap, at which the next read begins.
    pub at: u64,
    /// The lowest and the highest sequence number that the messages can have.
    pub first: u64,
    pub last: u64,
    pub messages: u64,
}

impl Lack {
    pub fn overlaps(&self, other: &Lack) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

#[derive(Clone, Copy, PartialEq)]
pub enum Stage {
    Retrying,
    Stopped,
    /// The broker has called `skip_missing`, so the next pages may lack that many messages.
    GivenUp,
}

/// A gap that the queue does not pass. `missing.rs` times its reads.
#[derive(Clone, Copy)]
pub struct Wait {
    pub lack: Lack,
    pub stage: Stage,
    pub reads: usize,
    pub since: u64,
    pub resume_at: u64,
}

impl Wait {
    pub(super) fn gives_up(&self, lack: &Lack) -> bool {
        self.stage == Stage::GivenUp && lack.overlaps(&self.lack) && lack.messages <= self.lack.messages
    }
}

pub struct Ledger {
    pub wait: Option<Wait>,
    /// What the queue has added to the group's gauge of missing messages.
    pub counted_missing: u64,
    /// The range of the last read, if its page was empty.
    pub(super) empty_range: Option<RangeInclusive<u64>>,
    /// Each belongs to the run that ends at its last number.
    doubts: Vec<(u64, u64), Heap>,
    /// The latest rows that pages have had in doubtful ranges. Expiry often races with an acknowledgement, and the
    /// removal of such a message would otherwise hide one that a page has skipped.
    found: Ranges,
}

impl Ledger {
    fn new(heap: &Heap) -> Ledger {
        let (doubts, found) = (Vec::new_in(heap.clone()), Ranges::new(heap));
        Ledger { wait: None, counted_missing: 0, empty_range: None, doubts, found }
    }

    /// Records a run's rows, as far as `most_ranges` allows.
    pub(super) fn note_found(&mut self, run: &Run, rows: &[Message], most_ranges: usize) {
        // An eviction may have returned earlier rows to the run.
        self.found.truncate(run.first);
        for row in rows {
            self.found.forget(u64::MAX, KEPT_FOUND.min(most_ranges / 2));
            self.found.insert_within(row.sequence, row.sequence, most_ranges);
        }
    }

    pub(super) fn allocated_bytes(&self) -> usize {
        self.found.allocated_bytes() + self.doubts.capacity() * size_of::<(u64, u64)>()
    }

    /// Returns where the doubtful range of a run begins.
    pub(super) fn doubt_of(&self, run: &Run) -> Option<u64> {
        self.doubts.iter().find(|(_, last)| *last == run.last).map(|(first, _)| *first)
    }

    pub(super) fn join_doubts(&mut self, earlier: &Run, later: &Run) {
        if let Some(first) = self.doubt_of(earlier) {
            self.set_doubt(earlier, None);
            self.set_doubt(later, Some((first, later.last)));
        }
    }

    /// Whether the end of another run may be passed.
    pub(super) fn has_room_for_doubt(&self) -> bool {
        self.doubts.len() < MAX_DOUBTS
    }

    /// Lets the next `set_doubt` succeed without an allocation.
    pub(super) fn reserve_doubt(&mut self) -> Result<()> {
        reserve(&mut self.doubts, 1)
    }

    /// Replaces the doubtful range of a run.
    pub(super) fn set_doubt(&mut self, run: &Run, new: Option<(u64, u64)>) {
        self.doubts.retain(|(_, last)| *last != run.last);
        self.doubts.extend(new);
    }

    /// Returns whether the broker has given up these messages, and then uses up that part of its permission.
    pub(super) fn take_skip(&mut self, lack: &Lack) -> bool {
        let wait = self.wait.as_mut().filter(|wait| wait.gives_up(lack));
        wait.map(|wait| wait.lack.messages -= lack.messages).is_some()
    }

    /// Ends the wait if a page has got beyond its gap, unless the broker has given up more than that page has lacked.
    pub(super) fn note_progress(&mut self, through: u64) {
        self.wait.take_if(|Wait { lack, stage, .. }| {
            through >= lack.at && (*stage != Stage::GivenUp || lack.messages == 0 || through >= lack.last)
        });
    }
}

impl<S: Store> Messages<S> {
    pub(super) fn open_ledger(&mut self) -> Result<&mut Ledger> {
        let heap = self.entries.heap();
        let ledger = match self.ledger.take() {
            Some(ledger) => ledger,
            None => Box::try_new_in(Ledger::new(heap), heap.clone()).map_err(|_| Error::NoMemory)?,
        };
        Ok(self.ledger.insert(ledger))
    }

    /// Drops what the ledger knows about messages that have left, and frees it if that was all.
    pub fn tidy_ledger(&mut self) {
        let Some(ledger) = self.ledger.as_deref_mut() else { return };
        if self.counts.to_read == 0 {
            (ledger.wait, ledger.empty_range) = (None, None);
        }
        ledger
            .doubts
            .retain(|(_, last)| self.entries.find(*last).is_some_and(|at| self.entries[at].known > 0));
        let has_doubts = !ledger.doubts.is_empty();
        if ledger.wait.is_none() && ledger.empty_range.is_none() && !has_doubts && ledger.counted_missing == 0
        {
            self.ledger = None;
        }
    }

    pub fn wait(&self) -> Option<&Wait> {
        self.ledger.as_ref()?.wait.as_ref()
    }

    pub fn wait_mut(&mut self) -> Option<&mut Wait> {
        self.ledger.as_mut()?.wait.as_mut()
    }

    /// Returns the wait if no message comes before its gap.
    #[inline(never)]
    pub fn wait_ahead(&self) -> Option<&Wait> {
        let next = self.entries[self.next_position()?].first();
        self.wait().filter(|wait| (wait.lack.at..=wait.lack.last).contains(&next))
    }

    /// Returns the position of the run that may still count a message which the queue has moved past.
    pub(super) fn find_doubt(&self, sequence: u64) -> Option<usize> {
        let mut doubts = self.ledger.as_ref().filter(|it| !it.found.contains(sequence))?.doubts.iter();
        let (_, last) = doubts.find(|(first, last)| (*first..=*last).contains(&sequence))?;
        self.entries.find(*last).filter(|at| self.entries[*at].run().is_some())
    }

    /// Call it when the broker has given a reason why a message's row may be gone.
    pub(super) fn explain(&mut self, sequence: u64) {
        let Some(ledger) = self.ledger.as_deref_mut() else { return };
        ledger.wait.take_if(|Wait { lack, .. }| {
            lack.messages = lack.messages.saturating_sub((lack.first..=lack.last).contains(&sequence).into());
            lack.messages == 0
        });
    }

    /// Likewise for all numbers up to `sequence`.
    pub(super) fn explain_through(&mut self, sequence: u64) {
        let Some(ledger) = self.ledger.as_deref_mut() else { return };
        ledger.wait.take_if(|wait| wait.lack.last <= sequence);
        if let Some(Wait { lack, .. }) = ledger.wait.as_mut().filter(|wait| wait.lack.first <= sequence) {
            // Only a read can show whether the rest is complete.
            lack.messages = lack.messages.saturating_sub(sequence - lack.first + 1).max(1);
            lack.first = sequence + 1;
        }
        for (first, last) in ledger.doubts.iter_mut().filter(|(first, _)| *first <= sequence) {
            let from = std::mem::replace(first, sequence + 1);
            if let Some(entry) = self.entries.find(*last).map(|at| &mut self.entries[at])
                && let Some(mut run) = entry.run()
            {
                run.lower_known(run.first.min(sequence + 1).saturating_sub(from));
                *entry = entry.with_run(run);
            }
        }
    }

    /// Call it after an `ack` of a message that is not in flight. If the message was requeued, the broker may delete
    /// its row regardless, so a read need not find it.
    pub fn excuse(&mut self, sequence: u64) {
        let Some(entry) = self.entries.find(sequence).map(|at| &mut self.entries[at]) else { return };
        let is_requeued =
            matches!(entry.state, State::Requeued | State::RequeuedWithoutBody | State::RequeuedPassed);
        if is_requeued && !entry.has(EXCUSED) {
            entry.flags |= EXCUSED;
            self.explain(sequence);
        }
    }
}
