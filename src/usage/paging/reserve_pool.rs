//! A tracker's reserve pool, and the other state that it keeps for the cursors below it.
//!
//! Consumers need memory to drain a full broker, so their cursors may borrow on top of the broker's limit. A borrowed
//! byte counts at the queue's own tracker and in the pool of every parent, but not against a parent's limit.
//! `cursor/accounting/borrowing.rs` has an example.
//!
//! A pool consists of two more trackers, which the broker never sees. Cursors therefore wait for the pool with ordinary
//! requests, and the pool needs no queues, callbacks or fairness rules of its own. These trackers form the same tree as
//! their owners:
//! ```text
//!   Source::Free        Source::Pool             Source::Turn
//!   broker, 100 MiB     its `whole`, 10 MiB      its `fifo_half`, 5 MiB
//!     tenant, 40 MiB      its `whole`, 4 MiB       its `fifo_half`, 2 MiB
//!       queue
//! ```
//!
//! # Invariants
//! 1. `Pool::whole` counts at least what cursors have borrowed, apart from their overdrafts.
//! 2. Each byte of [`ReservedBytes`] has one holder, either a cursor or the [`Abandoned`] bytes of a pool. Only the
//!    holder releases it.

use super::abandoned_bytes::Abandoned;
use super::quotas::SharedClaims;
use super::window_shrinking::{GracePeriod, WindowShrinking};
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::{self, AtomicI64, AtomicU32, AtomicU64, OnceLock, Ordering::*};
use crate::usage::counter::percent::NEVER;
use crate::usage::hierarchy::Charge;
use crate::usage::tracker_fields::Usage;
use crate::usage::waiting::Goal;
use crate::usage::waiting::search_keys::QUEUED;
use std::ops::{Index, IndexMut};

/// The size of the reserve pool is the limit divided by this number. `cursor/policy/borrowing.rs` has the reasons.
pub(crate) const POOL_DIVISOR: u64 = 10;
/// The size of the FIFO half is the reserve pool divided by this number.
pub(crate) const FIFO_HALF_DIVISOR: u64 = 2;

/// The state that a tracker keeps for the cursors below it.
#[derive(Default)]
pub(crate) struct Cursors {
    pub number: AtomicU32,
    /// How many of the cursors do not lend their fair share.
    pub keeping_share: AtomicU32,
    /// How many of their queues have recently requeued a message (`group/reclaim/requeue_allowance.rs`).
    pub requeuing: AtomicU32,
    limit_changes: AtomicU32,
    pool: OnceLock<Shared<Pool>>,
}

impl Cursors {
    pub(in crate::usage) fn note_new_limit(&self) {
        self.limit_changes.fetch_add(1, Release);
    }

    pub(in crate::usage) fn pool_trackers(&self) -> impl Iterator<Item = &Shared<Usage>> {
        self.pool.get().into_iter().flat_map(|pool| [&pool.whole, &pool.fifo_half])
    }
}

struct Pool {
    /// The tracker that counts all bytes borrowed from the pool, including those reserved for reads. Its limit is the
    /// size of the pool.
    whole: Shared<Usage>,
    /// Counts the part of `whole` that was borrowed on a turn. Its limit is the FIFO half. Borrowing out of turn does
    /// not count here, because that traffic could keep this tracker full indefinitely. A queue that waits for its turn
    /// would then starve, if its consumer needs more messages before it acknowledges a batch
    /// (`cursor/accounting/borrowing.rs`).
    fifo_half: Shared<Usage>,
    /// The bytes of borrowed messages that are in memory, for the statistics.
    borrowed: AtomicI64,
    /// How many pages were shortened because the FIFO half had fewer free bytes than the pull asked for. Groups reclaim
    /// lent shares when this number changes (`group/eviction/reserve_pool.rs`).
    short_pages: AtomicU64,
    abandoned: Abandoned,
    grace_period: GracePeriod,
    /// The claims to the quotas of the tracker that owns this pool (`quotas.rs`). They are stored here because only a
    /// tracker with queues below it has a pool, whereas a field of `Usage` would cost every queue a cache line.
    claims: SharedClaims,
    #[cfg(feature = "engine")]
    account: super::engine::SharedAccount,
}

/// Where a cursor reserves bytes.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Source {
    /// The free bytes of the parent.
    Free,
    /// The reserve pool.
    Pool,
    /// The FIFO half. Bytes reserved here hold no message themselves. They permit the cursor to borrow the same amount
    /// from `Pool`, however much its queue has in flight.
    Turn,
}

impl Source {
    pub const ALL: [Source; 3] = [Source::Free, Source::Pool, Source::Turn];

