//! Counts the messages that a queue expects from its store, so that no read can pass over one of them unnoticed.
//!
//! The backlog does not track individual messages, and a gap in a page is normal: the broker may never have used those
//! sequence numbers, or may have removed their messages. So the ledger counts the messages that enter the backlog, and
//! subtracts those that are loaded or removed. **A page is incomplete if more messages would still be expected after it
//! than there are sequence numbers left for them.** `mod.rs` describes what happens to such a page.
//!
//! A busy queue's backlog may never end, so the ledger checks it in *batches*. A batch consists of everything that is
//! in the backlog when the batch's first read begins:
//!
//! ```text
//!              first_gap      start of the backlog      batch_last          newest
//!   ... --- ... ---|-------- read -------|------ unread -----|----- unread ----|
//!                  |<---------------- in_batch ------------->|<- after_batch ->|
//! ```
//!
//! If a batch has a message for every sequence number that is not known to be withdrawn, the first page that skips one
//! is incomplete. Otherwise, a skip can pass for one of the ordinary gaps, and shows only by the end of the batch.
//!
//! # Why a correct broker always gets its pages
//! Even a correct broker's reads skip messages, because the broker deletes an expired row before it reports the
//! removal. Call a message *outstanding* if it has no entry in the cache, and has been neither acknowledged nor
//! removed.
//!
//! 1. `in_batch` and `after_batch` are lower bounds on the sizes of disjoint sets of outstanding messages, and each
//!    covers a range of sequence numbers that contains its set.
//! 2. To keep that true, a removal lowers the count whose set could contain the message.
//!
//! A page is therefore complete once the broker has reported the rows that it had deleted. Whenever the ledger lacks
//! information, as after an `open` without a count, it expects too little.

use super::late_removals::LateRemovals;
use crate::cursor::messages::aborted_or_purged::Withdrawn;
use crate::cursor::messages::backlog::Backlog;
use crate::cursor::store::{END, Message};
use std::mem::{replace, take};
use std::ops::Range;

/// A check looks for withdrawn messages in only this many ranges of the backlog, so that its cost stays bounded.
const MAX_EXAMINED_RANGES: usize = 16;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ReadKind {
    /// A read of the backlog, whose messages the ledger counts.
    Backlog,
    /// A read of evicted messages that still have their entries.
    Reread,
}

pub(crate) struct Ledger {
    /// False in a bare cursor, and for a store that expires rows by itself.
    checks_pages: bool,
    /// The last sequence number of the current or most recent batch.
    batch_last: u64,
    /// The lowest sequence number that was absent from a page and that `in_batch` may still count, or [`END`] if none.
    first_gap: u64,
    // The messages still expected from the store, within and after the batch. Both stay lower bounds if they wrap.
    in_batch: u32,
    after_batch: u32,
    /// How many messages the last page lacked, minus the removals since.
    lacking: u32,
    // The lowest and the highest sequence number that those messages can have.
    first_lacking: u64,
    last_lacking: u64,
    /// Whether that page had no rows at all.
    was_page_empty: bool,
    /// The number of messages at which the queue has stopped, or 0. It never exceeds `lacking`. During a stop, an empty
    /// page cannot raise it, because a busy store would otherwise turn it into the whole backlog.
    missing: u32,
    /// The kind of the read that has stopped at a gap, until a page gets past that gap.
    gap_to_read_again: Option<ReadKind>,
    /// The part of the group's gauge that this queue contributes.
    published: u32,
    /// How many messages the next pages may lack, because the broker has given them up.
    given_up: u32,
    /// Whether a page has lacked such messages, and the counts still include them.
    has_skipped: bool,
    /// Whether the broker may have removed an uncommitted message that `Withdrawn` does not remember.
    has_forgotten_removal: bool,
    pub(super) late_removals: LateRemovals,
}

/// The sequence numbers under which the store can still have messages.
#[derive(Clone, Copy)]
pub(crate) struct Unread<'a> {
    pub backlog: &'a Backlog,
    pub withdrawn: &'a Withdrawn,
}

