//! A memory counter with a limit, for any number of threads.
//!
//! ```
//! # fn main() -> queuecore::Result<()> {
//! use queuecore::{Heap, usage::{Options, Usage}};
//!
//! let heap = Heap::default();
//! let broker = Usage::new(Options { limit: 1 << 30, ..Options::default() }, &heap)?;
//! let queue = Usage::new(Options { parent: Some(broker.clone()), ..Options::default() }, &heap)?;
//! queue.try_reserve(1000)?;
//! assert_eq!(broker.bytes(), 1000);
//! queue.decrease(1000)?;
//! # Ok(())
//! # }
//! ```
//!
//! - `counter.rs`: the numbers of one tracker, and why threads do not contend
//! - `level.rs`: the listener of one tracker, and the requests that it has refused
//! - `request.rs`: a request, on its way through the levels
//! - `layout.rs`: for bindings that count without a call

mod budget;
mod counter;
pub mod layout;
mod level;
#[cfg(all(test, loom))]
mod loom_models;
mod request;
#[cfg(all(test, not(loom)))]
mod tests;

use crate::error::{Error, Result};
use crate::memory::{Heap, Shared};
use crate::sync::{self, AtomicBool, AtomicI64, Condvar, Ordering::*};
use allocator_api2::boxed::Box;
use allocator_api2::unsize_box;
use counter::{Counted, Counter, MAX_BYTES, NEVER};
use request::{Goal, Request};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// The settings of a new tracker. The default has no limit and no parent.
#[derive(Clone, Default)]
pub struct Options {
    /// Counts everything that the new tracker counts, too.
    pub parent: Option<Shared<Usage>>,
    /// In bytes; 0: unlimited.
    pub limit: u64,
    /// Percentages are rounded down to a multiple of it; 0: 1.
    pub percent_step: u32,
}

/// A tracker: counts bytes in use against a limit, and those of its children. All threads may use it at any time.
///
/// When the last pointer is dropped, what it still counts is subtracted from its parents.
#[repr(C, align(64))]
pub struct Usage {
    is_stopped: AtomicBool,
    /// Signals the end of a job of `level.rs`.
    job_done: Condvar,
    counter: Counter,
    parent: Option<Shared<Usage>>,
    pub(crate) cursors: budget::Budget,
}

// Three cache lines. Operations write to the first one, and only read the second one, which begins with `high`.
#[cfg(not(loom))]
const _: () = assert!(size_of::<Usage>() == 192 && layout::LAYOUT.high_offset == 64);

/// A level that has not counted a change. Those above it have not, either.
#[derive(Clone, Copy)]
pub(crate) struct Rest<'a> {
    level: &'a Usage,
    /// The change has made this word invalid, and must be taken back.
    invalid_word: Option<&'a AtomicI64>,
}

/// Called with the old and the new percentage.
struct Listener(Box<dyn Fn(i32, i32) + Send + Sync, Heap>);

/// What an operator would plot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// The bytes in use.
    pub bytes: i64,
    /// 0: unlimited.
    pub limit: u64,
    /// The bytes in use, as a percentage of the limit.
    pub percent: i32,
    /// Requests that wait for space now, here or below.
    pub waiting: u64,
    /// Requests that have waited for space until now.
    pub waits: u64,
    /// How long all of these have waited together.
    pub waited: Duration,
}

impl Usage {
    /// Creates a tracker. Its memory comes from the heap.
    pub fn new(options: Options, heap: &Heap) -> Result<Shared<Usage>> {
        let usage = Usage {
            counter: Counter::new(limit(options.limit)?, percent_step(options.percent_step)?),
            parent: options.parent,
            cursors: budget::Budget::default(),
            is_stopped: AtomicBool::new(false),
            job_done: Condvar::new(),
        };
        Shared::new(usage, heap)
    }

    /// The tracker that counts everything that this one counts, too.
    pub fn parent(&self) -> Option<&Shared<Usage>> {
        self.parent.as_ref()
    }

