//! The public names for what can limit the size of a page. `diagnosis.rs` chooses one for each completed read.

pub(super) mod diagnosis;

use std::ffi::CStr;
use std::fmt;

/// Why a completed store read did not load more messages.
///
/// The cause is the bound that actually ended the page. For example, a read that a quota limited, but that reached the
/// end of its backlog anyway, has the cause [`EndOfBacklog`](ReadCause::EndOfBacklog). The manual's troubleshooting
/// page has a fix for each cause. Later versions may add causes, and attribute some reads to them instead.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ReadCause {
    /// The page reached `page_messages`, `page_bytes`, or with `lazy_dispatch`, the pull's credit. A page is also full
    /// if its messages have outgrown the bytes that were reserved for it, based on the size of earlier messages.
    FullPage,
    /// The read reached the end of the backlog, or a message that is cached or uncommitted. A queue also assumes this
    /// cause for a page with room to spare, until a later page shows another reason.
    EndOfBacklog,
    /// The page filled the queue's quota, which is its share of the memory for caches under memory pressure.
    Quota,
    /// The group's tracker, or one above it, had too little free memory for a larger page.
    Memory,
    /// The queue's own limit had no room for a larger page.
    QueueLimit,
    /// The read only reloaded messages that lie between others. The reloaded messages had been evicted, or had been
    /// requeued after their bodies were released.
    Reread,
    /// The read failed, or its page was reduced after a failure in order to isolate an unreadable message.
    ReadFailure,
    /// The store stopped before the end of the range, although the page had room for more messages.
    ///
    /// A store does not say why it stops, so a queue reports `StoreStopped` only after a page has begun with a row that
    /// would have fit into the previous page. Until then, short pages usually count as the end of the backlog.
    StoreStopped,
    /// The read fetched new messages that were not cached, although their queue had consumers that kept up, because the
    /// group's tracker or one above it was nearly full. This cause applies only if the read fetches that whole backlog;
    /// the reads of a longer burst have the usual causes.
    NotCached,
}

/// The length of an array that is indexed by `cause as usize`.
pub(crate) const READ_CAUSES: usize = ReadCause::ALL.len();

impl ReadCause {
    /// Every cause that this version knows. Later versions add theirs at the end.
    pub const ALL: &[ReadCause] = &[
        ReadCause::FullPage,
        ReadCause::EndOfBacklog,
        ReadCause::Quota,
        ReadCause::Memory,
        ReadCause::QueueLimit,
        ReadCause::Reread,
        ReadCause::ReadFailure,
        ReadCause::StoreStopped,
        ReadCause::NotCached,
    ];

    /// Returns the name for metric labels and logs, such as `"end_of_backlog"`. It is the same in every version, and
    /// `Display` prints it too.
    pub fn name(self) -> &'static str {
        // The names are ASCII, so the conversion cannot fail.
        self.c_name().to_str().unwrap_or_default()
    }

    pub(crate) fn c_name(self) -> &'static CStr {
        match self {
            ReadCause::FullPage => c"full_page",
            ReadCause::EndOfBacklog => c"end_of_backlog",
            ReadCause::Quota => c"quota",
            ReadCause::Memory => c"memory",
            ReadCause::QueueLimit => c"queue_limit",
            ReadCause::Reread => c"reread",
            ReadCause::ReadFailure => c"read_failure",
            ReadCause::StoreStopped => c"store_stopped",
            ReadCause::NotCached => c"not_cached",
        }
    }
}

impl fmt::Display for ReadCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// The number of completed reads per [`ReadCause`]. The counts may wrap around.
pub(crate) struct CauseCounts {
    counts: [u32; READ_CAUSES],
    /// A bit for each cause that has occurred. Usually only one is set, so `for_each` can skip the other counts.
    occurred: u32,
}

impl CauseCounts {
    pub const NONE: CauseCounts = CauseCounts { counts: [0; READ_CAUSES], occurred: 0 };

    pub fn add(&mut self, cause: ReadCause) {
        self.counts[cause as usize] = self.counts[cause as usize].wrapping_add(1);
        self.occurred |= 1 << cause as u32;
    }

    /// Calls `visit` with the index and the count of each cause that has occurred.
    #[inline]
    pub fn for_each(&self, mut visit: impl FnMut(usize, u32)) {
        let mut left = self.occurred;
        while left != 0 {
            let cause = left.trailing_zeros() as usize;
            visit(cause, self.counts[cause]);
            left &= left - 1;
        }
    }
}
