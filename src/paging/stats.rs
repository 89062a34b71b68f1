//! The statistics of a group, in atomic counters, so that a metrics exporter can read them even if the event loop
//! hangs.
//!
//! # Invariants
//! 1. Only the group's thread writes. It updates a counter where the event happens, instead of copying all of them
//!    after each call, which keeps a cached message cheap.
//! 2. A thread that sees the failure, the cause or the messages of a read also sees the read. Otherwise a scraper could
//!    subtract more failures than there are reads, or divide by zero reads.
//! 3. Likewise, a thread that sees the end of a delivery also sees the delivery.

use crate::cursor::{DeliveryStats, READ_CAUSES, ReadCause};
use crate::memory::Shared;
use crate::sync::{AtomicU64, Ordering::*};

/// A snapshot of a group's queue counts, and of the totals of its evictions, reads, ticks and deliveries.
///
/// The totals count from the group's creation, include queues that have been removed, and never decrease.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Stats {
    /// The number of queues in the group now.
    pub queues: u64,
    /// The number of queues that now have both a backlog in the store and consumers, including polling consumers that
    /// are expected back.
    pub reading: u64,
    /// The number of queues whose last pull had to wait for memory, at the queue's own limit or at a parent's. A queue
    /// stops counting at its next pull that does not, or when its consumers leave.
    pub waiting: u64,
    /// The total number of cached messages that the group has evicted to make memory available. It omits those that a
    /// queue evicts by itself, for example to make room for its own next read, which only that queue's statistics
    /// count.
    pub evicted: u64,
    /// The total size of the messages counted in `evicted`, in bytes.
    pub evicted_bytes: u64,
    /// The total number of store reads, including failed ones. A read is counted when the group call that started it
    /// returns.
    pub fetches: u64,
    /// The total number of reads that ended with a store error, an invalid page or a failed allocation. They are
    /// included in `fetches`.
    pub failed_fetches: u64,
    /// The total number of messages that reads have brought into memory, which excludes the rows that a queue has
    /// discarded, for example because it already had them. If it rises only about as fast as `fetches`, pages are
    /// short.
    pub loaded: u64,
    /// The total number of calls of `tick`. If it stops rising, the event loop is stalled.
    pub ticks: u64,
    /// The total numbers of messages that all queues have delivered, and that were acknowledged, requeued or put back.
    pub deliveries: DeliveryStats,
    /// The total number of catch-up reads, which load a short backlog after `open`. They are included in `fetches`.
    ///
    /// Such pages are short because the backlog was, so subtract them from `fetches` when you look for short pages. A
    /// queue's first successful read counts if it loads all messages given to `open` and leaves no backlog. If it loads
    /// them all but a second read is needed to finish the backlog, both count. The exception is a range that was too
    /// wide: if the second read then finds a new message, neither counts. A read that only confirms an empty page
    /// counts like the one that it repeats.
    pub catch_up_fetches: u64,
    /// The total number of messages that the reads in `catch_up_fetches` have loaded. They are included in `loaded`.
    pub catch_up_loaded: u64,
    /// The number of queues that are now waiting for their turn at the [read limit](super::Group::set_max_reads).
    pub queued_reads: u64,
    /// The total number of messages that reads had skipped and have found later, and that may therefore be delivered
    /// after later ones. A pull has reported each with [`Error::OutOfOrder`](crate::Error::OutOfOrder). It stays 0 with
    /// a correct store.
    pub out_of_order: u64,
}

/// A snapshot of a group's completed store reads, each counted under exactly one [`ReadCause`].
///
/// The counts start at the group's creation, include queues that have been removed, and never decrease. They add up to
/// [`fetches`](Stats::fetches), minus the reads that are in progress or whose queue was removed before
/// they completed.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct ReadCauses([u64; READ_CAUSES]);

impl ReadCauses {
    /// Returns the number of reads with this cause.
    pub fn get(&self, cause: ReadCause) -> u64 {
        self.0[cause as usize]
    }

    /// Returns each cause in [`ReadCause::ALL`] with its number of reads, even if that is 0.
    pub fn iter(&self) -> impl Iterator<Item = (ReadCause, u64)> + use<> {
        ReadCause::ALL.iter().copied().zip(self.0)
    }
}

impl std::fmt::Debug for ReadCauses {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// Reads a group's statistics from any thread, for example for a metrics exporter, without waiting for the event loop.
///
/// Get one from the group's `monitor`, and clone it as needed. It may outlive its group, and then reports no queues and
/// the final totals.
#[derive(Clone)]
pub struct Monitor(pub(super) Shared<Counters>);

impl Monitor {
    /// Returns the group's statistics.
    ///
    /// Any thread may call it at any time. The fields are read one by one, so while the group is in use, they may
    /// reflect slightly different moments. However, a read is never reported later than its failure or its messages,
    /// nor a delivery later than its acknowledgement.
    pub fn stats(&self) -> Stats {
        self.0.stats()
    }

