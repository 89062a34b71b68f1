//! Starts and joins the threads of a pool, in all three languages.

use super::workers_and_timeouts::Workers;
use crate::memory::{Heap, Shared};
use crate::sync::signals::without_signals;
use crate::sync::{Mutex, lock};
use std::cell::Cell;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;
use std::{io, mem, ptr};

thread_local! {
    /// The address of the `Workers` that this thread runs, or 0.
    static OWNER: Cell<usize> = const { Cell::new(0) };
}

/// The handle of a thread. Dropping it detaches the thread.
pub trait Thread: Sized {
    fn spawn(name: String, work: impl FnOnce() + Send + 'static) -> io::Result<Self>;
    fn join(self);
}

impl Thread for JoinHandle<()> {
    fn spawn(name: String, work: impl FnOnce() + Send + 'static) -> io::Result<Self> {
        Builder::new().name(name).spawn(work)
    }

    fn join(self) {
        // The destructor of a connection or of the hook may have panicked, which the panic hook has reported.
        _ = JoinHandle::join(self);
    }
}

/// The worker threads and the timer thread of a pool. Dropping it calls `stop`.
pub struct Threads<C, T: Thread> {
    pub workers: Shared<Workers<C>>,
    handles: Mutex<Vec<T>>,
}

impl<C: Send + 'static, T: Thread> Threads<C, T> {
    pub fn start(
        connections: Vec<C>,
        timeout: Duration,
        cancel: impl FnMut(usize) + Send + 'static,
    ) -> io::Result<Self> {
        let workers = Shared::new(Workers::new(connections.len(), timeout), &Heap::default());
        let threads = Threads {
            workers: workers.or(Err(io::ErrorKind::OutOfMemory))?,
            handles: Mutex::new(Vec::new()),
        };
        let spawn_all = || {
            threads.spawn("qc-read-timer".into(), |workers| workers.run_timer(cancel))?;
            connections.into_iter().enumerate().try_for_each(|(index, mut connection)| {
                threads.spawn(format!("qc-read-{index}"), move |workers| {
                    workers.run_worker(index, &mut connection)
                })
            })
        };
        without_signals(spawn_all).map(|()| threads)
    }

    fn spawn(&self, name: String, run: impl FnOnce(&Workers<C>) + Send + 'static) -> io::Result<()> {
        let workers = self.workers.clone();
        let handle = T::spawn(name, move || {
            OWNER.set(ptr::from_ref(&*workers).addr());
            run(&workers);
        })?;
        Ok(lock(&self.handles).push(handle))
    }
}

impl<C, T: Thread> Threads<C, T> {
    pub fn include_current(&self) -> bool {
        OWNER.get() == ptr::from_ref(&*self.workers).addr()
    }

    /// Stops the pool, and waits for its threads unless this is one of them.
    pub fn stop(&self) {
        self.workers.stop();
        if !self.include_current() && !self.workers.is_inherited() {
            // A concurrent call waits for the lock, and so for the threads too.
            lock(&self.handles).drain(..).for_each(T::join);
        }
    }
}

impl<C, T: Thread> Drop for Threads<C, T> {
    fn drop(&mut self) {
        self.stop();
        // In a forked child, the handles refer to memory that the C library has freed or given to other threads.
        if self.workers.is_inherited() {
            mem::forget(mem::replace(&mut self.handles, Mutex::new(Vec::new())));
        }
    }
}
