//! The functions on which the C++ `ReadPool` is built. They have an internal header.
//!
//! C++ uses a `qc_read_pool` without its callbacks and pages, because each of its reads has a closure and typed bodies.

use super::common::qc_status;
use super::handles::{call, create, shared};
use super::read_pool::{CThreads, Pool, qc_read_pool};
use crate::error::Error;
use crate::memory::{Heap, Shared};
use crate::read_pool::Reader;
use crate::read_pool::type_erasure::{Answer, Read, Reply};
use std::ffi::{c_int, c_void};
use std::ptr::null_mut;
use std::time::Duration;

/// One queue's access to a pool, which it may outlive.
pub struct qc_scheduler_reader(Reader<usize>);

/// A query or a cancel hook. The call that receives it takes it over, even if that call fails.
#[repr(C)]
pub struct qc_scheduler_task {
    pub ctx: *mut c_void,
    /// Runs the query on this worker, and returns nonzero if it succeeds. For a hook, it cancels that worker's query.
    pub run: unsafe extern "C" fn(ctx: *mut c_void, worker: usize) -> c_int,
    /// Ends a query's read once, on any thread: with QC_OK after run, or with QC_ERR_TIMEOUT or QC_ERR_STOPPED, which
    /// can come before or during run.
    pub finish: unsafe extern "C" fn(ctx: *mut c_void, status: qc_status),
    /// Destroys ctx, on any thread, after all other calls have returned.
    pub release: unsafe extern "C" fn(ctx: *mut c_void),
}

// SAFETY: the header says that the functions run on any thread.
unsafe impl Send for qc_scheduler_task {}
// SAFETY: it also says that `finish` can overlap with `run`.
unsafe impl Sync for qc_scheduler_task {}

impl qc_scheduler_task {
    fn run(&self, worker: usize) -> bool {
        // SAFETY: the context is valid until `drop`.
        unsafe { (self.run)(self.ctx, worker) != 0 }
    }
}

impl Drop for qc_scheduler_task {
    fn drop(&mut self) {
        // SAFETY: this is the last use of the context.
        unsafe { (self.release)(self.ctx) }
    }
}

/// Unlike an `Arc`, `Shared` tells the broker's ThreadSanitizer that `release` comes after the other calls.
impl Reply for Shared<qc_scheduler_task> {
    fn complete(self: Box<Self>, _: Answer) {
        // SAFETY: the context is valid until the task is dropped.
        unsafe { (self.finish)(self.ctx, qc_status::QC_OK) }
    }

    fn fail(self: Box<Self>, error: Error) {
        // SAFETY: as above.
        unsafe { (self.finish)(self.ctx, error.into()) }
    }
}

/// Starts a pool, or returns NULL if its threads cannot be started. qc_read_pool_destroy() accepts this pool even
/// on one of those threads, and then does not wait for them.
#[unsafe(no_mangle)]
pub extern "C" fn qc_scheduler_start(
    workers: u16,
    timeout_ms: u64,
    cancel: qc_scheduler_task,
) -> *mut qc_read_pool {
    let cancel = move |worker| _ = cancel.run(worker);
    let threads =
        CThreads::start((0..workers.into()).collect(), Duration::from_millis(timeout_ms), cancel).ok();
    threads
        .and_then(|threads| create(Pool { threads, callbacks: None }, &Heap::default()).ok())
        .unwrap_or(null_mut())
}

/// Fails all waiting, running and future queries, and waits for the threads unless it runs on one of them.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_scheduler_stop(pool: *mut qc_read_pool) -> qc_status {
    // SAFETY: the `ReadPool` owns the pool, and the broker's code must not destroy that object during its own method.
    call(|| Ok(unsafe { shared("pool", pool) }?.threads.stop()))
}

/// Creates a reader for one queue. Returns NULL only if the pool is not valid.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_scheduler_create_reader(
    pool: *mut qc_read_pool,
) -> Option<Box<qc_scheduler_reader>> {
    // SAFETY: the header requires each pointer to be valid or NULL.
    Some(Box::new(qc_scheduler_reader(Reader::new(&unsafe { shared("pool", pool) }.ok()?.threads.workers))))
}

/// Discards the reader's waiting queries, and frees it.
#[unsafe(no_mangle)]
pub extern "C" fn qc_scheduler_destroy_reader(reader: Option<Box<qc_scheduler_reader>>) {
    drop(reader);
}

/// Queues a query for a worker. If the pool has stopped, it finishes the task and fails with QC_ERR_STOPPED.
#[unsafe(no_mangle)]
pub extern "C" fn qc_scheduler_submit(
    reader: &qc_scheduler_reader,
    queue: u64,
    query: qc_scheduler_task,
) -> qc_status {
    call(|| {
        let task = Shared::new(query, &Heap::default())?;
        let reply = Box::new(task.clone());
        let query = Box::new(move |worker: &mut usize| Answer {
            has_succeeded: task.run(*worker),
            rows: Box::new(()),
        });
        reader.0.submit_read(queue, Read { query, reply }).then_some(()).ok_or(Error::Stopped)
    })
}

/// Fails the reader's waiting queries, and forgets its failures. It stays usable.
#[unsafe(no_mangle)]
pub extern "C" fn qc_scheduler_discard(reader: &qc_scheduler_reader) {
    reader.0.discard_waiting();
}
