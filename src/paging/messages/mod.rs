//! The messages of one queue. This module knows nothing of memory limits or of other queues: its methods update
//! [`Counts`], and the caller passes the difference on to the trackers.
//!
//! # Invariants
//! 1. Only the oldest message that is neither in flight nor passed is delivered, and none from the oldest uncommitted
//!    one on.
//! 2. No run includes the number of a delivered message. A read therefore never brings an acknowledged message back,
//!    however late the store deletes its row.
//! 3. An entry gives up its body before the store discards it, so a panic there cannot make anybody free it twice.

// | File | Purpose |
// |---|---|
// | this file | Pushes, commits, and queries |
// | `deliveries.rs` | Messages in flight, and requeued ones |
// | `queries.rs`, `pages.rs`, `runs.rs` | Choosing the range of a read, and taking over its page |
// | `gaps.rs`, `ledger.rs` | Finding the messages that a page leaves out, and keeping track of them |
// | `evictions.rs`, `removals.rs` | Evictions; removals and purges |
// | `entry.rs`, `entries.rs` | The states of a message, and the list of entries |
// | `ranges.rs` | A set of sequence numbers |

mod deliveries;
mod entries;
mod entry;
mod evictions;
mod gaps;
mod ledger;
mod pages;
mod queries;
mod ranges;
mod removals;
mod runs;
#[cfg(all(test, not(loom)))]
mod tests;

pub use entry::{Counts, Run, State};
pub use ledger::{Lack, Ledger, Stage, Wait};
pub use pages::Page;
pub use queries::Query;

use crate::cursor::{Message, Store};
use crate::error::messages::NEW_SEQUENCE;
use crate::error::{Error, Result};
use crate::memory::Heap;
use allocator_api2::boxed::Box;
use entries::Entries;
use entry::Entry;
use ranges::Ranges;
use std::ops::RangeInclusive;

pub struct Messages<S: Store> {
    pub store: S,
    pub counts: Counts,
    /// How often a cached message has been evicted.
    pub evictions: u64,
    /// False for a store that expires rows by itself, whose pages may leave out any message.
    pub checks_pages: bool,
    /// It exists only while pages leave something out.
    pub ledger: Option<Box<Ledger, Heap>>,
    entries: Entries,
    last_sequence: u64,
    /// Only messages in flight and unfinished writes are left up to this sequence number.
    removed_through: u64,
    /// The sequence numbers within or between runs whose rows may exist although they are not the queue's: aborted and
    /// purged messages, and the gaps between opened ranges. Some removed messages are here too, which keeps runs exact.
    withdrawn: Ranges,
    /// While any message is requeued, this is the lowest one, and none is above `last_requeued`.
    first_requeued: u64,
    last_requeued: u64,
    /// No sent body has a lower sequence number.
    first_sent: u64,
    /// No entry that needs a read begins at a higher one.
    last_to_read: u64,
}

/// Adding messages.
impl<S: Store> Messages<S> {
    pub fn new(store: S, checks_pages: bool, heap: &Heap) -> Messages<S> {
        Messages {
            store,
            counts: Counts::default(),
            evictions: 0,
            checks_pages,
            ledger: None,
            entries: Entries::new(heap),
            last_sequence: 0,
            removed_through: 0,
            withdrawn: Ranges::new(heap),
            first_requeued: 0,
            last_requeued: 0,
            first_sent: u64::MAX,
            last_to_read: 0,
        }
    }

    #[inline(always)]
    pub fn check_new(&self, argument: &'static str, sequence: u64) -> Result<()> {
        if sequence > self.last_sequence && sequence < u64::MAX {
            return Ok(());
        }
        Err(Error::Invalid { argument, value: sequence.into(), expected: NEW_SEQUENCE })
    }

    /// Performs the fallible steps of a push.
    #[inline(always)]
    pub fn prepare_push(&mut self, sequence: u64) -> Result<()> {
        self.check_new("sequence", sequence)?;
        self.entries.reserve(1)
    }

    /// Appends a message after `prepare_push`. The state must be `Cached` or that of a write.
    #[inline(always)]
    pub fn push(&mut self, message: Message, state: State) {
        self.last_sequence = message.sequence;
        self.count(&Entry::new(message, state));
        self.entries.push(Entry::new(message, state));
    }

