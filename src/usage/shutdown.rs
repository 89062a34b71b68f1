//! The public calls that stop, restart and close a tracker.

use super::Usage;
use crate::memory::Shared;

impl Shared<Usage> {
    /// Fails the waiting requests of this tracker and its descendants with [`Error::Stopped`](crate::Error::Stopped),
    /// as well as any that would have to wait before the next `start`. Counting continues, and requests that need not
    /// wait still succeed.
    ///
    /// It runs the callbacks of the waiting requests. Stop many trackers from a loop, because the calls would nest if
    /// each callback stopped the next one.
    pub fn stop(&self) {
        self.stop_requests();
    }

    /// Lets requests wait again after [`stop`](Self::stop).
    pub fn start(&self) {
        self.lock().is_stopped = false;
    }

    /// Removes the listener, and fails the waiting requests that were made at this tracker with
    /// [`Error::Stopped`](crate::Error::Stopped). It waits for their callbacks and the listener to return on other
    /// threads, even if it is called from a callback. Two callbacks that close their tracker at the same time therefore
    /// deadlock, so close it outside callbacks.
    pub fn close(&self) {
        let wakeups = self.set_listener(None);
        self.end_own_requests();
        self.run_wakeups(wakeups);
        self.join_own_callbacks();
        self.wait_until_unpinned(|locked| locked.is_closed = true);
    }
}