impl Unread<'_> {
    /// Returns an upper bound on the backlog's messages from `first` to `last`, inclusive.
    fn max_messages(self, first: u64, last: u64) -> u64 {
        let examined = self.backlog.ranges().take(MAX_EXAMINED_RANGES).map(|range| {
            let sequences = range.first.max(first)..range.last.min(last) + 1;
            if sequences.is_empty() {
                0
            } else {
                self.withdrawn.max_others(sequences).min(range.max_messages)
            }
        });
        examined.sum::<u64>().saturating_add(self.backlog.max_messages_after(MAX_EXAMINED_RANGES, last))
    }
}

impl Ledger {
    pub fn new() -> Ledger {
        Ledger {
            checks_pages: false,
            batch_last: 0,
            first_gap: END,
            in_batch: 0,
            after_batch: 0,
            missing: 0,
            lacking: 0,
            first_lacking: 0,
            last_lacking: 0,
            was_page_empty: false,
            gap_to_read_again: None,
            published: 0,
            given_up: 0,
            has_skipped: false,
            has_forgotten_removal: false,
            late_removals: LateRemovals::default(),
        }
    }

    /// Call it before the queue gets its first message.
    pub fn begin_checking(&mut self) {
        self.checks_pages = true;
    }

    #[inline]
    pub fn checks_pages(&self) -> bool {
        self.checks_pages
    }

    /// Returns the number of missing messages as of the last `publish`.
    pub fn published(&self) -> u64 {
        self.published.into()
    }

    pub fn is_stopped(&self) -> bool {
        self.missing > 0
    }

    /// Whether the last page lacked messages that no removal has explained since.
    pub fn is_page_lacking(&self) -> bool {
        self.lacking > 0
    }

    /// Returns how much the number of missing messages has changed since the last call.
    #[inline]
    pub fn publish(&mut self) -> i64 {
        i64::from(self.missing) - i64::from(replace(&mut self.published, self.missing))
    }

    pub fn batch_last(&self) -> u64 {
        self.batch_last
    }

    pub fn first_gap(&self) -> u64 {
        self.first_gap
    }

    /// Counts the messages that `open` has added, of which there are at least `messages`. They end the batch, because
    /// loading uncounted ones would otherwise cancel out later messages that a read skips.
    pub fn note_opened(&mut self, messages: u64, backlog: &Backlog) {
        self.extend_batch(backlog);
        self.in_batch = self.in_batch.saturating_add(messages.try_into().unwrap_or(u32::MAX));
    }

    /// Extends the current batch to the whole backlog.
    #[inline]
    fn extend_batch(&mut self, backlog: &Backlog) {
        self.batch_last = backlog.end().previous;
        self.in_batch = self.in_batch.wrapping_add(take(&mut self.after_batch));
    }

    /// Counts a new message that has joined the backlog.
    #[inline]
    pub fn note_pushed(&mut self) {
        self.after_batch = self.after_batch.wrapping_add(1);
    }

    /// Counts evicted messages that have joined the backlog, `in_batch` of them at or before `batch_last`.
    pub fn note_evicted(&mut self, messages: u64, in_batch: u64) {
        self.in_batch = self.in_batch.wrapping_add(in_batch as u32);
        self.after_batch = self.after_batch.wrapping_add((messages - in_batch) as u32);
    }

    /// Stops expecting a removed or aborted message that has no entry in `Cache`. The broker may also pass a sequence
    /// number that it has never pushed.
    #[inline]
    pub fn note_removed(&mut self, sequence: u64, backlog: &Backlog) {
        if (self.first_gap.min(backlog.first_sequence())..=backlog.end().previous).contains(&sequence) {
            let count = if sequence <= self.batch_last { &mut self.in_batch } else { &mut self.after_batch };
            *count = count.saturating_sub(1);
            self.note_possible_explanation(sequence);
        }
    }