    /// The bytes in use; negative if more was subtracted than added. Exact while no call is running.
    pub fn bytes(&self) -> i64 {
        self.counter.usage()
    }

    /// Whether this level or one above has reached its limit.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.counter.is_full() || self.parent.as_ref().is_some_and(|parent| parent.is_full())
    }

    /// Same as `count_on`, where the processor may not be known yet.
    #[inline(never)]
    pub(crate) fn count_in_words(&self, change: i64) -> Option<Rest<'_>> {
        self.count_on(sync::processor(), change)
    }

    /// Counts a change on each level in this processor's word, until one does not suffice.
    ///
    /// This is the path of most calls. It calls no other function, so that its callers have no registers to save: the
    /// processor completes all writes before an atomic operation.
    #[inline(always)]
    pub(crate) fn count_on(&self, processor: usize, change: i64) -> Option<Rest<'_>> {
        let mut level = self;
        loop {
            match level.counter.count_in_word(change, processor) {
                Counted::Yes => level = level.parent.as_ref()?,
                Counted::No => return Some(Rest { level, invalid_word: None }),
                Counted::Badly(word) => return Some(Rest { level, invalid_word: Some(word) }),
            }
        }
    }

    /// The percentage, if it is kept up to date.
    pub(crate) fn known_percent(&self) -> Option<i32> {
        self.counter.known_percent()
    }

    /// Whether this level, its parents aside, is below a percentage of its limit. Cheap if it is far below.
    pub(crate) fn is_below(&self, percent: u32) -> bool {
        let mark = self.counter.limit.load(Relaxed).saturating_mul(percent.into());
        let is_below = |bytes: i64| bytes.saturating_mul(100) < mark;
        // `total` is never less than the usage.
        is_below(self.counter.total.load(Acquire)) || is_below(self.bytes())
    }

    /// The limit in bytes; 0: unlimited.
    pub fn limit(&self) -> u64 {
        match self.counter.limit.load(Relaxed) {
            NEVER => 0,
            limit => limit as u64,
        }
    }
}

pub(crate) fn amount(bytes: u64) -> Result<i64> {
    check_bytes("bytes", bytes)
}

fn check_bytes(argument: &'static str, bytes: u64) -> Result<i64> {
    let checked = i64::try_from(bytes).ok().filter(|bytes| *bytes <= MAX_BYTES);
    checked.ok_or(Error::Invalid { argument, value: bytes.into(), expected: "at most 2^56" })
}

fn limit(bytes: u64) -> Result<i64> {
    match bytes {
        0 => Ok(NEVER),
        _ => check_bytes("limit_bytes", bytes),
    }
}

fn percent_step(percent: u32) -> Result<u8> {
    match percent {
        0..=100 => Ok(percent.max(1) as u8),
        _ => {
            Err(Error::Invalid { argument: "percent_step", value: percent.into(), expected: "from 0 to 100" })
        }
    }
}

/// Runs a callback. If it panics, the panic hook has reported that, and the caller goes on.
pub(crate) fn call_host(callback: impl FnOnce()) {
    if cfg!(loom) {
        return callback();
    }
    _ = catch_unwind(AssertUnwindSafe(callback));
}

impl Shared<Usage> {
    /// This tracker and its parents.
    pub(crate) fn path(&self) -> impl Iterator<Item = &Shared<Usage>> + Clone {
        std::iter::successors(Some(self), |level| level.parent.as_ref())
    }

    /// Counts bytes here and on all levels above. Never blocks, and never fails for lack of space.
    #[inline]
    pub fn increase(&self, bytes: u64) -> Result<()> {
        self.count(amount(bytes)?);
        Ok(())
    }

    /// Subtracts bytes here and on all levels above.
    #[inline]
    pub fn decrease(&self, bytes: u64) -> Result<()> {
        self.count(-amount(bytes)?);
        Ok(())
    }

    #[inline]
    pub(crate) fn count(&self, change: i64) {
        if let Some(rest) = self.count_in_words(change) {
            self.count_in_totals(change, rest);
        }
    }