    /// Returns how many of the group's completed store reads had each [`ReadCause`], which shows why pages are short.
    ///
    /// Any thread may call it at any time. The counts are read one by one, but their sum never exceeds the `fetches`
    /// that the same thread reads afterwards.
    pub fn read_causes(&self) -> ReadCauses {
        self.0.read_causes()
    }

    /// Returns the number of committed messages at which queues have stopped, because the store keeps leaving them out
    /// of its pages. [`Group::missing_messages`](super::Group::missing_messages) has the details.
    ///
    /// Any thread may call it at any time.
    pub fn missing_messages(&self) -> u64 {
        self.0.missing.get()
    }
}

impl std::fmt::Debug for Monitor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Monitor").field(&self.stats()).finish()
    }
}

/// A number with one writer, which therefore needs no atomic addition.
#[derive(Default)]
pub(super) struct Counter(AtomicU64);

impl Counter {
    #[inline]
    pub fn get(&self) -> u64 {
        self.0.load(Acquire)
    }

    #[inline]
    pub fn add(&self, amount: u64) {
        self.0.store(self.0.load(Relaxed) + amount, Release);
    }

    #[inline]
    pub fn subtract(&self, amount: u64) {
        self.0.store(self.0.load(Relaxed) - amount, Release);
    }

    #[cfg(not(feature = "engine"))]
    #[inline]
    pub fn adjust(&self, change: i64) {
        if change != 0 {
            self.0.store(self.0.load(Relaxed).wrapping_add_signed(change), Release);
        }
    }

    /// Counts a queue that has gained or lost a role.
    #[inline]
    pub fn count_role(&self, had_role: bool, has_role: bool) {
        match (had_role, has_role) {
            (false, true) => self.add(1),
            (true, false) => self.subtract(1),
            _ => {}
        }
    }
}

/// Aligned, so that the dispatchers of two groups do not write to one cache line.
#[derive(Default)]
#[repr(align(64))]
pub(super) struct Counters {
    pub queues: Counter,
    pub reading: Counter,
    pub waiting: Counter,
    pub queued_reads: Counter,
    pub missing: Counter,
    pub out_of_order: Counter,
    pub ticks: Counter,
    pub delivered: Counter,
    pub acknowledged: Counter,
    pub requeued: Counter,
    pub put_back: Counter,
    pub evicted: Counter,
    pub evicted_bytes: Counter,
    pub reads: Counter,
    pub failed_reads: Counter,
    pub loaded: Counter,
    pub catch_up_reads: Counter,
    pub catch_up_loaded: Counter,
    pub read_causes: [Counter; READ_CAUSES],
}

impl Counters {
    pub fn read_causes(&self) -> ReadCauses {
        ReadCauses(self.read_causes.each_ref().map(Counter::get))
    }

    /// Sets the gauges to 0, for a monitor that outlives its group.
    #[cfg(not(feature = "engine"))]
    pub fn forget_queues(&self) {
        for gauge in [&self.reading, &self.waiting, &self.queued_reads, &self.missing, &self.queues] {
            gauge.subtract(gauge.get());
        }
    }

    pub fn stats(&self) -> Stats {
        // First, so that they never exceed the totals that include them.
        let (catch_up_loaded, catch_up_reads) = (self.catch_up_loaded.get(), self.catch_up_reads.get());
        let (failed_reads, loaded) = (self.failed_reads.get(), self.loaded.get());
        // After those, for invariant 2.
        let reads = self.reads.get();
        Stats {
            queues: self.queues.get(),
            reading: self.reading.get(),
            waiting: self.waiting.get(),
            evicted: self.evicted.get(),
            evicted_bytes: self.evicted_bytes.get(),
            fetches: reads,
            failed_fetches: failed_reads,
            loaded,
            ticks: self.ticks.get(),
            deliveries: self.deliveries(),
            catch_up_fetches: catch_up_reads,
            catch_up_loaded,
            queued_reads: self.queued_reads.get(),
            out_of_order: self.out_of_order.get(),
        }
    }

    fn deliveries(&self) -> DeliveryStats {
        let (acknowledged, requeued, put_back) =
            (self.acknowledged.get(), self.requeued.get(), self.put_back.get());
        // After those, for invariant 3.
        DeliveryStats { delivered: self.delivered.get(), acknowledged, requeued, put_back }
    }
}