    /// Stops expecting the messages from `first` to `last`. Call it before they leave the backlog.
    pub fn note_removed_through(&mut self, first: u64, last: u64, unread: Unread<'_>) {
        let narrow = |messages: u64| messages.try_into().unwrap_or(u32::MAX);
        let numbers = |first: u64, last: u64| narrow((last + 1).saturating_sub(first));
        let unread_messages =
            |first: u64, last: u64| if first > last { 0 } else { narrow(unread.max_messages(first, last)) };
        let last_in_batch = last.min(self.batch_last);
        let in_gaps =
            numbers(first.max(self.first_gap), last_in_batch.min(unread.backlog.first_sequence() - 1));
        self.in_batch =
            self.in_batch.saturating_sub(in_gaps).saturating_sub(unread_messages(first, last_in_batch));
        self.after_batch =
            self.after_batch.saturating_sub(unread_messages(first.max(self.batch_last + 1), last));
        let explained = numbers(first.max(self.first_lacking), last.min(self.last_lacking));
        self.set_lacking(if last >= self.last_lacking { 0 } else { self.lacking.saturating_sub(explained) });
    }

    /// Records that a message's row may be gone, which could explain a missing one. The next check corrects the number.
    #[inline]
    pub fn note_possible_explanation(&mut self, sequence: u64) {
        if (self.first_lacking..=self.last_lacking).contains(&sequence) {
            self.set_lacking(self.lacking.saturating_sub(1));
        }
    }

    #[inline]
    fn set_lacking(&mut self, messages: u32) {
        (self.lacking, self.missing) = (messages, self.missing.min(messages));
    }

    pub fn set_has_forgotten_removal(&mut self, has_forgotten_removal: bool) {
        self.has_forgotten_removal = has_forgotten_removal;
    }

    /// Resets the counts after a purge, which has left this many uncommitted writes in the backlog. None of them is
    /// expected if the queue no longer knows which ones the broker has removed.
    pub fn note_purged(&mut self, writes: u64, backlog: &Backlog) {
        self.extend_batch(backlog);
        self.first_gap = END;
        self.in_batch = if self.has_forgotten_removal { 0 } else { writes as u32 };
        self.note_complete_page(ReadKind::Backlog);
    }

    /// Begins a new batch if a read starts behind the last one.
    #[inline]
    pub fn begin_read(&mut self, first: u64, backlog: &Backlog) {
        if first > self.batch_last {
            self.extend_batch(backlog);
        }
    }

    /// Returns how many messages are certainly missing, if a read of the backlog that has found only `loaded` moves its
    /// start to `end`.
    pub fn count_missing(&self, end: u64, loaded: &[Message], unread: Unread<'_>) -> u64 {
        let in_batch = loaded.partition_point(|message| message.sequence <= self.batch_last);
        let lack = |expected: u32, found: usize, last| match u64::from(expected).saturating_sub(found as u64)
        {
            0 => 0,
            rest => rest.saturating_sub(unread.max_messages(end, last)),
        };
        let later =
            if end > self.batch_last + 1 { lack(self.after_batch, loaded.len() - in_batch, END) } else { 0 };
        lack(self.in_batch, in_batch, self.batch_last) + later
    }

    /// Records a read of the backlog that has covered the range `passed`, and has cached `loaded`.
    #[inline]
    pub fn note_read(&mut self, mut passed: Range<u64>, mut loaded: &[Message], unread: Unread<'_>) {
        if passed.end > self.batch_last + 1 {
            loaded = &loaded[loaded.partition_point(|message| message.sequence <= self.batch_last)..];
            passed.start = passed.start.max(self.batch_last + 1);
            (self.first_gap, self.in_batch) = (END, 0);
            self.extend_batch(unread.backlog);
        }
        self.in_batch = self.in_batch.saturating_sub(loaded.len() as u32);
        if take(&mut self.has_skipped) {
            let possible = unread.max_messages(passed.end, self.batch_last);
            let skipped = u64::from(self.in_batch).saturating_sub(possible);
            self.in_batch -= skipped as u32;
            // If this page's gaps were the first, and consisted of the skipped messages, they hide no others.
            let absent = gaps(&passed, loaded, unread.withdrawn).map(|gap| unread.withdrawn.max_others(gap));
            if self.first_gap >= passed.start && skipped >= absent.sum() {
                return self.first_gap = END;
            }
        }
        if self.in_batch == 0 {
            self.first_gap = END;
        } else if self.first_gap >= passed.start {
            self.first_gap = gaps(&passed, loaded, unread.withdrawn).next().map_or(END, |gap| gap.start);
        }
    }
}