    /// Calls `action` for each source in the order of `ALL`. The calls are written out because the compiler does not
    /// unroll a loop over `ALL`, which would slow down a cursor that is waiting for memory
    /// (`cursor/accounting/waiter.rs`).
    #[inline(always)]
    pub fn for_each(mut action: impl FnMut(Source)) {
        action(Source::Free);
        action(Source::Pool);
        action(Source::Turn);
    }
}

/// One value for each [`Source`].
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub(crate) struct PerSource<T> {
    pub free: T,
    pub pool: T,
    pub turn: T,
}

impl<T> PerSource<T> {
    #[inline(always)]
    pub fn map<U>(&self, mut convert: impl FnMut(&T) -> U) -> PerSource<U> {
        PerSource { free: convert(&self.free), pool: convert(&self.pool), turn: convert(&self.turn) }
    }
}

impl<T> Index<Source> for PerSource<T> {
    type Output = T;

    #[inline(always)]
    fn index(&self, source: Source) -> &T {
        match source {
            Source::Free => &self.free,
            Source::Pool => &self.pool,
            Source::Turn => &self.turn,
        }
    }
}

impl<T> IndexMut<Source> for PerSource<T> {
    #[inline(always)]
    fn index_mut(&mut self, source: Source) -> &mut T {
        match source {
            Source::Free => &mut self.free,
            Source::Pool => &mut self.pool,
            Source::Turn => &mut self.turn,
        }
    }
}

/// The bytes that are reserved at each source.
pub(crate) type ReservedBytes = PerSource<u64>;

impl ReservedBytes {
    /// Returns the bytes that can hold messages. That excludes `turn`, which is only a permission to borrow.
    pub fn bytes(self) -> u64 {
        self.free + self.pool
    }

    #[inline]
    pub fn is_empty(self) -> bool {
        self.free | self.pool | self.turn == 0
    }

    pub fn add(&mut self, other: ReservedBytes) {
        self.free += other.free;
        self.pool += other.pool;
        self.turn += other.turn;
    }

    /// Subtracts `other` at each source, saturating at 0.
    pub fn without(mut self, other: ReservedBytes) -> ReservedBytes {
        self.take(other);
        self
    }

    /// Removes and returns up to `bytes` of the borrowed bytes, starting with those that count in the FIFO half.
    pub fn take_borrowed(&mut self, bytes: u64) -> ReservedBytes {
        self.take(ReservedBytes { free: 0, pool: bytes, turn: bytes })
    }

    /// Removes and returns up to `most` bytes at each source.
    pub fn take(&mut self, most: ReservedBytes) -> ReservedBytes {
        let taken = ReservedBytes {
            free: self.free.min(most.free),
            pool: self.pool.min(most.pool),
            turn: self.turn.min(most.turn),
        };
        self.free -= taken.free;
        self.pool -= taken.pool;
        self.turn -= taken.turn;
        taken
    }
}

/// A parent tracker together with its reserve pool. The cursors of its children reserve and borrow through this handle.
#[derive(Clone)]
pub(crate) struct PoolOwner {
    parent: Shared<Usage>,
    pool: Shared<Pool>,
}

impl PoolOwner {
    /// Creates the pools of this tracker and its parents, unless they exist.
    pub fn new(parent: &Shared<Usage>) -> Result<PoolOwner> {
        // Create the pools from the root down, because each one is a child of the pool above it.
        while parent.pool().is_none() {
            if let Some(highest) = parent.path().take_while(|level| level.pool().is_none()).last() {
                add_pool(highest)?;
            }
        }
        PoolOwner::of(parent).ok_or(crate::Error::Internal)
    }

    /// Returns the handle for an existing pool, or `None` if there has never been a cursor below this tracker.
    pub(in crate::usage) fn of(parent: &Shared<Usage>) -> Option<PoolOwner> {
        Some(PoolOwner { parent: parent.clone(), pool: parent.pool()?.clone() })
    }

    pub fn tracker(&self, source: Source) -> &Shared<Usage> {
        match source {
            Source::Free => &self.parent,
            Source::Pool => &self.pool.whole,
            Source::Turn => &self.pool.fifo_half,
        }
    }

    #[cfg(feature = "engine")]
    pub fn account(&self) -> &super::engine::SharedAccount {
        &self.pool.account
    }

    /// Updates the statistic of borrowed bytes at all levels, when borrowed messages enter or leave memory.
    pub fn count_borrowed(&self, change: i64) {
        for pool in self.parent.path().filter_map(|level| level.pool()) {
            pool.borrowed.fetch_add(change, Relaxed);
        }
    }

    /// Releases bytes, and runs the callbacks of the requests that get them.
    #[inline(never)]
    pub fn release(&self, reserved: ReservedBytes) {
        Source::for_each(
            #[inline(always)]
            |source| {
                if reserved[source] > 0 {
                    self.tracker(source).change(-(reserved[source] as i64));
                }
            },
        );
    }