    /// Appends committed messages that are only in the store, after `prepare_push`.
    pub fn push_run(&mut self, run: Run) {
        self.append_run(run, false);
    }

    /// Appends a recovered range. Any rows between it and the previous message are not the queue's.
    pub fn open(&mut self, run: Run) -> Result<()> {
        self.entries.reserve(1)?;
        if self.entries.next < self.entries.end && self.last_sequence + 1 < run.first {
            self.withdraw(self.last_sequence + 1, run.first - 1)?;
        }
        let at = self.append_run(run, true);
        // Rows that the count has left out would otherwise make up for later messages that a read skips.
        Ok(self.seal_unless_exact(at))
    }

    /// Returns the position of the run that now ends with these messages.
    #[inline(always)]
    fn append_run(&mut self, run: Run, ignores_seal: bool) -> usize {
        self.last_sequence = run.last;
        let last = (self.entries.next..self.entries.end).next_back();
        if let Some(at) = last
            && let Some(earlier) = self.entries[at].backlog().filter(|it| ignores_seal || !it.is_sealed)
        {
            let joined = self.join(earlier, run);
            self.replace(at, Entry::stored(joined));
        } else {
            let entry = Entry::stored(run);
            self.count(&entry);
            self.entries.push(entry);
        }
        self.entries.end - 1
    }

    #[inline(always)]
    fn join(&mut self, earlier: Run, later: Run) -> Run {
        let next = earlier.last + 1;
        let run = earlier.followed_by(later, next == later.first || self.withdrawn.skip(next) == later.first);
        if let Some(ledger) = &mut self.ledger {
            ledger.join_doubts(&earlier, &later);
        }
        run
    }

    fn seal_unless_exact(&mut self, at: usize) {
        if let Some(run) = self.entries[at].backlog().filter(|run| !run.is_exact && self.checks_pages) {
            self.replace(at, Entry::stored(Run { is_sealed: true, ..run }));
        }
    }

    /// Commits the oldest write if it has this sequence number and is simply cached, and returns its size.
    #[inline(always)]
    pub fn commit_oldest(&mut self, sequence: u64) -> Option<u32> {
        let entries = &mut self.entries;
        let at = Some(entries.oldest_write).filter(|at| *at < entries.end)?;
        let entry =
            Some(&mut entries[at]).filter(|it| it.first() == sequence && it.state == State::Writing)?;
        self.counts.transition(entry, State::Writing, State::Cached);
        let size_bytes = entry.message.size_bytes;
        entries.oldest_write += 1;
        if (entries.end - entries.oldest_write) as u64 != self.counts.uncommitted {
            entries.tidy();
        }
        Some(size_bytes)
    }

    /// Returns the position, the state and the size of an uncommitted message.
    pub fn find_write(&self, sequence: u64) -> Option<(usize, State, u32)> {
        let at = self.entries.find(sequence)?;
        let Entry { message, state, .. } = self.entries[at];
        state.is_uncommitted().then_some((at, state, message.size_bytes))
    }

    /// Commits the write at a position. It evicts a cached message unless `may_stay` is true.
    pub fn commit(&mut self, at: usize, may_stay: bool) {
        let Entry { message, state, .. } = self.entries[at];
        if state == State::WritingRemoved {
            return self.abort(at);
        }
        if state.owns_body() && may_stay {
            self.replace(at, Entry::new(message, State::Cached));
        } else {
            self.evictions += u64::from(state.owns_body());
            self.replace_and_discard(at, Entry::stored(Run::of(&message)));
            self.entries.tidy();
            self.merge_with_neighbours(message.sequence);
        }
        self.entries.tidy();
    }

    pub fn abort(&mut self, at: usize) {
        self.remove_and_withdraw(at, self.entries.next);
        self.entries.tidy();
    }

    fn merge_with_neighbours(&mut self, sequence: u64) {
        let Some(mut at) = self.entries.find(sequence) else { return };
        if let Some(earlier) = (self.entries.next..at).rfind(|at| self.entries.is_live(*at))
            && self.merge_runs(earlier, at)
        {
            at = self.entries.close_gap(earlier..at);
        }
        if let Some(later) = (at + 1..self.entries.end).find(|at| self.entries.is_live(*at))
            && self.merge_runs(at, later)
        {
            self.entries.close_gap(at..later);
        }
    }

