//! Finds the [`ReadCause`] of each completed read. It only feeds statistics, and no paging decision depends on it.
//!
//! A store gets three bounds: a range, a number of messages and a number of bytes. The code that chooses a bound also
//! returns its cause (`reading::Bound`), so this file knows nothing of the policy. It only determines which of the
//! three the page has reached.
//!
//! # Pages that reach no bound
//! A store does not say why it stops. If a page has no room for another message as large as its largest, we assume that
//! the bound on its bytes has ended it. If it does have room, there are three [explanations](Explanation), and only the
//! next page shows which was right. A counter can neither wait for that page nor be corrected, so the queue assumes the
//! explanation that was right the last time. At first, it assumes that the range has no more rows, which calls for no
//! fix. If it blamed the store without evidence, large and expired messages would send operators after a fault that
//! does not exist.
//!
//! # Backlogs that only a full broker has
//! The last page of a backlog is normally short for a harmless reason. But if a queue cannot cache new messages for
//! consumers that keep up, every page is such a last page. The queue therefore remembers whether a lack of memory has
//! begun its backlog, until that turns out to be an ordinary one: it needs several pages, or it grows for another reason.

use super::backlog::Backlog;
use super::policy::reading::Bound;
use super::{Message, ReadCause};

/// The bounds of a read, each with its cause.
#[derive(Clone, Copy)]
pub(super) struct ReadBounds {
    /// The last sequence number of the range that can have a message. If sequence numbers have gaps, a range that ends
    /// before an uncommitted write extends beyond it.
    pub last_sequence: u64,
    /// The range consists of evicted entries, and is not part of the backlog.
    pub is_reread: bool,
    /// The cause if the page reaches the end of the range. It is fixed at the start, so later pushes cannot change it.
    pub end_of_range: ReadCause,
    pub messages: Bound,
    pub bytes: Bound,
}

/// A valid page that has arrived.
pub(super) struct Arrival<'a> {
    /// All that the store has returned.
    pub rows: &'a [Message],
    /// How many of those the queue has cached.
    pub loaded: usize,
    /// Why the queue had to drop messages that it needs, if it did.
    pub cut_by: Option<ReadCause>,
}

/// The queue's options `page_messages` and `page_bytes`, as the broker has set them.
#[derive(Clone, Copy)]
pub(super) struct FullPage {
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

/// Packed, so that it needs no padding of its own in each queue.
#[derive(Default)]
#[repr(Rust, packed(2))]
pub(super) struct ReadDiagnosis {
    /// The bytes that the last page of the backlog left unused, if the next page has yet to explain why; otherwise 0.
    unexplained_bytes: u32,
    /// The end of that page's range, or the first unread message in it that the broker has deleted since. A later
    /// message proves nothing about the store.
    unexplained_through: u64,
    last_explanation: Explanation,
    pub last_cause: Option<ReadCause>,
}

impl ReadDiagnosis {
    /// Returns the cause of a successful read.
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
        // A reread discards the rows between its messages. If they make up half of the page, the gaps are the problem,
        // whichever bound the store has reached.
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
        // Large messages can fill `page_bytes` too, and then lifting a lower bound would gain nothing.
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

    /// Call it if the next page may repeat earlier rows, which would look like rows that the store has left out.
    pub fn forget_previous_page(&mut self) {
        self.unexplained_bytes = 0;
    }

    /// The broker has deleted a message. If it was in the backlog, it may be the one that did not fit into the last page.
    #[inline]
    pub fn note_deleted(&mut self, sequence: u64, backlog: &Backlog) {
        if self.unexplained_bytes == 0
            || sequence < backlog.first_sequence()
            || sequence > self.unexplained_through
        {
            return;
        }
        match self.last_explanation {
            // An earlier row can still explain the page, and a later one leaves this explanation as it is.
            Explanation::NoMoreRows => self.unexplained_through = sequence,
            // Expiry must not erase what the queue has learned.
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
