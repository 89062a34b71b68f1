//! The statistics of a `qc_group`, where any thread can read them. Each call that changes the group updates them.

use crate::group::{Inbox, Stats};
use crate::memory::Shared;
use crate::sync::{AtomicU64, OnceLock, Ordering::Relaxed};

#[derive(Default)]
pub(super) struct Published {
    queues: AtomicU64,
    reading: AtomicU64,
    waiting: AtomicU64,
    evicted: AtomicU64,
    evicted_bytes: AtomicU64,
    /// For `qc_group_wake`. It is set before the host gets the group.
    pub inbox: OnceLock<Shared<Inbox>>,
}

impl Published {
    #[inline(always)]
    pub fn update(&self, stats: Stats) {
        self.queues.store(stats.queues, Relaxed);
        self.reading.store(stats.reading, Relaxed);
        self.waiting.store(stats.waiting, Relaxed);
        self.evicted.store(stats.evicted, Relaxed);
        self.evicted_bytes.store(stats.evicted_bytes, Relaxed);
    }

    pub fn read(&self) -> Stats {
        Stats {
            queues: self.queues.load(Relaxed),
            reading: self.reading.load(Relaxed),
            waiting: self.waiting.load(Relaxed),
            evicted: self.evicted.load(Relaxed),
            evicted_bytes: self.evicted_bytes.load(Relaxed),
        }
    }
}
