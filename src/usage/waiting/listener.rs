//! The host's listener for the percentage of one tracker. The tracker's lock guards it.

use crate::error::{Error, Result};
use crate::memory::{Heap, Shared};
use allocator_api2::boxed::Box;
use allocator_api2::unsize_box;

pub(in crate::usage) struct Listener {
    /// Called with the old and the new percentage. Shared with a running call, which may replace the listener.
    function: Shared<Function>,
    /// The percentage that it knows.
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

    /// The call to make without the lock, if the percentage has changed.
    pub(in crate::usage) fn report(&mut self, percent: i32) -> Option<impl FnOnce() + use<>> {
        let old = std::mem::replace(&mut self.reported, percent);
        let function = (old != percent).then(|| self.function.clone())?;
        Some(move || function(old, percent))
    }
}
