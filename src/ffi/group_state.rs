//! What a `qc_group` has besides the Rust group: the host's side of each queue, and statistics that any thread can read.

use super::cursor::qc_store;
use super::group::qc_group_stats;
use super::object::{create_with, destroy};
use super::usage::{Handle, Owner, qc_usage};
use crate::cursor::{Fetch, Message, Store};
use crate::error::Result;
use crate::group::Stats;
use crate::memory::Shared;
use crate::sync::{AtomicU64, Ordering::Relaxed};
use crate::usage::Usage;
use std::ffi::c_void;

pub(super) struct HostQueue {
    store: qc_store,
    /// The pointer to the queue's tracker; NULL until the host asks for it.
    usage: *mut qc_usage,
}

impl HostQueue {
    pub fn new(store: qc_store) -> HostQueue {
        HostQueue { store, usage: std::ptr::null_mut() }
    }

    pub fn ctx(&self) -> *mut c_void {
        self.store.ctx
    }

    pub fn pointer_to(&mut self, usage: Shared<Usage>) -> Result<*mut qc_usage> {
        if self.usage.is_null() {
            // Dropping a handle closes its tracker, so the memory comes first.
            let heap = usage.heap().clone();
            self.usage = create_with(|| Handle(usage, Owner::Group), &heap)?;
        }
        Ok(self.usage)
    }
}

impl Store for HostQueue {
    fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> std::result::Result<usize, i32> {
        self.store.fetch(fetch, page)
    }

    fn discard(&mut self, message: &Message) {
        self.store.discard(message);
    }
}

impl Drop for HostQueue {
    fn drop(&mut self) {
        // SAFETY: the pointer is NULL or from `create_with`, and `qc_usage_destroy` refuses it. The header says that it ends with its queue.
        unsafe { destroy("usage", self.usage) };
    }
}

#[derive(Default)]
pub(super) struct Published {
    queues: AtomicU64,
    reading: AtomicU64,
    waiting: AtomicU64,
    evicted: AtomicU64,
    evicted_bytes: AtomicU64,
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

    pub fn read(&self) -> qc_group_stats {
        qc_group_stats {
            struct_size: 0,
            queues: self.queues.load(Relaxed),
            reading: self.reading.load(Relaxed),
            waiting: self.waiting.load(Relaxed),
            evicted: self.evicted.load(Relaxed),
            evicted_bytes: self.evicted_bytes.load(Relaxed),
        }
    }
}