    #[inline]
    pub(in crate::usage) fn abandoned(&self) -> &Abandoned {
        &self.pool.abandoned
    }
}

fn add_pool(level: &Shared<Usage>) -> Result<()> {
    let (above, heap) = (level.parent.as_ref().and_then(|parent| parent.pool()), level.heap());
    let tracker = |parent: Option<&Shared<Usage>>| {
        Shared::new(Usage::with(NEVER, 1, parent.cloned(), heap), heap)?.with_waiters()
    };
    let pool = Pool {
        whole: tracker(above.map(|above| &above.whole))?,
        fifo_half: tracker(above.map(|above| &above.fifo_half))?,
        borrowed: AtomicI64::new(0),
        short_pages: AtomicU64::new(0),
        abandoned: Abandoned::default(),
        grace_period: GracePeriod::new(),
        claims: SharedClaims::default(),
        #[cfg(feature = "engine")]
        account: Default::default(),
    };
    // Set the pool's limits before publishing it, or a cursor on another thread could borrow without a limit.
    pool.copy_settings(level);
    _ = level.cursors.pool.set(Shared::new(pool, heap)?);
    // Copy the settings again, because a concurrent `set_limit` may have run before the pool was published.
    level.update_pool();
    Ok(())
}

impl Pool {
    /// Derives the pool's limits and stall timeout from those of `owner`. A concurrent `set_limit` or
    /// `set_stall_timeout` also runs this method, and this thread could overwrite the result with stale values. It
    /// therefore rereads the owner's settings afterwards, and repeats the copy if they have changed.
    fn copy_settings(&self, owner: &Usage) {
        loop {
            let (limit, timeout) = (owner.counter.limit(), owner.lock().stall_timeout_ns);
            self.whole.lock().stall_timeout_ns = timeout;
            let part = |divisor: u64| if limit == NEVER { NEVER } else { (limit / divisor as i64).max(1) };
            self.whole.change_limit(part(POOL_DIVISOR));
            self.fifo_half.change_limit(part(POOL_DIVISOR * FIFO_HALF_DIVISOR));
            if owner.counter.limit() == limit && owner.lock().stall_timeout_ns == timeout {
                return;
            }
        }
    }
}

impl Usage {
    fn pool(&self) -> Option<&Shared<Pool>> {
        self.cursors.pool.get()
    }

    /// Returns the claims to this tracker's quotas, or `None` if there has never been a queue below this tracker.
    pub(super) fn shared_claims(&self) -> Option<&SharedClaims> {
        self.pool().map(|pool| &pool.claims)
    }

    fn window_shrinking(&self) -> WindowShrinking {
        WindowShrinking::from_byte(self.window_shrinking.load(Relaxed))
    }

    /// The grace period, if this tracker's `WindowShrinking` mode has one. The caller holds the tracker's lock.
    pub(in crate::usage) fn grace_period(&self) -> Option<&GracePeriod> {
        let pool = self.pool().filter(|_| self.window_shrinking() == WindowShrinking::AfterGracePeriod)?;
        Some(&pool.grace_period)
    }

    /// Passes a new limit or stall timeout on to this tracker's reserve pool, if it has one.
    pub(in crate::usage) fn update_pool(&self) {
        if let Some(pool) = self.pool() {
            pool.copy_settings(self);
        }
    }

    /// Returns a version number that changes whenever the limit of this tracker or a parent does.
    pub(crate) fn limit_changes(&self) -> u64 {
        self.levels().map(|level| u64::from(level.cursors.limit_changes.load(Acquire))).sum()
    }

    /// Whether any cursor waits for the pool of this tracker or of a parent, or for a turn there. This takes the pools'
    /// locks.
    pub(crate) fn is_any_pool_awaited(&self) -> bool {
        self.levels()
            .flat_map(|level| level.cursors.pool_trackers())
            .any(|pool| pool.lock().waiters.has(QUEUED))
    }

    /// Reports that a borrowed page is `missing_bytes` smaller than its pull asked for. The cursor calls this at every
    /// parent that has a limit, but a parent counts the page only if its own FIFO half lacks those bytes. The groups
    /// below that parent then reclaim lent shares (`group/eviction/reserve_pool.rs`).
    pub(crate) fn note_short_page(&self, missing_bytes: u64) {
        if let Some(pool) = self.pool()
            && pool.fifo_half.used() + missing_bytes > pool.fifo_half.limit()
        {
            pool.short_pages.fetch_add(1, Relaxed);
        }
    }

    /// How many pages were smaller than their pull asked for, because the FIFO half of this tracker or a parent lacked
    /// the bytes. A page counts once at each such level (`note_short_page`).
    pub(crate) fn short_pages(&self) -> u64 {
        self.levels().filter_map(Usage::pool).map(|pool| pool.short_pages.load(Relaxed)).sum()
    }

