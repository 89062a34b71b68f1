//! The fields of a tracker, and its construction and destruction.
//!
//! Every message touches the trackers of its queue and of all parents, but few messages have to wait. The state is
//! therefore split in two. The [`Counter`] is usually updated without a lock. Waiting requests and the
//! listener are in [`Locked`], behind the tracker's lock. A broker can have a tracker for each of a million queues, so
//! anything large is allocated on demand.
//!
//! # Invariants
//! 1. A tracker's parent never changes, and the child keeps it alive. Any thread can thus walk up the tree without a
//!    lock.
//! 2. No thread holds the locks of two trackers at once. `mod.rs` has the whole lock order.

use super::counter::{Counter, Wakeups};
use super::listener::Listener;
use super::paging::reserve_pool::Cursors;
use super::paging::shortage::Groups;
use super::paging::window_shrinking::WindowShrinking;
use super::waiting::Waiters;
use super::waiting::large_reservations::Timing;
use super::waiting::small_queues::Peaks;
use crate::error::{Error, Result};
use crate::memory::{ALIGNED_SIZE, Heap, OnDemand, Shared};
use crate::sync::Ordering::Relaxed;
use crate::sync::{self, AtomicBool, AtomicU8, AtomicU32, Condvar, Mutex, MutexGuard};
use std::mem::offset_of;
use std::time::Duration;

/// The memory tracker: counts the bytes in use, including those of its children, against a limit. It is thread-safe.
///
/// [`Usage::new`] returns a [`Shared<Usage>`](Shared#implementations), a reference-counted pointer that you clone for
/// each thread. Most methods are defined on that pointer, so the sidebar omits them. This table links to all of them.
///
/// | Task | Methods |
/// |---|---|
/// | Admit any size while below the limit (recommended) | [`try_admit`](Shared::try_admit), [`admit`](Shared::admit); then [`adopt`](Shared::adopt) to release the bytes on drop, or later [`decrease`](Shared::decrease) |
/// | Reserve bytes that are released on drop | [`try_acquire`](Shared::try_acquire), [`acquire`](Shared::acquire), [`try_acquire_owned`](Shared::try_acquire_owned) |
#[cfg_attr(
    feature = "async",
    doc = "| Await a reservation | [`admit_owned`](Shared::admit_owned), [`acquire_owned`](Shared::acquire_owned) |"
)]
#[cfg_attr(
    not(feature = "async"),
    doc = "| Await a reservation | `admit_owned`, `acquire_owned`, with the feature `async` |"
)]
/// | Reserve bytes and release them manually | [`try_reserve`](Shared::try_reserve), [`reserve`](Shared::reserve); later [`decrease`](Shared::decrease) |
/// | Count bytes regardless of the limit | [`increase`](Shared::increase), [`decrease`](Shared::decrease), [`set_bytes`](Shared::set_bytes); before that, [`wait_for_space`](Shared::wait_for_space) |
/// | Wait in an event loop | [`admit_async`](Shared::admit_async), or [`reserve_async`](Shared::reserve_async) with [`tick`](Shared::tick); [`cancel`](Shared::cancel) |
/// | Pause and resume at a watermark | [`is_full`](Usage::is_full), [`is_below`](Usage::is_below), [`is_under_pressure`](Usage::is_under_pressure), [`notify_below`](Shared::notify_below) |
/// | Inspect the tracker | [`bytes`](Usage::bytes), [`limit`](Usage::limit), [`percent`](Shared::percent), [`stats`](Shared::stats), [`parent`](Usage::parent) |
/// | Watch the percentage | [`listen`](Shared::listen), [`stop_listening`](Shared::stop_listening), [`set_percent_step`](Shared::set_percent_step) |
/// | Change the limit | [`set_limit`](Shared::set_limit) |
/// | Keep large requests from starving | [`set_stall_timeout`](Shared::set_stall_timeout), [`set_window_shrinking`](Shared::set_window_shrinking) |
/// | Shut down | [`stop`](Shared::stop), [`start`](Shared::start), [`close`](Shared::close) |
/// | Compare or convert the pointer | [`is_same`](Shared::is_same), [`into_raw`](Shared::into_raw), [`from_raw`](Shared::from_raw) |
/// | Write a [language binding](super::layout) | [`address`](Usage::address), [`follow`](Shared::follow), [`check_words`](Shared::check_words), [`watch_percent`](Shared::watch_percent), [`clear_closed`](Shared::clear_closed), [`allow_negative`](Usage::allow_negative) |
///
/// Prefer `admit` if you can afford one message beyond the limit, because large messages then wait no longer than small
/// ones. Do not mix it with `reserve` or `acquire` in one tree of trackers, where it can starve them.
///
/// A timeout of `None` waits indefinitely, and `Duration::ZERO` does not wait. A `Duration` cannot be negative, so use
/// `saturating_duration_since` for a deadline that may have passed.
///
/// # Threads and callbacks
/// Any thread may call any method, but `set_bytes` must not overlap with other changes of the count.
///
/// The tracker has no thread for callbacks. They can run inside any call on a tracker of the same tree that is not a
/// pure query, including `cancel`, `stop`, `close` and dropping a tracker. Do not make such calls while you hold a lock
/// that a callback takes. The library holds none of its own locks during a callback. A panic in a callback does not
/// reach the caller, and any bytes that were granted stay counted.
///
/// Futures can start a timer thread, so daemonize before you await one.
///
/// # Dropping a tracker
/// When the last pointer to a tracker is dropped, its waiting requests fail with [`Error::Stopped`], and the bytes that
/// it still counts are subtracted from its parents. Children, cursors, futures and owned reservations each hold such a
/// pointer. If a waiting callback or the listener holds such a pointer too, call [`close`](Shared::close) to break the
/// cycle.
#[repr(C)]
pub struct Usage {
    /// Identifies the tracker to the C API, or is 0 if no `qc_usage *` refers to it (`ffi/usage_handle.rs`).
    pub(crate) tag: AtomicU32,
    /// Set by `qc_usage_destroy`. A callback may call that function while an outer call, such as a reservation, is
    /// still using the tracker. That reservation then fails with `Error::Stopped` instead of starting to wait.
    pub(crate) is_destroyed: AtomicBool,
    /// Whether this tracker counts in the `exemptions` of itself and its parents.
    pub(super) has_own_exemption: AtomicBool,
    pub(super) parent: Option<Shared<Usage>>,
    pub(super) counter: Counter,
    /// How many trackers, from this one down, allow this tracker's count to be negative (`excess_release.rs`).
    pub(super) exemptions: AtomicU32,
    pub(crate) cursors: Cursors,
    /// How many pins keep this tracker and its allocator alive. A thread takes one when it reaches this tracker through
    /// a parent, for example to grant a request that was made here and is queued there: see `waiting/tracker_pin.rs`.
    pub(super) pins: AtomicU32,
    /// Whether any `admit` request waits here (`waiting/admit_order.rs`). The flag is written under the tracker's lock.
    /// `must_queue` in `backpressure.rs` reads it without the lock, to keep a new asynchronous `admit` from overtaking
    /// them.
    pub(super) has_admits: AtomicBool,
    /// The `WindowShrinking` mode, which only the holder of the tracker's lock uses. It cannot be stored in the reserve
    /// pool with the related `GracePeriod`, because the broker may set the mode before the first queue creates the
    /// pool. Here it fits into padding, whereas in `Locked` it would cost every queue a cache line.
    pub(super) window_shrinking: AtomicU8,
    /// The number of levels from the root to this tracker, so 1 for the root.
    pub(super) depth: u16,
    /// The condition variable of the tracker's lock. It is notified when a request is unregistered, the listener
    /// returns, or the notifier of a closed tracker finishes. At the root, it is also notified when a pin is released.
    pub(super) changed: Condvar,
    pub(super) refusals: sync::Tally,
    /// This tracker's peak usage while its parents set bytes aside (`waiting/small_queues.rs`). No other lock is taken
    /// while this one is held.
    pub(super) peaks: Mutex<Peaks>,
    locked: Mutex<Locked>,
    pub(super) groups: Groups,
}

