//! Finds the [`ReadCause`] of each completed read. It only feeds statistics, and no paging decision depends on it.
//!
//! A store gets three bounds: a range, a number of messages and a number of bytes. The code that chooses a bound also
//! returns its cause (`page_size::Bound`), so this file knows nothing of the policy. It only determines which of the
//! three the page has reached.
//!
//! # Pages that reach no bound
//! A store does not say why it ends a page. If the page has no room for another message as large as its largest, we
//! assume that the byte limit has ended it. Otherwise there are three [explanations](Explanation), and only the next
//! page shows which was right. A metric can neither wait for that page nor be corrected later, so the queue assumes the
//! explanation that was right the last time. Initially, it assumes that the range has no more rows, which is harmless.
//! If it blamed the store without evidence, large and expired messages would send operators looking for a fault that
//! does not exist.
//!
//! # Backlogs caused by a full broker
//! The last page of a backlog is normally short, which is harmless. But if a queue has no memory to cache new messages
//! for consumers that keep up, every page is the last of a tiny backlog. To report such reads as `NotCached`, the queue
//! remembers that a lack of memory started its backlog, until the backlog needs several pages or grows for another
//! reason.

use crate::cursor::messages::backlog::Backlog;
use crate::cursor::policy::page_size::Bound;
use crate::cursor::{Message, ReadCause};

/// The limits on a read's range, messages and bytes, each with the cause to report if the page reaches it.
#[derive(Clone, Copy)]
pub(crate) struct ReadBounds {
    /// The last sequence number in the read's range that can belong to a message. The range itself can end later, if
    /// unused sequence numbers precede an uncommitted write.
    pub last_sequence: u64,
    /// Whether the read reloads evicted messages that still have entries in `Cache`, instead of reading the backlog.
    pub is_reread: bool,
    /// The cause to report if the page reaches the end of the range. Pushes during the read do not change it.
    pub end_of_range: ReadCause,
    pub messages: Bound,
    pub bytes: Bound,
}

/// The result of a successful store read.
pub(crate) struct Arrival<'a> {
    /// Every message that the store has returned.
    pub rows: &'a [Message],
    /// How many of the `rows` the queue has cached.
    pub loaded: usize,
    /// The limit that forced the queue to drop deliverable messages from the page, if any.
    pub cut_by: Option<ReadCause>,
}

/// The queue's options `page_messages` and `page_bytes`, as the broker has set them.
#[derive(Clone, Copy)]
pub(crate) struct FullPage {
    pub messages: usize,
    pub bytes: u64,
}

/// Why a store has returned a page that seemed to have room for more.
#[derive(Clone, Copy, Default)]
enum Explanation {
    StoreStopped,
    NextMessageWasLarger,
    /// The broker has deleted the last rows of the range, or has passed too wide a range to `open`.
    #[default]
    NoMoreRows,
}

/// The evidence from a queue's earlier reads about why its pages are short. It is packed to save memory per queue.
#[derive(Default)]
#[repr(Rust, packed(2))]
pub(crate) struct ReadDiagnosis {
    /// How many of its requested bytes the previous backlog read left unused, or 0 if the reason is already known.
    unexplained_bytes: u32,
    /// The highest sequence number that can show why the previous page was short: the end of that page's range, or the
    /// first unread message in the range that the broker has deleted since.
    unexplained_through: u64,
    last_explanation: Explanation,
    pub last_cause: Option<ReadCause>,
}

impl ReadDiagnosis {
    /// Returns why a successful read did not load more messages.
    pub fn diagnose(&mut self, bounds: &ReadBounds, page: &Arrival<'_>, full: FullPage) -> ReadCause {
        if !bounds.is_reread {
            self.explain_previous_page(page.rows.first());
        }
        if let Some(cause) = page.cut_by {
            return cause;
        }
        if page.loaded >= full.messages {
            return ReadCause::FullPage;
        }
        // A reread discards the rows between the evicted messages that it reloads. If at least half of the page is
        // discarded, those rows are the main problem, whichever bound the store has reached.
        if bounds.is_reread && 2 * page.loaded <= page.rows.len() {
            return ReadCause::Reread;
        }
        if page.rows.last().is_none_or(|row| row.sequence >= bounds.last_sequence) {
            return bounds.end_of_range;
        }
        if page.rows.len() as u64 >= bounds.messages.max {
            return bounds.messages.cause;
        }

        let sizes = page.rows.iter().map(|row| u64::from(row.size_bytes));
        let (bytes, largest) = sizes.fold((0, 0), |(sum, largest), size| (sum + size, size.max(largest)));
        // If another message of average size would exceed `page_bytes`, the page is full, and raising a tighter byte
        // limit would gain nothing.
        if bytes + bytes / page.rows.len() as u64 > full.bytes {
            return ReadCause::FullPage;
        }
        if bytes + largest > bounds.bytes.max {
            return bounds.bytes.cause;
        }
        if !bounds.is_reread {
            self.unexplained_bytes = (bounds.bytes.max - bytes).try_into().unwrap_or(u32::MAX);
            self.unexplained_through = bounds.last_sequence;
        }
        match self.last_explanation {
            Explanation::StoreStopped => ReadCause::StoreStopped,
            Explanation::NextMessageWasLarger => bounds.bytes.cause,
            Explanation::NoMoreRows => bounds.end_of_range,
        }
    }

    /// Keeps the next page from being used to explain why the previous page was short. Call it if the next page may
    /// repeat earlier rows, which would look like rows that the store has left out.
    pub fn forget_previous_page(&mut self) {
        self.unexplained_bytes = 0;
    }

    /// Records that the broker has deleted a message, which may be the one that did not fit into the previous page.
    #[inline]
    pub fn note_deleted(&mut self, sequence: u64, backlog: &Backlog) {
        if self.unexplained_bytes == 0
            || sequence < backlog.first_sequence()
            || sequence > self.unexplained_through
        {
            return;
        }
        match self.last_explanation {
            // A row before the deleted message can still explain the short page. A later row keeps `NoMoreRows`.
            Explanation::NoMoreRows => self.unexplained_through = sequence,
            // Without the deleted row, the next page could overwrite a proven explanation with a wrong one.
            Explanation::StoreStopped | Explanation::NextMessageWasLarger => self.forget_previous_page(),
        }
    }

    fn explain_previous_page(&mut self, next: Option<&Message>) {
        let (unused_bytes, last_sequence) = (self.unexplained_bytes, self.unexplained_through);
        if unused_bytes == 0 {
            return;
        }
        self.last_explanation = match next.filter(|next| next.sequence <= last_sequence) {
            Some(next) if next.size_bytes <= unused_bytes => Explanation::StoreStopped,
            Some(_) => Explanation::NextMessageWasLarger,
            None => Explanation::NoMoreRows,
        };
        self.forget_previous_page();
    }
}
