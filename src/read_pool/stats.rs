//! The statistics of a read pool.

/// A snapshot of a read pool's load and failure counters, as returned by
/// [`ReadPool::stats`](crate::owning::read_pool::ReadPool::stats).
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Stats {
    /// The number of reads that are waiting for a worker, or for the end of their retry backoff. It excludes those that
    /// are still waiting at a group's [read limit](crate::owning::Group::set_max_reads).
    pub waiting: u64,
    /// The number of queries that occupy a worker, including those that have timed out but not yet returned.
    pub running: u64,
    /// The number of queries that have exceeded the timeout since the pool was created.
    pub timeouts: u64,
    /// The number of queries that have returned an error, filled an invalid page or panicked before their timeout,
    /// since the pool was created.
    pub failures: u64,
}