impl std::fmt::Debug for Usage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Usage")
            .field("bytes", &self.bytes())
            .field("limit", &self.limit())
            .finish_non_exhaustive()
    }
}

// `Shared` starts a tracker at a cache line, and the C API expects the tag there. The fast paths read the first four
// lines. `pins` and the locks after it must stay out of those lines, or writing to them would cause false sharing.
const _: () = assert!(size_of::<Usage>() >= ALIGNED_SIZE && offset_of!(Usage, tag) == 0);
const _: () = assert!(offset_of!(Usage, pins) >= 256);

/// The state that the tracker's lock guards.
#[derive(Default)]
pub(super) struct Locked {
    /// The waiting requests. `trim` frees this state when it is unused, and the next request allocates it again. A
    /// thread that finds it unallocated therefore knows that no request is registered.
    pub(super) waiters: OnDemand<Waiters>,
    /// Set when a request is queued here, and cleared when the wake-ups tell the groups, which may evict messages for
    /// that request.
    pub(super) has_unannounced_request: bool,
    /// The groups are told once when the usage falls below this many bytes, unless it is 0.
    #[cfg(feature = "engine")]
    pub(super) watchers_threshold: i64,
    /// Set by the first `tick`. From then on, the tracker relies on further ticks to notice when the first reservation
    /// in line has stalled (`Waiters::blocks_callback_requests`).
    pub(super) has_ticks: bool,
    /// The minimum stall timeout, from `set_stall_timeout`. Neither it nor `waited_us` is a `Duration`, which is twice
    /// as large, and would cost every queue a cache line.
    pub(super) stall_timeout_ns: u64,
    /// The number of completed waits for space. `waited_us` is their total duration.
    pub(super) waits: u64,
    pub(super) waited_us: u64,
    /// How often a count has stopped at zero, here or at a descendant.
    pub(super) excess_releases: u64,
    /// The bytes by which this tracker has raised its own count to zero, and which it has not yet deducted from the
    /// corrections of its descendants (`excess_release.rs`).
    pub(super) own_corrections: i64,
    pub(super) listener: Option<Listener>,
    /// The thread that is calling the listener or retrying a request here. That thread releases the tracker's lock
    /// while it does so.
    pub(super) notifier: Option<sync::ThreadNumber>,
    /// Incremented before and after each call of the listener, so it is odd while the listener is running.
    pub(super) listener_sequence: u64,
    pub(super) is_stopped: bool,
    pub(super) is_closed: bool,
    /// The number of child trackers and cursors that use this tracker.
    pub(super) dependents: u32,
}

