//! The listener, a callback that the broker installs with `listen` to follow a tracker's percentage.
//!
//! The tracker queues no events, so a slow listener cannot build up a backlog. The tracker only remembers the last
//! percentage that it reported, and the next call reports the change from that percentage to the current one. The
//! tracker's lock guards this state, and only the notifier calls the listener, so calls never overlap.

use super::Usage;
use super::counter::Wakeups;
use super::waiting::Snapshot;
use crate::error::{Error, Result};
use crate::memory::{Heap, Shared};
use crate::sync;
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

impl Shared<Usage> {
    /// Installs a listener, which receives the old and the new percentage whenever the percentage changes. It runs
    /// without any lock of the library held, and never on two threads at once. Changes can be coalesced, but each
    /// call's old value is the previous call's new one, and the last call reports the final value.
    ///
    /// This replaces any previous listener, and waits for a running call of that listener to return, unless it is
    /// called from inside that listener.
    pub fn listen(&self, listener: impl Fn(i32, i32) + Send + Sync + 'static) -> Result<()> {
        Ok(self.run_wakeups(self.set_listener(Some(Listener::new(listener, self.heap())?))))
    }

    /// Removes the listener.
    pub fn stop_listening(&self) {
        self.run_wakeups(self.set_listener(None));
    }

    /// Replaces the listener. If another thread is running the old one, this waits for that call to return, so that the
    /// broker can then free whatever the listener uses.
    pub(in crate::usage) fn set_listener(&self, listener: Option<Listener>) -> Wakeups {
        let mut locked = self.lock();
        let old = std::mem::replace(&mut locked.listener, listener);
        let (Snapshot { usage, .. }, wakeups) = self.update_and_invalidate(&mut locked, None);
        if let Some(new) = &mut locked.listener {
            new.reported = self.counter.step_at(usage).start as i32;
        }
        let listener_sequence = locked.listener_sequence;
        while listener_sequence % 2 == 1
            && locked.listener_sequence == listener_sequence
            && locked.notifier != Some(sync::thread_number())
        {
            locked = sync::wait(&self.changed, locked, None);
        }
        drop(locked);
        drop(old);
        wakeups
    }
}
