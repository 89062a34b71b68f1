//! Runs the wake-up callback of a group or a bare cursor, and completes its futures, when a wait is over.
//!
//! Any thread that releases memory may trigger the callback, but only one thread runs it at a time. A second thread
//! that triggers it meanwhile sets `must_call`, so that the first one runs it again. The second thread must not wait
//! instead, because brokers take locks in their callbacks.
//!
//! A thread that holds a [`DeferReady`] does not run the callback, but adds the `WakeUp` to a thread-local list. A
//! `WakeUp` is on at most one list, and its callback stays due until some thread runs it. A C call of a waiting cursor
//! has such a list too, and while that call is interrupted, the cursor's own `WakeUp` goes on the thread's list.
//! `cursor_call.rs` explains why.
//!
//! | File | Purpose |
//! |---|---|
//! | `callback.rs` | Arming, running and replacing the callback |
//! | `futures.rs` | The futures of `ready` |
//! | `defer_ready.rs`, `cursor_call.rs` | Postponing the callback |

mod callback;
pub(crate) mod cursor_call;
mod defer_ready;
mod futures;
#[cfg(all(test, loom))]
mod loom_models;

#[cfg(all(feature = "capi", not(loom)))]
pub(crate) use defer_ready::CursorCall;
pub use defer_ready::DeferReady;

use crate::error::{Error, Result};
use crate::memory::{Heap, Shared};
use crate::sync::{AtomicBool, Condvar, Mutex, ThreadNumber};
use allocator_api2::boxed::Box;
use futures::Wakers;

pub(crate) type Callback = Shared<Box<dyn Fn() + Send + Sync, Heap>>;

/// The wake-up callback and the futures of one group or cursor.
#[derive(Default)]
pub(crate) struct WakeUp {
    /// Whether the wake-up is armed: the last pull or `next_ready` found nothing, and no wake-up has been triggered
    /// since.
    is_waiting: AtomicBool,
    calls: Mutex<Calls>,
    /// Notified when the callback has returned, for `set_callback`.
    returned: Condvar,
}

#[derive(Default)]
struct Calls {
    callback: Option<Callback>,
    futures: Wakers,
    /// A wake-up has been triggered, but no thread has started to deliver it yet.
    must_call: bool,
    /// The thread that is running the callback now.
    running: Option<ThreadNumber>,
    /// Whether this `WakeUp` is on a list of deferred wake-ups. `next` links it to the following one.
    is_deferred: bool,
    next: Option<Shared<WakeUp>>,
}

/// Allocates a wake-up callback from `heap`.
pub(crate) fn callback(closure: impl Fn() + Send + Sync + 'static, heap: &Heap) -> Result<Callback> {
    let closure = Box::try_new_in(closure, heap.clone()).map_err(|_| Error::NoMemory)?;
    Shared::new(allocator_api2::unsize_box!(closure), heap)
}