impl Locked {
    pub(super) fn timing(&self) -> Timing {
        Timing { has_ticks: self.has_ticks, stall_timeout: Duration::from_nanos(self.stall_timeout_ns) }
    }
}

impl Usage {
    pub(super) fn with(limit: i64, step: u8, parent: Option<Shared<Usage>>, heap: &Heap) -> Usage {
        parent.iter().for_each(Shared::add_dependent);
        Usage {
            counter: Counter::new(limit, step, heap),
            depth: parent.as_ref().map_or(1, |parent| parent.depth + 1),
            parent,
            tag: AtomicU32::new(0),
            is_destroyed: AtomicBool::new(false),
            has_own_exemption: AtomicBool::new(false),
            exemptions: AtomicU32::new(0),
            cursors: Cursors::default(),
            pins: AtomicU32::new(0),
            changed: Condvar::new(),
            refusals: sync::Tally::new(0),
            has_admits: AtomicBool::new(false),
            window_shrinking: AtomicU8::new(WindowShrinking::default() as u8),
            peaks: Mutex::new(Peaks::default()),
            locked: Mutex::new(Locked::default()),
            groups: Groups::default(),
        }
    }

    /// Iterates over this tracker and its parents, up to the root.
    #[inline(always)]
    pub(super) fn levels(&self) -> impl Iterator<Item = &Usage> {
        std::iter::successors(Some(self), |level| level.parent.as_deref())
    }

    #[inline(always)]
    pub(super) fn counters(&self) -> impl Iterator<Item = &Counter> {
        self.levels().map(|level| &level.counter)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Locked> {
        sync::assert_locks(0);
        sync::lock(&self.locked)
    }

    /// Takes the tracker's lock while the thread holds the timer's lock, the only one that precedes it in the lock
    /// order.
    pub(super) fn lock_inside_timer(&self) -> MutexGuard<'_, Locked> {
        sync::assert_locks(1);
        sync::lock(&self.locked)
    }

    /// Frees the `Waiters` to save memory. Groups do this for idle queues. The struct stays if a request, a cooldown
    /// (`waiting/large_reservations.rs`) or the timer thread (`waiting/timer_thread.rs`) still needs it.
    pub(crate) fn trim(&self) {
        let _dropped_after_the_lock = self.lock().waiters.take_if_empty();
    }

    /// Blocks while `condition` is true, checking it under the tracker's lock. The thread that makes the condition
    /// false must notify `changed`.
    pub(super) fn wait_while(&self, mut condition: impl FnMut(&Waiters) -> bool) {
        let mut locked = self.lock();
        while condition(&locked.waiters) {
            locked = sync::wait(&self.changed, locked, None);
        }
    }
}

impl Shared<Usage> {
    /// Allocates the `Waiters` up front, for a tracker on which `trim` will never be called to free them. The broker's
    /// allocator may count its allocations in this very tracker. If the first request allocated the `Waiters`, it would
    /// raise the usage permanently, which would look like a leak.
    pub(super) fn with_waiters(self) -> Result<Shared<Usage>> {
        let mut waiters = OnDemand::<Waiters>::default();
        waiters.get_or_allocate(self.heap())?;
        self.lock().waiters = waiters;
        Ok(self)
    }

    /// Like `levels`, but yields reference-counted pointers, which the caller can clone to keep a level alive.
    pub(crate) fn path(&self) -> impl Iterator<Item = &Shared<Usage>> + Clone {
        std::iter::successors(Some(self), |level| level.parent.as_ref())
    }
}

impl Drop for Usage {
    fn drop(&mut self) {
        // Correct a deficit that is still hidden in the shards, because a parent may already have made up for it.
        let was_corrected = self.counter.usage() < 0 && self.stop_at_zero();
        let Some(parent) = self.parent.take() else { return };
        let mut wakeups = parent.add(-self.counter.usage()).wakeups() | Wakeups::needed_if(was_corrected);
        if self.has_own_exemption.load(Relaxed) {
            wakeups |= parent.end_exemption();
        }
        parent.run_wakeups(wakeups);
        parent.remove_dependent();
        // Dropping the last pointer to the parent would drop the grandparent in turn, with stack frames for every
        // level. So free the levels in a loop instead. While `last` is dropped, `above` keeps its parent alive, which
        // stops the recursion after one step.
        let mut level = parent;
        while let Some(last) = level.drop_unless_last()
            && let Some(above) = last.parent.clone()
        {
            drop(last);
            level = above;
        }
    }
}

/// Returns the error for a reservation that does not fit within `limit`.
pub(crate) fn full(limit: i64) -> Error {
    Error::Full { limit: "limit_bytes", value: limit as u64 }
}
