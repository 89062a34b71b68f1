//! The callback that the broker installs with `listen`, to follow a tracker's percentage.
//!
//! The tracker queues no events, so a slow listener cannot build up a backlog. The tracker only remembers the last
//! percentage that it reported, and the next call reports the change from that percentage to the current one. The
//! tracker's lock guards this state, and only the notifier calls the listener, so calls never overlap.

use crate::error::{Error, Result};
use crate::memory::{Heap, Shared};
use allocator_api2::boxed::Box;
use allocator_api2::unsize_box;

pub(in crate::usage) struct Listener {
    /// Called with the old and the new percentage. It is reference-counted, because a running call may replace the
    /// listener.
    function: Shared<Function>,
    /// The percentage that was last reported to the listener.
    pub(in crate::usage) reported: i32,
}

type Function = Box<dyn Fn(i32, i32) + Send + Sync, Heap>;

impl Listener {
    pub(in crate::usage) fn new(
        function: impl Fn(i32, i32) + Send + Sync + 'static,
        heap: &Heap,
    ) -> Result<Listener> {
        let function = Box::try_new_in(function, heap.clone()).map_err(|_| Error::NoMemory)?;
        Ok(Listener { function: Shared::<Function>::new(unsize_box!(function), heap)?, reported: 0 })
    }

    /// If the percentage has changed, returns a closure that reports the change. The caller runs the closure after
    /// releasing the tracker's lock.
    pub(in crate::usage) fn report(&mut self, percent: i32) -> Option<impl FnOnce() + use<>> {
        let old = std::mem::replace(&mut self.reported, percent);
        let function = (old != percent).then(|| self.function.clone())?;
        Some(move || function(old, percent))
    }
}