    /// Returns the bytes of the messages in memory that queues have borrowed from this tracker's reserve pool.
    pub(in crate::usage) fn borrowed(&self) -> i64 {
        self.pool().map_or(0, |pool| pool.borrowed.load(Relaxed))
    }

    /// Returns the size of the first reservation in line, or 0 if the line is empty. This takes no lock, so the result
    /// can be wrong while another thread changes the limit. That is harmless, because cursors use the result only to
    /// decide whether to shrink their prefetch windows (`cursor/accounting/window_shrinking.rs`). At worst, a window
    /// shrinks one acknowledgement later.
    #[inline]
    pub(crate) fn first_request_bytes(&self) -> u64 {
        (self.counter.limit() - self.counter.reservable.load(Relaxed)).max(0) as u64
    }

    /// Counts acknowledged bytes towards the grace period in `window_shrinking.rs`, and returns whether prefetch
    /// windows should now shrink to make room for the largest producer's reservation in line.
    /// `cursor/accounting/window_shrinking.rs` calls this when a borrowing queue acknowledges a message while the first
    /// reservation in line exceeds 5 % of the limit. This takes the tracker's lock.
    pub(crate) fn note_ack_and_check_shrinking(&self, bytes: u64) -> bool {
        let Some(pool) = self.pool() else { return false };
        let limit = self.counter.limit();
        let free = limit - self.used() as i64;
        let locked = self.lock();
        if let Some(grace) = self.grace_period() {
            grace.note_free(locked.waiters.first_bytes(), free, limit);
        }
        let request = locked.waiters.requests.merged().producer_bytes;
        self.window_shrinking().applies_after(bytes as i64, request, limit, &pool.grace_period)
    }

    /// The bytes that count against the limit. This may take the lock of the counter.
    pub(crate) fn used(&self) -> u64 {
        self.counter.usage().max(0) as u64
    }
}

impl Shared<Usage> {
    /// Counts a change at this level alone. A cursor uses this for its queue's own tracker
    /// (`cursor/accounting/account.rs`), which counts a page only when its messages arrive. The parents have already
    /// counted the page when it was reserved.
    pub(crate) fn change_here(&self, bytes: i64) {
        self.run_wakeups(self.counter.add(bytes, sync::current_cpu()));
    }

    /// Counts bytes at this level alone if they fit below its limit. This may take bytes that are set aside for a
    /// request.
    pub(crate) fn reserve_here(&self, bytes: i64) -> bool {
        let (charge, wakeups) = self.charge_here(bytes);
        self.run_wakeups(wakeups);
        matches!(charge, Charge::Counted)
    }

    /// The part of `tick` that concerns paging. It releases the bytes that pulls anywhere in the tree could not release
    /// themselves (`abandoned_bytes.rs`). It also checks, at the reserve pools of this tracker and its parents, whether
    /// the first reservation in line has stalled.
    pub(in crate::usage) fn tick_pools(&self) {
        if let Some(root) = self.path().last().and_then(PoolOwner::of) {
            root.release_abandoned_below();
        }
        for owner in self.path().filter_map(PoolOwner::of) {
            owner.release_abandoned();
            // `tick_level` returns whether the wake-ups of the pool above have to run. The next iteration runs them
            // anyway.
            _ = owner.tracker(Source::Pool).tick_level();
        }
    }

    /// Reserves the goal's bytes without waiting, and returns whether they were reserved. No attempt is made if a level
    /// has reached the goal's `start_percent`.
    #[inline(always)]
    pub(crate) fn try_goal(&self, goal: Goal) -> bool {
        !self.is_out_of_reach(goal) && self.reserve_exactly(goal).is_ok()
    }

    /// Whether the usage of some level is at or above the goal's `start_percent`.
    #[inline(always)]
    pub(crate) fn is_out_of_reach(&self, goal: Goal) -> bool {
        for counter in self.counters() {
            if !counter.is_below(goal.start_percent()) {
                return true;
            }
        }
        false
    }

    /// Reserves up to `bytes` without taking any level above `percent`, halving the amount until it fits. Returns the
    /// bytes reserved. It skips attempts that are sure to fail, because a refusal has a side effect: if a larger
    /// reservation is first in line, the tracker may start setting bytes aside for it
    /// (`waiting/large_reservations.rs`).
    pub(crate) fn reserve_up_to(&self, mut bytes: u64, percent: u32) -> u64 {
        while bytes > 0 {
            let goal = Goal::Page { bytes: bytes as i64, start: percent, end: percent };
            let cannot_fit = self.counters().any(|counter| counter.refuses(goal.need(counter.limit())));
            if !cannot_fit && self.reserve_exactly(goal).is_ok() {
                break;
            }
            bytes /= 2;
        }
        bytes
    }
}