/// Methods that track the messages at which the queue has stopped.
impl Ledger {
    /// Records that `page` lacks this many messages from `first` to `last`. A skip does not carry over to a later
    /// range.
    pub fn note_lacking(&mut self, page: &[Message], messages: u64, first: u64, last: u64) {
        if first > self.last_lacking {
            self.given_up = 0;
        }
        self.set_lacking(messages.try_into().unwrap_or(u32::MAX));
        (self.first_lacking, self.last_lacking) = (first, last);
        self.was_page_empty = page.is_empty();
    }

    /// Records that the queue uses the rows before a page's first gap, which is progress.
    pub fn note_partial_page(&mut self, kind: ReadKind) {
        (self.lacking, self.missing, self.gap_to_read_again) = (0, 0, Some(kind));
    }

    /// Records that the last page has failed its read.
    pub fn note_stop(&mut self) {
        if !self.was_page_empty || !self.is_stopped() {
            self.missing = self.lacking;
        }
    }

    pub fn note_gap_to_read_again(&mut self, kind: ReadKind) {
        self.gap_to_read_again = Some(kind);
    }

    pub fn has_gap_to_read_again(&self) -> bool {
        self.gap_to_read_again.is_some()
    }

    /// Ends a stop. Redeliveries continue ahead of a gap in the backlog, so their pages say nothing about that.
    #[inline]
    pub fn note_complete_page(&mut self, kind: ReadKind) {
        if kind == ReadKind::Backlog || self.gap_to_read_again != Some(ReadKind::Backlog) {
            (self.lacking, self.missing, self.given_up, self.gap_to_read_again) = (0, 0, 0, None);
        }
    }

    /// Lets the next pages lack as many messages as the queue has stopped at. Giving up a number as well as a range
    /// keeps a second fault in that range from losing more messages than the broker was told about.
    pub fn give_up_missing(&mut self) {
        (self.lacking, self.given_up) = (0, take(&mut self.missing));
    }

    /// Accepts a page that lacks this many messages, from the sequence number `first` on, if the broker has given them
    /// up. Returns whether it has.
    pub fn try_skip(&mut self, first: u64, messages: u64) -> bool {
        let messages = messages.try_into().unwrap_or(u32::MAX);
        let is_given_up = messages <= self.given_up && first <= self.last_lacking;
        if is_given_up {
            self.given_up -= messages;
            (self.lacking, self.missing, self.gap_to_read_again, self.has_skipped) = (0, 0, None, true);
        }
        is_given_up
    }
}

/// Returns the runs of sequence numbers that a store read has `passed` but not `loaded`, and that are not all
/// withdrawn.
pub(crate) fn gaps(
    passed: &Range<u64>,
    loaded: &[Message],
    withdrawn: &Withdrawn,
) -> impl DoubleEndedIterator<Item = Range<u64>> {
    let gap_before = move |index: usize| {
        let start = loaded[..index].last().map_or(passed.start, |message| message.sequence + 1);
        start..loaded.get(index).map_or(passed.end, |message| message.sequence)
    };
    let places = if passed.end - passed.start == loaded.len() as u64 { 0 } else { loaded.len() + 1 };
    (0..places).map(gap_before).filter(|gap| !gap.is_empty() && withdrawn.max_others(gap.clone()) > 0)
}