    /// Extends the later entry if both are runs that may be joined, and returns whether they are. The caller closes the
    /// gap.
    fn merge_runs(&mut self, earlier: usize, later: usize) -> bool {
        let first = self.entries[earlier].backlog().filter(|run| !run.is_sealed);
        let (Some(first), Some(second)) = (first, self.entries[later].backlog()) else { return false };
        self.replace(earlier, Entry::tombstone(first.first));
        let joined = self.join(first, second);
        self.replace(later, Entry::stored(joined));
        true
    }

    fn replace(&mut self, at: usize, entry: Entry) -> Entry {
        let old = self.entries.replace(at, entry);
        self.counts.subtract(old.state, &old.message);
        self.count(&entry);
        old
    }

    #[inline(always)]
    fn count(&mut self, entry: &Entry) {
        if entry.state.needs_read() {
            let others = if self.counts.to_read > 0 { self.last_to_read } else { 0 };
            self.last_to_read = others.max(entry.first());
        }
        self.counts.add(entry.state, &entry.message);
    }

    /// Replaces an entry with one that has no body.
    fn replace_and_discard(&mut self, at: usize, entry: Entry) {
        let old = self.replace(at, entry);
        if old.state.owns_body() {
            self.store.discard(&old.message);
        }
    }
}

/// Queries.
impl<S: Store> Messages<S> {
    /// Whether a committed message waits for its delivery, in memory or in the store.
    #[inline(always)]
    pub fn has_next(&self) -> bool {
        self.entries.next < self.entries.oldest_write || self.counts.requeued > 0
    }

    /// Whether the next message to deliver is only in the store.
    #[inline(always)]
    pub fn must_read(&self) -> bool {
        self.counts.to_read > 0 && self.is_next_absent()
    }

    #[inline(never)]
    fn is_next_absent(&self) -> bool {
        self.next_position().is_some_and(|at| self.entries[at].state.needs_read())
    }

    fn next_position(&self) -> Option<usize> {
        if self.counts.requeued > 0 {
            return self.entries.find(self.first_requeued);
        }
        (self.entries.next..self.entries.oldest_write).next()
    }

    /// Whether the newest message is cached.
    pub fn ends_with_cached(&self) -> bool {
        let last = (self.entries.next..self.entries.end).next_back();
        last.is_some_and(|at| self.entries[at].state.owns_body())
    }

    pub fn oldest_write(&self) -> Option<u64> {
        (self.entries.oldest_write..self.entries.end).next().map(|at| self.entries[at].first())
    }

    /// Returns the range of the messages that need a read. They tend to be adjacent, so it searches from the last one.
    pub fn to_read(&self) -> Option<RangeInclusive<u64>> {
        let mut left = Some(self.counts.to_read).filter(|count| *count > 0)?;
        let entries = (self.entries.start..self.entries.first_above(self.last_to_read))
            .rev()
            .map(|at| &self.entries[at]);
        let mut entries = entries.filter(|entry| entry.state.needs_read()).peekable();
        let last = entries.peek()?.last();
        let first = match self.next_position().filter(|_| self.must_read() && self.counts.gaps == 0) {
            Some(at) => &self.entries[at],
            None => entries.find(|entry| {
                left -= entry.backlog().map_or(1, |run| run.count);
                left == 0
            })?,
        };
        Some(first.first()..=last)
    }

    /// Frees the spare memory of a queue that has become idle.
    pub fn trim(&mut self) {
        self.entries.trim();
    }

    /// It skips a long list, or debug builds would take quadratic time.
    pub fn check_invariants(&self, max_entries: usize) {
        if self.entries.end - self.entries.start > max_entries {
            return;
        }
        self.entries.check_invariants();
        let mut counts = Counts::default();
        for Entry { message, state, .. } in (self.entries.start..self.entries.end).map(|at| self.entries[at])
        {
            if state.is_requeued() {
                assert_eq!(message.sequence == self.first_requeued, counts.requeued == 0);
                assert!(message.sequence <= self.last_requeued);
            }
            assert!(state != State::Sent || message.sequence >= self.first_sent);
            assert!(!state.needs_read() || message.sequence <= self.last_to_read);
            counts.add(state, &message);
        }
        assert_eq!(counts, self.counts);
    }
}
