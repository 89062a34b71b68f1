//! The statistics of a group, where any thread can read them.
//!
//! # Invariants
//! 1. Only the thread that uses the group writes. It does so where it counts, not after each call, which keeps a cached message cheap.
//! 2. A thread that sees the failure or the messages of a read also sees the read. Otherwise a scraper that runs beside the dispatcher
//!    could subtract more failures than there are reads, or divide messages by 0 reads.
//! 3. Likewise, a thread that sees the end of a delivery also sees the delivery.

use crate::cursor::{DeliveryStats, Evicted, ReadTotals};
use crate::memory::Shared;
use crate::sync::{AtomicU64, Ordering::*};

/// What a group has now, and what it has done since it was created.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Stats {
    /// The number of its queues.
    pub queues: u64,
    /// The queues that have a backlog in the store, and consumers that are present or between two polls.
    pub reading: u64,
    /// The queues whose last pull waits for memory, of their own or of a parent.
    pub waiting: u64,
    /// Messages that the group has evicted.
    pub evicted: u64,
    /// The size of the evicted messages.
    pub evicted_bytes: u64,
}

/// A group's statistics, with the counts of its reads, ticks and deliveries. The counts include queues that have been removed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct DetailedGroupStats {
    /// What [`Group::stats`](super::Group::stats) returns.
    pub totals: Stats,
    /// Reads of the queues' stores. A read counts when the call that has started it returns.
    pub fetches: u64,
    /// Reads that have ended with an error of the store, a wrong page or a failed allocation. They are part of `fetches`.
    pub failed_fetches: u64,
    /// Messages that reads have brought into memory. Pages are short if this rises only about as fast as `fetches`.
    pub loaded: u64,
    /// Calls of `tick`. If this stands still, so does the dispatcher.
    pub ticks: u64,
    /// The progress of the consumers of all queues.
    pub deliveries: DeliveryStats,
    /// Catch-up reads. A queue's first one or two successful reads count if the first has loaded all messages given to `open`,
    /// and together they leave no backlog. Such pages are short because the backlog was, so subtract these from `fetches` when
    /// you look for short pages. They do not count if that range was too wide and the second read finds a new message.
    pub catch_up_fetches: u64,
    /// The messages that catch-up reads have loaded. They are included in `loaded`.
    pub catch_up_loaded: u64,
    /// The queues that are waiting for their turn at the [read limit](super::Group::set_max_reads) now.
    pub queued_reads: u64,
}

/// Reads the statistics of a group on any thread, and never waits for the group's thread.
///
/// It may outlive its group. It then shows no queues, and the last totals.
#[derive(Clone)]
pub struct Monitor(pub(super) Shared<Counters>);

impl Monitor {
    /// Returns what the group's `stats` would. During a call of the group, some numbers may be from before or from inside that call.
    pub fn stats(&self) -> Stats {
        self.0.stats()
    }

    /// Returns what the group's `detailed_stats` would. During a call of the group, some numbers may be from before or from inside that call.
    pub fn detailed_stats(&self) -> DetailedGroupStats {
        self.0.detailed_stats()
    }
}

impl std::fmt::Debug for Monitor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Monitor").field(&self.detailed_stats()).finish()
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

    /// Counts a queue that has got a role, or has lost it.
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
    pub ticks: Counter,
    pub delivered: Counter,
    pub acknowledged: Counter,
    pub requeued: Counter,
    pub put_back: Counter,
    evicted: Counter,
    evicted_bytes: Counter,
    fetches: Counter,
    failed_fetches: Counter,
    loaded: Counter,
    catch_up_fetches: Counter,
    catch_up_loaded: Counter,
}

impl Counters {
    #[inline]
    pub fn count_eviction(&self, evicted: Evicted) {
        self.evicted.add(evicted.messages);
        self.evicted_bytes.add(evicted.bytes);
    }

    /// Adds what the reads of one queue have done in a call.
    #[inline]
    pub fn count_reads(&self, before: ReadTotals, after: ReadTotals) {
        // First, for invariant 2.
        self.fetches.add(after.fetches - before.fetches);
        self.failed_fetches.add(after.failed_fetches - before.failed_fetches);
        self.loaded.add(after.loaded - before.loaded);
        if after.has_caught_up && !before.has_caught_up {
            self.catch_up_fetches.add(after.fetches - after.failed_fetches);
            self.catch_up_loaded.add(after.loaded);
        }
    }

    /// Sets the numbers of queues to 0, for a monitor that outlives its group.
    pub fn forget_queues(&self) {
        for gauge in [&self.reading, &self.waiting, &self.queued_reads, &self.queues] {
            gauge.subtract(gauge.get());
        }
    }

    #[inline]
    pub fn stats(&self) -> Stats {
        Stats {
            queues: self.queues.get(),
            reading: self.reading.get(),
            waiting: self.waiting.get(),
            evicted: self.evicted.get(),
            evicted_bytes: self.evicted_bytes.get(),
        }
    }

    pub fn detailed_stats(&self) -> DetailedGroupStats {
        // First, so that they never exceed the totals that include them.
        let (catch_up_loaded, catch_up_fetches) = (self.catch_up_loaded.get(), self.catch_up_fetches.get());
        let (failed_fetches, loaded) = (self.failed_fetches.get(), self.loaded.get());
        // After those, for invariant 2.
        let fetches = self.fetches.get();
        DetailedGroupStats {
            totals: self.stats(),
            fetches,
            failed_fetches,
            loaded,
            ticks: self.ticks.get(),
            deliveries: self.deliveries(),
            catch_up_fetches,
            catch_up_loaded,
            queued_reads: self.queued_reads.get(),
        }
    }

    fn deliveries(&self) -> DeliveryStats {
        let (acknowledged, requeued, put_back) =
            (self.acknowledged.get(), self.requeued.get(), self.put_back.get());
        // After those, for invariant 3.
        DeliveryStats { delivered: self.delivered.get(), acknowledged, requeued, put_back }
    }
}