    /// Goes on where `count_on` has stopped.
    #[inline(never)]
    pub(crate) fn count_in_totals(&self, change: i64, rest: Rest<'_>) {
        let Some(level) = self.path().find(|level| std::ptr::eq(&***level, rest.level)) else { return };
        let left = rest.invalid_word.map_or(change, |word| level.counter.take_back(word, change));
        let is_crossed = level.counter.count_in_total(left);
        if let Some(parent) = &level.parent {
            parent.count(change);
        }
        if is_crossed {
            level.cross(left);
        }
    }

    /// Counts bytes if they fit below the limits of all levels; otherwise returns `Error::Full`.
    #[inline]
    pub fn try_reserve(&self, bytes: u64) -> Result<()> {
        let bytes = amount(bytes)?;
        match self.reserve_in_words(bytes) {
            None => Ok(()),
            Some(level) => self.reserve_in_totals(level, bytes),
        }
    }

    /// Reserves on each level in the processor's word, until one does not suffice. Returns the number of that level.
    #[inline(always)]
    pub(crate) fn reserve_in_words(&self, bytes: i64) -> Option<usize> {
        let processor = sync::processor();
        self.path().position(|level| !level.counter.reserve_in_word(bytes, processor))
    }

    /// Goes on where `reserve_in_words` has stopped. If a level refuses, takes the bytes back from those before.
    #[inline(never)]
    pub(crate) fn reserve_in_totals(&self, level: usize, bytes: i64) -> Result<()> {
        if bytes == 0 {
            return Ok(());
        }
        let Some(full) = self.path().nth(level).and_then(|level| level.take(bytes, bytes, false).err())
        else {
            return Ok(());
        };
        self.path().take(level).for_each(|level| level.count_here(-bytes));
        Err(full.full())
    }

    /// Like `try_reserve`, but waits for space; `None`: forever. Running threads may overtake waiting ones for some
    /// milliseconds. Fails at once if the bytes exceed the limit of a level.
    pub fn reserve(&self, bytes: u64, timeout: Option<Duration>) -> Result<()> {
        match self.try_reserve(bytes) {
            Err(Error::Full { .. }) => Shared::<Request>::wait(self, Goal::Reserve(bytes as i64), timeout),
            result => result,
        }
    }

    /// Waits until no level is full, without reserving anything.
    pub fn wait_for_space(&self, timeout: Option<Duration>) -> Result<()> {
        if self.is_full() { Shared::<Request>::wait(self, Goal::Space, timeout) } else { Ok(()) }
    }

    /// Like `reserve`, for threads that must not block. `None`: the bytes are reserved. Otherwise any thread calls back
    /// once, when they are or when the request has failed; `cancel` takes the returned number.
    pub fn reserve_async(
        &self,
        bytes: u64,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
    ) -> Result<Option<u64>> {
        match self.try_reserve(bytes) {
            Err(Error::Full { .. }) => self.call_back(Goal::Reserve(bytes as i64), callback),
            result => result.map(|()| None),
        }
    }

    /// Calls back once when this level, its parents aside, is below a percentage. `None`: it is below, and there will be
    /// no call.
    pub fn notify_below(
        &self,
        percent: i32,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
    ) -> Result<Option<u64>> {
        if percent < 1 {
            return Err(Error::Invalid {
                argument: "percent",
                value: percent.into(),
                expected: "at least 1",
            });
        }
        self.call_back(Goal::Below(percent), callback)
    }

    fn call_back(
        &self,
        goal: Goal,
        callback: impl Fn(Result<()>) + Send + Sync + 'static,
    ) -> Result<Option<u64>> {
        let callback = Box::try_new_in(callback, self.heap().clone()).map_err(|_| Error::NoMemory)?;
        let request = Shared::<Request>::start(self, goal, unsize_box!(callback))?;
        Ok(request.map(|request| request.number))
    }

    /// Cancels a request: its callback will not be called. If it has been called, returns `Error::NotFound`, and waits
    /// until that call has returned, except from inside it.
    pub fn cancel(&self, ticket: u64) -> Result<()> {
        let request = self.find_request(ticket).filter(|request| !request.is_sleeping());
        match request {
            Some(request) if request.cancel() => Ok(()),
            _ => Err(Error::NotFound { argument: "ticket", value: ticket }),
        }
    }

    /// Like `cancel`, but does not wait: the callback may be running.
    pub(crate) fn withdraw(&self, ticket: u64) {
        _ = self.find_request(ticket).map(|request| request.withdraw());
    }

    /// The bytes in use as a percentage of the limit; may exceed 100. Exact while no call is running.
    #[inline]
    pub fn percent(&self) -> i32 {
        self.known_percent().unwrap_or_else(|| self.find_percent())
    }

    /// Calls `listener` with the old and the new percentage after each change, outside of all locks, and never on two
    /// threads at once. It may skip steps, but each old value is the new one of the call before, and the last call has the
    /// final value. Replaces the previous listener, and waits until a running call of that one has returned, except from
    /// inside it.
    pub fn listen(&self, listener: impl Fn(i32, i32) + Send + Sync + 'static) -> Result<()> {
        let listener = Box::try_new_in(listener, self.heap().clone()).map_err(|_| Error::NoMemory)?;
        self.set_listener(Some(Shared::new(Listener(unsize_box!(listener)), self.heap())?))
    }

    /// Removes the listener.
    pub fn stop_listening(&self) {
        // Only a new listener needs memory.
        _ = self.set_listener(None);
    }

    /// Changes the limit; 0: unlimited. Requests that exceed it fail. A reservation that runs at the same time may still
    /// count against the old limit.
    pub fn set_limit(&self, bytes: u64) -> Result<()> {
        let limit = limit(bytes)?;
        let slow = sync::lock(&self.counter.slow);
        self.counter.limit.store(limit, Relaxed);
        self.deliver(slow, 0);
        for request in self.requests().filter(|request| request.bytes() > limit) {
            request.end(Err(self.full()));
        }
        Ok(())
    }

    /// Changes the step to whose multiples percentages are rounded down; 0: 1.
    pub fn set_percent_step(&self, percent: u32) -> Result<()> {
        let step = percent_step(percent)?;
        let slow = sync::lock(&self.counter.slow);
        self.counter.step.store(step, Relaxed);
        self.deliver(slow, 0);
        Ok(())
    }

    /// Sets the bytes in use, and changes those of the parents by the difference.
    pub fn set_bytes(&self, bytes: i64) -> Result<()> {
        amount(bytes.unsigned_abs())?;
        self.count(bytes - self.bytes());
        Ok(())
    }

    /// Ends all waits here and below with `Error::Stopped`, and refuses new ones until `start`. Counting goes on,
    /// and so do reservations that need not wait.
    pub fn stop(&self) {
        self.set_stopped(true);
        for request in self.requests() {
            request.end(Err(Error::Stopped));
        }
    }

    /// Permits waits again.
    pub fn start(&self) {
        self.set_stopped(false);
    }

    /// Ends everything that would call back: the listener, and the requests that were made at this tracker. Waits for
    /// running calls, except from inside them.
    pub fn close(&self) {
        self.stop_listening();
        for request in self.requests().filter(|request| request.usage.is_same(self)) {
            if !request.end(Err(Error::Stopped)) {
                request.cancel();
            }
        }
    }

    /// Returns the statistics.
    pub fn stats(&self) -> Stats {
        let mut stats =
            Stats { bytes: self.bytes(), limit: self.limit(), percent: self.percent(), ..Stats::default() };
        if let Some(extras) = &*sync::lock(&self.counter.slow) {
            (stats.waiting, stats.waits, stats.waited) = extras.waits();
        }
        stats
    }
}

impl Drop for Usage {
    fn drop(&mut self) {
        if let Some(parent) = self.parent.take() {
            parent.count(-self.counter.usage());
        }
    }
}
